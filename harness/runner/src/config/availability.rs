//! The share of requests that a run requires to succeed.

use std::fmt;
use std::str::FromStr;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

/// A fraction from 0 to 1, which is also written `total`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Availability(pub f64);

impl FromStr for Availability {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse() {
            Ok(fraction) if (0.0..=1.0).contains(&fraction) => Ok(Self(fraction)),
            _ if text == "total" => Ok(Self(1.0)),
            _ => Err(format!(
                "`{text}` is not an availability; give `total` or a fraction from 0 to 1, such as 0.99"
            )),
        }
    }
}

impl fmt::Display for Availability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 < 1.0 {
            true => self.0.fmt(f),
            false => f.write_str("total"),
        }
    }
}

impl<'de> Deserialize<'de> for Availability {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let value = serde_json::Value::deserialize(input)?;
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        text.parse().map_err(D::Error::custom)
    }
}
