//! Each system of the catalog and each driver, against the real server.

/// Servers start slowly on a busy machine, so these tests run alone.
mod exclusive {
    use crate::docs::blocks;
    use crate::support::{Workspace, assert_contains};

    /// A pass needs ten successful operations of each kind, which the default rates do not reach in a few seconds.
    const LOAD: &str = "--rate 150 --mix read=1,write=1,cas=1 --time-limit 5s --seed 1";

    /// Checks every workload with `doctor`, and then asserts that a short run without faults passes.
    fn works(workspace: &Workspace, system: &str) {
        workspace.expect(&format!("doctor {system}"), 0);
        workspace.expect(&format!("run {system} {LOAD}"), 0);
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
    #[ignore = "needs conda-forge; run make test-systems"]
    fn mongodb_works() {
        works(&Workspace::new(), "mongodb --nodes 1");
    }

    #[test]
    #[ignore = "needs conda-forge and PyPI; run make test-systems"]
    fn patroni_serves_every_workload() {
        Workspace::new().expect("doctor patroni", 0);
    }

    #[test]
    #[ignore = "needs conda-forge; run make test-systems"]
    fn s3_works_with_minio_and_seaweedfs() {
        works(&Workspace::new(), "minio");
        Workspace::new().expect("doctor seaweedfs", 0);
    }

    #[test]
    #[ignore = "needs conda-forge; run make test-systems"]
    fn rabbitmq_passes() {
        Workspace::new().expect("run rabbitmq --nodes 1 --time-limit 3s", 0);
    }

    #[test]
    #[ignore = "needs conda-forge; run make test-systems"]
    fn consul_passes() {
        Workspace::new().expect(&format!("run consul --option raft_multiplier=1 {LOAD}"), 0);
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
