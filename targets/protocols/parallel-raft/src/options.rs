//! Node configuration.

use splitbrain_consensus::options::{self, COUNT_MAX, OptionError, Setting};

use crate::mutants::Mutant;

/// Returns the keys that an encoded command or query accesses, as integers.
pub type KeysOf = fn(&[u8]) -> Vec<u64>;

/// Timeouts, limits and the mutant. Times are in microseconds on the node's own clock.
#[derive(Clone, Debug)]
pub struct Options {
    /// The minimum election timeout. The actual one is random, up to twice this.
    pub election_timeout_us: u64,
    /// The interval between heartbeats.
    pub heartbeat_interval_us: u64,
    /// A leader steps down if it has not heard from a majority for this long.
    pub leader_quorum_timeout_us: u64,
    /// The number of entries that the look-behind buffer covers. It bounds the length of a hole, because the leader
    /// never appends further than this beyond its committed prefix.
    pub look_behind_entries: u64,
    /// How long to wait for a missing committed entry, which may only be reordered, before requesting it. The next
    /// heartbeat triggers the request in any case.
    pub missing_entry_timeout_us: u64,
    /// The maximum number of entries per message.
    pub message_entries_max: usize,
    /// Take a snapshot when this many entries have been applied since the last one.
    pub snapshot_threshold_entries: u64,
    /// The number of entries kept before a snapshot, for slightly lagging nodes.
    pub snapshot_trailing_entries: u64,
    /// The chunk size for snapshot transfer, in bytes.
    pub snapshot_piece_bytes: usize,
    /// The keys of a command. By default all commands share one key, so entries are applied in order.
    pub command_keys: KeysOf,
    /// The keys of a query.
    pub query_keys: KeysOf,
    /// The enabled mutant, if any.
    pub mutant: Option<Mutant>,
}

splitbrain_consensus::configurable!(Options, crate::MUTANTS);

impl Default for Options {
    fn default() -> Self {
        Self {
            election_timeout_us: 200_000,
            heartbeat_interval_us: 40_000,
            leader_quorum_timeout_us: 1_000_000,
            look_behind_entries: 128,
            missing_entry_timeout_us: 1_000,
            message_entries_max: 512,
            // Low enough that a node partitioned for a second is likely to need a snapshot.
            snapshot_threshold_entries: 2_500,
            snapshot_trailing_entries: 500,
            snapshot_piece_bytes: 64 * 1024,
            command_keys: |_| vec![0],
            query_keys: |_| vec![0],
            mutant: None,
        }
    }
}

impl Options {
    /// Sets the option `name`, as `--option name=value` gives it.
    ///
    /// # Errors
    /// If there is no such option, or it does not accept the value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), OptionError> {
        let settings = vec![
            Setting::millis("election-timeout-ms", &mut self.election_timeout_us),
            Setting::millis("heartbeat-interval-ms", &mut self.heartbeat_interval_us),
            Setting::millis("leader-quorum-timeout-ms", &mut self.leader_quorum_timeout_us),
            // Every message carries the buffer.
            Setting::integer("look-behind-entries", &mut self.look_behind_entries, 1..=4_096),
            Setting::millis("missing-entry-timeout-ms", &mut self.missing_entry_timeout_us),
            Setting::count("message-entries-max", &mut self.message_entries_max),
            Setting::count("snapshot-threshold-entries", &mut self.snapshot_threshold_entries),
            Setting::integer(
                "snapshot-trailing-entries",
                &mut self.snapshot_trailing_entries,
                0..=COUNT_MAX,
            ),
            Setting::count("snapshot-piece-bytes", &mut self.snapshot_piece_bytes),
        ];
        options::set("parallel-raft", settings, name, value)
    }
}
