# shellcheck shell=bash
# Finds and installs missing packages. prepare.sh sources this file. Packages have Debian's names.
declare program root

[[ $(uname) == Linux ]] || die 'Quorate needs Linux: open the checkout in its dev container (.devcontainer)'

# For each package of the quickstart and the tests: its name for dnf and for pacman, and a command
# that succeeds if it is installed. Other packages are looked up with dpkg.
declare -A known_packages=(
    ['build-essential']='gcc make|base-devel|hash cc make'
    ['cmake']='cmake|cmake|hash cmake'
    ['curl']='curl|curl|hash curl'
    ['dnsmasq-base']='dnsmasq|dnsmasq|hash dnsmasq'
    ['faketime']='libfaketime|libfaketime|hash faketime'
    ['iproute2']='iproute|iproute2|hash ip'
    ['iputils-ping']='iputils|iputils|hash ping'
    ['libpcre2-dev']='pcre2-devel|pcre2|pkg-config --exists libpcre2-8'
    ['nftables']='nftables|nftables|hash nft'
    ['openssh-client']='openssh-clients|openssh|hash ssh'
    ['openssl']='openssl|openssl|hash openssl'
    ['pkg-config']='pkgconf-pkg-config|pkgconf|hash pkg-config'
    ['procps']='procps-ng|procps-ng|hash pkill'
    ['protobuf-compiler']='protobuf-compiler|protobuf|hash protoc'
    ['python3']='python3|python|hash python3'
    ['python3-venv']='python3|python|python3 -c "import ensurepip, venv"'
    ['strace']='strace|strace|hash strace'
    ['tmux']='tmux|tmux|hash tmux'
)

# The next installation adds these packages, but the script can do without them.
optional_packages=()
packages_listed=

has_package() {
    local entry=${known_packages[$1]:-}
    if [[ -n $entry ]]; then
        PATH=$PATH:/usr/sbin bash -c "${entry##*|}" >/dev/null 2>&1
    elif command -v dpkg-query >/dev/null; then
        [[ $(dpkg-query --show --showformat='${db:Status-Status}' "$1" 2>/dev/null) == installed ]]
    fi
}

missing_packages() {
    local package
    for package in "$@"; do
        has_package "$package" || echo "$package"
    done
}

as_root() {
    if ((EUID == 0)); then
        "$@"
    else
        sudo "$@"
    fi
}

# Returns whether this user can run apt. sudo may ask for a password.
can_install() {
    command -v apt-get >/dev/null || return 1
    ((EUID == 0)) || { command -v sudo >/dev/null && sudo apt-get --version >/dev/null; }
}

# Prints the commands that install these packages.
advise_packages() {
    local package dnf pacman for_dnf='' for_pacman='' sudo='sudo '
    if command -v apt-get >/dev/null; then
        printf '%s: packages are missing. Run this as root:\n' "$program"
        echo "  apt-get update && apt-get install --yes $*"
        return
    fi

    for package in "$@"; do
        IFS='|' read -r dnf pacman _ <<<"${known_packages[$package]:-}"
        for_dnf+=${dnf:+ $dnf}
        for_pacman+=${pacman:+ $pacman}
    done

    if ((EUID == 0)) || ! command -v sudo >/dev/null; then
        sudo=
    fi
    printf '%s: packages are missing. Install them as root, with the package manager of this system:\n' "$program"
    command -v pacman >/dev/null || echo "  ${sudo}dnf install$for_dnf"
    command -v dnf >/dev/null || echo "  ${sudo}pacman -S --needed$for_pacman"
}

install_packages() {
    # The package lists may be old, or missing on a new machine. Without a network, old lists may be
    # sufficient.
    [[ -n $packages_listed ]] || as_root apt-get update -qq || true
    packages_listed=yes

    as_root env DEBIAN_FRONTEND=noninteractive apt-get install --yes -qq --no-install-recommends "$@" \
        </dev/null >/dev/null
}

# Installs those of these packages and of `optional_packages` that are missing, in one step.
need_packages() {
    local required missing
    mapfile -t required < <(missing_packages "$@")
    mapfile -t missing < <(missing_packages "${required[@]}" "${optional_packages[@]}" | sort -u)
    optional_packages=()
    ((${#missing[@]} > 0)) || return 0

    echo "missing packages: ${missing[*]}"
    if can_install && install_packages "${missing[@]}"; then
        return
    fi

    advise_packages "${missing[@]}" >&2
    ((${#required[@]} == 0)) || exit 1
    echo 'They are optional, so this continues without them.' >&2
}

# Installs rustup and the required Rust for this user. The profiles of the shell stay as they are.
install_rust() {
    echo "installing Rust $(rust_version) with rustup, in ${RUSTUP_HOME:-$HOME/.rustup} and ${CARGO_HOME:-$HOME/.cargo}"
    curl --proto =https --silent --show-error --fail https://static.rust-lang.org/rustup/rustup-init.sh |
        RUSTUP_INIT_SKIP_PATH_CHECK=yes sh -s -- -y --quiet --no-modify-path --profile minimal \
            --default-toolchain "$(rust_version)" ||
        die "this needs Rust $(rust_version) or later: see https://rustup.rs"
}

# Installs the packages that a build needs, and those in the arguments. Debian's Rust is too old, so it
# adds rustup if the user has neither that nor a recent Rust.
build_packages() {
    local needed=(build-essential ca-certificates cmake pkg-config libpcre2-dev protobuf-compiler "$@") rustup
    if find_cargo; then
        need_packages "${needed[@]}"
        return
    fi

    if rustup=$(PATH=$PATH:${CARGO_HOME:-$HOME/.cargo}/bin command -v rustup); then
        die "this needs Rust $(rust_version) or later. Run: ${rustup@Q} update stable && ${rustup@Q} override set stable --path ${root@Q}"
    fi
    need_packages "${needed[@]}" curl
    install_rust
}

# Installs the packages of the default tests. None of them starts a service.
test_packages() {
    # Clients, a terminal for them, and the means to give an agent a slow disk and a wrong clock.
    optional_packages+=(curl iproute2 openssh-client openssl tmux strace faketime xz-utils)
    build_packages python3-venv
}

# Installs the packages of all tests, which include a receiver of audit lines and a RADIUS server.
all_test_packages() {
    optional_packages+=(libfreeradius3 libnss-wrapper)

    # In network namespaces, the tests disconnect members, and quorate-linux gets a lease.
    if unshare --net --mount true 2>/dev/null; then
        optional_packages+=(iputils-ping procps nftables dnsmasq-base udhcpc)
    fi
    test_packages

    if command -v apt-get >/dev/null && [[ -z $(missing_packages libfreeradius3 libnss-wrapper) ]]; then
        "$root/tools/build/unpack" radius freeradius freeradius-common libfreeradius3 libpam-radius-auth
        # AppArmor confines an installed rsyslogd, even in a privileged container.
        "$root/tools/build/unpack" rsyslog rsyslog rsyslog-openssl libestr0 libfastjson4 liblognorm5
        unpack_haproxy
    fi
}

# The package haproxy would start a service, so only its libraries are installed.
unpack_haproxy() {
    local libraries
    "$root/tools/build/unpack" haproxy haproxy

    mapfile -t libraries < <(apt-cache depends haproxy | sed -n 's/^ *Depends: \(lib.*\)/\1/p')
    optional_packages+=("${libraries[@]}")
    need_packages
}
