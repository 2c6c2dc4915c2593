//! Runs of real SQL databases. Where one is neither installed nor can be fetched its tests are skipped, and say so.

use std::fs;
use std::sync::{Mutex, PoisonError};

use splitbrain_reports::results::{ClaimVerdict, Results};
use splitbrain_systems::{is_in_path, systems};
use tempfile::NamedTempFile;

use crate::support::{self, said, skipped};

/// Clusters of several servers run one after the other: each is as much as two processors can start in time.
static CLUSTER: Mutex<()> = Mutex::new(());

/// Plays a run with these options, after the words that all have; `None` where the system is not installed.
fn play(system: &str, options: &str) -> Option<(Results, String)> {
    let found = systems().iter().find(|found| found.name() == system).unwrap();
    let fetched = found.releases().last().filter(|_| is_in_path("micromamba"));
    let name = match (found.missing(None), fetched) {
        (None, _) => system.to_owned(),
        (Some(_), Some(release)) => format!("{system}@{}", release.version),
        (Some(missing), None) => {
            skipped(missing.problem);
            return None;
        }
    };
    let _alone = (system == "galera").then(|| CLUSTER.lock().unwrap_or_else(PoisonError::into_inner));
    let store = tempfile::tempdir().unwrap();
    let place = store.path().to_str().unwrap();
    let line = format!("run {name} --seed 5 --time-limit 8s --store {place} {options}");
    let run: Vec<&str> = line.split(' ').collect();
    let output = support::output(&run);
    let text = fs::read(store.path().join("latest/results.json"));
    let text = text.unwrap_or_else(|_| panic!("{}", said(&output)));
    Some((serde_json::from_slice(&text).unwrap(), said(&output)))
}

/// A file for `--schedule`.
fn schedule(text: &str) -> NamedTempFile {
    let file = NamedTempFile::with_suffix(".toml").unwrap();
    fs::write(&file, text).unwrap();
    file
}

fn keeps_its_claims(system: &str, options: &str) {
    let Some((results, said)) = play(system, options) else {
        return;
    };
    let is_kept = (results.claims.iter()).all(|claim| claim.verdict == ClaimVerdict::Valid);
    assert!(
        is_kept && !results.claims.is_empty() && results.ops.ok > 50 && results.ops.ok_writes > 10,
        "{system} {options}: {said}"
    );
}

#[test]
fn postgresql_keeps_its_strongest_level_whatever_is_asked() {
    for workload in ["list-append", "rw-register", "bank"] {
        keeps_its_claims("postgresql", &format!("--nemesis none --workload {workload}"));
    }
}

#[test]
fn postgresql_and_its_standby_keep_their_claims_through_kills_and_pauses() {
    keeps_its_claims(
        "postgresql",
        "--nemesis kill,pause --observers 1 --read-mode repeatable-read,standby",
    );
}

/// Two transactions that each overlook what the other writes are what that level allows.
#[test]
fn repeatable_read_of_postgresql_is_not_serializable() {
    let options = "--nemesis none --read-mode repeatable-read --claim serializable --keys 3";
    if let Some((results, said)) = play("postgresql", options) {
        assert_eq!(results.claims[0].verdict, ClaimVerdict::Invalid, "{said}");
    }
}

#[test]
fn mariadb_keeps_its_strongest_level_whatever_is_asked() {
    for workload in ["list-append", "rw-register", "bank"] {
        keeps_its_claims("mariadb", &format!("--nemesis none --workload {workload}"));
    }
}

/// By this setting its snapshots are such.
const SNAPSHOTS: &str = "--option innodb_snapshot_isolation=1";

#[test]
fn galera_keeps_its_strongest_level_at_all_nodes() {
    for workload in ["list-append", "rw-register"] {
        keeps_its_claims(
            "galera",
            &format!("--nemesis none {SNAPSHOTS} --workload {workload}"),
        );
    }
}

/// When the first server is back, the others are killed, which belong to a later component. Galera alone does not bring all together again.
#[test]
fn galera_comes_back_with_all_it_knew_after_its_servers_were_killed_one_after_the_other() {
    const KILLS: &str = r#"
        wait-for-load = true
        [[fault]]
        kind = "kill"
        variant = "named"
        nodes = ["n1"]
        start = "1s"
        stop = "5s"
        [[fault]]
        kind = "kill"
        variant = "named"
        nodes = ["n2", "n3"]
        start = "5200ms"
        stop = "6s"
    "#;
    let kills = schedule(KILLS);
    let kills = kills.path().display();
    // Keys that live long are read again after all that.
    let options = format!("--schedule {kills} --keys 20 --ops-per-key 10000");
    keeps_its_claims("galera", &format!("{options} {SNAPSHOTS}"));
}

/// A server tells its clients that it has committed one message before the others learn of it. On a quick network that is a race, which
/// readers on a busy machine never win; delayed, the message takes as long as many reads.
#[test]
fn galera_may_read_what_is_old_unless_it_catches_up_first() {
    const DELAY: &str = r#"
        wait-for-load = true
        [[fault]]
        kind = "delay"
        variant = "all-links"
        start = "1s"
        stop = "6s"
    "#;
    let delay = schedule(DELAY);
    let delay = delay.path().display();
    let options = format!("--schedule {delay} --claim strong-read-atomic --keys 4 {SNAPSHOTS}");
    if let Some((results, said)) = play("galera", &format!("{options} --read-mode repeatable-read")) {
        assert_eq!(results.claims[0].verdict, ClaimVerdict::Invalid, "{said}");
    }
    keeps_its_claims("galera", &format!("{options} --read-mode repeatable-read-synced"));
}
