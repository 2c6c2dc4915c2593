//! Checking that healed clocks run at the correct rate.

use std::io;
use std::ops::RangeInclusive;
use std::thread;
use std::time::Duration;

use super::clock::{TIMEOUT, control};
use super::{Arena, FaultError};
use crate::node::Node;
use crate::process::{ClockCommand, ClockControl, ClockReading, NodeState};

/// The rates that count as correct, given the precision of a short measurement.
const CORRECT_RATES: RangeInclusive<f64> = 0.98..=1.02;
/// The duration of the first measurement. Each retry doubles it, for a busy machine or a clock that is still frozen.
const FIRST_MEASUREMENT: Duration = Duration::from_millis(100);
const MEASUREMENTS_MAX: u32 = 5;
/// A reading with at most this round-trip time is precise enough.
const PRECISE_ROUND_TRIP: Duration = Duration::from_millis(1);
/// The maximum number of attempts to get such a reading.
const READINGS_MAX: u32 = 5;

/// Measures the rate of a node's clock, with retries. The inner result describes the rate, and is `Ok` if it is
/// correct.
pub(super) fn rate(arena: Arena<'_>, node: Node) -> Result<Result<String, String>, FaultError> {
    let control = control(arena, node)?;
    let mut seen = measure(&control, FIRST_MEASUREMENT);
    for doubled in 1..MEASUREMENTS_MAX {
        if seen.is_ok() {
            break;
        }
        seen = measure(&control, FIRST_MEASUREMENT * 2_u32.pow(doubled));
    }
    Ok(seen)
}

fn measure(control: &ClockControl, duration: Duration) -> Result<String, String> {
    let first = precise_reading(control);
    // Wait even if the reading failed, because a process that has just started will soon accept commands.
    thread::sleep(duration);
    let both = first.and_then(|first| Ok((first, precise_reading(control)?)));
    let (first, last) = both.map_err(|error| format!("its clock could not be read: {error}"))?;
    let passed_us = last.sent.saturating_duration_since(first.received).as_secs_f64() * 1e6;
    let gained = last.gained_since(&first);
    let rates = (1.0 + gained.min_us / passed_us, 1.0 + gained.max_us / passed_us);
    let text = format!(
        "its clock ran at {:.3} to {:.3} times the correct rate",
        rates.0, rates.1
    );
    if CORRECT_RATES.contains(&rates.0) && CORRECT_RATES.contains(&rates.1) && first.pid == last.pid {
        Ok(text)
    } else {
        Err(text)
    }
}

/// Of a few readings, the one with the shortest round trip, which is the most precise (Cristian, "Probabilistic clock
/// synchronization", 1989). A process that another fault stops periodically is running just after it has responded.
fn precise_reading(control: &ClockControl) -> io::Result<ClockReading> {
    let took = |reading: &ClockReading| reading.received.saturating_duration_since(reading.sent);
    let mut best = control.execute(ClockCommand::Show, TIMEOUT)?;
    for _ in 1..READINGS_MAX {
        if took(&best) <= PRECISE_ROUND_TRIP {
            break;
        }
        let reading = control.execute(ClockCommand::Show, TIMEOUT)?;
        if took(&reading) < took(&best) {
            best = reading;
        }
    }
    Ok(best)
}

/// Checks that the clocks of all running nodes run at the correct rate. Returns the problems found.
pub(crate) fn check_clocks_are_right(arena: Arena<'_>) -> Result<Vec<String>, FaultError> {
    let mut objections = Vec::new();
    for node in arena.nodes.nodes() {
        if matches!(arena.nodes.state(node)?, NodeState::Running { .. })
            && let Err(problem) = rate(arena, node)?
        {
            objections.push(format!("the clock of {node} may still be skewed: {problem}"));
        }
    }
    Ok(objections)
}
