//! `campaign nightly`, on small campaigns whose results do not depend on a race.

use std::fs;

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::support::{Workspace, assert_contains, finish, repository, said, signal, wait_until};

/// The nodes exchange no updates during the run, so their reads always lack the elements of the others.
const CAMPAIGN: &str = "name = 'tiny'
[[matrix]]
systems = ['gossip']
nemeses = [[]]
nodes = [3]
workloads = ['set']
repeats = 1
time-limit = '2s'
run = { consistency = 'linearizable', rate = 200, option = ['rumour-fanout=0', 'anti-entropy-ms=3600000'] }
";

#[test]
fn a_failure_is_new_only_on_the_first_night() {
    let workspace = Workspace::new();
    workspace.write("tiny.toml", CAMPAIGN);
    let command = "campaign nightly tiny.toml --fail-on new";
    // Whichever gets the lock second finds the run finished, and reports the same result.
    let both = [(); 2].map(|()| workspace.command(command).spawn().unwrap());
    let outputs = both.map(|child| finish(child, 1));
    assert_eq!(outputs.iter().filter(|it| it.contains("has finished")).count(), 1);
    assert_contains(&outputs[0], &["report: nights/tiny/campaign.html"]);

    workspace.expect(&format!("{command} --new"), 0);
    let status = workspace
        .command("campaign status nights/tiny/nights.sqlite --json")
        .output();
    let status: Value = serde_json::from_slice(&status.unwrap().stdout).unwrap();
    assert_eq!(status["verdict"], "violation");

    let runs = fs::read_dir(workspace.path("nights/tiny")).unwrap();
    let plans = runs.filter_map(|run| fs::read_to_string(run.unwrap().path().join("plan.jsonl")).ok());
    let seed =
        |plan: String| serde_json::from_str::<Value>(plan.lines().nth(1).unwrap()).unwrap()["seed"].clone();
    let seeds: Vec<Value> = plans.map(seed).collect();
    assert!(seeds.len() == 2 && seeds[0] != seeds[1], "{seeds:?}");

    // There is no time for a replay or a unit, but this build has shown the bug.
    let output = workspace.expect("campaign nightly tiny.toml --new --budget 1s", 1);
    assert_contains(&output, &["The gate failed: this build has 1 bug"]);

    let (page, id) = (
        "nights/tiny/campaign.html",
        status["bugs"][0]["id"].as_str().unwrap(),
    );
    let closed = "Closed with";
    assert!(!workspace.read(page).contains(closed));
    workspace.expect(&format!("campaign close nights/tiny {id}"), 0);
    assert!(workspace.read(page).contains(closed));
}

#[test]
fn an_interrupted_run_applies_its_gate() {
    let workspace = Workspace::new();
    workspace.write("tiny.toml", CAMPAIGN);
    let command = "campaign nightly tiny.toml --fail-on new --new";
    workspace.expect(command, 1);
    let child = workspace.command(command).spawn().unwrap();
    wait_until("the known bug is being replayed", || {
        let runs = fs::read_dir(workspace.path("nights/tiny")).unwrap();
        let mut runs = runs.map(|run| run.unwrap().path());
        runs.any(|run| run.join("bugs").exists() && !run.join("merged").exists())
    });
    signal(&child, Signal::SIGTERM);
    finish(child, 143);
}

#[test]
fn a_nightly_comparison_fails_and_names_the_read_mode_that_became_stale() {
    let workspace = Workspace::new();
    let night = |system: &str, code: i32| {
        let campaign = format!(
            "name = 'reads'\n[[compare]]\nsystems = ['{system}', 'zab']\nread-modes = ['read-index', 'follower-local', 'quorum']\n\
             scenarios = ['idle-leader']\nnemesis = ['none']\nrate = 100\ntime-limit = '2s'"
        );
        workspace.write("reads.toml", &campaign);
        let output = workspace.expect("campaign nightly reads.toml --new --keep failures", code);
        Vec::from_iter(output.split_whitespace()).join(" ")
    };
    assert_contains(
        &night("raft", 0),
        &["raft/follower-local", "stale", "The gate passed"],
    );
    let output = night("raft/read-index-without-heartbeat", 1);
    assert_contains(&output, &["2 nightly runs", "raft read-index", "The gate failed"]);
    let page = workspace.read("nights/reads/campaign.html");
    assert_contains(&page, &["id=\"comparison-1\""]);
    assert!(!page.contains("What the hunts tested"));
}

