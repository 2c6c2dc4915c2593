//! Complete runs of the bundled systems.

use std::fs;
use std::process::Child;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use splitbrain_reports::results::{ClaimVerdict, RunResults, RunVerdict};

use crate::support::{self, Workspace, assert_contains, finish, signal, wait_until};

/// Starts a run and waits until it is under load.
fn start(workspace: &Workspace, options: &str) -> Child {
    let mut child = workspace.run_command(options).spawn().unwrap();
    support::await_history(&workspace.path("store/latest/history.jsonl"), &mut child, 50_000);
    child
}

/// The node processes of the runs in a workspace, with their command lines.
fn nodes(workspace: &Workspace) -> Vec<(Pid, String)> {
    let directory = workspace.0.path().to_str().unwrap();
    let command_line = |pid: i32| {
        let bytes = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
        let text = String::from_utf8_lossy(&bytes).replace('\0', " ");
        (text.contains(" node ") && text.contains(directory)).then_some((Pid::from_raw(pid), text))
    };
    let pids = fs::read_dir("/proc")
        .unwrap()
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    pids.filter_map(command_line).collect()
}

#[test]
fn a_run_without_faults_passes_and_stores_all_files() {
    let workspace = Workspace::new();
    // The sandbox has its own `/dev/shm`, but a file that the user names must appear in the host's.
    let shared = tempfile::tempdir_in("/dev/shm").unwrap();
    let junit = shared.path().join("junit.xml");
    // The default closed loop.
    let line = format!(
        "run --nodes 3 --time-limit 2s --seed 7 --junit {}",
        junit.display()
    );
    assert_contains(&workspace.expect(&line, 0), &["seed 7"]);
    assert_contains(&fs::read_to_string(junit).unwrap(), &["log is linearizable"]);
    let run = workspace.path("store/latest");
    for file in [
        "test.json",
        "nemesis.jsonl",
        "splitbrain.log",
        "nodes/n1/stderr.log",
    ] {
        assert!(run.join(file).is_file(), "{file}");
    }
    assert!(fs::read_dir(run.join("plots")).unwrap().count() > 3);
    let results = workspace.results();
    assert_eq!((results.verdict, results.seed), (RunVerdict::Pass, 7));
    let verdicts: Vec<_> = results.claims.iter().map(|claim| claim.verdict).collect();
    assert_eq!(verdicts, [ClaimVerdict::Valid; 6]);
    assert_eq!(nodes(&workspace), []);

    workspace.expect("check --read-mode log store/latest/history.jsonl", 0);
    fs::remove_file(run.join("report.html")).unwrap();
    workspace.expect("report store/latest", 0);
    assert!(run.join("report.html").is_file());
    workspace.expect("check store/latest", 0);
}

/// Asserts that a run passes, and that it injected, confirmed and healed a fault of each kind.
fn passes_under(nemesis: &str) -> Workspace {
    passes_with_timing(nemesis, "--fault-time 1s-1500ms")
}

fn passes_with_timing(nemesis: &str, timing: &str) -> Workspace {
    let workspace = Workspace::new();
    let (results, output) = workspace.run(&format!("--nemesis {nemesis} {timing} --time-limit 10s"), 0);
    for kind in nemesis.split(',').map(|fault| fault.split(':').next().unwrap()) {
        assert!(
            results.faults.iter().any(|fault| fault.kind == kind),
            "{kind}: {output}"
        );
    }
    for fault in &results.faults {
        assert!(
            fault.proven && fault.stop_ns.is_some() && !fault.evidence.is_empty(),
            "{fault:?}"
        );
    }
    workspace
}

#[test]
fn raft_passes_under_loss_and_clock_faults() {
    passes_under("loss,drift,clock");
}

#[test]
fn raft_passes_under_link_faults() {
    // To confirm that a heavy-tailed delay has healed, a probe must arrive within 5 ms, which a busy host may not achieve.
    passes_under("cut,delay:all-links,reorder");
}

#[test]
#[ignore = "needs tc; run make test-systems"]
fn raft_passes_under_packet_faults() {
    passes_under("duplicate,corrupt,slow");
}

#[test]
fn raft_passes_under_process_faults() {
    // Without --fault-time, a fault at the leader is held until the failover.
    passes_with_timing("terminate,crash-loop,slow-cpu", "");
}

