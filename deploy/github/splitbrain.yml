# A nightly campaign in one job. `splitbrain init github` writes this file and the action that it uses.
# The artifact nights.tar.gz has the dashboard, campaign.html.
#
# Set the repository variable SPLITBRAIN_GIT to the URL of Splitbrain's Git repository, and SPLITBRAIN_VERSION to the
# full ID of the commit to install. Without the latter, the installed version can change between runs.
name: splitbrain

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
    inputs:
      new-database:
        description: Start without the known bugs if their draft release is missing
        type: boolean

permissions:
  # For the draft release. Only the steps that restore and save it get the token.
  contents: write

concurrency: splitbrain

env:
  # Replace this with the command that builds your system.
  BUILD_COMMAND: make
  # A system file or a campaign file.
  SUBJECT: "system.toml"
  # The draft release that keeps the database, the corpus and the runs. Each campaign needs its own.
  STATE: splitbrain-nights

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - name: Restore the known bugs
        run: bash .github/actions/splitbrain/state.sh restore
        env:
          GH_TOKEN: ${{ github.token }}
          NEW_DATABASE: ${{ inputs.new-database }}
      - uses: ./.github/actions/splitbrain
        with:
          repository: ${{ vars.SPLITBRAIN_GIT }}
          version: ${{ vars.SPLITBRAIN_VERSION }}
      - name: Build the system
        run: sh -ec "$BUILD_COMMAND"
      - name: Test
        id: test
        timeout-minutes: 300
        # A system file gets 30 minutes. Add --budget to change that.
        run: |
          [ -e known-issues.toml ] || touch known-issues.toml
          splitbrain campaign nightly "$SUBJECT" -o nights --new --build "$GITHUB_SHA" --fail-on violation \
            --known-issues known-issues.toml --keep failures --keep-days 30 --step-summary "$GITHUB_STEP_SUMMARY"
      # Save the results even if the gate fails, so that the next nightly run replays the new bugs.
      - name: Save the known bugs
        if: always() && steps.test.outcome != 'skipped'
        run: bash .github/actions/splitbrain/state.sh save
        env:
          GH_TOKEN: ${{ github.token }}
          DEFAULT_BRANCH: ${{ github.event.repository.default_branch }}
      # upload-artifact rejects sockets and names with a colon, which nodes create, so it gets an archive.
      - uses: actions/upload-artifact@v7
        if: always() && steps.test.outcome != 'skipped'
        with: { name: nights.tar.gz, path: nights.tar.gz, archive: false, retention-days: 14, overwrite: true }
