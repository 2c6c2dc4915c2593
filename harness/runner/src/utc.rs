//! Wall-clock times for directory names and reports. No verdict depends on them.

use jiff::Timestamp;

/// A time in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Utc(Timestamp);

impl Utc {
    /// The current time.
    #[must_use]
    pub fn now() -> Self {
        Self(Timestamp::now())
    }

    /// The time of a Unix timestamp; 1970 if that is out of range.
    #[must_use]
    pub fn from_unix(seconds: u64) -> Self {
        let time = i64::try_from(seconds)
            .ok()
            .and_then(|seconds| Timestamp::from_second(seconds).ok());
        Self(time.unwrap_or_default())
    }

    /// As a name that sorts by time: `20260131T030012Z`.
    #[must_use]
    pub fn compact(&self) -> String {
        self.0.strftime("%Y%m%dT%H%M%SZ").to_string()
    }

    /// For people: `2026-01-31 03:00:12 UTC`.
    #[must_use]
    pub fn readable(&self) -> String {
        self.0.strftime("%F %T UTC").to_string()
    }

    /// The day: `2026-01-31`.
    #[must_use]
    pub fn date(&self) -> String {
        self.0.strftime("%F").to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_the_stored_formats() {
        let time = Utc::from_unix(1_709_251_199);
        let expected = ["20240229T235959Z", "2024-02-29 23:59:59 UTC", "2024-02-29"];
        assert_eq!([time.compact(), time.readable(), time.date()], expected);
    }
}
