//! The settings of a node.

use splitbrain_consensus::options::{self, OptionError, Setting};

use crate::mutants::Mutant;

/// Times, limits, and the planted bug. Times are in microseconds of the node's own clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// How long a coordinator tries to get all votes, from when the client asked. Then it aborts, and says so.
    pub patience_us: u64,
    /// How long another node may be silent before it is taken to be gone. In 2PC a participant in doubt then asks others. In 3PC it
    /// decides with them, so that this must be more than a message and its answer ever take, with a sync of the disk between.
    pub silence_us: u64,
    /// How long a message waits for its answer before it is sent again.
    pub repeat_after_us: u64,
    /// How long a transaction that gave way to an older one waits before it tries again; each time twice as long, up to 32 times.
    pub retry_after_us: u64,
    /// By how much a node's clock may run fast, in parts per million. The lease of a lock lasts longer by that.
    pub clock_drift_bound_ppm: u64,
    /// After so many records the log is replaced by a checkpoint.
    pub checkpoint_records: u64,
    /// The planted bug, if any.
    pub mutant: Option<Mutant>,
}

splitbrain_consensus::configurable!(Options, crate::MUTANTS);

impl Default for Options {
    fn default() -> Self {
        Self {
            patience_us: 400_000,
            silence_us: 200_000,
            repeat_after_us: 80_000,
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
            Setting::millis("patience-ms", &mut self.patience_us),
            Setting::millis("silence-ms", &mut self.silence_us),
            Setting::millis("repeat-after-ms", &mut self.repeat_after_us),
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
