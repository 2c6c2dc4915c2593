//! The bundled ZAB.

use splitbrain_consensus::{Setup, Time, UnknownMutant};
use splitbrain_service::wire::Era;
use splitbrain_zab::{ReadMode, Zab};

use super::{Hosted, Pick};

/// Above this rate, in ops per second, an epoch would exhaust a short counter before a server can join.
const ROLLOVER_RATE_MAX: u32 = 1_000;

impl Hosted for Zab {
    const DEFAULT_READ_MODE: ReadMode = ReadMode::Local;
    const HAS_SESSIONS: bool = true;
    const ERA: fn(u64) -> Era = Era::Epoch;

    fn start_benchmark(
        mutant: &str,
        setup: Setup<Self::Options>,
        records: Vec<Self::Record>,
        now: Time,
    ) -> Result<Self, UnknownMutant> {
        // The inherent function takes precedence.
        Zab::start_benchmark(mutant, setup, records, now)
    }

    /// Short and long ticks, tight limits, small snapshots, and zxid rollover.
    fn simulated_options(pick: Pick<'_>, rate: u32, _drift_ppm: u64) -> Vec<(&'static str, u64)> {
        let counter_max = |picked| match rate > ROLLOVER_RATE_MAX {
            true => u64::from(u32::MAX),
            false => picked,
        };
        vec![
            ("tick-ms", pick(&[40, 100, 200])),
            ("sync-limit", pick(&[3, 10])),
            ("init-limit", pick(&[5, 10])),
            ("learner-limit", pick(&[2, 3, 5])),
            ("election-wait-ms", pick(&[0, 30, 200])),
            ("notification-ms", pick(&[30, 100])),
            ("repeat-after-ms", pick(&[20, 80])),
            ("snapshot-threshold-txns", pick(&[30, 100, 1000])),
            ("snapshot-trailing-txns", pick(&[0, 2, 10])),
            ("snapshot-piece-bytes", pick(&[24, 1000])),
            ("counter-max", counter_max(pick(&[100, 400, u64::from(u32::MAX)]))),
        ]
    }
}
