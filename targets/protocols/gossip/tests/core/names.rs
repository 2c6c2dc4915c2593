//! The user-facing names of options and read modes.

use splitbrain_gossip::Options;
use splitbrain_stage::assert_options;

#[test]
fn options_are_set_by_name_within_their_limits() {
    let rejected = [
        ("anti-entropy-ms", "0", "must be at least 1"),
        ("anti-entropy-ms", "5000000000", "must be at most 3600000"),
    ];
    assert_options(Options::set, 4, &rejected);
    assert_eq!(Options::default().set("rumour-fanout", "0"), Ok(()));
}
