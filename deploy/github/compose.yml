# Tests a compose file or an Antithesis suite under faults. Copy this file to .github/workflows/, and set the repository
# variable SPLITBRAIN_GIT to the address of Splitbrain's repository.
#
# The job uses sudo only to install packages and to enable unprivileged user namespaces. The tests do not run as root.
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
      - uses: actions/checkout@v4
      - name: Install Splitbrain
        env:
          REPOSITORY: ${{ vars.SPLITBRAIN_GIT }}
        run: |
          sudo apt-get update && sudo apt-get install -y --no-install-recommends iptables uidmap
          sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
          cargo install --locked --git "$REPOSITORY" splitbrain
      # Splitbrain pulls the other images itself.
      - name: Build the images
        run: docker compose build
      - name: Test
        run: splitbrain run "$COMPOSE_FILE" --nemesis partition,kill,pause --junit store/junit.xml
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: runs
          path: store
