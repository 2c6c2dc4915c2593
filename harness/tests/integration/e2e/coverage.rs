//! What `run --coverage` records, with and without a leader.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_runner::report::coverage::Sights;

use crate::support::Workspace;

/// A short run with faults, and its sights.
fn run(system: &str) -> Sights {
    let workspace = Workspace::with_faults(&["kill named 1s 1500ms n1", "kill named 2500ms 3s n2"]);
    let (results, _) = workspace.run(
        &format!("{system} --coverage --schedule faults.toml --time-limit 5s"),
        0,
    );
    let sights: Sights = serde_json::from_str(&workspace.read("store/latest/sights.json")).unwrap();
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
    // Whoever is killed hangs up on the leader, or is the leader. Who reconnects in time is a race.
    let hangs_up = mentions(&sights, "leader hangs up on") || mentions(&sights, "hangs up on leader");
    assert!(hangs_up, "{sights:?}");
    assert!(mentions(&sights, "writes at"), "{sights:?}");
}

#[test]
fn nodes_of_a_system_without_a_leader_are_all_peers() {
    let sights = run("quorum");
    assert!(mentions(&sights, "struck node hangs up on node"), "{sights:?}");
    assert!(
        !mentions(&sights, "leader") && !mentions(&sights, "follower"),
        "{sights:?}"
    );
}
