# A nightly campaign on GitHub Actions: build and plan once, run the shards in a matrix, and report.
# Copy this file to .github/workflows/, and the files in action/ to .github/actions/splitbrain/.
# The artifact nights.tar.gz has the dashboard, campaign.html, and the runs that it links to.
#
# Set the repository variable SPLITBRAIN_GIT to the URL of Splitbrain's Git repository, and SPLITBRAIN_VERSION to the
# full ID of the commit to install. Without the latter, the installed version can change between runs.
name: nightly campaign

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
    inputs:
      new-database:
        description: Start without the known bugs if their draft release is missing
        type: boolean

permissions:
  contents: read

concurrency: nightly-campaign

env:
  # Replace these with your build command and the paths that it creates.
  BUILD_COMMAND: make
  BUILD_OUTPUT: build
  BUILD_LABEL: ${{ github.sha }}
  NIGHTS: nights
  # The draft release that keeps the database, the corpus and the runs. Each campaign needs its own.
  STATE: splitbrain-nights
  # The number of entries in the matrix of the job `run`.
  SHARDS: 8

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # For the draft release. Only the steps that restore and save it get the token.
    permissions: { contents: write }
    outputs:
      night: ${{ steps.plan.outputs.night }}
      splitbrain: ${{ steps.splitbrain.outputs.version }}
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - name: Restore the known bugs
        run: bash .github/actions/splitbrain/state.sh restore
        env:
          GH_TOKEN: ${{ github.token }}
          NEW_DATABASE: ${{ inputs.new-database }}
      - uses: ./.github/actions/splitbrain
        id: splitbrain
        with:
          repository: ${{ vars.SPLITBRAIN_GIT }}
          version: ${{ vars.SPLITBRAIN_VERSION }}
      - name: Build the system
        run: sh -ec "$BUILD_COMMAND"
      - name: Plan
        id: plan
        # Artifacts lose permissions, modification times and symbolic links, so the jobs exchange tar files.
        run: |
          NIGHT=$(date -u +%F.%H%M)
          echo "night=$NIGHT" >>"$GITHUB_OUTPUT"
          NIGHT=$NIGHT sh deploy/campaign.sh plan
          mkdir -p nights/corpus
          # shellcheck disable=SC2086
          tar -cf plan.tar $BUILD_OUTPUT "nights/$NIGHT" nights/corpus
      # The dashboard then shows the units as not run, even if no other job starts.
      - name: Save the plan
        run: bash .github/actions/splitbrain/state.sh save
        env:
          GH_TOKEN: ${{ github.token }}
          DEFAULT_BRANCH: ${{ github.event.repository.default_branch }}
      - uses: actions/upload-artifact@v7
        with: { name: plan, path: plan.tar, retention-days: 3, overwrite: true }

  run:
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        shard: [0, 1, 2, 3, 4, 5, 6, 7]
    env:
      NIGHT: ${{ needs.plan.outputs.night }}
      SPLITBRAIN_PARTITION_INDEX: ${{ strategy.job-index }}
      SPLITBRAIN_PARTITION_COUNT: ${{ strategy.job-total }}
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - uses: ./.github/actions/splitbrain
        with:
          repository: ${{ vars.SPLITBRAIN_GIT }}
          version: ${{ needs.plan.outputs.splitbrain }}
      - uses: actions/download-artifact@v8
        with: { name: plan }
      # A job that is run again resumes from the results of its earlier attempt.
      - uses: actions/download-artifact@v8
        with:
          pattern: shard-${{ env.NIGHT }}-${{ strategy.job-index }}
          merge-multiple: true
      - name: Unpack the plan
        id: prepare
        run: |
          tar -xf plan.tar
          [ ! -e shard.tar ] || tar -xf shard.tar
      - name: Run the shard
        timeout-minutes: 330
        # A shard that finishes writes its page. Only the report job fails for its findings.
        run: |
          rm -f "nights/$NIGHT/campaign.html"
          sh deploy/campaign.sh run || test -e "nights/$NIGHT/campaign.html"
      - name: Archive the results
        if: always() && steps.prepare.outcome == 'success'
        run: tar -cSf shard.tar --exclude-tag-all=secrets-not-masked nights
      - uses: actions/upload-artifact@v7
        if: always() && steps.prepare.outcome == 'success'
        with:
          name: shard-${{ env.NIGHT }}-${{ strategy.job-index }}
          path: shard.tar
          retention-days: 3
          overwrite: true

  report:
    needs: [plan, run]
    # The units of failed shards are reported as not run.
    if: always() && needs.plan.result == 'success'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions: { contents: write }
    env:
      NIGHT: ${{ needs.plan.outputs.night }}
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - uses: ./.github/actions/splitbrain
        with:
          repository: ${{ vars.SPLITBRAIN_GIT }}
          version: ${{ needs.plan.outputs.splitbrain }}
      - uses: actions/download-artifact@v8
        with:
          pattern: shard-${{ env.NIGHT }}-*
          path: .shards
      - name: Restore the known bugs
        run: bash .github/actions/splitbrain/state.sh restore
        env:
          GH_TOKEN: ${{ github.token }}
      - name: Combine the shards
        id: combine
        # Every shard has a copy of the corpus, so the newest version of each file is kept. The links named `latest`
        # would add a second copy of each run to the artifact.
        run: |
          mkdir -p .shards
          find .shards -name shard.tar | while read -r archive; do
            tar -xf "$archive" -C "${archive%/*}" --exclude=latest
            cp -au "${archive%/*}/nights" .
          done
      - name: Report
        run: sh deploy/campaign.sh report --step-summary "$GITHUB_STEP_SUMMARY"
      # Save the results even if the gate fails, so that the next nightly run replays the new bugs.
      - name: Save the known bugs
        if: always() && steps.combine.outcome == 'success'
        run: bash .github/actions/splitbrain/state.sh save
        env:
          GH_TOKEN: ${{ github.token }}
          DEFAULT_BRANCH: ${{ github.event.repository.default_branch }}
      # upload-artifact rejects sockets and names with a colon, which nodes create, so it gets an archive.
      - uses: actions/upload-artifact@v7
        if: always() && steps.combine.outcome == 'success'
        with: { name: nights.tar.gz, path: nights.tar.gz, archive: false, retention-days: 14, overwrite: true }
