//! Node configuration.

use splitbrain_consensus::options::{self, OptionError, Setting};

use crate::mutants::Mutant;

/// Timeouts, limits and the mutant. Times are in microseconds on the node's own clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// The view-change timeout: how long execution may stall with a request pending before a replica suspects the
    /// primary. It doubles with each view that executes nothing.
    pub view_change_timeout_us: u64,
    /// The interval between status messages.
    pub heartbeat_interval_us: u64,
    /// The retransmission timeout for requests.
    pub retransmit_timeout_us: u64,
    /// The number of requests between checkpoints. The water marks are twice this far apart.
    pub checkpoint_interval: u64,
    /// The maximum number of values or votes per message.
    pub message_values_max: usize,
    /// The chunk size for state transfer, in bytes.
    pub state_piece_bytes: usize,
    /// The enabled mutant, if any.
    pub mutant: Option<Mutant>,
}

splitbrain_consensus::configurable!(Options, crate::MUTANTS);

impl Default for Options {
    fn default() -> Self {
        Self {
            view_change_timeout_us: 300_000,
            heartbeat_interval_us: 40_000,
            retransmit_timeout_us: 100_000,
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
            Setting::millis("patience-ms", &mut self.view_change_timeout_us),
            Setting::millis("heartbeat-interval-ms", &mut self.heartbeat_interval_us),
            Setting::millis("repeat-after-ms", &mut self.retransmit_timeout_us),
            Setting::count("checkpoint-interval", &mut self.checkpoint_interval),
            Setting::count("message-values-max", &mut self.message_values_max),
            Setting::count("state-piece-bytes", &mut self.state_piece_bytes),
        ];
        options::set("pbft", settings, name, value)
    }
}
