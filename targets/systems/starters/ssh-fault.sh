#!/bin/sh
# Injects, confirms or heals a fault on a Linux machine, over SSH:
#
#   ssh-fault.sh HOST inject|confirm|heal partition|kill|pause TOKEN EXPIRES [ADDRESS...]
#
# A fault heals itself after EXPIRES seconds. A partition never blocks SSH, and no signal goes to sshd. `confirm` exits
# with 0 if the fault is in effect, with 10 if it is but has dropped no packet, with 1 if not, and with 2 after an error.
# [env] in the system file has the settings.
set -eu
# The node's status for a fault that is not in effect. A failed sudo also exits with 1.
ABSENT=99
NO_TRAFFIC=10

assign() {
    printf "%s='%s'\n" "$1" "$(printf %s "$2" | sed "s/'/'\\\\''/g")"
}

# Sends this script to the node. The settings travel inside it, where `pgrep -f` cannot match them.
if [ -z "${ssh_port:-}" ]; then
    host=$1
    shift
    : "${SSH:=ssh}" "${AS_ROOT:=}" "${SERVER_PIDS:=}" "${SERVER_STOP:=}" "${SERVER_START:=}"
    {
        assign SERVER_PIDS "$SERVER_PIDS"
        assign SERVER_STOP "$SERVER_STOP"
        assign SERVER_START "$SERVER_START"
        echo "ssh_port=\${1:-22}; set -- $*"
        cat "$0"
    } | $SSH "$host" "$AS_ROOT sh -s -- \${SSH_CONNECTION##* }" && exit
    case $? in "$ABSENT") exit 1 ;; "$NO_TRAFFIC") exit $NO_TRAFFIC ;; *) exit 2 ;; esac
fi

step=$1 fault=$2 token=$3 expires=$4
shift 4
addresses=$*
# It exists from before the injection until the fault is healed.
marker=/run/$token
PATH=$PATH:/usr/sbin:/sbin
case $addresses in *:*) firewall="ip6tables -w" ;; *) firewall="iptables -w" ;; esac

servers() {
    for pid in $(eval "$SERVER_PIDS" || true); do
        name=$(cat "/proc/$pid/comm" 2>/dev/null) || continue
        case $name in sshd*) continue ;; esac
        [ "$pid" = 1 ] || [ "$pid" = $$ ] || [ "$(state "$pid")" = Z ] || echo "$pid"
    done
}

state() {
    sed 's/.*) \(.\).*/\1/' "/proc/$1/stat" 2>/dev/null || echo Z
}

signal() {
    pids=$(servers)
    [ -n "$pids" ] || { echo "no server is running; correct SERVER_PIDS" >&2 && exit 2; }
    # shellcheck disable=SC2086
    kill "-$1" $pids
}

# Waits up to 30 s until the fault is in effect (0) or is not ($ABSENT).
await() {
    for _ in $(seq 300); do
        status=0
        "confirm_$fault" || status=$?
        [ $status = "$1" ] && return
        sleep 0.1
    done
    echo "the $step of the $fault had no effect within 30 s" >&2
    exit 2
}

inject_partition() {
    $firewall -N "$token"
    for port in 22 $ssh_port; do
        $firewall -A "$token" -p tcp --dport "$port" -j RETURN
        $firewall -A "$token" -p tcp --sport "$port" -j RETURN
    done
    for address in $addresses; do
        $firewall -A "$token" -s "$address" -j DROP
    done
    $firewall -I INPUT -j "$token"
}

confirm_partition() {
    rules=$($firewall -S INPUT) || exit 2
    echo "$rules" | grep -q -- "-j $token\$" || return $ABSENT
}

heal_partition() {
    ! confirm_partition || $firewall -D INPUT -j "$token"
    ! $firewall -F "$token" 2>/dev/null || $firewall -X "$token"
}

inject_kill() {
    signal KILL
    eval "$SERVER_STOP"
}

confirm_kill() {
    [ -z "$(servers)" ] || return $ABSENT
}

heal_kill() {
    ! confirm_kill || (eval "$SERVER_START") >/dev/null 2>&1 ||
        { echo "SERVER_START exited with $?; run it on the node to see why" >&2 && exit 2; }
}

inject_pause() {
    signal STOP
}

confirm_pause() {
    for pid in $(servers); do
        [ "$(state "$pid")" != T ] || return 0
    done
    return $ABSENT
}

heal_pause() {
    ! confirm_pause || signal CONT
}

heal() {
    [ -e "$marker" ] || return 0
    "heal_$fault"
    await $ABSENT
    rm -f "$marker"
}

expire() {
    # SSH waits until its output is closed.
    exec >/dev/null 2>&1
    trap '' HUP
    for _ in $(seq "$expires"); do
        sleep 1
        [ -e "$marker" ] || return 0
    done
    heal
}

inject() {
    : >"$marker"
    expire &
    "inject_$fault"
    await 0
}

# Fails if a setting begins with the name of a program that the node lacks.
require() {
    program=${2%%[[:space:];]*}
    case $program in "" | *[![:alnum:]_./-]*) return ;; esac
    command -v "$program" >/dev/null || { echo "$program does not exist on the node; correct $1" >&2 && exit 2; }
}

confirm() {
    # This runs before the load, so a server that could not be restarted is not killed.
    if [ "$fault" = kill ] && [ ! -e "$marker" ]; then
        require SERVER_STOP "$SERVER_STOP"
        require SERVER_START "$SERVER_START"
    fi
    "confirm_$fault"
    [ "$fault" != partition ] || $firewall -nvxL "$token" | grep -Eq '^ *[1-9][0-9]* +[0-9]+ +DROP' || return $NO_TRAFFIC
}

"$step" </dev/null
