# Quorate for Buildroot. Put the file of tools/archive into this directory. See src/docs/firmware.md.

QUORATE_VERSION = 0.2.0
# The default name has a suffix for crates that Buildroot adds. This archive has them already.
QUORATE_SOURCE = quorate-$(QUORATE_VERSION).tar.gz
# The download runs in another directory.
QUORATE_SITE = $(abspath $(QUORATE_PKGDIR))
QUORATE_SITE_METHOD = file
QUORATE_LICENSE = Apache-2.0, BSD-2-Clause, BSD-3-Clause, ISC, MIT, MPL-2.0, Unicode-3.0, Zlib
QUORATE_LICENSE_FILES = LICENSE THIRD-PARTY-NOTICES
QUORATE_DEPENDENCIES = $(BR2_CMAKE_HOST_DEPENDENCY) host-pkgconf host-protobuf pcre2
QUORATE_CARGO_ENV = CMAKE=$(@D)/tools/build/cmake CMAKE_PREFIX_PATH=$(STAGING_DIR)/usr PKG_CONFIG_ALLOW_CROSS=1 PROTOC=$(HOST_DIR)/bin/protoc

define QUORATE_INSTALL_FILES
	$(INSTALL) -D -m 644 -t $(TARGET_DIR)/usr/share/quorate/yang $(@D)/yang/standard/*.yang
	$(INSTALL) -D -m 644 -t $(TARGET_DIR)/usr/share/quorate/linux $(@D)/tools/linux/*.yang
	$(INSTALL) -D -m 644 -t $(TARGET_DIR)/etc/quorate $(@D)/conf/quorate.toml
endef
QUORATE_POST_INSTALL_TARGET_HOOKS += QUORATE_INSTALL_FILES

# This hook runs after the overlays, which may bring the settings and the modules.
ifeq ($(BR2_PACKAGE_QUORATE_COMPILE_MODELS),y)
QUORATE_DEPENDENCIES += host-qemu
define QUORATE_COMPILE_MODELS
	$(HOST_DIR)/bin/qemu-$(HOST_QEMU_ARCH) -L $(TARGET_DIR) $(TARGET_DIR)/usr/bin/quorate \
		models compile --root $(TARGET_DIR)
endef
QUORATE_ROOTFS_PRE_CMD_HOOKS += QUORATE_COMPILE_MODELS
endif

define QUORATE_INSTALL_INIT_SYSTEMD
	$(INSTALL) -D -m 644 -t $(TARGET_DIR)/usr/lib/systemd/system $(@D)/conf/quorate.service
endef

define QUORATE_USERS
	- -1 quorate-applications -1 * - - - -
	quorate -1 quorate -1 * - - quorate-applications Quorate
endef

# The file contains password hashes.
define QUORATE_PERMISSIONS
	/etc/quorate/quorate.toml f 600 quorate root - - - - -
endef

$(eval $(cargo-package))
