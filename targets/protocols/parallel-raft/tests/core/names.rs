//! The user-facing names of options and read modes.

use splitbrain_consensus::Protocol;
use splitbrain_parallel_raft::{Options, ParallelRaft, ReadMode};
use splitbrain_stage::assert_options;

#[test]
fn options_are_set_by_name_within_their_limits() {
    let rejected = [
        ("look-behind-entries", "0", "must be at least 1"),
        ("look-behind-entries", "5000", "must be at most 4096"),
    ];
    assert_options(Options::set, 9, &rejected);
    assert_eq!(Options::default().set("snapshot-trailing-entries", "0"), Ok(()));
}

#[test]
fn read_modes_are_found_by_name() {
    for (mode, name) in ReadMode::ALL {
        assert_eq!(ParallelRaft::read_mode(name), Some(mode));
    }
    assert_eq!(ParallelRaft::read_mode("no-such-mode"), None);
}
