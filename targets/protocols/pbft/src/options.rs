//! The settings of a node.

use splitbrain_consensus::options::{self, OptionError, Setting};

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

splitbrain_consensus::configurable!(Options, crate::MUTANTS);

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
    /// If there is no such option, or it does not accept the value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), OptionError> {
        let settings = vec![
            Setting::millis("patience-ms", &mut self.patience_us),
            Setting::millis("heartbeat-interval-ms", &mut self.heartbeat_interval_us),
            Setting::millis("repeat-after-ms", &mut self.repeat_after_us),
            Setting::count("checkpoint-interval", &mut self.checkpoint_interval),
            Setting::count("message-values-max", &mut self.message_values_max),
            Setting::count("state-piece-bytes", &mut self.state_piece_bytes),
        ];
        options::set("pbft", settings, name, value)
    }
}
