//! Short runs of the real servers. `make test-smoke` has one with a fault for each driver.

use crate::support::{Workspace, assert_contains};

/// Asserts that a run of `seconds` under a [schedule](crate::support::schedule) passes.
fn passes(options: &str, faults: &[&str], seconds: u32) {
    let nemesis = if faults.is_empty() {
        "--nemesis none"
    } else {
        "--schedule faults.toml"
    };
    let line = format!("run {options} {nemesis} --time-limit {seconds}s --seed 5 --rate 200");
    let workspace = Workspace::with_failover(faults);
    let output = workspace.expect(&line, 0);
    let results = workspace.results();
    assert!(results.ops.ok > 50 && results.ops.ok_writes > 10, "{output}");
    assert_eq!(results.faults.len(), faults.len(), "{output}");
}

#[test]
#[ignore = "needs etcd; run make test-smoke"]
fn etcd_passes_through_a_failover() {
    passes(
        "etcd --nodes 3",
        &["partition isolated-leader 1s 6s", "kill one 7s 8s"],
        11,
    );
    for workload in ["list-append", "log"] {
        passes(
            &format!("etcd --nodes 3 --workload {workload}"),
            &["kill primaries 1s 5s"],
            7,
        );
    }
}

/// etcd does not sync the directories that it creates, so a disk model stricter than Linux would lose all of its data.
#[test]
#[ignore = "needs /dev/fuse and etcd; run make test-systems"]
fn etcd_survives_a_power_failure() {
    passes("etcd --nodes 3", &["power all 1s 2s"], 8);
}

/// One fault per run: before 3.8.5, a fault during synchronization with the leader may lose writes (ZOOKEEPER-4643).
#[test]
#[ignore = "needs ZooKeeper; run make test-smoke"]
fn zookeeper_passes_through_a_failover() {
    passes("zookeeper --nodes 3", &["kill primaries 1s 5s"], 12);
    for workload in ["bank", "queue"] {
        passes(&format!("zookeeper --nodes 1 --workload {workload}"), &[], 4);
    }
}

#[test]
#[ignore = "needs NATS; run make test-smoke"]
fn nats_passes_with_a_paused_server() {
    passes("nats --nodes 3", &["pause named 1s 2s n2"], 6);
}

#[test]
#[ignore = "needs PostgreSQL; run make test-smoke"]
fn postgresql_passes_with_a_standby() {
    let options = "postgresql --observers 1 --read-mode repeatable-read,standby";
    passes(options, &["kill named 1s 2s n1", "pause named 3s 4s n2"], 8);
    // Overlapping commits can cause a G2-item, which cannot change the total of a bank; see docs/systems/findings.md.
    for workload in ["rw-register --option exclusive-commits=true", "bank"] {
        passes(&format!("postgresql --workload {workload}"), &[], 3);
    }
}

#[test]
#[ignore = "needs PostgreSQL; run make test-systems"]
fn postgresql_commits_overlap_unless_they_are_exclusive() {
    // A deferred trigger runs during the commit, and holds its lock until the end.
    const TRIGGER: &str = "CREATE FUNCTION detect() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
        IF NOT pg_try_advisory_xact_lock(1) THEN RAISE LOG $t$commits overlap$t$; END IF; \
        PERFORM pg_sleep(0.02); RETURN NULL; END $$; \
        CREATE CONSTRAINT TRIGGER detect AFTER INSERT OR UPDATE ON objects INITIALLY DEFERRED \
        FOR EACH ROW EXECUTE FUNCTION detect()";
    let system = include_str!("../../../targets/systems/catalog/postgresql.toml")
        .replace("name = \"postgresql\"", "name = \"mine\"")
        .replace("NOT NULL)", &format!("NOT NULL); {TRIGGER}"));
    for is_exclusive in [false, true] {
        let workspace = Workspace::new();
        workspace.write("system.toml", &system);
        let line = format!(
            "run system.toml --option exclusive-commits={is_exclusive} --read-mode repeatable-read \
             --nemesis none --keys 100 --op-timeout 30s --time-limit 4s --seed 1"
        );
        workspace.expect(&line, 0);
        let log = workspace.read("store/latest/logs/n1/stderr.jsonl");
        assert_eq!(log.contains("commits overlap"), !is_exclusive, "{log}");
    }
}

