#!/bin/sh
# Galera runs this when its view of the cluster changes. After some failures all servers are there, and reach each other, and yet none serves:
# the manual then asks for an operator, who begins the cluster anew from the server that knows most. That is safe only where nobody else can
# serve: where all members are in one view that is not primary. Then each server is ended here, and its shell starts it anew.
while [ $# -gt 0 ]; do
    case $1 in
        --primary) primary=$2 ;;
        --members) members=$2 ;;
    esac
    shift
done
[ -n "$primary" ] || exit 0
echo $$ >"$TMPDIR/view"
count=$(echo "$members" | tr , '\n' | grep -c .)
[ "$primary" = no ] && [ "$count" -eq "$SPLITBRAIN_MEMBERS" ] || exit 0
server=$(cat "$TMPDIR/server")
(
    # Servers that come together are in such a view for a moment.
    sleep 2
    [ "$(cat "$TMPDIR/view")" = $$ ] && kill -0 "$server" && touch "$TMPDIR/stuck" && kill -KILL "$server"
) >/dev/null 2>&1 &
