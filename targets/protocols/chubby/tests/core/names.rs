//! The user-facing names of options and read modes.

use splitbrain_chubby::{Chubby, Options, ReadMode};
use splitbrain_consensus::Protocol;
use splitbrain_stage::assert_options;

#[test]
fn options_are_set_by_name_within_their_limits() {
    let rejected = [
        ("clock-drift-bound-ppm", "1000000", "must be at most 999999"),
        ("patience-ms", "soon", "not `soon`"),
        ("leader", "one", "snapshot-piece-bytes"),
    ];
    assert_options(Options::set, 13, &rejected);
    assert_eq!(Options::default().set("lock-delay-ms", "0"), Ok(()));
}

#[test]
fn read_modes_are_found_by_name() {
    for (mode, name) in ReadMode::ALL {
        assert_eq!(Chubby::read_mode(name), Some(mode));
    }
    assert_eq!(Chubby::read_mode("no-such-mode"), None);
}
