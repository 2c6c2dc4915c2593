//! The bundled ParallelRaft.

use splitbrain_parallel_raft::{Options, ParallelRaft, ReadMode};
use splitbrain_service::wire::Era;
use splitbrain_service::{command_keys, query_keys};

use super::{Hosted, Pick};

impl Hosted for ParallelRaft {
    const DEFAULT_READ_MODE: ReadMode = ReadMode::ReadIndex;
    const HAS_SESSIONS: bool = false;
    /// PolarFS also uses several connections between any two servers.
    const CONNECTIONS: usize = 4;
    const ERA: fn(u64) -> Era = Era::Term;

    fn default_options() -> Options {
        Options {
            command_keys,
            query_keys,
            ..Options::default()
        }
    }

    /// Short and long election timeouts. Look-behind buffers that one late message exhausts. Small messages,
    /// so that entries are reordered and leave holes, at most until the next heartbeat. Chunked snapshots.
    fn simulated_options(pick: Pick<'_>, _rate: u32, _drift_ppm: u64) -> Vec<(&'static str, u64)> {
        let election_timeout_ms = pick(&[60, 100, 200]);
        vec![
            ("election-timeout-ms", election_timeout_ms),
            ("heartbeat-interval-ms", election_timeout_ms / 5),
            ("look-behind-entries", pick(&[1, 2, 20, 128])),
            ("message-entries-max", pick(&[1, 3, 512])),
            ("snapshot-threshold-entries", pick(&[30, 100, 1000])),
            ("snapshot-trailing-entries", pick(&[0, 2, 10])),
            ("snapshot-piece-bytes", pick(&[24, 1000])),
            ("missing-entry-timeout-ms", pick(&[1, 1_000])),
        ]
    }
}
