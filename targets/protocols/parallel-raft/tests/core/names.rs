//! The names of options, planted bugs and read modes, as users give them.

use splitbrain_consensus::Protocol;
use splitbrain_parallel_raft::{MUTANTS, Mutant, OptionError, Options, ParallelRaft, ReadMode};

#[test]
fn every_option_that_is_listed_can_be_set_and_changes_something() {
    let refusal = OptionError::Unknown("x".into()).to_string();
    let (_, known) = refusal.split_once("known: ").expect("a list");
    let known: Vec<_> = known.split(", ").collect();
    assert_eq!(known.len(), 9);
    let usual = format!("{:?}", Options::default());
    for name in known {
        let mut options = Options::default();
        options.set(name, "7").expect("a known option");
        assert_ne!(format!("{options:?}"), usual, "{name}");
    }
}

#[test]
fn an_option_that_makes_no_sense_is_refused_by_name() {
    let mut options = Options::default();
    let said = |name, value| options.clone().set(name, value).unwrap_err().to_string();
    assert_eq!(
        said("look-behind-entries", "0"),
        "parallel-raft option `look-behind-entries` must be at least 1"
    );
    assert_eq!(
        said("look-behind-entries", "5000"),
        "parallel-raft option `look-behind-entries` must be at most 4096"
    );
    assert_eq!(
        said("message-entries-max", "-1"),
        "parallel-raft option `message-entries-max` takes a non-negative integer, not `-1`"
    );
    assert!(said("lease", "1").starts_with("unknown parallel-raft option `lease`"));
    options.set("snapshot-trailing-entries", "0").expect("no entries");
}

#[test]
fn every_planted_bug_and_read_mode_is_known_by_its_name() {
    for info in MUTANTS {
        assert_eq!(info.name.parse::<Mutant>(), Ok(info.mutant));
        assert_eq!(info.mutant.to_string(), info.name);
    }
    for (mode, name) in ReadMode::ALL {
        assert_eq!(ParallelRaft::read_mode(name), Some(mode));
    }
    assert_eq!(ParallelRaft::read_mode("lease"), None);
}
