//! The user-facing names of options and read modes.

use splitbrain_commit::{Options, ReadMode, TwoPhase};
use splitbrain_consensus::Protocol;
use splitbrain_stage::assert_options;

#[test]
fn options_are_set_by_name_within_their_limits() {
    let rejected = [
        ("silence-ms", "0", "must be at least 1"),
        ("patience-ms", "3600001", "must be at most 3600000"),
    ];
    assert_options(Options::set, 6, &rejected);
    assert_eq!(Options::default().set("clock-drift-bound-ppm", "0"), Ok(()));
}

#[test]
fn read_modes_are_found_by_name() {
    for (mode, name) in ReadMode::ALL {
        assert_eq!(TwoPhase::read_mode(name), Some(mode));
    }
    assert_eq!(TwoPhase::read_mode("no-such-mode"), None);
}
