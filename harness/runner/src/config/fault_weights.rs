//! How often kinds of fault are drawn, relative to each other, as people write it: `partition=3,kill=1`.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use splitbrain_nemesis::schedule::FaultKind;

use crate::names;

/// Weights by kind, each more than 0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct FaultWeights(Vec<(String, u32)>);

impl FaultWeights {
    /// The weights of the types that it names.
    ///
    /// # Errors
    /// [`Failure::Usage`](crate::failure::Failure::Usage) if one is not among the `known` types.
    pub fn resolve(&self, known: &[FaultKind]) -> crate::failure::Result<BTreeMap<FaultKind, u32>> {
        let resolve = |(name, weight): &(String, u32)| {
            Ok((*names::find("fault", name, known, |kind| kind.name())?, *weight))
        };
        self.0.iter().map(resolve).collect()
    }
}

impl FromStr for FaultWeights {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut weights: Vec<(String, u32)> = Vec::new();
        for part in text.split(',') {
            let syntax = || format!("`{part}` is not FAULT=WEIGHT with a whole number, such as partition=3");
            let (name, weight) = part.split_once('=').ok_or_else(syntax)?;
            let weight: u32 = weight.trim().parse().map_err(|_| syntax())?;
            let name = name.trim();
            if weights.iter().any(|(other, _)| other == name) {
                return Err(format!("the fault {name} has two weights"));
            }
            weights.push((name.to_owned(), weight));
        }
        // Stored IDs are hashes of commands, which list the built-in types in their order.
        weights.sort_by_key(|(name, _)| name.parse::<FaultKind>().map_err(drop));
        Ok(Self(weights))
    }
}

impl TryFrom<String> for FaultWeights {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<FaultWeights> for String {
    fn from(weights: FaultWeights) -> Self {
        weights.to_string()
    }
}

impl fmt::Display for FaultWeights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (kind, weight)) in self.0.iter().enumerate() {
            let comma = if at > 0 { "," } else { "" };
            write!(f, "{comma}{kind}={weight}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weights_are_written_as_they_are_read() {
        let weights: FaultWeights = "kill=1, partition=3".parse().unwrap();
        assert_eq!(weights.to_string(), "partition=3,kill=1");
        assert_eq!(weights.to_string().parse(), Ok(weights));
    }

    #[test]
    fn what_is_wrong_is_named() {
        let unknown = "partitoin=1"
            .parse::<FaultWeights>()
            .unwrap()
            .resolve(&FaultKind::ALL);
        assert!(
            unknown
                .unwrap_err()
                .to_string()
                .contains("did you mean `partition`")
        );
        for (text, told) in [
            ("partition", "`partition` is not FAULT=WEIGHT"),
            ("partition=-1", "`partition=-1` is not FAULT=WEIGHT"),
            ("kill=1,kill=2", "the fault kill has two weights"),
        ] {
            let error = text.parse::<FaultWeights>().unwrap_err();
            assert!(error.contains(told), "{error}");
        }
    }
}
