//! The names of options and read modes, as users give them.

use splitbrain_commit::{OptionError, Options, ReadMode, TwoPhase};
use splitbrain_consensus::Protocol;

#[test]
fn every_option_that_is_listed_can_be_set_and_changes_something() {
    let refusal = OptionError::Unknown("x".into()).to_string();
    let (_, known) = refusal.split_once("3pc: ").expect("a list");
    let known: Vec<&str> = known.split(", ").collect();
    assert_eq!(known.len(), 6);
    for name in known {
        let mut options = Options::default();
        options.set(name, "7").expect("a known option");
        assert_ne!(options, Options::default(), "{name}");
    }
}

#[test]
fn an_option_that_makes_no_sense_is_refused_by_name() {
    let refused = |name: &str, value: &str| Options::default().set(name, value).unwrap_err();
    assert_eq!(refused("silence-ms", "0"), OptionError::Zero("silence-ms".into()));
    assert_eq!(
        refused("silence-ms", "-1").to_string(),
        "the option `silence-ms` takes a non-negative integer, not `-1`"
    );
    let large = refused("patience-ms", "3600001");
    assert_eq!(large, OptionError::TooLarge("patience-ms".into(), 3_600_000));
}

#[test]
fn every_read_mode_is_known_by_its_name() {
    for (mode, name) in ReadMode::ALL {
        assert_eq!(TwoPhase::read_mode(name), Some(mode));
    }
    assert_eq!(TwoPhase::read_mode("lease"), None);
}
