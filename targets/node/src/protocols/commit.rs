//! The bundled atomic commitment, in two phases and in three.

use splitbrain_commit::{AtomicCommit, ReadMode};
use splitbrain_service::wire::Era;

use super::{Hosted, Pick};

impl<const PHASES: u8> Hosted for AtomicCommit<PHASES> {
    const DEFAULT_READ_MODE: ReadMode = ReadMode::Locked;
    const HAS_SESSIONS: bool = false;
    const ERA: fn(u64) -> Era = Era::Term;

    /// Checkpoints every few transactions, and short coordinator timeouts. No timeout is shorter than a round trip,
    /// because 3PC gives no guarantee in that case.
    fn simulated_options(pick: Pick<'_>, _rate: u32, drift_ppm: u64) -> Vec<(&'static str, u64)> {
        vec![
            ("patience-ms", pick(&[80, 200, 400])),
            ("silence-ms", pick(&[120, 200])),
            ("repeat-after-ms", pick(&[20, 80])),
            ("retry-after-ms", pick(&[1, 4])),
            ("clock-drift-bound-ppm", drift_ppm),
            ("checkpoint-records", pick(&[30, 200, 20_000])),
        ]
    }
}
