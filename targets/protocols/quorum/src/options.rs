//! Node configuration.

use crate::mutants::Mutant;
use crate::ring::{QuorumError, Quorums};

/// The variant of the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Kind {
    /// Configurable R and W, which default to majorities.
    #[default]
    Quorum,
    /// Writes go to all replicas, and reads to one.
    WriteAllReadOne,
}

impl Kind {
    /// The system's name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Quorum => "quorum",
            Self::WriteAllReadOne => "waro",
        }
    }
}

/// Quorum sizes, timeouts, limits and the mutant. Times are in microseconds on the node's own clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// The system.
    pub kind: Kind,
    /// The number of replicas per key. Defaults to all nodes.
    pub n: Option<usize>,
    /// The read quorum size. Defaults to a majority of the replicas.
    pub r: Option<usize>,
    /// The write quorum size. Defaults to a majority of the replicas.
    pub w: Option<usize>,
    /// Whether a read sends its result to the replicas that returned an older version.
    pub read_repair: bool,
    /// Whether fallback nodes store writes for unresponsive replicas and count toward quorums.
    pub hinted_hand_off: bool,
    /// The retransmission interval.
    pub retransmit_timeout_us: u64,
    /// The request timeout.
    pub give_up_after_us: u64,
    /// The log is compacted when it has this many records more than twice the number of registers and hints.
    pub compaction_threshold_records: usize,
    /// The enabled mutant, if any.
    pub mutant: Option<Mutant>,
}

splitbrain_consensus::configurable!(Options, crate::MUTANTS);

impl Default for Options {
    fn default() -> Self {
        Self {
            kind: Kind::Quorum,
            n: None,
            r: None,
            w: None,
            read_repair: true,
            hinted_hand_off: false,
            retransmit_timeout_us: 100_000,
            give_up_after_us: 1_000_000,
            compaction_threshold_records: 10_000,
            mutant: None,
        }
    }
}

impl Options {
    /// The defaults of `waro`.
    #[must_use]
    pub fn write_all_read_one() -> Self {
        Self {
            kind: Kind::WriteAllReadOne,
            ..Self::default()
        }
    }

    /// N, R and W for a cluster of `nodes` nodes.
    ///
    /// # Errors
    /// If the options are impossible for that cluster size.
    pub fn quorums(&self, nodes: usize) -> Result<Quorums, QuorumError> {
        let n = self.n.unwrap_or(nodes);
        if n > nodes {
            return Err(QuorumError::TooManyReplicas { n, nodes });
        }
        if self.hinted_hand_off && n == nodes {
            return Err(QuorumError::NoFallbackNodes(nodes));
        }
        let majority = splitbrain_consensus::quorum::majority(n);
        let (r, w) = match self.kind {
            Kind::Quorum => (self.r.unwrap_or(majority), self.w.unwrap_or(majority)),
            Kind::WriteAllReadOne => (1, n),
        };
        for (name, needed) in [("r", r), ("w", w)] {
            if needed > n {
                return Err(QuorumError::QuorumTooLarge { name, needed, n });
            }
        }
        Ok(Quorums { n, r, w })
    }

