//! Node configuration.

use splitbrain_consensus::options::{self, OptionError, Setting};

use crate::mutants::Mutant;

/// Intervals, limits and the mutant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The mean interval between anti-entropy rounds, in microseconds on the node's own clock.
    pub anti_entropy_us: u64,
    /// The number of peers that a rumor is forwarded to. With 0, updates spread by anti-entropy alone.
    pub rumour_fanout: usize,
    /// The maximum number of updates per message.
    pub message_max_updates: usize,
    /// The log is compacted when it exceeds twice the number of live updates by this many records.
    pub rewrite_after_records: usize,
    /// The enabled mutant, if any.
    pub mutant: Option<Mutant>,
}

splitbrain_consensus::configurable!(Options, crate::MUTANTS);

impl Default for Options {
    fn default() -> Self {
        Self {
            anti_entropy_us: 100_000,
            rumour_fanout: 2,
            message_max_updates: 1_000,
            rewrite_after_records: 10_000,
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
            Setting::millis("anti-entropy-ms", &mut self.anti_entropy_us),
            Setting::integer("rumour-fanout", &mut self.rumour_fanout, 0..=65_535),
            Setting::integer(
                "message-max-updates",
                &mut self.message_max_updates,
                1..=1_000_000_000,
            ),
            Setting::integer(
                "rewrite-after-records",
                &mut self.rewrite_after_records,
                1..=1_000_000_000,
            ),
        ];
        options::set("gossip", settings, name, value)
    }
}
