//! The bundled stores without a leader: `quorum`, and `waro`, which writes all and reads one.

use splitbrain_quorum::{Options, Quorum, ReadMode, Waro};
use splitbrain_service::wire::Era;

use super::{Hosted, Pick};

/// Short and long timeouts, and frequent log rewrites.
fn simulated_options(pick: Pick<'_>) -> Vec<(&'static str, u64)> {
    vec![
        ("repeat-after-ms", pick(&[20, 100])),
        ("give-up-after-ms", pick(&[200, 1_000])),
        ("compaction-threshold-records", pick(&[10, 1_000])),
    ]
}

impl Hosted for Quorum {
    const DEFAULT_READ_MODE: ReadMode = ReadMode::Quorum;
    const HAS_SESSIONS: bool = false;
    const ERA: fn(u64) -> Era = Era::Term;

    /// Keys are stored on all nodes or on three, so that two of five nodes have no replica. Some of these
    /// runs use R = 1 and W = 3.
    fn simulated_options(pick: Pick<'_>, _rate: u32, _drift_ppm: u64) -> Vec<(&'static str, u64)> {
        let replicas: &[(&'static str, u64)] = match pick(&[0, 1, 2, 3]) {
            0 | 1 => &[],
            2 => &[("n", 3)],
            _ => &[("n", 3), ("r", 1), ("w", 3)],
        };
        let mut options = simulated_options(pick);
        options.push(("read-repair", pick(&[0, 1])));
        options.extend(replicas);
        options
    }
}

impl Hosted for Waro {
    const DEFAULT_READ_MODE: ReadMode = ReadMode::One;
    const HAS_SESSIONS: bool = false;
    const ERA: fn(u64) -> Era = Era::Term;

    fn default_options() -> Options {
        Options::write_all_read_one()
    }

    fn simulated_options(pick: Pick<'_>, _rate: u32, _drift_ppm: u64) -> Vec<(&'static str, u64)> {
        simulated_options(pick)
    }
}
