//! Runs of the real etcd and ZooKeeper whose clients ask for more than registers. Where one is not installed its test is skipped, and
//! says so.

use std::fs;

use splitbrain_reports::results::{ClaimVerdict, Results};
use splitbrain_systems::systems;

use crate::support::{self, said, skipped};

/// Plays these faults against a system, with each of these workloads. Its claims must hold.
fn keeps_its_claims(system: &str, nemesis: &str, workloads: &[&str]) {
    let found = systems().iter().find(|found| found.name() == system).unwrap();
    if let Some(missing) = found.missing(None) {
        skipped(missing.problem);
        return;
    }
    for workload in workloads {
        let store = tempfile::tempdir().unwrap();
        let place = store.path().to_str().unwrap();
        let options = "--nodes 3 --seed 5 --time-limit 10s --nemesis";
        let run = ["run", system, "--workload", workload, "--store", place];
        let run: Vec<&str> = run
            .into_iter()
            .chain(options.split(' '))
            .chain([nemesis])
            .collect();
        let output = support::output(&run);
        let text = fs::read(store.path().join("latest/results.json"));
        let text = text.unwrap_or_else(|_| panic!("{}", said(&output)));
        let results: Results = serde_json::from_slice(&text).unwrap();
        let is_kept = results
            .claims
            .iter()
            .all(|claim| claim.verdict == ClaimVerdict::Valid);
        assert!(
            is_kept && !results.claims.is_empty() && results.ops.ok > 50,
            "{system} {workload}: {}",
            said(&output)
        );
    }
}

#[test]
fn etcd_keeps_its_claims_with_other_workloads() {
    keeps_its_claims("etcd", "partition,kill", &["list-append", "log"]);
}

/// Without partitions and kills: releases before 3.8.5 may lose writes where a server is lost while it joins a leader (ZOOKEEPER-4643).
#[test]
fn zookeeper_keeps_its_claims_with_other_workloads() {
    keeps_its_claims("zookeeper", "pause", &["bank", "queue"]);
}

#[test]
fn what_a_system_does_not_serve_is_refused_by_name() {
    let output = support::output(&["run", "zookeeper", "--workload", "log"]);
    assert_eq!(output.status.code(), Some(2), "{}", said(&output));
    assert!(said(&output).contains("log"), "{}", said(&output));
}
