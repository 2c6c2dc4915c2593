#!/bin/sh
# What servers run to bring one that was away up to date, beside what Galera does itself: it sends the transactions that this one lacks. All
# begin with equal data, so nothing else is needed. A whole copy is refused.
while [ $# -gt 0 ]; do
    case $1 in
        --role) role=$2 ;;
        --gtid) place=$2 ;;
        --bypass) lacks_little=1 ;;
    esac
    shift
done
if [ "$role" = joiner ]; then
    echo "ready nowhere"
    echo "$SPLITBRAIN_PLACE"
elif [ -n "$lacks_little" ]; then
    echo "done $place"
else
    echo "splitbrain: another server lacks more transactions than are kept for it" >&2
    exit 1
fi
