//! The bundled Raft.

use splitbrain_consensus::{Setup, Time, UnknownMutant};
use splitbrain_raft::{Raft, ReadMode};
use splitbrain_service::wire::Era;

use super::{Hosted, Pick};

impl Hosted for Raft {
    const DEFAULT_READ_MODE: ReadMode = ReadMode::ReadIndex;
    const HAS_SESSIONS: bool = false;
    const ERA: fn(u64) -> Era = Era::Term;

    fn start_benchmark(
        mutant: &str,
        setup: Setup<Self::Options>,
        records: Vec<Self::Record>,
        now: Time,
    ) -> Result<Self, UnknownMutant> {
        // The inherent function takes precedence.
        Raft::start_benchmark(mutant, setup, records, now)
    }

    /// Short and long election timeouts, so that candidates compete on a slow network. Small limits, to
    /// exercise snapshot chunks, full windows and full messages.
    fn simulated_options(pick: Pick<'_>, _rate: u32, drift_ppm: u64) -> Vec<(&'static str, u64)> {
        let election_timeout_ms = pick(&[60, 100, 200]);
        vec![
            ("election-timeout-ms", election_timeout_ms),
            ("heartbeat-interval-ms", election_timeout_ms / 5),
            ("snapshot-threshold-entries", pick(&[30, 100, 1000])),
            ("snapshot-trailing-entries", pick(&[0, 2, 10])),
            ("snapshot-piece-bytes", pick(&[24, 1000])),
            ("append-entries-max", pick(&[3, 512])),
            ("append-window", pick(&[1, 2, 16])),
            ("clock-drift-bound-ppm", drift_ppm),
        ]
    }
}
