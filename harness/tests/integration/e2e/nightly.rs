//! `campaign nightly`, on a campaign of one run that always finds stale reads.

use std::fs;

use serde_json::Value;

use crate::support::{Workspace, assert_contains, finish};

const CAMPAIGN: &str = "name = 'tiny'
[[matrix]]
systems = ['gossip']
nemeses = [['partition:halves']]
nodes = [3]
repeats = 1
time-limit = '5s'
run = { claim = 'linearizable', rate = 200, keys = 1 }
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
}
