//! Faults at events, held messages, actions and upgrades.

use splitbrain_reports::results::{FaultRecord, RunResults};

use crate::support::{Workspace, assert_contains, said};

/// A schedule with one fault for each `KIND VARIANT START STOP` and its further keys.
fn workspace(faults: &[(&str, &str)]) -> Workspace {
    let table = |(fault, keys): &(&str, &str)| {
        let [kind, variant, start, stop] = fault.split(' ').collect::<Vec<_>>()[..] else {
            panic!("incomplete fault: {fault}");
        };
        format!(
            "[[fault]]\nkind = '{kind}'\nvariant = '{variant}'\nstart = '{start}'\nstop = '{stop}'\n{keys}\n"
        )
    };
    let workspace = Workspace::new();
    workspace.write(
        "faults.toml",
        &("wait-for-load = true\n".to_owned() + &faults.iter().map(table).collect::<String>()),
    );
    workspace
}

fn play(workspace: &Workspace, options: &str, code: i32) -> (RunResults, String) {
    workspace.run(&format!("{options} --schedule faults.toml --time-limit 3s"), code)
}

fn trigger(fault: &FaultRecord) -> &str {
    fault.trigger.as_deref().unwrap()
}

/// A system file that runs the bundled Raft, and logs its option `release` at each start.
fn raft_file(more: &str) -> String {
    let program = env!("CARGO_BIN_EXE_splitbrain");
    format!(
        r#"
        name = "wrapped"
        options.release = "old"
        [[process]]
        command = [
          "sh", "-c", "echo release {{{{ release }}}}; exec \"$@\"", "sh", "{program}", "node", "--protocol=raft", "--id={{{{ id }}}}",
          "--members=1,2,3", "--client-addr={{{{ ip }}}}:7000", "--data={{{{ data }}}}", "{{{{ nodes | each('--peer={{id}}={{ip}}:7001') }}}}",
        ]
        [[read-mode]]
        name = "log"
        {more}
        "#
    )
}

#[test]
fn an_update_that_returns_a_value_is_an_acknowledgement() {
    let workspace = workspace(&[("pause one 1s 1010ms", "at = { event = 'ack' }")]);
    let (results, _) = play(&workspace, "raft --nodes 3 --workload unique-ids", 0);
    assert_contains(trigger(&results.faults[0]), &["acknowledged an update"]);
}

#[test]
fn a_flood_lasts_only_while_a_trigger_needs_writes() {
    // The usual rate gives 200 requests within the limit of the trigger.
    let workspace = workspace(&[(
        "pause one 1s 1010ms",
        "at = { event = 'ack', count = 300, within-ms = 20000 }",
    )]);
    let (results, _) = play(
        &workspace,
        "raft --nodes 3 --read-mode log --mix read=1,write=9 --readers 0 --keys 5 --rate 10 --flood-rate 500",
        0,
    );
    assert_contains(trigger(&results.faults[0]), &["acknowledged"]);
    assert!(results.ops.total < 1_000, "{}", results.ops.total);
    assert_contains(
        &workspace.expect("run --rate 10 --flood-rate 5", 2),
        &["needs a lower --rate"],
    );
}

#[test]
fn a_node_that_does_not_serve_again_is_not_rescued_by_the_next_fault() {
    let each = "nodes = ['n3']\nat = { event = 'ack', on = 'each healthy', within-ms = WAIT }";
    let play = |wait: &str, start: &str| {
        let workspace = workspace(&[
            (
                "kill one 1s 1100ms",
                "nodes = ['n3']\nat = { event = 'ack', on = 'n3', count = 50 }",
            ),
            ("kill one 1500ms 1600ms", &each.replace("WAIT", wait)),
        ]);
        let file = raft_file("").replace("echo release {{ release }}", start);
        workspace.write("system.toml", &format!("recovery-time = '5s'\n{file}"));
        let output = workspace
            .command("run system.toml --schedule faults.toml --time-limit 3s --rate 200")
            .output()
            .unwrap();
        (
            output.status.success(),
            said(&output),
            workspace.read("store/latest/results.json"),
        )
    };
    let (has_passed, output, _) = play("30000", "true");
    assert!(has_passed, "{output}");
    // Only the second start of a node hangs.
    let (has_passed, output, results) = play(
        "1000",
        "echo >>{{ data }}/starts; [ $(wc -l <{{ data }}/starts) != 2 ] || exec sleep 600",
    );
    assert!(!has_passed, "{output}");
    assert_contains(
        &results,
        &["the remaining faults were skipped", "abandoned_schedule"],
    );
    assert_eq!(
        serde_json::from_str::<RunResults>(&results).unwrap().faults.len(),
        1
    );
}

