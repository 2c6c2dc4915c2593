//! What is seen of a run while it runs: one live line on a terminal, a line every few seconds elsewhere.

use std::time::Duration;

use splitbrain_clock::real;

use crate::output;
use crate::output::{Live, LiveLine};

/// How often a line is written where there is no terminal.
const PLAIN_INTERVAL: Duration = Duration::from_secs(5);

/// What the live line has before its text.
const SPINNER_COLUMNS: usize = 2;

/// The state of a run at one moment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Snapshot {
    /// Since load began.
    pub elapsed: Duration,
    /// Until load ends.
    pub left: Duration,
    /// Whether waits for the cluster can extend that.
    pub(crate) may_last_longer: bool,
    /// Ok ops per second since the snapshot before.
    pub ok_per_second: f64,
    /// Whether the run has no clients, and so no counts.
    pub is_driverless: bool,
    /// Ok ops so far.
    pub ok: u64,
    /// Ops of unknown outcome so far.
    pub info: u64,
    /// The nodes that believe they lead, with their terms or epochs; none where the system has no leader.
    pub(crate) leaders: Option<Vec<(String, u64)>>,
    /// What the system calls those.
    pub era: String,
    /// The faults that are active now, `partition isolated-leader`.
    pub faults: Vec<String>,
}

/// Shows snapshots.
pub struct Progress {
    bar: Option<Box<dyn LiveLine>>,
    /// When the next plain line is due, since load began.
    next_line: Duration,
}

impl Progress {
    /// A live line if stderr is a terminal, else plain lines.
    #[must_use]
    pub fn start() -> Self {
        Self {
            bar: output::live_line(Live::Run),
            next_line: real(PLAIN_INTERVAL),
        }
    }

    /// Shows the state of the run.
    pub fn show(&mut self, snapshot: &Snapshot) {
        if let Some(bar) = &self.bar {
            let columns = terminal_size::terminal_size_of(std::io::stderr());
            let columns = columns.map_or(usize::MAX, |(width, _)| usize::from(width.0));
            bar.set_text(line(snapshot, columns.saturating_sub(SPINNER_COLUMNS)));
        } else if snapshot.elapsed >= self.next_line {
            self.next_line = snapshot.elapsed + real(PLAIN_INTERVAL);
            output::note(&line(snapshot, output::width()));
        }
    }

    /// Says what the run is doing besides load: starting, draining, checking.
    pub fn phase(&mut self, phase: &str) {
        match &self.bar {
            Some(bar) => {
                bar.set_text(output::printable(&output::shortened(phase)));
            }
            None => output::note(phase),
        }
    }

    /// Takes the live line away.
    pub fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish();
        }
    }
}

/// The state of the run in a line. Where that has few columns the counts are left out, which the summary tells as well: a fault
/// that is cut off tells nothing.
fn line(snapshot: &Snapshot, columns: usize) -> String {
    let leaders = match snapshot.leaders.as_deref() {
        None => String::new(),
        Some([]) => " | no leader".to_owned(),
        Some(leaders) => {
            let named: Vec<String> = leaders
                .iter()
                .map(|(node, number)| match number {
                    0 => node.clone(),
                    _ => format!("{node} ({} {number})", snapshot.era),
                })
                .collect();
            format!(" | leader {}", named.join(" and "))
        }
    };
    let faults = if snapshot.faults.is_empty() {
        "no fault".to_owned()
    } else {
        snapshot.faults.join(" + ")
    };
    let times = format!(
        "{:>3} s, {:>3}{} s left",
        snapshot.elapsed.as_secs(),
        snapshot.left.as_secs(),
        if snapshot.may_last_longer { "+" } else { "" }
    );
    if snapshot.is_driverless {
        return format!("{times} | {faults}");
    }
    let line = format!(
        "{times} | {:>6.0} ops/s{leaders} | {faults}",
        snapshot.ok_per_second
    );
    let counts = format!(" | {} ok, {} info", snapshot.ok, snapshot.info);
    if line.chars().count() + counts.len() > columns {
        return line;
    }
    line + &counts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_tells_rate_leader_and_faults() {
        let snapshot = Snapshot {
            elapsed: Duration::from_secs(7),
            left: Duration::from_secs(23),
            may_last_longer: true,
            ok_per_second: 1234.4,
            is_driverless: false,
            ok: 8_000,
            info: 3,
            leaders: Some(vec![("n1".into(), 2), ("n4".into(), 3)]),
            era: "term".to_owned(),
            faults: vec!["partition isolated-leader".into(), "pause one".into()],
        };
        let expected = "  7 s,  23+ s left |   1234 ops/s | leader n1 (term 2) and n4 (term 3) | partition isolated-leader + pause one | 8000 ok, 3 info";
        assert_eq!(line(&snapshot, usize::MAX), expected);
        let (narrow, _) = expected.rsplit_once(" | ").unwrap();
        assert_eq!(line(&snapshot, expected.len() - 1), narrow);
        let quiet = |leaders| {
            let snapshot = Snapshot {
                leaders,
                ..Snapshot::default()
            };
            line(&snapshot, usize::MAX)
        };
        let without = quiet(Some(Vec::new()));
        assert!(without.contains("ops/s | no leader | no fault |"), "{without}");
        let never = quiet(None);
        assert!(never.contains("ops/s | no fault |"), "{never}");
    }
}
