//! The progress of a command: a live line on a terminal, and ordinary lines elsewhere.

use std::time::Duration;

use crate::output;
use crate::output::{Live, LiveLine};

/// The live line, if standard error is a terminal.
pub(crate) struct Status(Option<Box<dyn LiveLine>>);

impl Status {
    /// Shows a bar if the `total` number of runs is known, and otherwise a spinner.
    pub(crate) fn start(total: Option<usize>) -> Self {
        Self(output::live_line(
            total.map_or(Live::Spinner, |it| Live::Units(it as u64)),
        ))
    }

    /// Replaces the live line. Without a terminal, the text is printed only if it `is_notable`.
    pub(crate) fn show(&self, text: String, is_notable: bool) {
        match &self.0 {
            Some(line) => line.set_text(text),
            None if is_notable => output::note(&text),
            None => {}
        }
    }

    pub(crate) fn set_done(&self, runs: usize) {
        self.0.iter().for_each(|line| line.set_done(runs as u64));
    }

    /// Prints a line above the live one.
    pub(crate) fn print(&self, text: &str) {
        match &self.0 {
            Some(line) => line.suspend(&|| output::note(text)),
            None => output::note(text),
        }
    }

    pub(crate) fn finish(&self) {
        self.0.iter().for_each(|line| line.finish());
    }
}

/// A rounded duration: `48 s`, `12 min`, `3 h 05 min`.
pub fn roughly(time: Duration) -> String {
    let seconds = time.as_secs();
    match seconds {
        0..180 => format!("{seconds} s"),
        180..5400 => format!("{} min", (seconds + 30) / 60),
        _ => format!("{} h {:02} min", seconds / 3600, seconds % 3600 / 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_rounded_to_a_suitable_unit() {
        for (seconds, text) in [(91, "91 s"), (700, "12 min"), (11_100, "3 h 05 min")] {
            assert_eq!(roughly(Duration::from_secs(seconds)), text);
        }
    }
}
