//! The user-facing names of options and read modes.

use splitbrain_consensus::Protocol;
use splitbrain_pbft::{Options, Pbft, ReadMode};
use splitbrain_stage::assert_options;

#[test]
fn options_are_set_by_name_within_their_limits() {
    let rejected = [
        ("patience-ms", "soon", "not `soon`"),
        ("checkpoint-interval", "0", "must be at least 1"),
    ];
    assert_options(Options::set, 6, &rejected);
}

#[test]
fn read_modes_are_found_by_name() {
    for (mode, name) in ReadMode::ALL {
        assert_eq!(Pbft::read_mode(name), Some(mode));
    }
    assert_eq!(Pbft::read_mode("no-such-mode"), None);
}
