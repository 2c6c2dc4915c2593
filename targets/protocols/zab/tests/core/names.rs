//! The names of options and read modes, as users give them.

use splitbrain_consensus::Protocol;
use splitbrain_stage::assert_options;
use splitbrain_zab::{Options, ReadMode, Zab};

#[test]
fn options_are_set_by_name_within_their_limits() {
    let rejected = [
        ("tick-ms", "0", "must be at least 1"),
        ("counter-max", "4294967296", "must be at most 4294967295"),
    ];
    assert_options(Options::set, 11, &rejected);
    assert_eq!(Options::default().set("election-wait-ms", "0"), Ok(()));
    assert_eq!(Options::default().set("snapshot-trailing-txns", "0"), Ok(()));
}

#[test]
fn read_modes_are_found_by_name() {
    for (mode, name) in ReadMode::ALL {
        assert_eq!(Zab::read_mode(name), Some(mode));
    }
    assert_eq!(Zab::read_mode("no-such-mode"), None);
}
