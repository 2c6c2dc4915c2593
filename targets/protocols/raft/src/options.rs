//! The settings of a Raft node.

use splitbrain_consensus::options::{self, COUNT_MAX, OptionError, Setting};

use crate::mutants::Mutant;

/// Timeouts, limits, and the planted bug. Times are in microseconds of the node's own clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// The least election timeout. A follower waits for a random time from this up to twice this (§5.2, §9.3).
    /// Also the time for which a node that heard from a leader refuses to depose it (thesis §4.2.3).
    pub election_timeout_us: u64,
    /// How often a leader without other traffic makes itself heard.
    pub heartbeat_interval_us: u64,
    /// A leader that has heard from no quorum for so long steps down (thesis §6.2, which leaves the time open).
    /// Only its own clients notice: the rest of the cluster elects another after the election timeout.
    pub leader_quorum_timeout_us: u64,
    /// The bound on how fast or slow any node's clock may run, in parts per million, below a million. The
    /// lease is shortened by it (thesis §6.4.1).
    pub clock_drift_bound_ppm: u64,
    /// Take a snapshot when this many entries have been applied since the last one.
    pub snapshot_threshold_entries: u64,
    /// How many entries before a snapshot are kept for followers that are a little behind.
    pub snapshot_trailing_entries: u64,
    /// The size of one piece of a snapshot sent to a follower, bytes.
    pub snapshot_piece_bytes: usize,
    /// The most entries in one `AppendEntries`.
    pub append_entries_max: usize,
    /// The most payload in one `AppendEntries`, bytes.
    pub append_bytes_max: usize,
    /// The most `AppendEntries` with entries on their way to one follower without an answer.
    pub append_window: usize,
    /// The planted bug, if any.
    pub mutant: Option<Mutant>,
}

splitbrain_consensus::configurable!(Options, crate::MUTANTS);

impl Default for Options {
    fn default() -> Self {
        Self {
            election_timeout_us: 200_000,
            heartbeat_interval_us: 40_000,
            leader_quorum_timeout_us: 2_000_000,
            clock_drift_bound_ppm: 100_000,
            // Often enough that a node which was cut off for a second may well meet one.
            snapshot_threshold_entries: 2_500,
            snapshot_trailing_entries: 500,
            snapshot_piece_bytes: 64 * 1024,
            append_entries_max: 512,
            append_bytes_max: 128 * 1024,
            append_window: 16,
            mutant: None,
        }
    }
}

impl Options {
    /// How long after a round of heartbeats began, which a quorum then answered, the leader may answer reads
    /// alone. No follower of that quorum votes for another before its own clock has counted an election timeout
    /// since; the leader's clock may be slow and theirs fast by the bound each (thesis §6.4.1).
    #[must_use]
    pub fn lease_us(&self) -> u64 {
        const MILLION: u64 = 1_000_000;
        let drift = self.clock_drift_bound_ppm;
        if self.mutant == Some(Mutant::LeaseIgnoresDrift) {
            return self.election_timeout_us;
        }
        self.election_timeout_us * (MILLION - drift) / (MILLION + drift)
    }

    /// Sets the option `name`, as `--option name=value` gives it.
    ///
    /// # Errors
    /// If there is no such option, or it does not accept the value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), OptionError> {
        let settings = vec![
            Setting::millis("election-timeout-ms", &mut self.election_timeout_us),
            Setting::millis("heartbeat-interval-ms", &mut self.heartbeat_interval_us),
            Setting::millis("leader-quorum-timeout-ms", &mut self.leader_quorum_timeout_us),
            Setting::integer(
                "clock-drift-bound-ppm",
                &mut self.clock_drift_bound_ppm,
                0..=999_999,
            ),
            Setting::count("snapshot-threshold-entries", &mut self.snapshot_threshold_entries),
            Setting::integer(
                "snapshot-trailing-entries",
                &mut self.snapshot_trailing_entries,
                0..=COUNT_MAX,
            ),
            Setting::count("snapshot-piece-bytes", &mut self.snapshot_piece_bytes),
            Setting::count("append-entries-max", &mut self.append_entries_max),
            Setting::count("append-bytes-max", &mut self.append_bytes_max),
            Setting::count("append-window", &mut self.append_window),
        ];
        options::set("raft", settings, name, value)
    }
}
