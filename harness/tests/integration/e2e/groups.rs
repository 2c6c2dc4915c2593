//! Systems with several groups: their start order, included systems, the scopes of faults, and the loss of a node's data.

use splitbrain_reports::results::RunResults;

use crate::support::{Workspace, assert_contains, repository};

/// Nodes that only run, and a test that passes. Each node of `db` has two processes that write their names every 20 ms.
const IDLE: &str = r#"
name = "idle"
nodes = 2
test = [{ command = ["sleep", "0.2"] }]
group = [{ name = "db", count = 3 }, { name = "cache", count = 1 }]
process = [
    { command = ["bash", "-c", "while :; do for n in 1 2 3 4 5; do echo >/dev/udp/10.77.0.$n/9; done; sleep 0.02; done"] },
    { group = "db", name = "server", command = ["bash", "-c", "echo >>server; while :; do for n in 1 2 3 4 5; do echo >/dev/udp/10.77.0.$n/9; done; sleep 0.02; done"] },
    { group = "db", name = "agent", command = ["sh", "-c", "echo >>agent; exec sleep 1000"] },
    { group = "cache", command = ["sleep", "1000"] },
]
"#;

fn run_idle(workspace: &Workspace, seconds: u32, code: i32) -> RunResults {
    workspace.write("system.toml", IDLE);
    workspace.run(
        &format!("system.toml --nodes 2 --schedule faults.toml --time-limit {seconds}s"),
        code,
    );
    RunResults::from_json(&workspace.read("store/latest/results.json")).unwrap()
}

/// A service in this mode, in front of a store that another file describes and that starts late.
fn service(workspace: &Workspace, mode: &str) {
    let program = repository("harness/tests/programs/tiers.py");
    let program = program.display();
    let client = r#"client = { driver = "http", port = 8080, counter-add = { get = "/add/{{ value }}" }, counter-read = { get = "/sum" } }"#;
    let store = format!(
        r#"name = "store"
        nodes = 1
        options.delay = 0
        process = [{{ command = ["sh", "-c", "sleep {{{{ delay }}}}; exec python3 {program} store"], ready.port = 8080 }}]
        {client}"#
    );
    let service = format!(
        r#"name = "service"
        op-timeout = "3s"
        recovery-time = "20s"
        group = [{{ name = "db", system = "store.toml", options.delay = 1 }}]
        process = [{{ command = ["python3", "{program}", "{mode}", "{{{{ groups.db[0].name }}}}"], ready.port = 8080 }}]
        {client}"#
    );
    workspace.write("store.toml", &store);
    workspace.write("system.toml", &service);
}

