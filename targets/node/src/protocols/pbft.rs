//! The bundled Practical Byzantine Fault Tolerance.

use splitbrain_pbft::{Pbft, ReadMode};
use splitbrain_service::wire::Era;

use super::{Hosted, Pick};

impl Hosted for Pbft {
    const DEFAULT_READ_MODE: ReadMode = ReadMode::Log;
    const HAS_SESSIONS: bool = false;
    /// The client protocol has no separate field for views.
    const ERA: fn(u64) -> Era = Era::Term;

    /// Short and long timeouts, so that views change while requests are in flight. Frequent checkpoints, to exercise
    /// water marks and state transfer, and small messages.
    fn simulated_options(pick: Pick<'_>, _rate: u32, _drift_ppm: u64) -> Vec<(&'static str, u64)> {
        vec![
            ("patience-ms", pick(&[100, 200, 300])),
            ("heartbeat-interval-ms", pick(&[20, 40])),
            ("repeat-after-ms", pick(&[50, 100])),
            ("checkpoint-interval", pick(&[10, 50, 500])),
            ("message-values-max", pick(&[2, 256])),
            ("state-piece-bytes", pick(&[1_000, 65_536])),
        ]
    }
}
