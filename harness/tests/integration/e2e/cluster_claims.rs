//! What is wrong with a cluster as a whole, seen in real processes: each by a planted bug.

use std::fs;

use splitbrain_reports::results::{Claim, ClaimVerdict, Results, RunVerdict};

use crate::support::{self, said};

/// The leader is cut off for long enough to be given up, and to log what nobody else has.
const ONE_PARTITION: &str = "
[[fault]]
kind = \"partition\"
variant = \"isolated-leader\"
start = \"1s\"
stop = \"3s\"
";

/// One of five nodes misses some writes and an election. The others live on, so the next leader knows of commits that it lacks.
const A_MISSED_ELECTION: &str = "
wait-for-load = true

[[fault]]
kind = \"terminate\"
variant = \"named\"
nodes = [\"n5\"]
start = \"1s\"
stop = \"4s\"

[[fault]]
kind = \"kill\"
variant = \"primaries\"
start = \"2s\"
stop = \"4s\"
";

/// The results of a run with this planted bug, in which nobody is brought a snapshot instead of what it lacks.
fn run(system: &str, mutant: &str, snapshots: &str, faults: &str, nodes: &str) -> Results {
    let folder = tempfile::tempdir().unwrap();
    let schedule = folder.path().join("schedule.toml");
    fs::write(&schedule, faults).unwrap();
    let output = support::output(&[
        "run",
        "--json",
        "--system",
        system,
        "--mutant",
        mutant,
        "--option",
        &format!("{snapshots}=4000000000"),
        "--nodes",
        nodes,
        "--time-limit",
        "5s",
        "--seed",
        "1",
        "--schedule",
        schedule.to_str().unwrap(),
        "--store",
        folder.path().join("store").to_str().unwrap(),
    ]);
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", said(&output)))
}

fn broken<'a>(results: &'a Results, of: &str) -> Option<&'a Claim> {
    let mut claims = results.claims.iter();
    claims.find(|claim| claim.read_mode == of && claim.verdict == ClaimVerdict::Invalid)
}

#[test]
fn a_node_that_was_not_brought_everything_is_found_to_differ() {
    let results = run(
        "zab",
        "zab/diff-skips-one",
        "snapshot-threshold-txns",
        ONE_PARTITION,
        "3",
    );
    let claim = broken(&results, "replication").unwrap_or_else(|| panic!("{}", results.reason));
    assert!(claim.reason.contains("held different data"), "{}", claim.reason);
    assert_eq!(results.verdict, RunVerdict::Violation);
}

/// Every claim of a read mode holds: nothing else shows this bug.
#[test]
fn a_node_that_never_catches_up_is_a_violation_unless_the_machine_may_be_to_blame() {
    let results = run(
        "raft",
        "raft/conflict-not-probed",
        "snapshot-threshold-entries",
        A_MISSED_ELECTION,
        "5",
    );
    assert!(results.reason.contains("did not recover"), "{}", results.reason);
    match broken(&results, "recovery") {
        Some(claim) => {
            assert!(
                claim.reason.contains("30 s after all faults were healed"),
                "{}",
                claim.reason
            );
            assert_eq!(results.verdict, RunVerdict::Violation);
        }
        None => {
            assert_eq!(results.verdict, RunVerdict::Unknown);
            assert!(
                results.reason.contains("the host may be overloaded"),
                "{}",
                results.reason
            );
        }
    }
    for claim in results
        .claims
        .iter()
        .filter(|claim| claim.read_mode != "recovery")
    {
        assert_ne!(claim.verdict, ClaimVerdict::Invalid, "{}", claim.reason);
    }
}
