# A nightly campaign in one job. `splitbrain init github` writes this file and the action that it uses.
# The artifact `nights` has the dashboard, campaign.html.
#
# Set the repository variable SPLITBRAIN_GIT to the URL of Splitbrain's Git repository, and SPLITBRAIN_VERSION to the
# tag or full commit ID to install. Without the latter, the workflow installs the newest release.
name: splitbrain

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency: splitbrain

env:
  # Replace this with the command that builds your system.
  BUILD_COMMAND: make
  # A system file or a campaign file.
  SUBJECT: "system.toml"

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/splitbrain
        with:
          repository: ${{ vars.SPLITBRAIN_GIT }}
          version: ${{ vars.SPLITBRAIN_VERSION }}
      - name: Build the system
        run: sh -ec "$BUILD_COMMAND"
      # The cache carries the database, the corpus and the runs to the next nightly run. Each entry needs a new key.
      - uses: actions/cache/restore@v4
        with:
          path: nights
          key: splitbrain-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: splitbrain-
      - name: Test
        id: test
        timeout-minutes: 300
        # A system file gets 30 minutes. Add --budget to change that.
        run: |
          [ -e nights ] || echo '::warning::The cache has no earlier results, so all bugs count as new.'
          [ -e known-issues.toml ] || touch known-issues.toml
          splitbrain campaign nightly "$SUBJECT" -o nights --new --build "$GITHUB_SHA" --fail-on violation \
            --known-issues known-issues.toml --keep failures --keep-days 30 --step-summary "$GITHUB_STEP_SUMMARY"
      # Save the results even if the gate fails, so that the next nightly run replays the new bugs.
      - uses: actions/cache/save@v4
        if: always() && steps.test.outcome != 'skipped'
        with:
          path: nights
          key: splitbrain-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v4
        if: always() && steps.test.outcome != 'skipped'
        with: { name: nights, path: nights, retention-days: 14, overwrite: true }
