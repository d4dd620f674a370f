# shellcheck shell=bash
# The three members of tools/quickstart --cluster. That script sources this file, and sets these variables.
declare data binary port https_port root

configure_cluster() {
    local hash number seeds='seeds = ["127.0.0.1:8831", "127.0.0.1:8832", "127.0.0.1:8833"]'
    configure_shared
    for number in 1 2 3; do
        configure_member "n$number" $number "$hash" "$seeds"
    done
}

# Writes the files that all members share. Sets `password` and its `hash`.
configure_shared() {
    umask 077
    mkdir -p "$data"
    password=$(head -c 15 /dev/urandom | base64 | tr '+/' 'xy')
    hash=$("$binary" hash-password <<<"$password")
    head -c 32 /dev/urandom | base64 >"$data/secret"
    initial_interfaces >"$data/initial.xml"
}

# Writes the settings of a member. Each has its own directory, also for models, as a device has.
configure_member() {
    local name=$1 number=$2 hash=$3 cluster_settings=$4
    mkdir -p "$data/$name/models"
    cat >"$data/$name/quorate.toml" <<TOML
# Created by tools/quickstart. The file conf/quorate.toml explains all settings.
data-dir = "data"
yang-dirs = ["models", "$root/yang/standard"]
modules = ["ietf-interfaces", "iana-if-type"]
features = ["ietf-interfaces:*", "ietf-system:authentication", "ietf-system:local-users"]
initial-config = "../initial.xml"
model-switch = "lossless"

[ssh]
listen = "127.0.0.1:$((port + number))"

[http]
listen = "127.0.0.1:$((https_port + number))"

[unix]
path = "netconf.sock"
mode = "0600"

[datastores]
startup = "mirror"

[cluster]
node-name = "$name"
listen = "127.0.0.1:883$number"
$cluster_settings
secret-file = "../secret"

[[users]]
name = "admin"
password-hash = '$hash'
admin = true
TOML
}

# Returns whether the process whose id is in file $1 runs. Another process may have got its id since
# then, so it must have the argument $2.
process_runs() {
    [[ -s $1 ]] && grep --quiet --no-messages --fixed-strings "$2" "/proc/$(<"$1")/cmdline"
}

member_runs() {
    process_runs "$data/$1/pid" "$data/$1/quorate.toml"
}

start_member() {
    ! member_runs "$1" || die "$1 runs already"
    setsid "$data/quorate" run --config "$data/$1/quorate.toml" </dev/null >>"$data/$1/log" 2>&1 &
    echo $! >"$data/$1/pid"
}

# Waits until member $1 serves clients.
await_member() {
    local deadline=$((SECONDS + 60))
    until "$data/quorate" health --socket "$data/$1/netconf.sock" >/dev/null 2>&1; do
        sleep 0.2
        member_runs "$1" || die "$1 has stopped: $(tail -n 1 "$data/$1/log")"
        ((SECONDS < deadline)) || die "$1 runs, but does not serve yet: see $data/$1/log"
    done
}

stop_member() {
    local deadline=$((SECONDS + 60))
    member_runs "$1" || return 0
    kill "$(<"$data/$1/pid")"
    while member_runs "$1"; do
        ((SECONDS < deadline)) || die "$1 has not stopped: see $data/$1/log"
        sleep 0.1
    done
}

# Carries out --stop or --start ($1) for member $2.
operate_member() {
    [[ $2 == n[123] ]] || die "$1 needs the name of a member: n1, n2, n3, card-a or card-b"
    [[ -e $data/quorate ]] || die 'there is no cluster yet: run tools/quickstart --cluster'
    if [[ $1 == --stop ]]; then
        stop_member "$2"
        echo "$2 has stopped."
    else
        start_member "$2"
        await_member "$2"
        echo "$2 serves again."
    fi
}

explain_cluster() {
    local number command=${QUICKSTART_CLUSTER_DIR:+QUICKSTART_CLUSTER_DIR=$data }$root/tools/quickstart
    printf '\nThree members run until Ctrl-C, and each takes writes. User: admin   Password: %s\n\n' \
        "${password:-(it was printed at the first start)}"
    for number in 1 2 3; do
        echo "  n$number   ssh -p $((port + number)) admin@127.0.0.1   https://127.0.0.1:$((https_port + number))/"
    done
    cat <<HINTS

NETCONF uses the port of SSH. RESTCONF and gNMI use that of the web page. In a second terminal:

  $binary cluster status --socket $data/n1/netconf.sock
  $command --stop n2
  $command --start n2

The settings, the log and the certificate (data/https.crt) of n1 are in $data/n1.
HINTS
}

# Creates the cluster. If $1 is yes, runs it until this script is stopped.
run_cluster() {
    local member
    [[ -L $data/quorate ]] || configure_cluster
    # This link is made last: without it, the next run creates everything again.
    ln --symbolic --force "$(realpath "$binary")" "$data/quorate"
    explain_cluster
    [[ $1 == yes ]] || return 0

    for member in n1 n2 n3; do
        ! member_runs $member || die "$member runs already: stop it with tools/quickstart --stop $member"
    done
    trap 'stop_member n1; stop_member n2; stop_member n3' EXIT
    trap 'exit 0' INT TERM HUP
    for member in n1 n2 n3; do
        start_member $member
    done
    for member in n1 n2 n3; do
        await_member $member
    done

    printf '\nThe cluster is ready.\n'
    while sleep 1; do :; done
}