/// A campaign of one short run against `commits.py`.
fn store() -> Workspace {
    let workspace = Workspace::new();
    let program = repository("harness/tests/programs/commits.py");
    let system = format!(
        "name = 'store'\ncommand = ['python3', '-S', '{}', '{{client}}', '{{dir}}/commit']\nnodes = 1\nversions = 'none'\n\
         forbidden-logs = ['ERROR']\n[[read-mode]]\nname = 'any'\nclaim = 'linearizable'",
        program.display()
    );
    workspace.write("store.toml", &system);
    let campaign = "name = 'store'\n[[matrix]]\nsystems = ['store.toml']\nrepeats = 1\ntime-limit = '2s'\n\
                    run = { rate = 200, keys = 2, mix = 'read=1,write=1,cas=0' }";
    workspace.write("campaign.toml", campaign);
    workspace
}

/// Runs a night for a commit with these bugs, and returns its bugs.
#[track_caller]
fn night(workspace: &Workspace, bugs: &str, options: &str, code: i32) -> Vec<Value> {
    workspace.write("commit", bugs);
    let command = format!("campaign nightly campaign.toml --fail-on new --json {options}");
    let output = workspace.command(command.trim()).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{}", said(&output));
    let mut report: Value = serde_json::from_slice(&output.stdout).unwrap();
    serde_json::from_value(report["bugs"].take()).unwrap()
}

