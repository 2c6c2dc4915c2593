//! The names of options and read modes, as users give them.

use splitbrain_consensus::Protocol;
use splitbrain_paxos::{Options, Paxos, ReadMode};
use splitbrain_stage::assert_options;

#[test]
fn options_are_set_by_name_within_their_limits() {
    let rejected = [
        ("patience-ms", "0", "must be at least 1"),
        ("leader", "two", "is one or none, not `two`"),
        ("heartbeat-interval-ms", "3600001", "must be at most 3600000"),
    ];
    assert_options(Options::set, 9, &rejected);
    assert_eq!(Options::default().set("snapshot-trailing-slots", "0"), Ok(()));
}

#[test]
fn read_modes_are_found_by_name() {
    for (mode, name) in ReadMode::ALL {
        assert_eq!(Paxos::read_mode(name), Some(mode));
    }
    assert_eq!(Paxos::read_mode("no-such-mode"), None);
}
