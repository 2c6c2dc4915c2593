//! The settings of a node.

use crate::mutants::Mutant;

/// Intervals, limits, and the planted bug.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// How often a node compares what it knows with another's, about, in microseconds of its own clock.
    pub anti_entropy_us: u64,
    /// How many others a node tells a rumour. Without any, updates spread by anti-entropy alone.
    pub rumour_fanout: usize,
    /// The most updates in one message.
    pub message_max_updates: usize,
    /// The log is rewritten without what was overtaken when it has so many records more than twice those that it needs.
    pub rewrite_after_records: usize,
    /// The planted bug, if any.
    pub mutant: Option<Mutant>,
}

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
    /// If there is no such option, or the value is not a number that it can take.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), OptionError> {
        const HOUR_MS: u32 = 3_600_000;
        let (least, most) = match name {
            "anti-entropy-ms" => (1, HOUR_MS),
            "rumour-fanout" => (0, u32::from(u16::MAX)),
            "message-max-updates" | "rewrite-after-records" => (1, 1_000_000_000),
            _ => return Err(OptionError::Unknown(name.to_owned())),
        };
        let number = value
            .parse()
            .ok()
            .filter(|number| (least..=most).contains(number));
        let Some(number) = number else {
            return Err(OptionError::NotInRange(
                name.to_owned(),
                value.to_owned(),
                least,
                most,
            ));
        };
        let count = usize::try_from(number).expect("no more than 32 bits");
        match name {
            "anti-entropy-ms" => self.anti_entropy_us = u64::from(number) * 1_000,
            "rumour-fanout" => self.rumour_fanout = count,
            "message-max-updates" => self.message_max_updates = count,
            _ => self.rewrite_after_records = count,
        }
        Ok(())
    }
}

/// Why an option was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptionError {
    /// There is none of that name.
    #[error(
        "unknown gossip option `{0}`; known: anti-entropy-ms, rumour-fanout, message-max-updates, \
         rewrite-after-records"
    )]
    Unknown(String),
    /// The value is no number, or none that makes sense.
    #[error("gossip option `{0}` takes an integer from {2} to {3}, not `{1}`")]
    NotInRange(String, String, u32, u32),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_set_by_name_within_their_limits() {
        let mut options = Options::default();
        for (name, value) in [
            ("anti-entropy-ms", "20"),
            ("rumour-fanout", "0"),
            ("message-max-updates", "3"),
            ("rewrite-after-records", "50"),
        ] {
            assert_eq!(options.set(name, value), Ok(()));
        }
        let expected = Options {
            anti_entropy_us: 20_000,
            rumour_fanout: 0,
            message_max_updates: 3,
            rewrite_after_records: 50,
            mutant: None,
        };
        assert_eq!(options, expected);
        let refused = |name, value| Options::default().set(name, value).unwrap_err().to_string();
        assert!(refused("fanout", "2").contains("known: anti-entropy-ms"));
        for value in ["0", "x", "-1", "5000000000"] {
            assert!(
                refused("anti-entropy-ms", value).ends_with(&format!("from 1 to 3600000, not `{value}`"))
            );
        }
    }
}
