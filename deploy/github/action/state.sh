#!/bin/bash
# Keeps the directory `nights`, with the database of a campaign, from one GitHub Actions run to the next.
#
# It is stored as numbered assets of a draft release. A draft is visible only with write access, and its assets do not
# expire. The cache evicts entries, and artifacts expire and are deleted when a run is repeated.
#
# Usage: state.sh restore|save
#   STATE           The name of the draft release
#   GH_TOKEN        A token with the permission `contents: write`
#   NEW_DATABASE    `true` lets `restore` start without a state. The first run of a workflow may always do that
#   DEFAULT_BRANCH  `save` uploads only the results of this branch. It always writes nights.tar.gz
set -euo pipefail

export GH_REPO=$GITHUB_REPOSITORY
# The number of the asset from which the directory was restored.
version_file=nights/.state-version

fail() {
    echo "::error::$*" >&2
    exit 1
}

# Sets `release` to `draft` if the release exists, and `versions` to the numbers of its complete assets, in order.
list() {
    local lines
    lines=$(gh api --paginate "repos/$GH_REPO/releases?per_page=100" --jq '
        .[] | select(.tag_name == env.STATE)
        | (if .draft then "draft" else "published" end), (.assets[] | select(.state == "uploaded") | .name)') ||
        fail "GitHub did not list the releases. Run the job again."
    release=$(sed -En '/^(draft|published)$/p' <<<"$lines")
    versions=$(sed -En 's/^nights-([0-9]+)\.tar\.gz$/\1/p' <<<"$lines" | sort -n)
    [[ $release =~ ^(draft)?$ ]] ||
        fail "The release $STATE is published, or exists twice. Keep one, and convert it to a draft."
}

# Runs that were killed may contain secrets, and are left out.
pack() {
    tar -czSf nights.tar.gz --exclude-tag-all=secrets-not-masked --exclude="$version_file" nights
}

# Uploads nights.tar.gz as version $1. --clobber replaces the remains of a failed upload.
upload() {
    cp nights.tar.gz "$RUNNER_TEMP/nights-$1.tar.gz"
    gh release upload "$STATE" "$RUNNER_TEMP/nights-$1.tar.gz" --clobber ||
        fail "The state was not saved. Run the job again. If the state exceeds 2 GiB, lower --keep-days."
    echo "$1" >"$version_file"
}

restore() {
    list
    local latest=${versions##*$'\n'}
    if [ -n "$latest" ]; then
        gh release download "$STATE" --pattern "nights-$latest.tar.gz" --output - | tar -xz ||
            fail "nights-$latest.tar.gz of the draft release $STATE cannot be restored. Run the job again." \
                "If the asset is damaged, delete it to return to the previous one."
        [ -e nights/nights.sqlite ] ||
            fail "nights-$latest.tar.gz of the draft release $STATE has no nights/nights.sqlite. Delete that asset."
        echo "$latest" >"$version_file"
        return
    fi
    [ "$GITHUB_RUN_NUMBER" = 1 ] || [ "${NEW_DATABASE:-}" = true ] ||
        fail "The draft release $STATE, which has the known bugs, is missing or empty. Check that the job has the" \
            "permission 'contents: write'. Attach the latest artifact nights.tar.gz to that draft as nights-1.tar.gz," \
            "or start the workflow with 'new-database' to begin without the known bugs."
    [ -n "$release" ] || gh release create "$STATE" --draft --prerelease --title "$STATE" \
        --notes "The bugs and runs of the nightly Splitbrain campaign. Do not publish or delete this draft." ||
        fail "The draft release $STATE cannot be created. Give the job the permission 'contents: write'."
    # An empty file is an empty database. It is saved now, so that the next run finds a state even if this one fails.
    mkdir -p nights
    touch nights/nights.sqlite
    pack
    upload 1
}

save() {
    [ -e "$version_file" ] && [ -e nights/nights.sqlite ] ||
        fail "The restored state was removed, so nothing is saved. Make the build keep the directory nights."
    local restored version
    restored=$(cat "$version_file")
    pack
    # A fix on another branch must not close a bug.
    if [ "$GITHUB_EVENT_NAME" != schedule ] && [ "$GITHUB_REF" != "refs/heads/$DEFAULT_BRANCH" ]; then
        echo "The state is not saved, because $GITHUB_REF is not the default branch."
        return
    fi
    list
    [ "${versions##*$'\n'}" = "$restored" ] ||
        fail "The draft release $STATE has changed since this job restored it, so nothing is saved. Give each" \
            "workflow its own STATE, and run the job again."
    upload $((restored + 1))
    # The restored version stays as a backup.
    for version in $versions; do
        [ "$version" = "$restored" ] || gh release delete-asset "$STATE" "nights-$version.tar.gz" --yes
    done
}

case ${1:-} in
restore | save) "$1" ;;
*) fail "Unknown command '${1:-}'. Use restore or save." ;;
esac
