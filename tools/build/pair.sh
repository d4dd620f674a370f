# shellcheck shell=bash
# The two cards of tools/quickstart --pair. That script sources this file after cluster.sh, and sets
# these variables.
declare data login binary port https_port root

# The seconds from the reset of a card to its start.
readonly boot_s=3

configure_pair() {
    local hash settings='seeds = ["127.0.0.1:8834", "127.0.0.1:8835"]
pair = true
attended = true'
    configure_shared
    configure_member card-a 4 "$hash" "$settings"
    configure_member card-b 5 "$hash" "$settings"
}

# `quorate attend` refuses a fence below a directory that a group can write, as in many clones. So
# the fence is in a temporary directory.
write_fence() {
    local place
    place=$(mktemp --directory --tmpdir quorate-fence.XXXXXX)
    ln --symbolic --force "$place/fence" "$data/fence"
    cat >"$data/fence" <<FENCE
#!/usr/bin/env bash
# The fence of both cards. In a real chassis, it pulls the reset line of the card that it is given.
QUICKSTART_PAIR_DIR=${data@Q} exec ${root@Q}/tools/quickstart --reset "\$1"
FENCE
    chmod 700 "$data/fence"
}

attend_runs() {
    process_runs "$data/$1/attend.pid" "$data/$1/hooks.d"
}

start_card() {
    rm -f "$data/$1/reset"
    start_member "$1"
    ! attend_runs "$1" || return 0

    [[ -O $data/fence ]] || write_fence
    setsid "$data/quorate" attend --socket "$data/$1/netconf.sock" --hooks "$data/$1/hooks.d" \
        --fence "$(readlink "$data/fence")" </dev/null >>"$data/$1/attend.log" 2>&1 &
    echo $! >"$data/$1/attend.pid"
    # Otherwise, bash would report each process that a fence has killed.
    disown -a
}

await_card() {
    await_member "$1"
    attend_runs "$1" || die "quorate attend has stopped: $(tail -n 1 "$data/$1/attend.log")"
}

# Ends the processes of card $1 with signal $2. A fence must not return before they are gone.
end_card() {
    local deadline=$((SECONDS + 60))
    rm -f "$data/$1/reset"
    if member_runs "$1"; then
        kill -s "$2" "$(<"$data/$1/pid")" || true
    fi
    if attend_runs "$1"; then
        kill -s "$2" "$(<"$data/$1/attend.pid")" || true
    fi

    while member_runs "$1" || attend_runs "$1"; do
        ((SECONDS < deadline)) || die "$1 has not stopped: see $data/$1/log"
        sleep 0.02
    done
}

end_pair() {
    local fence
    end_card card-b TERM
    end_card card-a TERM

    fence=$(readlink "$data/fence") || return 0
    rm -f "$fence" "$data/fence"
    rmdir "${fence%/*}"
}

# Carries out --stop, --start, --crash or --reset ($1) for card $2.
operate_card() {
    [[ $2 == card-[ab] ]] || die "$1 needs the name of a card: card-a or card-b"
    [[ -e $data/quorate ]] || die 'there is no pair yet: run tools/quickstart --pair'
    case $1 in
        --stop)
            end_card "$2" TERM
            echo "$2 has stopped."
            ;;
        --start)
            start_card "$2"
            await_card "$2"
            echo "$2 serves again."
            ;;
        --crash)
            member_runs "$2" || die "$2 does not run"
            end_card "$2" KILL
            echo "$2 has crashed. It starts when its partner resets it, or with --start."
            ;;
        --reset)
            end_card "$2" KILL
            echo $((EPOCHSECONDS + boot_s)) >"$data/$2/reset"
            ;;
    esac
}

# Prints the role of card $1, and whether a failover is possible if it is the active card.
describe_card() {
    local status role='"role": *"(active|standby|fencing|waiting)"'
    local possible='"failover-possible": *true'
    status=$(timeout 2 "$data/quorate" cluster status --json --socket "$data/$1/netconf.sock" 2>&1) ||
        true

    if [[ -e $data/$1/reset ]]; then
        echo 'reset by the fence'
    elif ! member_runs "$1"; then
        echo 'off'
    elif [[ ! $status =~ $role ]]; then
        echo 'no answer yet'
    elif [[ ${BASH_REMATCH[1]} != active ]]; then
        echo "${BASH_REMATCH[1]}"
    elif [[ $status =~ $possible ]]; then
        echo 'active, failover possible'
    else
        echo 'active, no failover possible'
    fi
}

# Plays the chassis: starts a card after its reset, and prints each change of the roles.
watch_pair() {
    local card line shown=
    while sleep 1; do
        line=$(printf 'card-a: %-30s card-b: %s' "$(describe_card card-a)" "$(describe_card card-b)")
        [[ $line == "$shown" ]] || printf '%(%T)T  %s\n' -1 "$line"
        shown=$line

        for card in card-a card-b; do
            if [[ -s $data/$card/reset ]] && ((EPOCHSECONDS >= $(<"$data/$card/reset"))); then
                start_card $card
            fi
        done
    done
}

explain_pair() {
    local command
    command=${QUICKSTART_PAIR_DIR:+QUICKSTART_PAIR_DIR=$(quoted "$data") }$(quoted "$root/tools/quickstart")
    cat <<HINTS

Two cards run until Ctrl-C, and both take writes. User: admin   Password: $(password)

  card-a   ssh -p $((port + 4)) $login   https://127.0.0.1:$((https_port + 4))/
  card-b   ssh -p $((port + 5)) $login   https://127.0.0.1:$((https_port + 5))/

Try these in a second terminal. Before each failure, wait until this one shows that a failover is possible.

The state of the pair:
  $(quoted "$binary") cluster status --socket $(quoted "$data/card-a/netconf.sock")
A planned stop, which needs no fence:
  $command --stop card-a
  $command --start card-a
A crash. The partner resets the card, and goes on alone until it has started again:
  $command --crash card-b
A test of the fence of card-a, which resets card-b:
  $(quoted "$binary") cluster test-fence --yes --socket $(quoted "$data/card-a/netconf.sock")
$(explain_environment "$data/card-a" card-a)

The fence, the settings and the logs are in $data.
This quickstart gives the cards no virtual IP.

HINTS
}

# Creates the pair. If $1 is yes, runs it until this script is stopped.
run_pair() {
    local card
    [[ -L $data/quorate ]] || configure_pair
    # This link is made last: without it, the next run creates everything again.
    ln --symbolic --force "$(realpath "$binary")" "$data/quorate"
    explain_pair
    [[ $1 == yes ]] || return 0

    for card in card-a card-b; do
        ! member_runs $card || die "$card runs already: stop it with tools/quickstart --stop $card"
    done
    trap end_pair EXIT
    trap 'exit 0' INT TERM HUP
    start_card card-a
    start_card card-b
    await_card card-a
    await_card card-b

    watch_pair
}
