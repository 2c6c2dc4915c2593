#!/bin/sh
# The three steps of a nightly campaign, which all schedulers share. Run them in the root of your repository.
#
# Usage: campaign.sh plan|run|report [OPTION...]
#   NIGHTS       The directory that persists between nights: the database, the dashboard, the corpus and the runs
#   NIGHT        The label of this nightly run, from `date -u +%F.%H%M`
#   BUILD_LABEL   The commit that is tested; only `run` needs it
set -eu

campaign=campaign.toml
known_issues=known-issues.toml
keep_days=30

step=${1:?is missing; give the step: plan, run or report}
shift
night=${NIGHTS:?is missing; set it to a persistent directory}/${NIGHT:?is missing; set it to the date}
database=$NIGHTS/nights.sqlite
[ -e "$known_issues" ] || known_issues=

merge() {
    splitbrain campaign merge "$night" -o "$database" --keep-days "$keep_days" \
        ${known_issues:+--known-issues "$known_issues"}
}

# If a step fails, no earlier result may look current.
remove_reports() {
    rm -f "$NIGHTS/campaign.html" "$NIGHTS/campaign.json" "$NIGHTS/junit.xml"
}

case $step in
plan)
    remove_reports
    splitbrain campaign plan "$campaign" -o "$night" --night "$NIGHT" --fresh-seeds --database "$database" "$@"
    # Until `report`, the database and the dashboard show the planned units as not run.
    merge
    ;;
run)
    # The scheduler's environment selects the shard. A restarted shard resumes, and keeps all finished results.
    exec splitbrain campaign run "$night" --keep failures \
        --build "${BUILD_LABEL:?is missing; set it to the commit ID}" "$@"
    ;;
report)
    remove_reports
    merge
    splitbrain campaign status "$database" --night "$NIGHT" --fail-on new --junit "$NIGHTS/junit.xml" \
        ${known_issues:+--known-issues "$known_issues"} "$@"
    ;;
*)
    echo "error: unknown step '$step'; use plan, run or report" >&2
    exit 2
    ;;
esac
