//! Node configuration.

use splitbrain_consensus::options::{self, OptionError, Setting};

use crate::mutants::Mutant;

/// Timeouts, limits and the mutant. Times are in microseconds on the node's own clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// How long after the client's request a coordinator waits for all votes before it aborts.
    pub vote_timeout_us: u64,
    /// The failure detection timeout. In 2PC an in-doubt participant then asks other nodes for the decision. In 3PC it
    /// decides with them, so this must exceed the longest round trip, including a disk sync.
    pub silence_us: u64,
    /// The retransmission interval.
    pub retransmit_timeout_us: u64,
    /// The initial backoff before retrying a transaction that wait-die aborted. It doubles with each attempt, up to a
    /// factor of 32.
    pub retry_after_us: u64,
    /// How fast a node's clock may run, in parts per million. Lock leases are extended by that much.
    pub clock_drift_bound_ppm: u64,
    /// The number of log records between checkpoints.
    pub checkpoint_records: u64,
    /// The enabled mutant, if any.
    pub mutant: Option<Mutant>,
}

splitbrain_consensus::configurable!(Options, crate::MUTANTS);

impl Default for Options {
    fn default() -> Self {
        Self {
            vote_timeout_us: 400_000,
            silence_us: 200_000,
            retransmit_timeout_us: 80_000,
            retry_after_us: 2_000,
            clock_drift_bound_ppm: 100_000,
            checkpoint_records: 20_000,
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
            Setting::millis("patience-ms", &mut self.vote_timeout_us),
            Setting::millis("silence-ms", &mut self.silence_us),
            Setting::millis("repeat-after-ms", &mut self.retransmit_timeout_us),
            Setting::millis("retry-after-ms", &mut self.retry_after_us),
            Setting::integer(
                "clock-drift-bound-ppm",
                &mut self.clock_drift_bound_ppm,
                0..=3_600_000,
            ),
            Setting::integer("checkpoint-records", &mut self.checkpoint_records, 1..=3_600_000),
        ];
        options::set("2pc and 3pc", settings, name, value)
    }
}
