//! Digests for comparing the states of nodes.

use std::fmt;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A digest of a node's applied state. Nodes that have applied the same version report the same digest. A system may
/// compute it in any way, because it is only compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digest(pub u64);

impl Digest {
    /// Parses the format that bundled nodes write, and hashes any other text.
    fn of_text(text: &str) -> Self {
        let is_own = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let own = u64::from_str_radix(text, 16).ok().filter(|_| is_own);
        Self(own.unwrap_or_else(|| {
            let mut hasher = DefaultHasher::new();
            text.hash(&mut hasher);
            hasher.finish()
        }))
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl Serialize for Digest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Text;
        impl Visitor<'_> for Text {
            type Value = Digest;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a digest, as text or as a whole number")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Digest, E> {
                Ok(Digest::of_text(text))
            }

            fn visit_u64<E: Error>(self, number: u64) -> Result<Digest, E> {
                Ok(Digest::of_text(&number.to_string()))
            }

            fn visit_i64<E: Error>(self, number: i64) -> Result<Digest, E> {
                Ok(Digest::of_text(&number.to_string()))
            }
        }
        deserializer.deserialize_any(Text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_may_be_any_text_or_number() {
        let read = |json: &str| serde_json::from_str::<Digest>(json).unwrap();
        assert_eq!(read("\"00000000000000ff\""), Digest(255));
        assert_eq!(
            serde_json::to_string(&Digest(255)).unwrap(),
            "\"00000000000000ff\""
        );
        assert_eq!(read("17"), read("\"17\""));
        let digests = [
            read("\"\""),
            read("\"sha256:ab\""),
            read("\"sha256:ba\""),
            read("-1"),
        ];
        for (at, digest) in digests.iter().enumerate() {
            assert!(!digests[at + 1..].contains(digest));
        }
    }
}
