//! The names of options and read modes, as users give them.

use splitbrain_consensus::Protocol;
use splitbrain_raft::{Options, Raft, ReadMode};
use splitbrain_stage::assert_options;

#[test]
fn options_are_set_by_name_within_their_limits() {
    let rejected = [
        ("append-window", "0", "must be at least 1"),
        ("append-window", "-1", "takes a non-negative integer, not `-1`"),
    ];
    assert_options(Options::set, 10, &rejected);
    assert_eq!(Options::default().set("clock-drift-bound-ppm", "0"), Ok(()));
    assert_eq!(Options::default().set("snapshot-trailing-entries", "0"), Ok(()));
}

#[test]
fn read_modes_are_found_by_name() {
    for (mode, name) in ReadMode::ALL {
        assert_eq!(Raft::read_mode(name), Some(mode));
    }
    assert_eq!(Raft::read_mode("no-such-mode"), None);
}