fn run_service(mode: &str, faults: &[&str], code: i32) -> String {
    let workspace = Workspace::with_faults(faults);
    service(&workspace, mode);
    let options =
        "--nodes 2 --rate 40 --readers 0 --mix read=1,write=3 --schedule faults.toml --time-limit 6s";
    workspace.run(&format!("system.toml {options}"), code).1
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn lost_responses_from_a_group_expose_a_retry() {
    let faults = ["partition one-way@app/db 1s 2500ms app"];
    assert_contains(&run_service("plain", &faults, 0), &["3 nodes (2 app, 1 db)"]);
    assert_contains(
        &run_service("retry", &faults, 1),
        &["app (n1, n2) received nothing from db"],
    );
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_wipe_loses_the_data_that_a_kill_keeps() {
    run_service("plain", &["kill one@db 2s 2500ms"], 0);
    let output = run_service("plain", &["kill wipe@db 2s 2500ms"], 1);
    assert_contains(
        &output,
        &["db (n3) was killed and lost its data", "faults: 1 kill:wipe"],
    );
}

#[test]
fn a_replica_recovers_from_a_wipe_of_an_observer() {
    let workspace = Workspace::with_faults(&["kill wipe 1s 1500ms n4"]);
    let (results, _) = workspace.run("zab --observers 1 --schedule faults.toml --time-limit 4s", 0);
    assert_contains(
        &results.faults[0].evidence.join("\n"),
        &["the data directory of n4 was erased"],
    );
}

#[test]
fn a_wipe_of_only_configuration_files_has_no_effect() {
    let workspace = Workspace::with_faults(&["kill wipe@cache 300ms 800ms"]);
    let file = "file = [{ group = 'cache', path = 'cache.conf', template = '{{ groups.app[0].ip }}' }]";
    workspace.write("system.toml", &format!("{IDLE}{file}"));
    let (results, _) = workspace.run("system.toml --nodes 2 --schedule faults.toml --time-limit 1s", 3);
    assert_contains(&results.reason, &["had written no file in its data directory"]);
}

#[test]
fn a_wipe_waits_until_the_previous_one_is_repaired() {
    let workspace = Workspace::with_faults(&["kill wipe@cache 300ms 500ms", "kill wipe@cache 600ms 800ms"]);
    let cache = r#"command = ["sh", "-c", "sleep 1; echo >up; exec sleep 1000"], ready.command = ["test", "-e", "up"]"#;
    workspace.write(
        "system.toml",
        &IDLE.replace(r#"command = ["sleep", "1000"]"#, cache),
    );
    let (results, _) = workspace.run("system.toml --nodes 2 --schedule faults.toml --time-limit 1s", 0);
    let [first, second] = &results.faults[..] else {
        panic!("{:?}", results.faults)
    };
    assert!(second.start_ns > first.start_ns + 1_000_000_000);
}

#[test]
fn two_wipes_within_one_partition_are_rejected() {
    let faults = [
        "partition one 1s 5s",
        "kill wipe 2s 2500ms",
        "kill wipe 3s 3500ms",
    ];
    let output = Workspace::with_faults(&faults).expect("run raft --schedule faults.toml", 2);
    assert_contains(&output, &["fault 2 (kill wipe) is impossible"]);
}

#[test]
fn a_fault_at_the_leader_of_the_nodes_with_clients_waits_for_a_failover() {
    let workspace = Workspace::with_failover(&["pause leader@app 1s 1050ms"]);
    let (results, _) = workspace.run("raft --schedule faults.toml --time-limit 4s", 0);
    assert!(results.evidence.iter().any(|it| it.name == "failover" && it.met));
}

#[test]
fn a_command_for_an_included_group_runs_before_its_dependents_start() {
    let workspace = Workspace::new();
    workspace.write("store.toml", "name = 'store'\nnodes = 1\ntest = [{ command = ['true'] }]\nprocess = [{ command = ['sleep', '1000'] }]");
    let service = r#"
        name = "service"
        test = [{ command = ["true"] }]
        group = [{ name = "db", system = "store.toml" }]
        setup = [{ group = "db", when = "after-start", command = ["sh", "-c", "sleep 0.5; touch {{ data }}/schema"] }]
        process = [{ command = ["sh", "-c", "test -e {{ groups.db[0].data }}/schema && exec sleep 1000"] }]
    "#;
    workspace.write("system.toml", service);
    workspace.run("system.toml --nodes 1 --time-limit 1s", 0);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn a_file_of_an_application_outside_its_disk_does_not_void_the_disk_faults_of_its_database() {
    let file = r#"
        name = "files"
        test = [{ command = ["sleep", "0.2"] }]
        group = [{ name = "db", count = 1 }]
        process = [
            { command = ["sh", "-c", "while :; do echo >>/tmp/{{ node }}.state; sleep 0.05; done"] },
            { group = "db", command = ["sh", "-c", "while :; do echo >>rows; sync rows; sleep 0.05; done"] },
        ]
    "#;
    let workspace = Workspace::with_faults(&["power named 300ms 800ms n1", "power all@db 1300ms 1800ms"]);
    workspace.write("system.toml", file);
    let (_, output) = workspace.run("system.toml --nodes 1 --schedule faults.toml --time-limit 3s", 0);
    assert_contains(&output, &["n1 synced nothing in its data directory"]);
}

#[test]
fn a_sole_server_can_lose_its_responses() {
    let workspace = Workspace::with_faults(&["partition one-way@clients 1s 2s"]);
    let (results, _) = workspace.run("raft --nodes 1 --schedule faults.toml --time-limit 4s", 0);
    let evidence = results.faults[0].evidence.join("\n");
    assert!(
        results.ops.info > 0 && evidence.contains("from n1 to the clients were dropped"),
        "{evidence}"
    );
    assert!(!evidence.contains("from the clients to n1"), "{evidence}");
}

#[test]
fn a_fault_stays_within_its_scope() {
    let workspace = Workspace::with_faults(&[
        "partition one@db 300ms 1s n3",
        "partition halves@app/db 1500ms 2200ms",
        "pause minority 2700ms 3200ms",
        "kill all@db.agent 3700ms 4400ms",
        "pause one@db.server 4900ms 5600ms n4",
        "partition halves@db/cache 6100ms 6600ms",
    ]);
    // The last scope has no traffic, which is all that prevents a pass.
    let results = run_idle(&workspace, 7, 3);
    let [gap] = &results.assessment.gaps[..] else {
        panic!("{:?}", results.assessment)
    };
    assert_eq!(gap.name, "scopes-reached");
    assert_contains(&gap.detail, &["the scope db/cache"]);
    assert!(results.faults[..5].iter().all(|it| it.took_effect()));
    let links = |fault: usize| {
        let drops = results.faults[fault]
            .evidence
            .iter()
            .filter(|it| it.contains(" dropped "));
        Vec::from_iter(drops.map(|it| format!("{}<{}", &it[..2], &it.split_once("from ").unwrap().1[..2])))
    };
    assert_eq!(links(0), ["n3<n4", "n3<n5", "n4<n3", "n5<n3"]);
    assert_eq!(
        (links(1).len(), &results.faults[1].nodes[..]),
        (12, &["n1".to_owned(), "n2".to_owned()][..])
    );
    assert!(matches!(&results.faults[2].nodes[..], [node] if results.group_of(node).unwrap().name == "db"));
    let starts = |process| {
        workspace
            .read(&format!("store/latest/nodes/n4/data/{process}"))
            .len()
    };
    assert_eq!((starts("agent"), starts("server")), (2, 1));
    assert_contains(
        &results.faults[4].evidence.join("\n"),
        &["`server` on n4 was stopped with SIGSTOP"],
    );
    assert_contains(
        &workspace.read("store/latest/schedule.toml"),
        &["scope = \"app/db\""],
    );
    let peers = Vec::from_iter(results.groups.iter().map(|group| group.peers.join(" ")));
    assert_eq!(peers, ["app db", "app db", ""]);
}

#[test]
#[ignore = "needs tc; run make test-systems"]
fn every_type_of_network_fault_has_an_effect_between_two_groups() {
    let variants = [
        "loss 30-percent",
        "delay all-links",
        "slow all-links",
        "hold to-one",
        "hold link",
        "cut reset",
        "cut flapping",
        "cut minority-third",
    ];
    let fault = |(index, variant)| format!("{variant}@app/db {}s {}500ms", 2 * index + 1, 2 * index + 2);
    let faults = Vec::from_iter(variants.iter().enumerate().map(fault));
    let workspace = Workspace::with_faults(&Vec::from_iter(faults.iter().map(String::as_str)));
    let results = run_idle(&workspace, 17, 0);
    for fault in &results.faults {
        assert!(
            fault.took_effect() && !fault.evidence.join(" ").contains("n6"),
            "{fault:?}"
        );
    }
}

#[test]
fn a_group_must_be_ready_again_after_the_faults() {
    let workspace = Workspace::with_faults(&["pause all@cache 300ms 800ms"]);
    let cache = r#"command = ["sh", "-c", "trap 'rm up' CONT; touch up; while :; do sleep 0.05; done"], ready.command = ["test", "-e", "up"]"#;
    let file = IDLE.replace(r#"command = ["sleep", "1000"]"#, cache);
    workspace.write("system.toml", &format!("recovery-time = '2s'{file}"));
    let (results, _) = workspace.run("system.toml --nodes 2 --schedule faults.toml --time-limit 1s", 3);
    assert_contains(
        &results.reason,
        &["n6 (cache) still waited for the process `sh` to be ready again"],
    );
}

#[test]
fn impossible_groups_and_scopes_are_rejected_with_the_choices() {
    let workspace = Workspace::new();
    let including = |system: &str| {
        IDLE.replace(
            "count = 1 }",
            &format!("count = 1 }}, {{ name = 'x', {system} }}"),
        )
    };
    workspace.write("idle.toml", IDLE);
    workspace.write("etcd.toml", &including("system = 'etcd'"));
    workspace.write("a.toml", &including("system = 'b.toml'"));
    workspace.write("b.toml", &including("system = 'a.toml'"));
    workspace.write("catalog.toml", &including("system = 'etdc'"));
    workspace.write("option.toml", &including("system = 'etcd', options.tick = 1"));
    workspace.write("unknown.toml", &including("system = 'etcd', depends-on = ['bd']"));
    workspace.write("observers.toml", &including("system = 'etcd', observers = 1"));
    let template = IDLE.replace(
        r#""sleep", "1000""#,
        r#""sleep", "{{ groups.bd | each('{ip}') }}""#,
    );
    workspace.write("template.toml", &template);
    workspace.write("cycle.toml", &including("system = 'etcd', depends-on = ['app']"));
    let trigger = "at = { event = 'ack', target = 'db leader' }";
    workspace.write(
        "faults.toml",
        &(crate::support::schedule(&["kill one 1s 2s"]) + trigger),
    );
    for (arguments, expected) in [
        ("run idle.toml --nemesis kill@bd", "use one of app, db, cache"),
        ("hunt idle.toml --nemesis kill@bd", "use one of app, db, cache"),
        (
            "run idle.toml --nemesis kill:leader@db",
            "db reports no leader; use one of the variants one,",
        ),
        (
            "run idle.toml --nemesis pause@db.proxy",
            "use one of agent, server",
        ),
        (
            "run idle.toml --schedule faults.toml",
            "needs a leader, and db reports none",
        ),
        ("run etcd.toml --nemesis kill:leader", "app reports no leader"),
        ("run etcd.toml --nemesis kill:wipe-leader", "or the group x"),
        ("run a.toml", "a.toml -> b.toml -> a.toml"),
        ("run catalog.toml", "or one of etcd, zookeeper,"),
        ("run option.toml", "known options: compaction,"),
        ("run unknown.toml", "use one of app, db, cache, x"),
        ("run observers.toml", "etcd has no observers"),
        (
            "run idle.toml --nemesis kill@cache.sleep",
            "cache has only one process",
        ),
        (
            "run template.toml",
            "use one of nodes, peers, groups.app, groups.cache, groups.db",
        ),
        ("run cycle.toml", "dependency cycle: app -> x -> app"),
    ] {
        let output = workspace.expect(arguments, 2);
        assert_contains(&Vec::from_iter(output.split_whitespace()).join(" "), &[expected]);
    }
    assert!(!workspace.path("store/latest").exists());
}

#[test]
fn the_tutorial_shows_the_example() {
    let read = |path| std::fs::read_to_string(repository(path)).unwrap();
    let tutorial = read("docs/getting-started/application.md");
    assert_contains(&tutorial, &[&read("examples/application/system.toml")]);
    let fix = tutorial
        .split("```python\n")
        .nth(1)
        .unwrap()
        .lines()
        .next()
        .unwrap();
    assert_contains(&read("examples/application/inventory.py"), &[fix]);
}

/// Servers start slowly on a busy machine, so these tests run alone.
mod exclusive {
    use super::*;

    #[test]
    #[ignore = "needs etcd and Python; run make test-systems"]
    fn an_application_survives_a_failover_of_its_included_system() {
        let workspace = Workspace::with_failover(&["kill leader@etcd 1s 6s"]);
        let file = repository("examples/application/system.toml");
        let options =
            "--option fenced=true --rate 60 --mix read=1,write=1 --schedule faults.toml --time-limit 9s";
        let (results, output) = workspace.run(&format!("{} {options}", file.display()), 0);
        assert_contains(&output, &["in etcd, the timeouts differ"]);
        let [killed] = &results.faults[0].nodes[..] else {
            panic!("{output}")
        };
        let roles = workspace.read("store/latest/nemesis.jsonl");
        let leaders = Vec::from_iter(roles.lines().filter(|line| line.contains(r#""role":"leader""#)));
        let mut later = leaders.iter().skip_while(|it| !it.contains(killed));
        assert!(later.any(|it| !it.contains(killed)), "{roles}");
    }

    #[test]
    #[ignore = "needs etcd and Python; run make test-systems"]
    fn a_fault_at_the_leader_of_a_group_waits_for_a_failover() {
        let workspace = Workspace::with_failover(&["pause leader@etcd 1s 1200ms"]);
        let example = std::fs::read_to_string(repository("examples/application/system.toml")).unwrap();
        let directory = repository("examples/application").display().to_string();
        let slow = example.replace("count = 3", "count = 3\noptions.election-timeout = 2000");
        workspace.write("system.toml", &slow.replace("{{ dir }}", &directory));
        let options = "system.toml --option fenced=true --rate 60 --mix read=1,write=1 --schedule faults.toml --time-limit 4s";
        let (results, _) = workspace.run(options, 0);
        assert!(
            results
                .evidence
                .iter()
                .any(|it| it.name == "group-failover" && it.met)
        );
    }

    #[test]
    #[ignore = "needs PostgreSQL; run make test-systems"]
    fn an_included_postgresql_has_standbys() {
        let workspace = Workspace::with_faults(&["kill one@db 1s 2s n3"]);
        let file = r#"
            name = "service"
            test = [{ command = ["sleep", "0.2"] }]
            group = [{ name = "db", system = "postgresql", observers = 1 }]
            process = [{ command = ["sleep", "1000"] }]
        "#;
        workspace.write("system.toml", file);
        let (_, output) = workspace.run("system.toml --nodes 1 --schedule faults.toml --time-limit 3s", 0);
        assert_contains(&output, &["(1 app, 2 db)"]);
        assert!(
            workspace
                .path("store/latest/nodes/n3/data/postgresql/standby.signal")
                .exists()
        );
    }

    #[test]
    #[ignore = "needs conda-forge; run make test-systems"]
    fn sharded_mongodb_moves_a_chunk() {
        let workspace = Workspace::with_faults(&["action move-chunk 1s 2s"]);
        let options = "--nodes 2 --rate 30 --mix read=1,write=1 --schedule faults.toml --time-limit 6s";
        let (results, _) = workspace.run(&format!("mongodb-sharded {options}"), 0);
        assert_contains(
            &results.faults[0].evidence.join("\n"),
            &["a chunk moved from shard-"],
        );
    }
}
