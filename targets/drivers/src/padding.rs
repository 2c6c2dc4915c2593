//! Pads stored integers to varying sizes, so that a server's records cross sector, batch and segment boundaries.
//!
//! The padding depends only on the integer. A server can therefore compare encoded values, and a read detects a value
//! that was truncated or mixed with another.

use crate::settings::{SettingError, Settings};

/// The key of the setting in `[client]`.
pub(crate) const VALUE_BYTES_MAX: &str = "value-bytes-max";
/// Below the default request limits of etcd, ZooKeeper and NATS.
const LIMIT: u32 = 512 << 10;
const ALPHABET: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";

/// The encoding of the integers that a driver stores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Padding {
    bytes_max: u32,
}

impl Padding {
    /// Plain decimal numbers.
    pub(crate) const NONE: Self = Self { bytes_max: 0 };

    #[cfg(test)]
    pub(crate) const LARGE: Self = Self { bytes_max: LIMIT };

    pub(crate) fn read(settings: &Settings<'_>) -> Result<Self, SettingError> {
        let text = settings.table.text_or(VALUE_BYTES_MAX, "0")?;
        match text.parse() {
            Ok(bytes_max @ ..=LIMIT) => Ok(Self { bytes_max }),
            _ => {
                let message = format!("`{VALUE_BYTES_MAX}` is `{text}`; give an integer from 0 to {LIMIT}");
                Err(settings.table.error(VALUE_BYTES_MAX, message))
            }
        }
    }

    /// The number, a colon and incompressible text. The size is the maximum halved a random number of times, less a
    /// random part, so that each order of magnitude is equally frequent.
    pub(crate) fn encode(self, value: i64) -> String {
        let mut text = value.to_string();
        let mut state = value.cast_unsigned();
        let halvings = split_mix(&mut state) % u64::from(self.bytes_max.max(1).ilog2() + 1);
        let ceiling = u64::from(self.bytes_max) >> halvings;
        let size = (ceiling - split_mix(&mut state) % (ceiling / 2 + 1)) as usize;
        if size > text.len() {
            text.push(':');
            let letters =
                (text.len()..size).map(|_| ALPHABET[split_mix(&mut state) as usize % ALPHABET.len()]);
            text.extend(letters.map(char::from));
        }
        text
    }

    /// The number in a stored value. A damaged value becomes -1, which no workload writes, so the checker reports it.
    pub(crate) fn strip(self, stored: &[u8]) -> &[u8] {
        if self.bytes_max == 0 {
            return stored;
        }
        let digits = stored.split(|byte| *byte == b':').next().unwrap_or_default();
        let value = str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok());
        match value.is_some_and(|value| self.encode(value).as_bytes() == stored) {
            true => digits,
            false => b"-1",
        }
    }

    /// The same for text.
    pub(crate) fn strip_text(self, stored: &str) -> &str {
        str::from_utf8(self.strip(stored.as_bytes())).expect("it is the text, or a number")
    }
}

/// `SplitMix64` (Steele, Lea and Flood, 2014).
fn split_mix(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let bits = (*state ^ (*state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_span_all_magnitudes_up_to_the_maximum() {
        let padding = Padding { bytes_max: 16_384 };
        let sizes: Vec<usize> = (0..500).map(|value| padding.encode(value).len()).collect();
        for range in [1..16, 256..512, 512..1024, 4096..8192, 8192..16_385] {
            assert!(sizes.iter().any(|size| range.contains(size)), "{range:?}");
        }
        assert!(sizes.iter().all(|size| *size <= 16_384));
        assert_eq!(Padding::NONE.encode(-17), "-17");
    }

    #[test]
    fn only_an_intact_value_is_decoded() {
        let padding = Padding { bytes_max: 2_048 };
        for value in 0..100 {
            let (mut stored, digits) = (padding.encode(value).into_bytes(), value.to_string());
            assert_eq!(padding.strip(&stored), digits.as_bytes());
            if stored.len() > digits.len() {
                assert_eq!(padding.strip(&stored[..stored.len() - 1]), b"-1");
                *stored.last_mut().unwrap() ^= 1;
                assert_eq!(padding.strip(&stored), b"-1");
            }
        }
        assert_eq!(Padding::NONE.strip_text("7:abc"), "7:abc");
    }
}
