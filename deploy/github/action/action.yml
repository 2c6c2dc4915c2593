# The workflows in Splitbrain's recipes expect this file at .github/actions/splitbrain/action.yml, where
# `splitbrain init github` writes it. It uses sudo only to prepare the runner. Tests do not run as root.
name: Set up Splitbrain
description: Prepares an Ubuntu runner for Splitbrain, and installs a cached build or a release's binary.

inputs:
  repository:
    description: The URL of Splitbrain's Git repository.
    required: true
  version:
    description: A full commit ID, a branch or a tag. Defaults to the newest release if any, or else the default branch.
    default: ""

outputs:
  version:
    description: The installed tag or commit. Pass it to later jobs, so that they install the same program.
    value: ${{ steps.find.outputs.version }}

runs:
  using: composite
  steps:
    - name: Prepare the runner
      shell: bash
      run: |
        # Network faults need iptables and tc. Container images with several users need newuidmap.
        if ! PATH=$PATH:/usr/sbin type iptables tc newuidmap >/dev/null 2>&1; then
          sudo apt-get update -qq
          sudo apt-get install -qq --no-install-recommends iptables iproute2 uidmap
        fi
        if grep -qsx 1 /proc/sys/kernel/apparmor_restrict_unprivileged_userns; then
          sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
        fi
        if ! unshare --user --map-root-user --net true; then
          echo '::error::This runner forbids user namespaces. Use a virtual machine, or a container with --privileged.'
          exit 1
        fi
        [ -e /dev/fuse ] || sudo modprobe fuse || true
        [ -w /dev/fuse ] || sudo chmod 666 /dev/fuse ||
          echo '::warning::Disk faults are unavailable without /dev/fuse. Use a runner whose kernel has FUSE.'

    - name: Download a release, or else the source
      id: find
      shell: bash
      env:
        REPOSITORY: ${{ inputs.repository }}
        VERSION: ${{ inputs.version }}
      run: |
        if [ -z "$REPOSITORY" ]; then
          echo "::error::The input 'repository' is empty. Set the variable SPLITBRAIN_GIT to Splitbrain's Git URL."
          exit 1
        fi
        cd "$RUNNER_TEMP"
        mkdir -p splitbrain
        echo "$PWD/splitbrain/bin" >>"$GITHUB_PATH"
        # If the repository is unreachable, the fetch below reports it.
        [ -n "$VERSION" ] || VERSION=$(git ls-remote --tags --sort=version:refname "$REPOSITORY" |
          sed -En 's|.*refs/tags/(v[0-9.]+)$|\1|p' | tail -n 1) || true

        if [[ $VERSION = v[0-9]* ]]; then
          archive=splitbrain-${VERSION#v}-$(uname -m)-linux.tar.gz
          if curl -fsSL --retry 3 -o "$archive" "${REPOSITORY%.git}/releases/download/$VERSION/$archive"; then
            tar -xzf "$archive" -C splitbrain --strip-components=1
            echo "version=$VERSION" >>"$GITHUB_OUTPUT"
            exit
          fi
          echo "::notice::$archive could not be downloaded, so $VERSION is built from source."
        fi

        git init -q splitbrain-source
        cd splitbrain-source
        if ! git fetch -q --depth 1 "$REPOSITORY" "${VERSION:-HEAD}"; then
          echo "::error::Cannot fetch ${VERSION:-HEAD} of Splitbrain. The input 'repository' must be readable" \
            "without credentials, and 'version' must be a full commit ID, or a branch or tag that exists."
          exit 1
        fi
        git checkout -q FETCH_HEAD
        commit=$(git rev-parse HEAD)
        echo "version=$commit" >>"$GITHUB_OUTPUT"
        echo "key=setup-splitbrain-$commit-$(uname -m)-$(getconf GNU_LIBC_VERSION | tr ' ' -)" >>"$GITHUB_OUTPUT"

    - uses: actions/cache/restore@v6
      id: cache
      if: steps.find.outputs.key != ''
      with:
        path: ${{ runner.temp }}/splitbrain
        key: ${{ steps.find.outputs.key }}

    - name: Build Splitbrain
      id: build
      if: steps.find.outputs.key != '' && steps.cache.outputs.cache-hit != 'true'
      shell: bash
      run: |
        cd "$RUNNER_TEMP/splitbrain-source"
        cargo install --locked --path harness --root "$RUNNER_TEMP/splitbrain"

    # actions/cache would save the build only if the job passes, which it does not while a bug is open.
    - uses: actions/cache/save@v6
      if: steps.build.outcome == 'success'
      with:
        path: ${{ runner.temp }}/splitbrain
        key: ${{ steps.find.outputs.key }}