#[test]
fn raft_survives_memory_faults_which_count_only_if_an_allocation_fails() {
    let workspace = Workspace::new();
    let run = "run --nemesis memory --fault-time 1s-1500ms --time-limit 10s";
    let output = workspace.command(run).output().unwrap();
    let stored = workspace.read("store/latest/results.json");
    let results = RunResults::from_json(&stored).unwrap();
    assert!(
        !results.faults.is_empty() && results.faults.iter().all(|it| it.proven),
        "{results:?}"
    );
    let gaps = Vec::from_iter(results.assessment.gaps.iter().map(|it| it.name.as_str()));
    let expected = match results.faults.iter().any(|it| it.took_effect()) {
        true => (Some(0), vec![]),
        false => (Some(3), vec!["faults-reached-system"]),
    };
    assert_eq!((output.status.code(), gaps), expected);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn raft_passes_under_disk_faults_and_its_data_is_stored() {
    for nemesis in ["power,slow-disk", "torn-write,disk-full,disk-error,corrupt-file"] {
        let workspace = passes_under(nemesis);
        let files = fs::read_dir(workspace.path("store/latest/nodes/n1/data")).unwrap();
        let bytes: u64 = files.map(|file| file.unwrap().metadata().unwrap().len()).sum();
        assert!(bytes > 1000, "only {bytes} bytes of data");
    }
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn a_killed_run_leaves_no_disk_mounted() {
    let workspace = Workspace::new();
    let mut child = start(&workspace, "--time-limit 10m --nemesis power,slow-disk");
    // The supervisor is outside of the sandbox, and its child is inside.
    let inside = fs::read_to_string(format!("/proc/{0}/task/{0}/children", child.id())).unwrap();
    let mounts = format!("/proc/{}/mounts", inside.trim());
    let disks =
        |mounts: &str| fs::read_to_string(mounts).map_or(0, |text| text.matches("/run/disks/").count());
    assert_eq!(disks(&mounts), 3, "{mounts}");
    assert_eq!(disks("/proc/self/mounts"), 0, "a disk is visible outside");
    child.kill().unwrap();
    child.wait().unwrap();
    wait_until("the disks are unmounted", || disks(&mounts) == 0);
}

/// Both clusters use the same addresses and values, so any traffic or fault that crossed over would be detected.
#[test]
fn concurrent_runs_are_isolated() {
    let healthy = Workspace::new();
    let child = healthy.run_command("--time-limit 10s").spawn().unwrap();
    passes_under("partition,kill,pause");
    finish(child, 0);
    let roles = healthy.read("store/latest/nemesis.jsonl");
    assert_contains(&roles, &[r#""role":"leader""#]);
    assert!(
        !roles.contains(r#""role":"down""#) && !roles.contains(r#""role":"paused""#),
        "{roles}"
    );
}

#[test]
fn a_schedule_runs_as_written_and_replays_as_recorded() {
    let workspace = Workspace::with_failover(&[
        "kill named 1s 2s n2",
        "partition isolated-leader 2500ms 4s",
        "pause one 4500ms 6s",
    ]);
    workspace.write(
        "faults.toml",
        &(workspace.read("faults.toml") + "when = 'before-commit'"),
    );
    let run = |file: &str| -> Vec<(String, Vec<String>)> {
        // With latency, the leader nearly always has an uncommitted entry.
        let (results, output) =
            workspace.run(&format!("--schedule {file} --latency 20ms --time-limit 8s"), 0);
        let evidence = results.faults.iter().flat_map(|fault| &fault.evidence);
        let triggered = evidence.filter(|evidence| evidence.starts_with("injected when n"));
        assert_eq!(triggered.count(), 1, "{output}");
        let faults = results.faults.into_iter();
        faults
            .map(|fault| (format!("{} {}", fault.kind, fault.variant), fault.nodes))
            .collect()
    };
    let faults = run("faults.toml");
    let names: Vec<&str> = faults.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(names, ["kill named", "partition isolated-leader", "pause one"]);
    assert_eq!(faults[0].1, ["n2"]);
    // The recorded schedule names the node that was the leader.
    workspace.write("recorded.toml", &workspace.read("store/latest/schedule.toml"));
    assert_eq!(run("recorded.toml"), faults);
}

fn has_note(results: &RunResults, start: &str) -> bool {
    results.notes.iter().any(|note| note.starts_with(start))
}

const STOPPED: &str = "--stop-on-violation stopped the load";

#[test]
fn stop_on_violation_ends_a_failing_run_early() {
    let workspace = Workspace::with_failover(&["partition isolated-leader 1s 4s"]);
    let options = "--mutant answer-before-commit --read-mode log --keys 5 --schedule faults.toml";
    let (results, output) = workspace.run(&format!("{options} --stop-on-violation --time-limit 60s"), 1);
    assert!(
        has_note(&results, STOPPED) && results.load_seconds < 45.0,
        "{output}"
    );
    assert_contains(&results.command, &["--stop-on-violation"]);
}

#[test]
fn the_default_schedule_stops_at_a_violation() {
    let options = "--read-mode follower-local --consistency linearizable --nemesis partition --rate 200";
    let workspace = Workspace::new();
    let (results, output) = workspace.run(options, 1);
    assert!(has_note(&results, STOPPED), "{output}");
    assert_contains(&output, &["--stop-on-violation=false"]);
    assert_contains(&workspace.read("store/latest/results.json"), &["stopped-early"]);
}

#[test]
fn a_passing_open_loop_keeps_its_rate_until_the_time_limit() {
    let options = "--stop-on-violation --time-limit 3s --rate 300 --arrivals uniform";
    let (results, output) = Workspace::new().run(options, 0);
    assert!(
        !has_note(&results, STOPPED) && results.load_seconds >= 3.0,
        "{output}"
    );
    let arrivals = results.load_seconds * 300.0 + 2.0;
    assert!(
        results.ops.ok_per_second * results.load_seconds <= arrivals,
        "{output}"
    );
    assert!(has_note(&results, "open loop: "), "{output}");
}

#[test]
fn an_interrupted_run_heals_its_faults_and_reports() {
    for (sent, code) in [(Signal::SIGINT, 130), (Signal::SIGTERM, 143)] {
        let workspace = Workspace::new();
        let child = start(&workspace, "--time-limit 10m --nemesis kill");
        signal(&child, sent);
        finish(child, code);
        let results = workspace.results();
        assert_eq!(results.verdict, RunVerdict::Unknown);
        assert_contains(&results.reason, &["the run was interrupted"]);
        assert!(results.faults.iter().all(|fault| fault.stop_ns.is_some()));
        assert!(workspace.path("store/latest/report.html").is_file());
    }
}

#[test]
fn a_killed_harness_leaves_a_readable_history_and_no_process() {
    let workspace = Workspace::new();
    let mut child = start(&workspace, "--time-limit 10m --read-mode log");
    assert_eq!(nodes(&workspace).len(), 3);
    child.kill().unwrap();
    child.wait().unwrap();
    wait_until("the nodes have exited", || nodes(&workspace).is_empty());
    let check = workspace
        .command("check --json store/latest/history.jsonl")
        .output()
        .unwrap();
    assert_eq!(check.status.code(), Some(0), "{}", support::said(&check));
    let report: serde_json::Value = serde_json::from_slice(&check.stdout).unwrap();
    assert!(report["ops"].as_u64().unwrap() > 100, "{report}");
    assert_contains(
        &workspace.expect("check store/latest", 3),
        &["the run was killed"],
    );
}

#[test]
fn the_violation_of_a_killed_run_can_be_reported_and_repeated() {
    let workspace = Workspace::with_fault_until_others_serve("partition one 500ms 2800ms n1");
    let load = "--read-mode follower-local --consistency linearizable --keys 1 --schedule faults.toml --time-limit 4s";
    workspace.run(load, 1);
    // A kill leaves a prefix of the record, and no derived file.
    let record = workspace.read("store/latest/record.jsonl");
    workspace.write(
        "store/latest/record.jsonl",
        &record[..record.find("load-ended").unwrap()],
    );
    for name in ["results.json", "report.html", "schedule.toml"] {
        fs::remove_file(workspace.path("store/latest").join(name)).unwrap();
    }
    workspace.expect("report store/latest", 0);
    let results = workspace.results();
    assert_eq!(
        (results.verdict, results.interrupted),
        (RunVerdict::Violation, true)
    );
    assert!(workspace.path("store/latest/schedule.toml").is_file());
    assert_contains(
        &workspace.expect("repro store/latest --runs 1", 1),
        &["1 of 1 run reproduced"],
    );
}

#[test]
fn a_node_that_dies_outside_of_a_fault_is_reported() {
    let workspace = Workspace::new();
    let child = start(&workspace, "--time-limit 6s");
    let nodes = nodes(&workspace);
    let (pid, _) = nodes.iter().find(|(_, line)| line.contains("--id=2 ")).unwrap();
    kill(*pid, Signal::SIGKILL).unwrap();
    let output = finish(child, 4);
    let results = workspace.results();
    assert_eq!(results.verdict, RunVerdict::HarnessError);
    assert_contains(&results.reason, &["n2 was killed by signal 9"]);
    assert_eq!(results.ended.len(), 1, "{output}");
    assert!(results.ops.ok > 100 && output.contains("read mode"), "{output}");
}

/// With delayed messages, every coordinator has transactions in doubt at all times.
#[test]
fn two_phase_commit_blocks_while_a_coordinator_is_down() {
    let workspace = Workspace::with_faults(&[
        "delay all-links 1s 5s",
        "kill named 2s 3s n1",
        "kill named 3500ms 4500ms n2",
    ]);
    workspace.run("2pc --schedule faults.toml --concurrency 100 --time-limit 7s", 0);
    assert_contains(
        &workspace.read("store/latest/nemesis.jsonl"),
        &[r#""role":"blocked""#],
    );
}
