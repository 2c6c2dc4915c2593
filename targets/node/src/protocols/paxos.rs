//! The bundled Multi-Paxos.

use splitbrain_paxos::{Paxos, ReadMode};
use splitbrain_service::wire::Era;

use super::{Hosted, Pick};

impl Hosted for Paxos {
    const DEFAULT_READ_MODE: ReadMode = ReadMode::Log;
    const HAS_SESSIONS: bool = false;
    /// The client protocol has no separate field for ballots.
    const ERA: fn(u64) -> Era = Era::Term;

    /// Short and long timeouts, so that candidates compete on a slow network. Small limits, to exercise full windows,
    /// full messages and snapshot chunks.
    fn simulated_options(pick: Pick<'_>, _rate: u32, _drift_ppm: u64) -> Vec<(&'static str, u64)> {
        let timeout_ms = pick(&[60, 100, 200]);
        vec![
            ("patience-ms", timeout_ms),
            ("heartbeat-interval-ms", timeout_ms / 5),
            ("window-slots", pick(&[2, 20, 1024])),
            ("message-slots-max", pick(&[1, 3, 512])),
            ("snapshot-threshold-slots", pick(&[30, 100, 1000])),
            ("snapshot-trailing-slots", pick(&[0, 2, 10])),
            ("snapshot-piece-bytes", pick(&[24, 1000])),
        ]
    }
}