#[test]
fn a_chain_of_faults_follows_an_election_by_its_events() {
    let workspace = workspace(&[
        (
            "hold leader 1s 1010ms",
            "at = { event = 'ack', count = 5 }\nuntil = { event = 'role', role = 'leader', on = 'others' }",
        ),
        (
            "kill one 1500ms 1600ms",
            "at = { event = 'after-send', on = 'leader', peer = 'follower' }",
        ),
        (
            "pause one 1600ms 1700ms",
            "at = { event = 'log', text = 'connected', on = 'previous' }",
        ),
    ]);
    let (results, output) = play(&workspace, "--read-mode log", 0);
    let [held, killed, paused] = &results.faults[..] else {
        panic!("{output}")
    };
    assert_contains(trigger(held), &["acknowledged an update"]);
    assert_contains(&held.evidence.join("\n"), &["packets were held", "became leader"]);
    assert_contains(trigger(killed), &["after it sent a message of"]);
    assert_eq!(
        (trigger(paused), &paused.nodes),
        ("after it logged `connected`", &killed.nodes)
    );
    assert_contains(&output, &["events: the messages from and to"]);
    let recorded = workspace.read("store/latest/schedule.toml");
    assert!(
        recorded.contains("after-send") && !recorded.contains("nodes = "),
        "{recorded}"
    );
}