    /// Sets the option `name`, as `--option name=value` gives it.
    ///
    /// # Errors
    /// If there is no such option, or the value is not a number that it can take.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), OptionError> {
        const HOUR_MS: u64 = 3_600_000;
        if !self.known().contains(&name) {
            return Err(OptionError::Unknown {
                system: self.kind.name(),
                name: name.into(),
                known: self.known().join(", "),
            });
        }
        let wrong = |expected| OptionError::Value {
            system: self.kind.name(),
            name: name.into(),
            value: value.into(),
            expected,
        };
        let number = |greatest: u64, expected| {
            let number = value.parse::<u64>().ok();
            number
                .filter(|number| (1..=greatest).contains(number))
                .ok_or_else(|| wrong(expected))
        };
        let nodes =
            || number(u64::from(u16::MAX), "an integer from 1 to 65535").map(|number| number as usize);
        let time = || number(HOUR_MS, "milliseconds from 1 to 3600000").map(|ms| ms * 1_000);
        let switch = || match value {
            "0" => Ok(false),
            "1" => Ok(true),
            _ => Err(wrong("0 or 1")),
        };
        match name {
            "n" => self.n = Some(nodes()?),
            "r" => self.r = Some(nodes()?),
            "w" => self.w = Some(nodes()?),
            "read-repair" => self.read_repair = switch()?,
            "hinted-hand-off" => self.hinted_hand_off = switch()?,
            "repeat-after-ms" => self.retransmit_timeout_us = time()?,
            "give-up-after-ms" => self.give_up_after_us = time()?,
            _ => {
                let records = number(u64::from(u32::MAX), "an integer from 1 to 4294967295")?;
                self.compaction_threshold_records = records as usize;
            }
        }
        Ok(())
    }

    /// The names of the options. `waro` fixes R and W, so it omits the options that concern them.
    fn known(&self) -> &'static [&'static str] {
        const COMMON: usize = 4;
        const KNOWN: [&str; 8] = [
            "n",
            "repeat-after-ms",
            "give-up-after-ms",
            "compaction-threshold-records",
            "r",
            "w",
            "read-repair",
            "hinted-hand-off",
        ];
        match self.kind {
            Kind::Quorum => &KNOWN,
            Kind::WriteAllReadOne => &KNOWN[..COMMON],
        }
    }
}

/// An invalid option.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptionError {
    /// The name is unknown.
    #[error("unknown {system} option `{name}`; known: {known}")]
    Unknown {
        /// The system.
        system: &'static str,
        /// The name.
        name: String,
        /// The valid names.
        known: String,
    },
    /// The value is invalid.
    #[error("{system} option `{name}` takes {expected}, not `{value}`")]
    Value {
        /// The system.
        system: &'static str,
        /// The option.
        name: String,
        /// The given value.
        value: String,
        /// A description of the valid values.
        expected: &'static str,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(pairs: &[(&str, &str)]) -> Options {
        let mut options = Options::default();
        for (name, value) in pairs {
            options.set(name, value).unwrap();
        }
        options
    }

    #[test]
    fn majorities_of_all_nodes_are_the_default() {
        assert_eq!(Options::default().quorums(5), Ok(Quorums { n: 5, r: 3, w: 3 }));
        assert_eq!(with(&[("n", "3")]).quorums(5), Ok(Quorums { n: 3, r: 2, w: 2 }));
        let waro = Options::write_all_read_one();
        assert_eq!(waro.quorums(5), Ok(Quorums { n: 5, r: 1, w: 5 }));
        assert!(Quorums { n: 3, r: 1, w: 3 }.overlap() && !Quorums { n: 3, r: 1, w: 2 }.overlap());
    }

    #[test]
    fn impossible_quorums_are_rejected_with_a_fix() {
        for (options, expected) in [
            (
                with(&[("n", "5")]),
                "a key cannot have n=5 replicas on 3 nodes; choose a smaller n, or more nodes",
            ),
            (
                with(&[("w", "4")]),
                "w=4 replicas cannot respond when a key has only n=3; choose a smaller w, or a greater n",
            ),
            (
                with(&[("hinted-hand-off", "1")]),
                "hinted hand-off needs nodes that do not hold the key, and here all 3 do; choose a smaller n",
            ),
        ] {
            assert_eq!(options.quorums(3).unwrap_err().to_string(), expected);
        }
    }

    #[test]
    fn every_option_can_be_set_and_invalid_values_are_rejected() {
        for name in Options::default().known() {
            let value = if *name == "read-repair" { "0" } else { "1" };
            assert_ne!(with(&[(name, value)]), Options::default(), "{name}");
        }
        let refused = |name, value| Options::default().set(name, value).unwrap_err().to_string();
        assert_eq!(
            refused("r", "0"),
            "quorum option `r` takes an integer from 1 to 65535, not `0`"
        );
        assert_eq!(
            refused("read-repair", "yes"),
            "quorum option `read-repair` takes 0 or 1, not `yes`"
        );
        let mut waro = Options::write_all_read_one();
        assert_eq!(
            waro.set("w", "2").unwrap_err().to_string(),
            "unknown waro option `w`; known: n, repeat-after-ms, give-up-after-ms, \
             compaction-threshold-records"
        );
    }
}
