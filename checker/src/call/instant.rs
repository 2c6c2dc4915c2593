//! EDN timestamps, such as `#inst "2020-02-29T23:30:00.5+02:00"`. Everything after the year is optional.

use jiff::civil::{self, Date};

/// Nanoseconds since 1970. `None` if the text is not a timestamp, or is more precise than that.
pub(super) fn nanoseconds(text: &str) -> Option<i128> {
    let mut rest = Rest(text);
    let year = rest.digits(4)?;
    let (mut month, mut day, mut hour, mut minute, mut second, mut fraction) = (1, 1, 0, 0, 0, 0);
    // Each field requires all coarser ones.
    let finer = [
        ('-', &mut month),
        ('-', &mut day),
        ('T', &mut hour),
        (':', &mut minute),
        (':', &mut second),
    ];
    let mut is_complete = true;
    for (before, field) in finer {
        is_complete = is_complete && rest.take(before);
        if is_complete {
            *field = rest.digits(2)?;
        }
    }
    if is_complete && rest.take('.') {
        fraction = rest.fraction()?;
    }
    let offset_minutes = rest.offset()?;
    let is_valid_time = hour < 24
        && minute < 60
        // Allow a leap second at the end of an hour.
        && second < if minute == 59 { 61 } else { 60 };
    if !rest.0.is_empty() || !is_valid_time {
        return None;
    }
    let date = Date::new(year as i16, month as i8, day as i8).ok()?;
    let hours = date.duration_since(civil::date(1970, 1, 1)).as_hours() + hour;
    let minutes = hours * 60 + minute - offset_minutes;
    Some(i128::from(minutes * 60 + second) * 1_000_000_000 + i128::from(fraction))
}

struct Rest<'a>(&'a str);

impl Rest<'_> {
    fn take(&mut self, expected: char) -> bool {
        let rest = self.0.strip_prefix(expected);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    fn digits(&mut self, count: usize) -> Option<i64> {
        let digits = self.0.get(..count)?;
        self.0 = &self.0[count..];
        digits
            .bytes()
            .all(|digit| digit.is_ascii_digit())
            .then(|| digits.parse().ok())?
    }

    /// Nanoseconds.
    fn fraction(&mut self) -> Option<i64> {
        let count = self.0.bytes().take_while(u8::is_ascii_digit).count();
        let value = (1..=9).contains(&count).then(|| self.digits(count))??;
        Some(value * 10_i64.pow(9 - count as u32))
    }

    /// The offset from UTC in minutes, which defaults to 0.
    fn offset(&mut self) -> Option<i64> {
        if self.take('Z') || self.0.is_empty() {
            return Some(0);
        }
        let sign = match (self.take('+'), self.take('-')) {
            (true, _) => 1,
            (_, true) => -1,
            _ => return None,
        };
        let hours = self.digits(2)?;
        let minutes = if self.take(':') {
            self.digits(2)?
        } else {
            return None;
        };
        (hours < 24 && minutes < 60).then_some(sign * (hours * 60 + minutes))
    }
}
