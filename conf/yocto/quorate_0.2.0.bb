# Quorate for Yocto. Put the file of tools/archive into files/ beside this recipe. See src/docs/firmware.md.

SUMMARY = "A management agent for NETCONF, RESTCONF and gNMI"
LICENSE = "Apache-2.0 & BSD-2-Clause & BSD-3-Clause & ISC & MIT & MPL-2.0 & Unicode-3.0 & Zlib"
LIC_FILES_CHKSUM = "file://LICENSE;md5=22a53954e4e0ec258dfce4391e905dac"
# The rest of this file changes with the dependencies.
LIC_FILES_CHKSUM += "file://THIRD-PARTY-NOTICES;endline=3;md5=66227ab0f0ca2a4330e6164defbb3359"
SRC_URI = "file://quorate-${PV}.tar.gz"
DEPENDS = "cmake-native protobuf-native libpcre2"

inherit cargo pkgconfig qemu systemd useradd

CARGO_VENDORING_DIRECTORY = "${S}/VENDOR"
export CMAKE = "${S}/tools/build/cmake"
export CMAKE_PREFIX_PATH = "${STAGING_EXECPREFIXDIR}"

do_install:append() {
    install -D -m 644 -t ${D}${datadir}/quorate/yang ${S}/yang/standard/*.yang
    install -D -m 644 -t ${D}${datadir}/quorate/linux ${S}/tools/linux/*.yang
    install -D -m 644 -t ${D}${datadir}/quorate ${S}/THIRD-PARTY-NOTICES
    install -D -m 600 -o quorate -t ${D}${sysconfdir}/quorate ${S}/conf/quorate.toml
    install -D -m 644 -t ${D}${systemd_system_unitdir} ${S}/conf/quorate.service
}

# Add the package quorate-compiled-models to an image, and the packages with your settings and modules to its RDEPENDS.
PACKAGES =+ "${PN}-compiled-models"
ALLOW_EMPTY:${PN}-compiled-models = "1"
RDEPENDS:${PN}-compiled-models = "${PN}"
PACKAGE_WRITE_DEPS += "qemu-native"
pkg_postinst:${PN}-compiled-models() {
    if [ -n "$D" ]; then
        ${@qemu_run_binary(d, '$D', '${bindir}/quorate')} models compile --root $D || exit 1
        # QEMU runs without pseudo, so the files belong to the account that builds the image.
        find $D -xdev -type f -name 'compiled-models*' -exec chown 0:0 {} +
    fi
}

SYSTEMD_SERVICE:${PN} = "quorate.service"
USERADD_PACKAGES = "${PN}"
GROUPADD_PARAM:${PN} = "--system quorate-applications"
USERADD_PARAM:${PN} = "--system --no-create-home --user-group --groups quorate-applications quorate"
