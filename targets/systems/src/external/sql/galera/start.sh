# Runs a server of a cluster, under a shell that starts it anew where an operator would.
set -e
server=$1 data=$2 schema=$3 history=$4 component=$5 transfer=$6 lookout=$7
shift 7
place=
# How often in a row Galera has ended the server.
ends=0
trap 'asked_to_end=1' TERM

# Makes the data. They get the first place in the history of the cluster, which all servers share: for that the server is, for a moment, a
# cluster by itself.
make_data() {
    rm -rf "$data.new"
    mkdir -p "$data.new"
    printf '%s\n' "$schema" >"$TMPDIR/schema.sql"
    mariadb-install-db --no-defaults --datadir="$data.new" --auth-root-authentication-method=normal --skip-name-resolve \
        --skip-test-db --extra-file="$TMPDIR/schema.sql"
    printf '%s\n' "$history" >"$data.new/grastate.dat"
    echo 'SHUTDOWN;' >"$TMPDIR/shutdown.sql"
    "$server" --no-defaults --datadir="$data.new" "$@" --pid-file="$data.new/pid" --skip-networking \
        --wsrep-cluster-name=alone --wsrep-cluster-address=gcomm:// --wsrep-new-cluster --init-file="$TMPDIR/shutdown.sql"
    place=$(sed -n 's/^uuid: *//p' "$data.new/grastate.dat"):$(sed -n 's/^seqno: *//p' "$data.new/grastate.dat")
    mv "$data.new" "$data"
}

# Lets the server form the component of all members, if it knows no later one. Galera raises the number in a server's name at each start. Ours is
# twice the number of starts, so that no name comes back.
keep_component() {
    starts=$(($(cat "$data.starts" 2>/dev/null || echo 0) + 1))
    echo "$starts" >"$data.starts"
    [ -e "$data/gvwstate.dat" ] ||
        printf '%s\n' "$component" | sed "s/LIFE/$(printf %03x $((2 * starts)))/" >"$data/gvwstate.dat"
}

export TMPDIR="$data.tmp"
export PATH="$TMPDIR:$PATH"
mkdir -p "$TMPDIR"
printf '%s\n' "$transfer" >"$TMPDIR/wsrep_sst_lacking"
printf '%s\n' "$lookout" >"$TMPDIR/splitbrain-lookout"
chmod +x "$TMPDIR/wsrep_sst_lacking" "$TMPDIR/splitbrain-lookout"
[ -d "$data" ] || make_data "$@"

# What the server has logged since it was started last.
last_life() {
    tail -c "+$(cat "$TMPDIR/life" 2>/dev/null || echo 1)" /dev/stderr
}

while [ -z "$asked_to_end" ]; do
    if last_life | grep -qE 'WSREP: .*(Inconsisten|ssuming inconsistency|inconsistent with group|Will never receive state)'; then
        echo "splitbrain: this node has diverged from the cluster and needs a full state transfer (SST), which Splitbrain does not support" >&2
        exit 1
    fi
    echo $(($(wc -c </dev/stderr) + 1)) >"$TMPDIR/life"
    keep_component
    # A server that was killed has not written its place down: it is read from the data.
    [ -n "$place" ] ||
        place=$("$server" --no-defaults --datadir="$data" "$@" --wsrep-recover 2>&1 | tee -a /dev/stderr |
            sed -n 's/.*WSREP: Recovered position: *//p' | tail -n 1)
    # Nor does it know its history, if it was being brought up to date: another way to do that might have left half a copy.
    printf '%s\n' "$history" | sed 's/^seqno:.*/seqno: -1/' >"$data/grastate.dat"
    export SPLITBRAIN_PLACE="$place"
    rm -f "$TMPDIR/stuck"
    [ -z "$asked_to_end" ] || exit 0
    code=0
    sh -c 'echo $$ >"$TMPDIR/server" && exec "$@"' start \
        "$server" --no-defaults --datadir="$data" "$@" --wsrep-start-position="$place" || code=$?
    place=
    if [ -e "$TMPDIR/stuck" ]; then
        echo "splitbrain: all nodes are up, but there is no primary component: bootstrapping from the most advanced node" >&2
        rm -f "$data/gvwstate.dat"
    elif [ "$code" = 134 ] && [ "$ends" -lt 5 ] && last_life | tail -n 20 | grep -q 'WSREP: .*: Terminated\.$'; then
        # It aborts when its cluster falls apart while it joins, and counts on its service, which starts it again.
        ends=$((ends + 1))
        echo "splitbrain: Galera aborted the server; restarting it as a service manager would" >&2
    else
        # Whoever watches this shell is to see how the server ended.
        [ "$code" -le 128 ] || kill -s $((code - 128)) $$
        exit "$code"
    fi
done
