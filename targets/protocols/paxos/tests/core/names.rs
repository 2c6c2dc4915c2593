//! The names of options, planted bugs and read modes, as users give them.

use splitbrain_consensus::Protocol;
use splitbrain_paxos::{Leadership, MUTANTS, Mutant, OptionError, Options, Paxos, ReadMode};

#[test]
fn every_option_that_is_listed_can_be_set_and_changes_something() {
    let refusal = OptionError::Unknown("x".into()).to_string();
    let (_, known) = refusal.split_once("known: ").expect("a list");
    let known: Vec<_> = known.split(", ").collect();
    assert_eq!(known.len(), 9);
    for name in known {
        let mut options = Options::default();
        let value = if name == "leader" { "none" } else { "7" };
        options.set(name, value).expect("a known option");
        assert_ne!(options, Options::default(), "{name}");
    }
}

#[test]
fn an_option_that_makes_no_sense_is_refused_by_name() {
    let mut options = Options::default();
    let said = |name, value| options.clone().set(name, value).unwrap_err().to_string();
    assert_eq!(
        said("patience-ms", "0"),
        "paxos option `patience-ms` must be at least 1"
    );
    assert_eq!(
        said("leader", "two"),
        "paxos option `leader` is one or none, not `two`"
    );
    assert_eq!(
        said("window-slots", "-1"),
        "paxos option `window-slots` takes a non-negative integer, not `-1`"
    );
    assert_eq!(
        said("heartbeat-interval-ms", "3600001"),
        "paxos option `heartbeat-interval-ms` must be at most 3600000"
    );
    assert!(said("lease", "1").starts_with("unknown paxos option `lease`"));
    options.set("snapshot-trailing-slots", "0").expect("no slots");
    options.set("leader", "one").expect("the usual");
    assert_eq!(options.leader, Leadership::One);
}

#[test]
fn every_planted_bug_and_read_mode_is_known_by_its_name() {
    for info in MUTANTS {
        assert_eq!(info.name.parse::<Mutant>(), Ok(info.mutant));
        assert_eq!(info.mutant.to_string(), info.name);
    }
    for (mode, name) in ReadMode::ALL {
        assert_eq!(Paxos::read_mode(name), Some(mode));
    }
    assert_eq!(Paxos::read_mode("lease"), None);
}
