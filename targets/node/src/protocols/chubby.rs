//! The bundled Chubby.

use splitbrain_chubby::{Chubby, ReadMode};
use splitbrain_service::wire::Era;

use super::{Hosted, Pick};

impl Hosted for Chubby {
    const DEFAULT_READ_MODE: ReadMode = ReadMode::Cached;
    const HAS_SESSIONS: bool = false;
    /// The client protocol has no separate field for master epochs.
    const ERA: fn(u64) -> Era = Era::Term;

    /// Short and long leases, so that sessions sometimes expire and often outlast a failover, and cells whose members
    /// soon need a snapshot. The lock-delay is not varied, because data that only a lock protects depends on it.
    fn simulated_options(pick: Pick<'_>, _rate: u32, drift_ppm: u64) -> Vec<(&'static str, u64)> {
        let timeout_ms = pick(&[60, 100, 200]);
        vec![
            ("patience-ms", timeout_ms),
            ("heartbeat-interval-ms", timeout_ms / 5),
            ("master-lease-ms", timeout_ms),
            ("session-lease-ms", pick(&[150, 400, 1_000])),
            ("grace-period-ms", pick(&[100, 1_500])),
            ("window-slots", pick(&[2, 20, 1024])),
            ("message-slots-max", pick(&[1, 3, 512])),
            ("snapshot-threshold-slots", pick(&[30, 100, 1000])),
            ("snapshot-trailing-slots", pick(&[0, 2, 10])),
            ("snapshot-piece-bytes", pick(&[24, 1000])),
            ("clock-drift-bound-ppm", drift_ppm),
        ]
    }
}