#[test]
fn targets_follow_events_and_active_faults() {
    let workspace = workspace(&[
        (
            "hold one 1s 1100ms",
            "at = { event = 'ack', target = 'healthy leader' }",
        ),
        (
            "hold one 1001ms 1100ms",
            "at = { event = 'after-send', on = 'healthy', peer = 'healthy', target = 'peer', hold-ms = 5 }",
        ),
        (
            "kill named 1002ms 1100ms",
            "at = { event = 'now', target = 'healthy' }",
        ),
    ]);
    let (results, output) = play(&workspace, "--read-mode log", 0);
    let [first, second, third] = &results.faults[..] else {
        panic!("{output}")
    };
    assert_ne!(first.nodes, second.nodes);
    let (sender, receiver) = (&third.nodes[0], &second.nodes[0]);
    assert_contains(
        trigger(second),
        &[&format!("after {sender} sent"), &format!("to {receiver}")],
    );
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn the_exit_status_of_a_requested_shutdown_can_be_declared() {
    let workspace = workspace(&[("terminate one 500ms 2500ms", "")]);
    for (key, code) in [("stop-status = 7", 0), ("", 4)] {
        let process = r#"command = ["sh", "-c", "trap 'exit 7' TERM; sleep 600 & wait"]"#;
        workspace.write(
            "system.toml",
            &raft_file(&format!("[[process]]\n{process}\n{key}")),
        );
        let (_, output) = play(&workspace, "system.toml", code);
        assert_eq!(output.contains("`stop-status"), code == 4, "{output}");
    }
}

#[test]
fn holds_overlap_and_end_in_any_order() {
    let workspace = workspace(&[
        (
            "hold connection 1s 1500ms",
            "at = { event = 'before-receive', on = 'leader' }",
        ),
        ("hold link 1100ms 1200ms", "nodes = ['n1', 'n2']"),
    ]);
    let (results, _) = play(&workspace, "--read-mode log", 0);
    let [first, second] = &results.faults[..] else {
        panic!("{:?}", results.faults)
    };
    assert!(first.start_ns < second.start_ns && second.stop_ns < first.stop_ns);
    assert_contains(&first.evidence.join("\n"), &["packets were held"]);
}

#[test]
fn a_trigger_that_never_fires_or_selects_no_node_makes_the_run_unknown() {
    let workspace = workspace(&[
        (
            "kill one 1s 1500ms",
            "at = { event = 'log', text = 'never logged', within-ms = 200 }",
        ),
        (
            "kill one 2s 2500ms",
            "at = { event = 'ack', target = 'previous' }",
        ),
    ]);
    let (results, output) = play(&workspace, "", 3);
    assert!(results.faults.is_empty());
    assert_contains(
        &results.reason,
        &[
            "fault 0 (kill one)",
            "log `never logged`",
            "did not fire",
            "`target` selected no node",
        ],
    );
    assert_contains(&output, &["within-ms"]);
}

#[test]
fn a_missing_program_of_an_upgrade_is_not_a_crash() {
    let workspace = Workspace::new();
    let file = raft_file("").replacen("\"sh\"", "\"{{ release }}\"", 1);
    workspace.write("system.toml", &file);
    let run = "run system.toml --option release=sh --nemesis upgrade --upgrade-to release=/missing";
    assert_contains(&workspace.expect(run, 2), &["/missing", "--upgrade-to"]);
}

#[test]
fn invalid_triggers_actions_and_upgrades_start_no_cluster() {
    for (fault, keys, cause) in [
        (
            "kill one 1s 2s",
            "at = { event = 'after-fsync', path = 'wal-[0-9]' }",
            "wildcards",
        ),
        (
            "kill one 1s 2s",
            "at = { event = 'ack' }\nwhen = 'after-election'",
            "keep one",
        ),
        (
            "kill majority 1s 2s",
            "at = { event = 'ack', target = 'follower' }",
            "remove `target`",
        ),
        ("action compact 1s 2s", "", "transfer-leadership"),
        ("upgrade forward 1s 2s", "", "--upgrade-to"),
    ] {
        let workspace = workspace(&[(fault, keys)]);
        assert_contains(&workspace.expect("run --schedule faults.toml", 2), &[cause]);
        assert!(!workspace.path("store").exists());
    }
    let output = Workspace::new().expect("run raft --nemesis upgrade --upgrade-to raft", 2);
    assert_contains(&output, &["already run"]);
}

#[test]
fn actions_are_performed_and_reverted_and_a_rejection_is_only_recorded() {
    let workspace = workspace(&[
        ("action drain 1s 1200ms", ""),
        ("action refuse 1200ms 1300ms", ""),
    ]);
    let actions = r#"
        [[action]]
        name = "drain"
        on = "leader"
        command = ["echo", "drain {{ node }} under {{ leader.name }}"]
        undo = ["echo", "undo {{ node }}"]
        [[action]]
        name = "refuse"
        command = ["sh", "-c", "echo busy; exit 1"]
    "#;
    workspace.write("wrapped.toml", &raft_file(actions));
    let (results, _) = play(&workspace, "wrapped.toml", 0);
    let node = &results.faults[0].nodes[0];
    assert_eq!(
        workspace.read("store/latest/actions.log"),
        format!("drain {node} under {node}\nundo {node}\nbusy\n")
    );
    assert_contains(
        &results.notes.join("\n"),
        &[
            "refuse was rejected in 1 of 1 attempts, so it is untested",
            "busy",
        ],
    );
}

#[test]
fn a_round_trip_restarts_a_node_with_each_version() {
    let workspace = workspace(&[
        ("upgrade round-trip 1s 1400ms", "nodes = ['n2']"),
        (
            "upgrade round-trip 1400ms 1800ms",
            "nodes = ['n2']\nat = { event = 'log', text = 'connected', on = 'n2' }",
        ),
    ]);
    workspace.write("wrapped.toml", &raft_file(""));
    play(&workspace, "wrapped.toml --upgrade-to release=new", 0);
    let releases = |node: &str| {
        let log = workspace.read(&format!("store/latest/nodes/{node}/stdout.log"));
        log.lines()
            .filter_map(|line| line.strip_prefix("release "))
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!([releases("n1"), releases("n2")], ["old", "old new old"]);
}

/// The node counts its starts in a file that it replaces at each start.
fn starts_after_a_crash(kind: &str, event: &str) -> String {
    let at = format!("at = {{ event = '{event}', path = 'incarnation', on = 'previous' }}");
    let workspace = workspace(&[
        ("kill named 1s 1100ms", "nodes = ['n2']"),
        (&format!("{kind} one 1100ms 1200ms"), &at),
    ]);
    let (results, _) = play(&workspace, "--read-mode log", 0);
    assert_contains(trigger(&results.faults[1]), &["renamed a file to `incarnation`"]);
    workspace.read("store/latest/nodes/n2/data/incarnation")
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn a_crash_at_a_file_operation_is_exact_on_fuse() {
    assert_eq!(starts_after_a_crash("kill", "before-rename"), "2\n");
    assert_eq!(starts_after_a_crash("kill", "after-rename"), "3\n");
    // The directory had not been synced.
    assert_eq!(starts_after_a_crash("power", "after-rename"), "2\n");
}
