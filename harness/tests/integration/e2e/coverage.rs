//! What `run --sights` writes down, of a system with a leader and of one without.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use splitbrain_reports::results::Results;
use splitbrain_runner::sights::Sights;

use crate::support::{self, said};

/// A short run with faults, and its sights.
fn run(system: &str) -> Sights {
    let store = tempfile::tempdir().unwrap();
    let output = support::output(&[
        "run",
        "--sights",
        "--system",
        system,
        "--nodes",
        "3",
        "--nemesis",
        "kill",
        "--fault-time",
        "300ms-500ms",
        "--time-limit",
        "6s",
        "--seed",
        "5",
        "--store",
        store.path().to_str().unwrap(),
    ]);
    // On a busy machine the verdict may be unknown: it is not what is tested here.
    assert!(matches!(output.status.code(), Some(0 | 3)), "{}", said(&output));
    let read = |file: &str| fs::read(store.path().join("latest").join(file)).unwrap();
    let results: Results = serde_json::from_slice(&read("results.json")).unwrap();
    let sights: Sights = serde_json::from_slice(&read("sights.json")).unwrap();
    assert_eq!((sights.version, sights.missed), (1, 0));
    assert!(sights.packets > 100, "only {} packets", sights.packets);
    let faults: BTreeSet<u32> = results.faults.iter().map(|fault| fault.id).collect();
    let told: BTreeSet<u32> = sights.sights.iter().filter_map(|sight| sight.fault).collect();
    assert_eq!(told, faults, "each fault has sights");
    assert!(sights.sights.is_sorted_by_key(|sight| sight.at_ms));
    let texts: BTreeMap<&str, &str> = (sights.sights.iter())
        .map(|sight| (sight.id.as_str(), sight.text.as_str()))
        .collect();
    let distinct: BTreeSet<&str> = texts.values().copied().collect();
    assert_eq!(texts.len(), distinct.len(), "two texts have one id: {texts:?}");
    sights
}

fn mentions(sights: &Sights, word: &str) -> bool {
    sights.sights.iter().any(|sight| sight.text.contains(word))
}

#[test]
fn nodes_of_a_system_with_a_leader_are_named_by_their_roles() {
    let sights = run("raft");
    // Whoever is killed hangs up on the leader, or is the leader. Who speaks after a silence is chance.
    let hangs_up = mentions(&sights, "leader hangs up on") || mentions(&sights, "hangs up on leader");
    assert!(hangs_up, "{sights:?}");
    assert!(mentions(&sights, "connects to"), "{sights:?}");
    assert!(mentions(&sights, "writes at"), "{sights:?}");
}

#[test]
fn nodes_of_a_system_without_a_leader_are_all_peers() {
    let sights = run("quorum");
    assert!(mentions(&sights, "connects to struck node"), "{sights:?}");
    assert!(
        !mentions(&sights, "leader") && !mentions(&sights, "follower"),
        "{sights:?}"
    );
}
