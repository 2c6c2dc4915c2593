//! The settings of a node.

use crate::mutants::Mutant;

/// Timeouts, limits, and the planted bug. Times are in microseconds of the node's own clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// How long nothing may be executed, while something waits for it, before a node wants another primary. It doubles with
    /// each view that brings nothing.
    pub patience_us: u64,
    /// How often a node tells the others where it stands.
    pub heartbeat_interval_us: u64,
    /// After how long a request that has no answer is sent again.
    pub repeat_after_us: u64,
    /// A checkpoint is taken after so many requests. Twice as many may be under way.
    pub checkpoint_interval: u64,
    /// The most values or votes in one message.
    pub message_values_max: usize,
    /// The size of one piece of a state, bytes.
    pub state_piece_bytes: usize,
    /// The planted bug, if any.
    pub mutant: Option<Mutant>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            patience_us: 300_000,
            heartbeat_interval_us: 40_000,
            repeat_after_us: 100_000,
            checkpoint_interval: 500,
            message_values_max: 256,
            state_piece_bytes: 64 * 1024,
            mutant: None,
        }
    }
}

impl Options {
    /// Sets the option `name`, as `--option name=value` gives it.
    ///
    /// # Errors
    /// If there is no such option, or it cannot take the value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), OptionError> {
        /// Keeps arithmetic on times from overflowing.
        const HOUR_MS: u64 = 3_600_000;
        let limit = match name {
            "patience-ms" | "heartbeat-interval-ms" | "repeat-after-ms" => HOUR_MS,
            "checkpoint-interval" | "message-values-max" | "state-piece-bytes" => u64::from(u32::MAX),
            _ => return Err(OptionError::Unknown(name.into())),
        };
        let number: u64 = value
            .parse()
            .map_err(|_| OptionError::NotANumber(name.into(), value.into()))?;
        match number {
            0 => return Err(OptionError::Zero(name.into())),
            _ if number > limit => return Err(OptionError::TooLarge(name.into(), limit)),
            _ => {}
        }
        let size = || usize::try_from(number).expect("32 bits");
        match name {
            "patience-ms" => self.patience_us = number * 1_000,
            "heartbeat-interval-ms" => self.heartbeat_interval_us = number * 1_000,
            "repeat-after-ms" => self.repeat_after_us = number * 1_000,
            "checkpoint-interval" => self.checkpoint_interval = number,
            "message-values-max" => self.message_values_max = size(),
            _ => self.state_piece_bytes = size(),
        }
        Ok(())
    }
}

/// Why an option was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptionError {
    /// There is none of that name.
    #[error(
        "unknown pbft option `{0}`; known: patience-ms, heartbeat-interval-ms, repeat-after-ms, \
         checkpoint-interval, message-values-max, state-piece-bytes"
    )]
    Unknown(String),
    /// The value is no number.
    #[error("pbft option `{0}` takes a non-negative integer, not `{1}`")]
    NotANumber(String, String),
    /// The value is too large.
    #[error("pbft option `{0}` must be at most {1}")]
    TooLarge(String, u64),
    /// The value makes no sense.
    #[error("pbft option `{0}` must be at least 1")]
    Zero(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_taken_or_refused_with_the_reason() {
        let mut options = Options::default();
        assert_eq!(options.set("patience-ms", "90"), Ok(()));
        assert_eq!(options.patience_us, 90_000);
        let refused = |name, value| Options::default().set(name, value).unwrap_err().to_string();
        assert!(refused("patience", "1").contains("known: patience-ms"));
        assert!(refused("patience-ms", "soon").ends_with("not `soon`"));
        assert!(refused("checkpoint-interval", "0").ends_with("at least 1"));
        assert!(refused("patience-ms", "9999999999").ends_with("at most 3600000"));
    }
}
