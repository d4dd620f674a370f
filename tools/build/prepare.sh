# shellcheck shell=bash
# Functions for the scripts in tools. They source this file, and set `program`
# and `root` before.

die() {
    printf '%s: %s\n' "$program" "$*" >&2
    exit 1
}

# Runs a step with a heading, and prints how long it took. Do not call this function in a condition:
# bash would then continue after errors.
step() {
    local name=$1 start=$SECONDS
    shift
    printf '\n==> %s\n' "$name"
    current_step=$name
    "$@"
    current_step=
    printf '    %s: %s s\n' "$name" "$((SECONDS - start))"
}

current_step=
# Advice for the user if a step fails.
after_failure=
trap '[[ -z $current_step ]] || printf "\n%s: failed: %s\n" "$program" "$current_step${after_failure:+; $after_failure}" >&2' EXIT

# Returns whether version $1 is at least version $2.
at_least() {
    [[ $(printf '%s\n%s\n' "$2" "$1" | sort -V | head -n 1) == "$2" ]]
}

# shellcheck source=tools/build/packages.sh
. "$root/tools/build/packages.sh"

# Prints the version of the cargo in directory $1, or nothing if none runs there.
cargo_version() {
    [[ -x $1/cargo ]] || return 0
    "$1/cargo" --version 2>/dev/null | cut -d ' ' -f 2
}

rust_version() {
    sed -n 's/^rust-version = "\(.*\)"$/\1/p' "$root/Cargo.toml"
}

# Puts an installed cargo of the required rust-version first in PATH, or fails if there is none.
find_cargo() {
    local directory version home=$HOME
    # Under sudo, the Rust of the calling user counts.
    [[ -z ${SUDO_USER:-} || -x $HOME/.cargo/bin/cargo ]] || home=$(getent passwd "$SUDO_USER" | cut -d : -f 6)
    [[ $home == "$HOME" || ! -d $home/.rustup ]] || export RUSTUP_HOME=${RUSTUP_HOME:-$home/.rustup}

    for directory in "$(dirname "$(command -v cargo || echo /nowhere/cargo)")" "${CARGO_HOME:-$home/.cargo}/bin" /usr/bin; do
        version=$(cd "$root" && cargo_version "$directory")
        if [[ -n $version ]] && at_least "$version" "$(rust_version)"; then
            export PATH=$directory:$PATH
            return 0
        fi
    done
    return 1
}

# Makes sure that there is such a cargo. With an argument, its formatter and linter are required, too.
need_cargo() {
    find_cargo || build_packages
    find_cargo || die "this needs Rust $(rust_version) or later: see https://rustup.rs"
    [[ $# -eq 0 ]] && return 0
    cargo fmt --version >/dev/null 2>&1 && cargo clippy --version >/dev/null 2>&1 && return 0
    command -v rustup >/dev/null || die 'this needs rustfmt and clippy: see https://rustup.rs'
    rustup component add rustfmt clippy
}

# Puts the Node.js that tools/dev/lints/package.json requires on the PATH. Debian's is too old.
need_node() {
    local wanted version place
    wanted=$(sed -n 's/.*"node": ">=\(.*\)".*/\1/p' "$root/tools/dev/lints/package.json")
    version=$(node --version 2>/dev/null || echo v0)
    ! at_least "${version#v}" "$wanted" || return 0

    place=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-$root/target}/nodejs-$wanted")
    export PATH=$place/bin:$PATH
    [[ ! -x $place/bin/node ]] || return 0

    command -v micromamba >/dev/null || die "this needs Node.js $wanted or later, or micromamba to install it: see https://nodejs.org"
    micromamba create --quiet --yes --prefix "$place" --channel conda-forge "nodejs=$wanted" >&2
}

# Prints the command of a Python of version $1 or later. If python3 is older, installs one in the target directory.
find_python() {
    local place
    if at_least "$(python3 --version | cut -d ' ' -f 2)" "$1"; then
        echo python3
        return 0
    fi

    place=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-$root/target}/python-$1")
    if [[ ! -x $place/bin/python3 ]]; then
        command -v micromamba >/dev/null || die "this needs Python $1 or later, or micromamba to install it"
        micromamba create --quiet --yes --prefix "$place" --channel conda-forge "python=$1" >&2 || return 1
    fi
    echo "$place/bin/python3"
}

# Creates the virtual environment of the interoperability tests. Creates it again when their
# requirements change.
# $1 is a suffix for the names of the environment and of its list of packages. $2 is another Python.
need_venv() {
    local venv=$root/.venv${1:-}
    local requirements=$root/netconf-tests/requirements${1:-}.txt stamp=$venv/requirements.txt
    [[ -e $stamp && $(<"$stamp") == "$(<"$requirements")" ]] && return 0
    need_packages python3-venv
    rm -rf "$venv"
    "${2:-python3}" -m venv "$venv"
    "$venv/bin/pip" install --quiet --disable-pip-version-check --requirement "$requirements"
    cp "$requirements" "$stamp"
}

# Puts program $1 in version $2 on the PATH. Installs it in the target directory, from conda-forge if
# possible, because compiling it takes minutes. Further arguments are for `cargo install`.
need_rust_program() {
    local name=$1 version=$2 place
    place=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-$root/target}/$name-$version")
    PATH=$place/bin:$PATH
    [[ ! -x $place/bin/$name ]] || return 0
    micromamba create --quiet --yes --prefix "$place" --channel conda-forge "$name=$version" 2>/dev/null && return 0

    echo "micromamba is missing or failed, so cargo compiles $name; that takes some minutes"
    build_packages
    need_cargo
    cargo install --quiet --locked --debug --root "$place" "${@:3}" "$name@$version"
}

# Puts program $1 on the PATH. If it is missing, installs conda-forge's package $2 in the target directory.
need_conda_program() {
    local name=$1 package=$2 place
    place=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-$root/target}/${package/=/-}")
    PATH=$PATH:$place/bin
    ! command -v "$name" >/dev/null || return 0

    command -v micromamba >/dev/null || die "this needs $name, or micromamba to install it"
    micromamba create --quiet --yes --prefix "$place" --channel conda-forge "$package"
}
