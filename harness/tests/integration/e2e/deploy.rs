//! The packages and the examples in `deploy`.

use std::process::Command;

use crate::support::{Workspace, assert_contains, repository, said};

/// Runs a shell script in the workspace, with `$REPOSITORY` and `$BINARY` set. It must succeed.
pub(super) fn shell(workspace: &Workspace, script: &str) -> String {
    let output = Command::new("sh")
        .args(["-ec", script])
        .env("REPOSITORY", repository(""))
        .env("BINARY", env!("CARGO_BIN_EXE_splitbrain"))
        .current_dir(&workspace.0)
        .output()
        .unwrap();
    assert!(output.status.success(), "{script}\n{}", said(&output));
    said(&output)
}

#[test]
#[ignore = "needs dpkg-deb; run make test-systems"]
fn packages_contain_the_binary_and_its_documentation() {
    let workspace = Workspace::new();
    // The test binary is large, so a wrapper is packaged in its place.
    workspace.write("wrapper", "#!/bin/sh\nexec \"$BINARY\" \"$@\"\n");
    let script = r#"
        chmod +x wrapper
        SPLITBRAIN=wrapper "$REPOSITORY/scripts/package" --without-crates dist
        ls dist/splitbrain-*-py3-none-manylinux_*.whl
        mkdir tar
        tar -xzf dist/*.tar.gz -C tar --strip-components=1
        dpkg-deb --extract dist/*.deb deb
        for tree in tar deb/usr; do
            $tree/bin/splitbrain list systems
            ls $tree/share/man/man1/splitbrain-run.1* $tree/share/bash-completion/completions/splitbrain
            ls $tree/share/doc/splitbrain/docs/getting-started/tutorial.md
            ls $tree/share/doc/splitbrain/examples/primary-copy/node.py
        done"#;
    shell(&workspace, script);
}

#[test]
#[ignore = "needs python3 and PyPI; run make test-systems"]
fn the_installed_wheel_runs_partitions_from_pytest() {
    let workspace = Workspace::with_failover(&["partition isolated-leader 1 4"]);
    workspace.write("wrapper", "#!/bin/sh\nexec \"$BINARY\" \"$@\"\n");
    let tests = r#"
import splitbrain

OPTIONS = dict(nodes=3, schedule="faults.toml", time_limit="6s", rate=200, seed=1)

def test_quorum_reads():
    assert splitbrain.run("raft", read_mode=["read-index"], **OPTIONS).report.exists()

def test_local_reads():
    splitbrain.run("raft", read_mode="follower-local", consistency="linearizable", **OPTIONS)
"#;
    workspace.write("test_reads.py", tests);
    let script = r#"
        python3 "$REPOSITORY/scripts/build_wheel.py" wrapper 1.0 .
        python3 -m venv venv
        venv/bin/pip install --quiet pytest ./splitbrain-1.0-*.whl
        ! venv/bin/pytest test_reads.py"#;
    let parts = [
        "1 failed, 1 passed",
        "RunFailed: violation",
        "✗",
        "read ->",
        "report.html",
    ];
    assert_contains(&shell(&workspace, script), &parts);
}

#[test]
#[ignore = "needs python3 and PyPI; run make test-systems"]
fn the_installed_wheel_checks_a_recorded_history() {
    let workspace = Workspace::new();
    workspace.write("wrapper", "#!/bin/sh\nexec \"$BINARY\" \"$@\"\n");
    let script = r#"
        python3 "$REPOSITORY/scripts/build_wheel.py" wrapper 1.0 .
        python3 -m venv venv
        venv/bin/pip install --quiet pytest ./splitbrain-1.0-*.whl
        cp "$REPOSITORY/harness/tests/programs/test_library.py" .
        venv/bin/pytest test_library.py"#;
    assert_contains(&shell(&workspace, script), &["11 passed"]);
}

#[test]
#[ignore = "needs actionlint; run make test-systems"]
fn the_github_workflows_are_valid() {
    shell(
        &Workspace::new(),
        r#"actionlint "$REPOSITORY"/deploy/github/*.yml "$REPOSITORY"/.github/workflows/*.yml"#,
    );
}

#[test]
fn a_night_whose_last_step_never_ran_fails_the_next_report_once() {
    let workspace = Workspace::new();
    // The first night has a new bug, and the others pass.
    let program = r#"#!/bin/sh
        case $2 in
        plan) mkdir -p "$5" ;;
        status) [ "$5" != first ] ;;
        esac"#;
    workspace.write("splitbrain", program);
    let script = r#"
        chmod +x splitbrain
        export PATH="$PWD:$PATH" NIGHTS=nights
        mkdir nights && touch nights/nights.sqlite
        NIGHT=first sh "$REPOSITORY/deploy/campaign.sh" plan
        for night in second third; do
            NIGHT=$night sh "$REPOSITORY/deploy/campaign.sh" plan
            NIGHT=$night sh "$REPOSITORY/deploy/campaign.sh" report && echo "$night passed" || echo "$night failed"
        done"#;
    assert_contains(&shell(&workspace, script), &["second failed", "third passed"]);
}

#[test]
fn a_night_without_the_database_fails_and_creates_nothing() {
    let script = r#"
        for step in plan report; do
            NIGHTS=nights NIGHT=2027-01-31 sh "$REPOSITORY/deploy/campaign.sh" $step || echo "$step exits with $?"
        done
        test ! -e nights"#;
    let parts = [
        "plan exits with 2",
        "report exits with 2",
        "nights.sqlite, which has the known bugs, does not exist",
    ];
    assert_contains(&shell(&Workspace::new(), script), &parts);
}

#[test]
#[ignore = "needs jq; run make test-systems"]
fn the_state_on_github_is_never_replaced_by_an_empty_or_older_one() {
    let script = r#"
        export PATH="$REPOSITORY/harness/tests/programs/recipes:$PATH" RELEASES=$PWD/releases RUNNER_TEMP=$PWD STATE=state
        export GITHUB_REPOSITORY=me/store GITHUB_EVENT_NAME=schedule GITHUB_RUN_NUMBER=2
        # Usage: state JOB COMMAND [VARIABLE=VALUE...]
        state() (mkdir -p "$1" && cd "$1" && command=$2 && shift 2 && env "$@" bash "$REPOSITORY/deploy/github/action/state.sh" "$command")
        refuses() { message=$1 && shift && ! state "$@" 2>error && grep "$message" error; }

        refuses 'missing or empty' first restore
        state first restore GITHUB_RUN_NUMBER=1
        state slow restore
        echo bug >first/nights/nights.sqlite
        mkdir first/nights/killed
        touch first/nights/localhost:4321 first/nights/killed/secrets-not-masked
        refuses 'was not saved' first save GH_FAILS=upload
        state first save
        refuses 'has changed since' slow save

        refuses 'did not list' outage restore GH_FAILS=api NEW_DATABASE=true
        refuses 'cannot be restored' outage restore GH_FAILS=download
        refuses 'nothing is saved' outage save

        state branch restore
        echo fixed >branch/nights/nights.sqlite
        state branch save GITHUB_EVENT_NAME=workflow_dispatch GITHUB_REF=refs/heads/fix DEFAULT_BRANCH=main

        state second restore NEW_DATABASE=true
        grep -x bug second/nights/nights.sqlite
        test -e second/nights/localhost:4321 -a ! -e second/nights/killed
        state second save
        test "$(ls releases/state | xargs)" = 'nights-2.tar.gz nights-3.tar.gz'

        touch releases/state.published
        refuses 'is published' second save
        rm -r releases
        refuses 'missing or empty' third restore
        state third restore NEW_DATABASE=true"#;
    shell(&Workspace::new(), script);
}

/// Runs a recipe for two consecutive nights and a failed one. The program has the assertions.
fn run_nights(recipe: &str) {
    let python =
        r#"$(cd "$REPOSITORY"; realpath "${CARGO_TARGET_DIR:-target}")/kubernetes-validate/bin/python"#;
    let script = format!(r#""{python}" -B "$REPOSITORY/harness/tests/programs/recipes/nights.py" {recipe}"#);
    shell(&Workspace::new(), &script);
}

/// Its campaign has a short hunt, which rightly ends as `unknown` if other clusters starve it.
mod exclusive {
    #[test]
    #[ignore = "needs Python and kubernetes-validate; run make test-systems"]
    fn the_github_recipe_tracks_a_bug_across_nights() {
        super::run_nights("github");
    }
}

#[test]
#[ignore = "needs Python and kubernetes-validate; run make test-systems"]
fn the_kubernetes_recipe_tracks_a_bug_across_nights() {
    run_nights("kubernetes");
}

#[test]
#[ignore = "needs root, Slurm and kubernetes-validate; run make test-systems"]
fn the_slurm_recipe_tracks_a_bug_across_nights() {
    run_nights("slurm");
}
