//! The settings of a Paxos node.

use crate::mutants::Mutant;

/// Who proposes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leadership {
    /// A leader, to which the others pass requests on (`one`).
    One,
    /// Every node that is asked, in ballots that outbid the others' (`none`).
    None,
}

/// Timeouts, limits, and the planted bug. Times are in microseconds of the node's own clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// Who proposes.
    pub leader: Leadership,
    /// How long a node waits for its leader: a random time from this up to twice this.
    pub patience_us: u64,
    /// How often a leader makes itself heard.
    pub heartbeat_interval_us: u64,
    /// A leader that has heard from no majority for so long gives up.
    pub leader_quorum_timeout_us: u64,
    /// How many slots may be open at a time, counted from the first that is not known to be chosen.
    pub window_slots: u64,
    /// The most slots in one message.
    pub message_slots_max: usize,
    /// Take a snapshot when this many slots have been applied since the last one.
    pub snapshot_threshold_slots: u64,
    /// How many slots before a snapshot are kept for nodes that are a little behind.
    pub snapshot_trailing_slots: u64,
    /// The size of one piece of a snapshot, bytes.
    pub snapshot_piece_bytes: usize,
    /// The planted bug, if any.
    pub mutant: Option<Mutant>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            leader: Leadership::One,
            patience_us: 200_000,
            heartbeat_interval_us: 40_000,
            leader_quorum_timeout_us: 1_000_000,
            window_slots: 1_024,
            message_slots_max: 512,
            // Often enough that a node which was cut off for a second may well meet one.
            snapshot_threshold_slots: 2_500,
            snapshot_trailing_slots: 500,
            snapshot_piece_bytes: 64 * 1024,
            mutant: None,
        }
    }
}

impl Options {
    /// The greatest value that makes sense, and keeps arithmetic on times from overflowing.
    fn limit(name: &str) -> u64 {
        const HOUR_MS: u64 = 3_600_000;
        match name {
            "patience-ms" | "heartbeat-interval-ms" | "leader-quorum-timeout-ms" => HOUR_MS,
            _ => u64::from(u32::MAX),
        }
    }

    /// Sets the option `name`, as `--option name=value` gives it.
    ///
    /// # Errors
    /// If there is no such option, or it cannot take the value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), OptionError> {
        if name == "leader" {
            self.leader = match value {
                "one" => Leadership::One,
                "none" => Leadership::None,
                _ => return Err(OptionError::NotALeader(value.into())),
            };
            return Ok(());
        }
        let field = match name {
            "patience-ms" => &mut self.patience_us,
            "heartbeat-interval-ms" => &mut self.heartbeat_interval_us,
            "leader-quorum-timeout-ms" => &mut self.leader_quorum_timeout_us,
            "window-slots" => &mut self.window_slots,
            "snapshot-threshold-slots" => &mut self.snapshot_threshold_slots,
            "snapshot-trailing-slots" => &mut self.snapshot_trailing_slots,
            "message-slots-max" => return Self::set_size(&mut self.message_slots_max, name, value),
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
        if number == 0 && name != "snapshot-trailing-slots" {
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
        "unknown paxos option `{0}`; known: leader, patience-ms, heartbeat-interval-ms, \
         leader-quorum-timeout-ms, window-slots, message-slots-max, snapshot-threshold-slots, \
         snapshot-trailing-slots, snapshot-piece-bytes"
    )]
    Unknown(String),
    /// It is neither of the two.
    #[error("paxos option `leader` is one or none, not `{0}`")]
    NotALeader(String),
    /// The value is no number.
    #[error("paxos option `{0}` takes a non-negative integer, not `{1}`")]
    NotANumber(String, String),
    /// The value is too large.
    #[error("paxos option `{0}` must be at most {1}")]
    TooLarge(String, u64),
    /// The value makes no sense.
    #[error("paxos option `{0}` must be at least 1")]
    Zero(String),
}
