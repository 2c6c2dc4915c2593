//! The settings of a ParallelRaft node.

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
    /// The greatest value that makes sense, and keeps arithmetic on times from overflowing.
    fn limit(name: &str) -> u64 {
        const HOUR_MS: u64 = 3_600_000;
        /// Every message carries the buffer.
        const LOOK_BEHIND: u64 = 4_096;
        match name {
            "look-behind-entries" => LOOK_BEHIND,
            _ if name.ends_with("-ms") => HOUR_MS,
            _ => u64::from(u32::MAX),
        }
    }

    /// Sets the option `name`, as `--option name=value` gives it.
    ///
    /// # Errors
    /// If there is no such option, or it cannot take the value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), OptionError> {
        let field = match name {
            "election-timeout-ms" => &mut self.election_timeout_us,
            "heartbeat-interval-ms" => &mut self.heartbeat_interval_us,
            "leader-quorum-timeout-ms" => &mut self.leader_quorum_timeout_us,
            "look-behind-entries" => &mut self.look_behind_entries,
            "missing-entry-timeout-ms" => &mut self.missing_entry_timeout_us,
            "snapshot-threshold-entries" => &mut self.snapshot_threshold_entries,
            "snapshot-trailing-entries" => &mut self.snapshot_trailing_entries,
            "message-entries-max" => return Self::set_size(&mut self.message_entries_max, name, value),
            "snapshot-piece-bytes" => return Self::set_size(&mut self.snapshot_piece_bytes, name, value),
            _ => return Err(OptionError::Unknown(name.into())),
        };
        let number = Self::number(name, value)?;
        *field = if name.ends_with("-ms") {
            number * 1000
        } else {
            number
        };
        Ok(())
    }

    fn set_size(field: &mut usize, name: &str, value: &str) -> Result<(), OptionError> {
        *field = usize::try_from(Self::number(name, value)?).expect("32 bits");
        Ok(())
    }

    fn number(name: &str, value: &str) -> Result<u64, OptionError> {
        let number: u64 = value
            .parse()
            .map_err(|_| OptionError::NotANumber(name.into(), value.into()))?;
        let limit = Self::limit(name);
        if number > limit {
            return Err(OptionError::TooLarge(name.into(), limit));
        }
        if number == 0 && name != "snapshot-trailing-entries" {
            return Err(OptionError::Zero(name.into()));
        }
        Ok(number)
    }
}

/// Why an option was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptionError {
    /// There is none of that name.
    #[error(
        "unknown parallel-raft option `{0}`; known: election-timeout-ms, heartbeat-interval-ms, \
         leader-quorum-timeout-ms, look-behind-entries, missing-entry-timeout-ms, message-entries-max, \
         snapshot-threshold-entries, snapshot-trailing-entries, snapshot-piece-bytes"
    )]
    Unknown(String),
    /// The value is no number.
    #[error("parallel-raft option `{0}` takes a non-negative integer, not `{1}`")]
    NotANumber(String, String),
    /// The value is too large.
    #[error("parallel-raft option `{0}` must be at most {1}")]
    TooLarge(String, u64),
    /// The value makes no sense.
    #[error("parallel-raft option `{0}` must be at least 1")]
    Zero(String),
}
