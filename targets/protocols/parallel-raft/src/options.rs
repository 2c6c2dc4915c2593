//! The settings of a ParallelRaft node.

use splitbrain_consensus::options::{self, COUNT_MAX, OptionError, Setting};

use crate::mutants::Mutant;

/// Tells what an encoded command or query concerns, each key as a number.
pub type Concerns = fn(&[u8]) -> Vec<u64>;

/// Timeouts, limits, and the planted bug. Times are in microseconds of the node's own clock.
#[derive(Clone, Debug)]
pub struct Options {
    /// How long a node waits for its leader: a random time from this up to twice this.
    pub election_timeout_us: u64,
    /// How often a leader makes itself heard.
    pub heartbeat_interval_us: u64,
    /// A leader that has heard from no majority for so long gives up.
    pub leader_quorum_timeout_us: u64,
    /// How many entries the look-behind buffer covers. A hole in the log is never longer: a leader appends nothing so far
    /// behind an entry that is not committed.
    pub look_behind_entries: u64,
    /// How long a node misses a committed entry before it asks for it: it may just have been overtaken. At the latest it asks with the
    /// next heartbeat.
    pub missing_entry_timeout_us: u64,
    /// The most new entries in one message.
    pub message_entries_max: usize,
    /// Take a snapshot when this many entries have been applied since the last one.
    pub snapshot_threshold_entries: u64,
    /// How many entries before a snapshot are kept for nodes that are a little behind.
    pub snapshot_trailing_entries: u64,
    /// The size of one piece of a snapshot, bytes.
    pub snapshot_piece_bytes: usize,
    /// What a command concerns. Unless it is said, all concern the same, and nothing is overtaken.
    pub command_concerns: Concerns,
    /// What a query concerns.
    pub query_concerns: Concerns,
    /// The planted bug, if any.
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
            // Often enough that a node which was cut off for a second may well meet one.
            snapshot_threshold_entries: 2_500,
            snapshot_trailing_entries: 500,
            snapshot_piece_bytes: 64 * 1024,
            command_concerns: |_| vec![0],
            query_concerns: |_| vec![0],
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
