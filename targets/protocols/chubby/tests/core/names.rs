//! The names of options, planted bugs and read modes, as users give them.

use splitbrain_chubby::{Chubby, MUTANTS, Mutant, OptionError, Options, ReadMode};
use splitbrain_consensus::Protocol;

#[test]
fn every_option_that_is_listed_can_be_set_and_changes_something() {
    let refusal = OptionError::Unknown("x".into()).to_string();
    let (_, known) = refusal.split_once("known: ").expect("a list");
    let known: Vec<_> = known.split(", ").collect();
    assert_eq!(known.len(), 13);
    for name in known {
        let mut options = Options::default();
        options.set(name, "7").expect("a known option");
        assert_ne!(options, Options::default(), "{name}");
    }
}

#[test]
fn an_option_that_makes_no_sense_is_refused_by_name() {
    let said = |name, value| Options::default().set(name, value).unwrap_err().to_string();
    assert_eq!(
        said("session-lease-ms", "0"),
        "chubby option `session-lease-ms` must be at least 1"
    );
    assert_eq!(
        said("clock-drift-bound-ppm", "1000000"),
        "chubby option `clock-drift-bound-ppm` must be at most 999999"
    );
    assert_eq!(
        said("patience-ms", "soon"),
        "chubby option `patience-ms` takes a non-negative integer, not `soon`"
    );
    for name in ["leader", "lease"] {
        assert!(said(name, "one").starts_with(&format!("unknown chubby option `{name}`; known: ")));
    }
    let mut options = Options::default();
    options.set("lock-delay-ms", "0").expect("no delay");
    assert_eq!(options.lock_delay_us, 0);
}

#[test]
fn every_planted_bug_and_read_mode_is_known_by_its_name() {
    for info in MUTANTS {
        assert_eq!(info.name.parse::<Mutant>(), Ok(info.mutant));
        assert_eq!(info.mutant.to_string(), info.name);
    }
    for (mode, name) in ReadMode::ALL {
        assert_eq!(Chubby::read_mode(name), Some(mode));
    }
    assert_eq!(Chubby::read_mode("local"), None);
}
