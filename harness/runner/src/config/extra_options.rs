//! The options of a run that cannot be fields of [`RunOptions`](super::options::RunOptions), because programs construct
//! that struct. They have the same sources and the same precedence.

use clap::Args;
use clap::builder::BoolishValueParser;
use serde::Deserialize;
use toml::Spanned;
use toml::de::DeTable;

use super::control::Control;
use super::speed::Speed;

/// Further options of a run. `None` means that an option is not set.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
#[non_exhaustive]
pub struct ExtraRunOptions {
    /// Send only reads to the nodes that a fault targets, so that an isolated leader stays idle (register workload)
    #[arg(
        long,
        value_name = "true|false",
        env = "SPLITBRAIN_WRITES_AVOID_FAULTS",
        hide_env = true,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        value_parser = BoolishValueParser::new(),
        help_heading = "Load"
    )]
    pub writes_avoid_faults: Option<bool>,
    /// Run all clocks N times as fast, or choose N from the load. All times but --check-time-limit are then in the system's
    /// time [default: 1]
    #[arg(
        long,
        value_name = "N|auto",
        env = "SPLITBRAIN_SPEED",
        hide_env = true,
        allow_negative_numbers = true,
        help_heading = "Common options"
    )]
    pub speed: Option<Speed>,
    /// Confirm that the run may write to the `addresses` in the system file, and inject faults there. Only the command line
    /// can set this
    #[arg(long, help_heading = "Run")]
    #[serde(skip)]
    pub allow_external: bool,
    /// Break the cluster on purpose, as `doctor --controls` does
    #[arg(long, hide = true)]
    pub control: Option<Control>,
}

impl ExtraRunOptions {
    /// Their keys in a file.
    pub const KEYS: &[&str] = &["writes-avoid-faults", "speed", "control"];

    /// Removes these options from a table of `run` options. `#[serde(flatten)]` would lose the lines of errors.
    ///
    /// # Errors
    /// If a value is invalid.
    pub fn take(table: &mut DeTable<'_>) -> Result<Self, toml::de::Error> {
        let taken: DeTable<'_> = Self::KEYS
            .iter()
            .filter_map(|key| table.remove_entry(*key))
            .collect();
        Self::deserialize(toml::Deserializer::from(Spanned::new(0..0, taken)))
    }

    /// These options, with those of `lower` where they are not set.
    #[must_use]
    pub fn or(self, lower: &Self) -> Self {
        Self {
            writes_avoid_faults: self.writes_avoid_faults.or(lower.writes_avoid_faults),
            speed: self.speed.or(lower.speed),
            allow_external: self.allow_external,
            control: self.control.or(lower.control),
        }
    }
}
