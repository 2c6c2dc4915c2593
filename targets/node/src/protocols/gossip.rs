//! The bundled store without a leader.

use splitbrain_gossip::{Gossip, ReadMode};
use splitbrain_service::wire::Era;

use super::{Hosted, Pick};

impl Hosted for Gossip {
    const DEFAULT_READ_MODE: ReadMode = ReadMode::Local;
    const HAS_SESSIONS: bool = false;
    /// There is no leader, so the number is always 0.
    const ERA: fn(u64) -> Era = Era::Term;

    /// Rumors that reach no, few or all nodes, to vary the work of anti-entropy; small messages, to exercise chunking;
    /// and frequent log rewrites.
    fn simulated_options(pick: Pick<'_>, _rate: u32, _drift_ppm: u64) -> Vec<(&'static str, u64)> {
        vec![
            ("anti-entropy-ms", pick(&[20, 100, 400])),
            ("rumour-fanout", pick(&[0, 1, 2, 4])),
            ("message-max-updates", pick(&[10, 1000])),
            ("rewrite-after-records", pick(&[10, 100, 10_000])),
        ]
    }
}
