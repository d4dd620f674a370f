# shellcheck shell=bash
# The three members of tools/quickstart --cluster. That script sources this file, and sets these variables.
declare data login binary port https_port root device cluster_data devices_data

configure_cluster() {
    local hash number seeds='seeds = ["127.0.0.1:8831", "127.0.0.1:8832", "127.0.0.1:8833"]'
    configure_shared
    for number in 1 2 3; do
        configure_member "n$number" $number "$hash" "$seeds"
    done
}

# Writes the files that all members share. Sets the `hash` of the password.
configure_shared() {
    umask 077
    mkdir -p "$data"
    hash=$(new_password)
    head -c 32 /dev/urandom | base64 >"$data/secret"
    if [[ $device == yes ]]; then
        cp "$root/tools/device/initial.xml" "$data"
    else
        initial_interfaces >"$data/initial.xml"
    fi
}

# Writes the settings of a member. Each has its own directory, also for models, as a device has.
configure_member() {
    local name=$1 number=$2 hash=$3 cluster_settings=$4
    local directories="\"$root/yang/standard\"" modules='"ietf-interfaces", "iana-if-type"'
    local features='"ietf-interfaces:*", "ietf-system:authentication", "ietf-system:local-users"'
    if [[ $device == yes ]]; then
        directories+=", \"$root/tools/device\"" modules='"example-device"' features=
    fi

    mkdir -p "$data/$name/models"
    cat >"$data/$name/quorate.toml" <<TOML
# Created by tools/quickstart. The file conf/quorate.toml explains all settings.
data-dir = "data"
yang-dirs = ["models", $directories]
modules = [$modules]
features = [$features]
initial-config = "../initial.xml"

[ssh]
listen = "127.0.0.1:$((port + number))"

[http]
listen = "127.0.0.1:$((https_port + number))"

[unix]
path = "netconf.sock"
mode = "0600"

[datastores]
startup = "mirror"
candidate-scope = "cluster"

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
    [[ $device != yes ]] || cat "$root/tools/device/required.toml" >>"$data/$name/quorate.toml"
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
    # Otherwise, bash would report a crash in the middle of other output.
    disown $!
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

# Ends member $1 with signal $2, which is TERM by default.
stop_member() {
    local deadline=$((SECONDS + 60))
    member_runs "$1" || return 0
    kill -s "${2:-TERM}" "$(<"$data/$1/pid")"
    while member_runs "$1"; do
        ((SECONDS < deadline)) || die "$1 has not stopped: see $data/$1/log"
        sleep 0.1
    done
}

# Prints the directory of the cluster with devices if its quickstart runs, or else that of the plain one.
running_cluster() {
    if process_runs "$devices_data/pid" quickstart; then
        echo "$devices_data"
    else
        echo "$cluster_data"
    fi
}

# Carries out --stop, --crash or --start ($1) for member $2.
operate_member() {
    [[ $2 == n[123] ]] || die "$1 needs the name of a member: n1, n2, n3, card-a or card-b"
    [[ -e $data/quorate ]] || die 'there is no cluster yet: run tools/quickstart --cluster'
    if [[ $1 == --stop ]]; then
        stop_member "$2"
        echo "$2 has stopped."
    elif [[ $1 == --crash ]]; then
        member_runs "$2" || die "$2 does not run"
        stop_member "$2" KILL
        echo "$2 has crashed."
    else
        start_member "$2"
        await_member "$2"
        echo "$2 serves again."
    fi
}

explain_cluster() {
    local number command
    command=${QUICKSTART_CLUSTER_DIR:+QUICKSTART_CLUSTER_DIR=$(quoted "$data") }$(quoted "$root/tools/quickstart")
    printf '\nThree members run until Ctrl-C, and each takes writes. User: admin   Password: %s\n\n' "$(password)"
    for number in 1 2 3; do
        echo "  n$number   ssh -p $((port + number)) $login   https://127.0.0.1:$((https_port + number))/"
    done
    cat <<HINTS

NETCONF uses the SSH port. RESTCONF and gNMI use the HTTPS port. Try a failover in a second terminal:

  $command --crash n1; sleep 2
  $(quoted "$binary") cluster status --socket $(quoted "$data/n2/netconf.sock")
  $command --start n1
HINTS
    [[ $device == yes ]] || explain_hook
    explain_environment "$data/n1" n1
    explain_clients $((port + 1))
    printf '\nThe settings, the log and the certificate (data/https.crt) of n1 are in %s.\n' "$data/n1"
}

explain_hook() {
    cat <<HINTS

Attach a hook to n1. While both run, it vetoes this commit on n2. To end it: kill %python3

  export PYTHONPATH=$(quoted "$root/tools/clients/python") QUORATE_SOCKET=$(quoted "$data/n1/applications.sock")
  python3 -B $(quoted "$root/tools/examples/hook.py") &
  ssh -p $((port + 2)) $login 'configure; set interfaces interface eth0 enabled false; commit'

After its end, changes of eth0 are refused. To allow them again:

  $(quoted "$binary") applications --release guard --socket $(quoted "$data/n2/netconf.sock")
HINTS
}

# Creates the cluster. If $1 is yes, runs it until this script is stopped.
run_cluster() {
    local member
    if [[ $1 == yes ]] && process_runs "$(running_cluster)/pid" quickstart; then
        die 'a cluster runs already: end the other quickstart with Ctrl-C'
    fi

    [[ -L $data/quorate ]] || configure_cluster
    # This link is made last: without it, the next run creates everything again.
    ln --symbolic --force "$(realpath "$binary")" "$data/quorate"
    for member in n1 n2 n3; do
        add_product "$data/$member"
    done
    explain_cluster
    [[ $1 == yes ]] || return 0

    for member in n1 n2 n3; do
        ! member_runs $member || die "$member runs already: stop it with tools/quickstart --stop $member"
    done
    echo $$ >"$data/pid"
    trap 'kill $(jobs -p) 2>/dev/null || true; stop_member n1; stop_member n2; stop_member n3' EXIT
    trap 'exit 0' INT TERM HUP
    for member in n1 n2 n3; do
        start_member $member
        [[ $device != yes ]] || start_device "$data/$member" > >(sed --unbuffered "s/^/$member: /") 2>&1
    done
    for member in n1 n2 n3; do
        await_member $member
    done

    printf '\nThe cluster is ready.\n'
    while sleep 1; do :; done
}
