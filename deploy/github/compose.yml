# Tests a compose file or an Antithesis suite under faults.
# Copy this file to .github/workflows/, and action/action.yml to .github/actions/splitbrain/.
#
# Set the repository variable SPLITBRAIN_GIT to the URL of Splitbrain's Git repository, and SPLITBRAIN_VERSION to the
# full ID of the commit to install. Without the latter, the installed version can change between runs.
name: fault tests

on:
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

env:
  COMPOSE_FILE: compose.yaml

jobs:
  splitbrain:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/splitbrain
        with:
          repository: ${{ vars.SPLITBRAIN_GIT }}
          version: ${{ vars.SPLITBRAIN_VERSION }}
      # Splitbrain pulls the other images itself.
      - name: Build the images
        run: docker compose build
      - name: Test
        run: splitbrain run "$COMPOSE_FILE" --nemesis partition,kill,pause --junit store/junit.xml
      # upload-artifact rejects sockets and names with a colon, which nodes create. A killed run may contain secrets.
      - if: failure()
        run: tar -czSf runs.tar.gz --exclude-tag-all=secrets-not-masked store
      - uses: actions/upload-artifact@v7
        if: failure()
        with: { path: runs.tar.gz, archive: false }