/// Snapshot isolation allows write skew.
#[test]
#[ignore = "needs PostgreSQL; run make test-systems"]
fn postgresql_repeatable_read_is_not_serializable() {
    let line = "run postgresql --nemesis none --read-mode repeatable-read --consistency serializable --keys 3 --stop-on-violation";
    assert_contains(&Workspace::new().expect(line, 1), &["G2-item"]);
}

#[test]
#[ignore = "needs MariaDB; run make test-systems"]
fn mariadb_passes_all_workloads() {
    for workload in ["list-append", "rw-register", "bank"] {
        passes(&format!("mariadb --workload {workload}"), &[], 3);
    }
}

/// When n1 is back, the members of a later primary component are killed. Galera does not recover from that by itself.
#[test]
#[ignore = "needs Galera; run make test-smoke"]
fn galera_recovers_all_commits_after_staggered_kills() {
    // Long-lived keys are read again after the outage.
    let options = "galera --keys 20 --ops-per-key 10000 --option innodb_snapshot_isolation=1";
    passes(options, &["kill named 1s 5s n1", "kill named 5200ms 6s n2 n3"], 8);
}

/// Asserts that a system passes while a fault affects one of its replicas. Asynchronous replication may lose writes when
/// the leader is killed.
fn survives(system: &str, options: &str, kind: &str, target: &str) {
    let workspace = Workspace::with_faults(&[&format!("{kind} one 1s 2s")]);
    let trigger = format!("at = {{ event = 'now', target = '{target}' }}");
    workspace.write("faults.toml", &(workspace.read("faults.toml") + &trigger));
    let load = "--schedule faults.toml --rate 100 --time-limit 6s --seed 1";
    workspace.expect(&format!("run {system} {load} {options}"), 0);
    let results = workspace.results();
    assert!(results.nodes.len() > 2 && results.faults.len() == 1, "{system}");
}

/// A pass needs ten successful operations of each kind, and the default mix has few compare-and-sets.
const EVEN_MIX: &str = "--mix read=1,write=1,cas=1";

/// Defines a test for each system of the catalog that Splitbrain downloads.
macro_rules! outages {
    ($($(#[$attribute:meta])* $test:ident: $system:literal, $options:expr, $kind:literal, $target:literal;)*) => {
        const OUTAGES: &[&str] = &[$($system),*];
        $(
            #[test]
            $(#[$attribute])*
            fn $test() {
                survives($system, $options, $kind, $target);
            }
        )*
    };
}

outages! {
    #[ignore = "needs conda-forge; run make test-smoke"]
    consul_survives_an_outage: "consul", &format!("--option raft_multiplier=1 {EVEN_MIX}"), "kill", "follower";
    #[ignore = "needs conda-forge; run make test-smoke"]
    mongodb_survives_an_outage: "mongodb", EVEN_MIX, "kill", "follower";
    #[ignore = "needs conda-forge; run make test-smoke"]
    rabbitmq_survives_an_outage: "rabbitmq", "", "kill", "n3";
    #[ignore = "needs conda-forge; run make test-smoke"]
    seaweedfs_survives_an_outage: "seaweedfs", EVEN_MIX, "kill", "follower";
    #[ignore = "needs conda-forge; run make test-smoke"]
    valkey_sentinel_survives_an_outage: "valkey-sentinel", EVEN_MIX, "kill", "n3";
    #[ignore = "needs conda-forge; run make test-systems"]
    valkey_cluster_survives_an_outage: "valkey-cluster", EVEN_MIX, "kill", "n6";
    // Transactions can meet a race in PostgreSQL; see docs/systems/findings.md.
    #[ignore = "needs conda-forge and PyPI; run make test-systems"]
    patroni_survives_an_outage: "patroni", "--workload set", "kill", "follower";
    // It is not linearizable; see docs/systems/findings.md. A killed server may hold the lock of an object, which then
    // cannot be read for a minute.
    #[ignore = "needs conda-forge; run make test-systems"]
    minio_survives_an_outage: "minio", &format!("--consistency legal {EVEN_MIX}"), "pause", "n4";
}

#[test]
fn every_downloaded_system_has_an_outage_test() {
    // The tests above have those with a `[server]`, and `groups` has the sharded one.
    for (name, text) in splitbrain_systems::CATALOG {
        let is_tested = OUTAGES.contains(name) || text.contains("[server]") || *name == "mongodb-sharded";
        assert!(is_tested, "add {name} to `outages!`");
    }
}