fn states(bugs: &[Value]) -> Vec<&str> {
    bugs.iter().map(|bug| bug["state"].as_str().unwrap()).collect()
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_bug_is_followed_across_the_builds_of_one_day() {
    let workspace = store();
    assert_eq!(night(&workspace, "", "--build c1", 0), [Value::Null; 0]);
    let found = night(&workspace, "loss", "--build c2", 1);
    assert_eq!(states(&found), ["new"]);
    assert_contains(found[0]["bisect"].as_str().unwrap(), &["--good GOOD --bad c2"]);
    let report = workspace.read(&format!("{}/report.html", found[0]["run"].as_str().unwrap()));
    assert_contains(&report, &["/campaign.html\">"]);
    assert_eq!(
        states(&night(&workspace, "loss alarm", "--build c3", 1)),
        ["new", "open"]
    );
    assert_eq!(
        states(&night(&workspace, "alarm", "--build c4", 0)),
        ["open", "fixed"]
    );

    let id = found[0]["id"].as_str().unwrap();
    workspace.write("known.toml", &format!("[[issue]]\nid = '{id}'\nlink = 'T-1'"));
    let back = night(
        &workspace,
        "loss alarm",
        "--build c5 --known-issues known.toml",
        1,
    );
    assert_eq!(states(&back), ["regressed", "open"]);
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn after_a_failed_night_no_file_shows_the_previous_pass() {
    let workspace = store();
    night(&workspace, "", "--junit junit.xml", 0);
    assert_contains(&workspace.read("nights/store/campaign.json"), &["\"pass\""]);
    workspace.write("campaign.toml", "name = 'store'\n[[matrix]");
    workspace.expect("campaign nightly campaign.toml --junit junit.xml", 2);
    assert!(!workspace.path("junit.xml").exists());
    workspace.expect("campaign status nights/store/nights.sqlite --fail-on new", 3);
    assert_contains(
        &workspace.read("nights/store/campaign.json"),
        &["\"unknown\"", "nightly run failed"],
    );
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn one_night_never_mixes_builds_and_only_the_examples_of_open_bugs_outlive_it() {
    let workspace = store();
    for shard in ["a", "b"] {
        workspace.expect(
            &format!("campaign plan campaign.toml -o {shard} --night 2026-01-01"),
            0,
        );
    }
    workspace.write("commit", "alarm");
    workspace.expect("campaign run a", 1);
    workspace.write("commit", "");
    assert_contains(
        &workspace.expect("campaign run a", 4),
        &["cannot test two builds"],
    );
    workspace.expect("campaign run b", 0);
    assert_contains(
        &workspace.expect("campaign merge a b -o nights.sqlite", 2),
        &["another build"],
    );

    assert!(workspace.path("a/runs").exists());
    workspace.expect("campaign merge a -o nights.sqlite --keep-days 30", 0);
    assert!(!workspace.path("a/runs").exists());
    assert_contains(
        &workspace.expect("campaign status nights.sqlite", 1),
        &["splitbrain repro a/bugs/"],
    );
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_bug_that_needs_no_fault_is_not_blamed_on_the_faults_of_its_test() {
    let workspace = store();
    let campaign = workspace
        .read("campaign.toml")
        .replace("repeats = 1", "nemeses = [['pause:all']]\nseeds = [1]");
    workspace.write(
        "campaign.toml",
        &campaign.replace("'2s'", "'5s'").replace(
            "rate",
            "concurrency = 4, fault-time = '300ms', fault-gap = '1s', rate",
        ),
    );
    let found = night(&workspace, "late-alarm", "", 1);
    assert_eq!(states(&found), ["new"]);
    assert_eq!(found[0]["faults"], serde_json::json!([]));
    assert_eq!(found[0]["shrunk"], true);
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_campaign_plans_itself_and_its_bug_can_be_closed() {
    let workspace = store();
    workspace.write("commit", "alarm");
    // The server keeps its data in memory, so kills lose it too.
    let output = workspace.expect("campaign nightly store.toml --budget 1m", 1);
    assert_contains(&output, &["out of step", "The gate failed: this build has"]);
    let status = workspace
        .command("campaign status nights/store/nights.sqlite --json")
        .output();
    let status: Value = serde_json::from_slice(&status.unwrap().stdout).unwrap();
    let bugs = status["bugs"].as_array().unwrap();
    let lines = Vec::from_iter(
        bugs.iter()
            .filter(|it| it["title"].to_string().contains("out of step")),
    );
    assert_eq!(lines.len(), 1, "{bugs:?}");
    let closed = workspace.expect(
        &format!("campaign close nights/store {}", lines[0]["id"].as_str().unwrap()),
        0,
    );
    assert_contains(&closed, &["is closed"]);
    assert_contains(
        &workspace.expect("campaign close nights/store f00", 2),
        &["unknown bug `f00`"],
    );
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_build_that_does_not_start_is_reported_once() {
    let workspace = store();
    assert_eq!(states(&night(&workspace, "loss", "--build c1", 1)), ["new"]);
    workspace.write("commit", "no-start");
    let output = workspace.expect("campaign nightly store.toml --budget 1m --build c2", 4);
    assert_contains(
        &output,
        &[
            "⊘ node crashed",
            "? not seen ",
            "The gate failed: this build has 1 bug",
        ],
    );
    let status = workspace
        .command("campaign status nights/store/nights.sqlite --json")
        .output();
    let status: Value = serde_json::from_slice(&status.unwrap().stdout).unwrap();
    let bugs = status["bugs"].as_array().unwrap();
    assert_eq!(states(bugs), ["new", "open"]);
    assert_contains(bugs[0]["status"].as_str().unwrap(), &["failed to start"]);
    assert_contains(
        bugs[1]["status"].as_str().unwrap(),
        &["the cluster does not start"],
    );
    for unwanted in ["unconfirmed", "harness error", "repeating bug"] {
        assert!(!output.contains(unwanted), "{output}");
    }
}

#[test]
fn init_writes_the_campaign_that_a_system_gets_and_overwrites_nothing() {
    let workspace = store();
    workspace.expect("init campaign ci/nightly.toml --system store.toml", 0);
    let plans = ["ci/nightly.toml -o a", "store.toml -o b"].map(|arguments| {
        let output = workspace.expect(
            &format!("campaign plan {arguments} --night 2026-01-01 --shards 3"),
            0,
        );
        output.lines().last().unwrap().to_owned()
    });
    assert!(
        plans[0] == plans[1] && plans[0].starts_with("3 units"),
        "{plans:?}"
    );
    assert_contains(
        &workspace.expect("init campaign store.toml", 2),
        &["campaign.toml exists"],
    );
    workspace.expect("init github store.toml", 0);
    assert_contains(
        &workspace.read(".github/workflows/splitbrain.yml"),
        &["SUBJECT: \"store.toml\""],
    );
    assert_contains(
        &workspace.read(".github/actions/splitbrain/action.yml"),
        &["using: composite"],
    );
    assert!(workspace.path(".github/actions/splitbrain/state.sh").is_file());
    workspace.expect("init github", 2);
    assert_contains(
        &workspace.expect("campaign nightly store.toml --budget 10s", 2),
        &["give at least 1m"],
    );
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn an_interrupted_hunt_keeps_its_bug_and_is_not_finished() {
    let workspace = store();
    let campaign = "name = 'store'\n[[hunt]]\nsystems = ['store.toml']\nnemesis = ['pause']\nbudget = '10m'";
    workspace.write("campaign.toml", campaign);
    workspace.write("commit", "alarm");
    workspace.expect("campaign plan campaign.toml -o nights/a", 0);
    let child = workspace.command("campaign run nights/a").spawn().unwrap();
    wait_until("the hunt has a finding", || {
        let mut stores = fs::read_dir(workspace.path("nights/a/runs")).unwrap();
        stores.any(|it| it.unwrap().path().join("latest").exists())
    });
    signal(&child, Signal::SIGTERM);
    assert_contains(&finish(child, 1), &["0 of 1 hunt finished", "out of step"]);
}
