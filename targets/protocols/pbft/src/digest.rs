//! Collision-resistant digests, which identify values, checkpoints and messages.

use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// A SHA-256 digest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Digest([u8; 32]);

impl Digest {
    /// The digest that represents the initial state.
    pub const NOTHING: Self = Self([0; 32]);

    /// Hashes bytes.
    #[must_use]
    pub fn of_bytes(bytes: &[u8]) -> Self {
        Self(Sha256::digest(bytes).into())
    }

    /// Hashes the encoding of a value.
    ///
    /// # Panics
    /// Never for protocol messages, which always encode.
    #[must_use]
    pub fn of(value: &impl Serialize) -> Self {
        Self::of_bytes(&postcard::to_vec(value).expect("messages always encode"))
    }

    /// The first eight bytes as an integer, enough to distinguish the digests of one run.
    pub(crate) fn short(self) -> u64 {
        let [a, b, c, d, e, f, g, h, ..] = self.0;
        u64::from_be_bytes([a, b, c, d, e, f, g, h])
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, ..] = self.0;
        write!(f, "{a:02x}{b:02x}{c:02x}")
    }
}
