//! Each system of the catalog and each driver, against the real server.

/// Servers start slowly on a busy machine, so these tests run alone.
mod exclusive {
    use std::process::Command;

    use splitbrain::results::EndedNode;

    use crate::support::markdown::blocks;
    use crate::support::{Workspace, assert_contains, concurrently, said};

    #[test]
    #[ignore = "needs etcd, ZooKeeper, NATS and conda-forge; run make test-systems"]
    fn a_node_is_replaced_in_every_system_with_membership() {
        let systems = [
            "rabbitmq",
            "mongodb --mix read=1,write=1",
            "consul --option raft_multiplier=1 --mix read=1,write=1",
            "zookeeper",
            "nats",
            "etcd",
        ];
        concurrently(2, &systems, |system| {
            let workspace = Workspace::with_faults(&["membership replace 1s 2s n3 n4"]);
            assert_replaces(&workspace, system);
        });
    }

    /// n3 stays down until n4 has joined. etcd rejects a new member while another is down.
    #[test]
    #[ignore = "needs etcd; run make test-systems"]
    fn a_dead_etcd_member_is_replaced() {
        let workspace =
            Workspace::with_faults(&["membership replace 1500ms 3s n3 n4", "kill named 1s 1510ms n3"]);
        let until = "until = { event = 'role', on = 'n4', within-ms = 60000 }";
        workspace.write("faults.toml", &(workspace.read("faults.toml") + until));
        assert_replaces(&workspace, "etcd");
        assert_contains(
            &workspace.read("store/latest/results.json"),
            &["every fault met its trigger"],
        );
    }

    fn assert_replaces(workspace: &Workspace, system: &str) {
        let options = "--nodes 3 --schedule faults.toml --rate 50 --time-limit 4s --seed 1";
        let output = workspace
            .command(&format!("run {system} {options}"))
            .output()
            .unwrap();
        // The known bug etcd-21966 has no fix, and depends on when a status request reaches the removed member.
        let has_panicked = |node: &EndedNode| {
            let log = workspace.read(&format!("store/latest/nodes/{}/stderr.log", node.node));
            log.contains("panic: failed to find local ID in cluster members")
        };
        let crashed = workspace.results().ended;
        assert!(crashed.iter().all(has_panicked), "{}", said(&output));
        let expected = if crashed.is_empty() { 0 } else { 4 };
        assert_eq!(output.status.code(), Some(expected), "{}", said(&output));
    }

    #[test]
    #[ignore = "needs conda-forge; run make test-systems"]
    fn the_valkey_tutorial_finds_lost_writes() {
        let workspace = Workspace::new();
        let mut output = String::new();
        for (_, script) in blocks(include_str!("../../../manual/docs/getting-started/valkey.md"))
            .iter()
            .filter(|(language, _)| *language == "sh")
        {
            for command in script.lines().filter_map(|line| line.strip_prefix("splitbrain ")) {
                match command.split(' ').next() {
                    Some("run") => output = workspace.expect(command, 1),
                    Some("init" | "doctor") => drop(workspace.expect(command, 0)),
                    _ => {}
                }
            }
        }
        assert_contains(&output, &["✗ violation", "lost"]);
    }

    #[test]
    #[ignore = "needs conda-forge; run make test-systems"]
    fn resp_finds_the_primary_of_a_cluster_and_reports_a_wrong_password() {
        let workspace = Workspace::new();
        workspace.expect("run valkey-cluster --workload bank --time-limit 3s", 0);
        workspace.expect("init valkey-cluster", 0);
        let file = workspace
            .read("system.toml")
            .replace("driver = \"resp\"", "driver = \"resp\"\npassword = \"x\"");
        workspace.write("system.toml", &file);
        assert_contains(
            &workspace.expect("run system.toml --nodes 3", 4),
            &["correct `user` and `password`"],
        );
    }

    #[test]
    #[ignore = "needs PostgreSQL; run make test-systems"]
    fn postgresql_allows_phantoms_and_predicate_write_skew_below_serializable() {
        for (mode, claim, code, expected) in [
            ("read-committed", "snapshot-isolation", 1, "phantom"),
            ("repeatable-read", "serializable", 1, "G2"),
            ("serializable", "serializable", 0, "pass"),
        ] {
            let run = format!(
                "run postgresql --workload predicate --read-mode {mode} --consistency {claim} --rate 2000 --time-limit 5s"
            );
            assert_contains(&Workspace::new().expect(&run, code), &[expected]);
        }
    }

    /// The other systems of the catalog never use an installed server.
    #[test]
    #[ignore = "needs root, Debian and conda-forge; run make test-systems"]
    fn systems_start_without_the_servers_of_the_host() {
        let wrapper = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/without-servers");
        let systems = ["galera", "mariadb", "etcd", "nats", "postgresql", "zookeeper"];
        concurrently(2, &systems, |system| {
            let workspace = Workspace::new();
            let run = workspace.command(&format!("run {system} --rate 50 --time-limit 3s --seed 1"));
            let output = Command::new(wrapper)
                .arg(run.get_program())
                .args(run.get_args())
                .envs(run.get_envs().filter_map(|(name, value)| Some((name, value?))))
                .current_dir(&workspace.0)
                .output()
                .unwrap();
            assert_eq!(output.status.code(), Some(0), "{system}: {}", said(&output));
        });
    }

    #[test]
    #[ignore = "needs conda-forge and PyPI; run make test-systems"]
    fn the_drivers_serve_every_workload() {
        concurrently(
            2,
            &["patroni", "seaweedfs", "mongodb --nodes 1", "minio"],
            |system| {
                Workspace::new().expect(&format!("doctor {system}"), 0);
            },
        );
    }

    #[test]
    #[ignore = "needs etcd, ZooKeeper, NATS and MariaDB; run make test-systems"]
    fn the_starters_of_installed_servers_work() {
        for driver in ["etcd", "zookeeper", "nats", "mysql"] {
            let workspace = Workspace::new();
            workspace.expect(&format!("init {driver}"), 0);
            workspace.expect("doctor system.toml", 0);
        }
    }
}
