//! The settings of a Raft node.

use splitbrain_consensus::options::{self, COUNT_MAX, OptionError, Setting};

use crate::mutants::Mutant;

/// Timeouts, limits and the enabled mutant. Times are in microseconds on the node's local clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// The minimum election timeout. The actual timeout is random, between this and twice this (§5.2, §9.3).
    /// A node also ignores vote requests for this long after a message from the leader (thesis §4.2.3).
    pub election_timeout_us: u64,
    /// The interval between a leader's heartbeats.
    pub heartbeat_interval_us: u64,
    /// A leader steps down if no quorum responds for this long (thesis §6.2, which leaves the time open).
    /// This affects only its own clients, because the other nodes elect a new leader after the election
    /// timeout.
    pub leader_quorum_timeout_us: u64,
    /// The bound on any node's clock drift, in parts per million (less than a million). The lease is
    /// shortened accordingly (thesis §6.4.1).
    pub clock_drift_bound_ppm: u64,
    /// Take a snapshot when this many entries have been applied since the last one.
    pub snapshot_threshold_entries: u64,
    /// The number of entries before a snapshot that are retained for lagging followers.
    pub snapshot_trailing_entries: u64,
    /// The size of an `InstallSnapshot` chunk in bytes.
    pub snapshot_piece_bytes: usize,
    /// The maximum number of entries in one `AppendEntries`.
    pub append_entries_max: usize,
    /// The maximum payload of one `AppendEntries` in bytes.
    pub append_bytes_max: usize,
    /// The maximum number of non-empty `AppendEntries` in flight to one follower.
    pub append_window: usize,
    /// The enabled mutant, if any.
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
            // Low enough that a node that is partitioned for a second is likely to need a snapshot.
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
    /// The lease duration, measured from the start of a heartbeat round that a quorum acknowledged. No member
    /// of that quorum votes until an election timeout has elapsed on its own clock. The leader's clock may be
    /// slow and the followers' clocks fast, each by the drift bound (thesis §6.4.1).
    #[must_use]
    pub fn lease_us(&self) -> u64 {
        const MILLION: u64 = 1_000_000;
        let drift = self.clock_drift_bound_ppm;
        if self.mutant == Some(Mutant::LeaseIgnoresDrift) {
            return self.election_timeout_us;
        }
        self.election_timeout_us * (MILLION - drift) / (MILLION + drift)
    }

    /// Sets an option from `--option name=value`.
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
