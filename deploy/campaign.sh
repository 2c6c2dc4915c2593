#!/bin/sh
# The three steps of a nightly campaign, which all schedulers share. Run them in the root of your repository.
#
# Usage: campaign.sh plan|run|report [OPTION...]
#   NIGHTS       The directory that persists between nights: the database, the dashboard, the corpus and the runs
#   NIGHT        The label of this nightly run, from `date -u +%F.%H%M`
#   BUILD_LABEL  The commit that is tested; only `run` needs it
#   SHARDS       The number of machines, 8 by default; only `plan` needs it
set -eu

# A campaign file. Without one, the campaign plans itself for the system file.
campaign=campaign.toml
[ -e "$campaign" ] || campaign=system.toml
known_issues=known-issues.toml
keep_days=30

step=${1:?is missing; give the step: plan, run or report}
shift
night=${NIGHTS:?is missing; set it to a persistent directory}/${NIGHT:?is missing; set it to the date}
database=$NIGHTS/nights.sqlite
[ -e "$known_issues" ] || known_issues=

# A lost volume or a mistyped path would otherwise look like a first night without bugs.
if [ "$step" != run ] && [ ! -e "$database" ]; then
    echo "error: $database, which has the known bugs, does not exist; restore it, or correct NIGHTS." \
        "Before the first night, create it as an empty file" >&2
    exit 2
fi

merge() {
    splitbrain campaign merge "$1" -o "$database" --keep-days "$keep_days" --fail-on violation \
        ${known_issues:+--known-issues "$known_issues"}
}

# Merges and checks one nightly run, and sets `code` to the first exit code that is not 0.
report() {
    label=$1
    shift
    merged=
    merge "$NIGHTS/$label" && merged=true || code=${code:-$?}
    splitbrain campaign status "$database" --night "$label" --fail-on violation \
        ${known_issues:+--known-issues "$known_issues"} "$@" || code=${code:-$?}
    # Results that are not in the database stay unreported, so that the next nightly run merges them.
    [ -z "$merged" ] || rm -f "$NIGHTS/$label/unreported"
}

# The labels of earlier nightly runs whose `report` step never ran. Nobody has seen their bugs.
unreported() {
    for marker in "$NIGHTS"/*/unreported; do
        [ ! -e "$marker" ] || [ "$marker" = "$night/unreported" ] || basename "$(dirname "$marker")"
    done
}

# If a step fails, no earlier result may look current.
remove_reports() {
    rm -f "$NIGHTS/campaign.html" "$NIGHTS/campaign.json" "$NIGHTS/junit.xml"
}

case $step in
plan)
    remove_reports
    for earlier in $(unreported); do
        merge "$NIGHTS/$earlier" || echo "warning: the bugs of $earlier are not replayed" >&2
    done
    splitbrain campaign plan "$campaign" -o "$night" --night "$NIGHT" --fresh-seeds --database "$database" \
        --shards "${SHARDS:-8}" "$@"
    # Until `report`, the database and the dashboard show the planned units as not run.
    merge "$night"
    touch "$night/unreported"
    ;;
run)
    # The scheduler's environment selects the shard. A restarted shard resumes, and keeps all finished results.
    exec splitbrain campaign run "$night" --keep failures \
        --build "${BUILD_LABEL:?is missing; set it to the commit ID}" "$@"
    ;;
report)
    remove_reports
    code=
    for earlier in $(unreported); do
        report "$earlier"
    done
    report "$NIGHT" --junit "$NIGHTS/junit.xml" "$@"
    exit "${code:-0}"
    ;;
*)
    echo "error: unknown step '$step'; use plan, run or report" >&2
    exit 2
    ;;
esac
