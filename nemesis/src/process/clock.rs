//! Skewing and reading the clock of a node's process.
//!
//! A node with clock control listens on a Unix socket, which partitions do not affect. Each line is a command (`show`,
//! `jump MICROS`, `rate FACTOR`), and the response is the clock's time in microseconds. The node read that time
//! between the request and the response, both of which are timed on the harness's clock. Results are therefore bounds,
//! not estimates.
//!
//! The same socket controls Byzantine mode ([`ByzantineStatus`](super::ByzantineStatus)).
//!
//! Other programs get a virtual clock ([`ClockControl::of_virtual`]), or a preloaded library that skews only the wall clock
//! ([`ClockControl::preloaded`]).

use std::fmt;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};

use super::preload::PreloadedClock;
use super::virtual_clock;

/// Controls the clock of a node. Clones refer to the same clock.
#[derive(Clone, Debug)]
pub struct ClockControl {
    mechanism: Mechanism,
    claimed: Arc<AtomicBool>,
}

#[derive(Clone, Debug)]
enum Mechanism {
    /// The node accepts commands on this socket.
    Socket(PathBuf),
    /// A preloaded library intercepts the program's clock calls.
    Preload(Arc<PreloadedClock>),
    Virtual(Arc<splitbrain_clock::Clock>),
}

/// The exclusive right to skew a clock, until this value is dropped.
#[derive(Debug)]
pub struct ClockClaim(Arc<AtomicBool>);

impl Drop for ClockClaim {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Release);
    }
}

/// A command for a clock.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ClockCommand {
    /// Only reads the clock.
    Show,
    /// Steps the clock forward or back by this many microseconds. A monotonic clock freezes for that long instead of
    /// going back.
    Jump(i64),
    /// Sets the clock's rate, where 1 is correct.
    Rate(f64),
}

impl fmt::Display for ClockCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Show => f.write_str("show"),
            Self::Jump(micros) => write!(f, "jump {micros}"),
            Self::Rate(rate) => write!(f, "rate {rate}"),
        }
    }
}

/// A reading of a node's clock, taken between two instants of the harness's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockReading {
    /// The process whose clock it is, or 0 for a virtual clock.
    pub pid: u32,
    /// When the command was sent.
    pub sent: Instant,
    /// When the response arrived.
    pub received: Instant,
    /// The clock's time, in microseconds.
    pub time_us: u64,
}

/// An interval that contains the true value, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Bounds {
    /// The lower bound.
    pub min_us: f64,
    /// The upper bound.
    pub max_us: f64,
}

impl ClockReading {
    /// How much the clock has gained on the harness's since `earlier`, a reading of the same clock.
    #[must_use]
    pub fn gained_since(&self, earlier: &Self) -> Bounds {
        let elapsed_us = self.time_us as f64 - earlier.time_us as f64;
        let micros = |duration: Duration| duration.as_secs_f64() * 1e6;
        let longest = self.received.saturating_duration_since(earlier.sent);
        let shortest = self.sent.saturating_duration_since(earlier.received);
        // Both readings are truncated to whole microseconds.
        Bounds {
            min_us: elapsed_us - micros(longest) - 1.0,
            max_us: elapsed_us - micros(shortest) + 1.0,
        }
    }
}

impl ClockControl {
    /// The clock of a node that accepts commands on this socket.
    #[must_use]
    pub fn at(socket: PathBuf) -> Self {
        Self::with_mechanism(Mechanism::Socket(socket))
    }

    /// The wall clock of a program that preloads libfaketime from `library`. `file` is created to control it.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn preloaded(library: PathBuf, file: PathBuf) -> io::Result<Self> {
        Ok(Self::with_mechanism(Mechanism::Preload(PreloadedClock::new(
            library, file,
        )?)))
    }

    /// The virtual clock of a node's network namespace.
    #[must_use]
    pub fn of_virtual(clock: splitbrain_clock::Clock) -> Self {
        Self::with_mechanism(Mechanism::Virtual(Arc::new(clock)))
    }

    /// The virtual clock, if it is one.
    pub(crate) fn as_virtual(&self) -> Option<&splitbrain_clock::Clock> {
        match &self.mechanism {
            Mechanism::Virtual(clock) => Some(clock),
            Mechanism::Socket(_) | Mechanism::Preload(_) => None,
        }
    }

    pub(super) fn is_preloaded(&self) -> bool {
        matches!(self.mechanism, Mechanism::Preload(_))
    }

    fn with_mechanism(mechanism: Mechanism) -> Self {
        let claimed = Arc::default();
        Self { mechanism, claimed }
    }

    /// Whether the clock can go backward. Otherwise a backward step freezes it.
    #[must_use]
    pub fn can_go_backward(&self) -> bool {
        !matches!(self.mechanism, Mechanism::Socket(_))
    }

    /// Makes the program that `command` starts use this clock.
    pub(super) fn prepare(&self, command: &mut Command) {
        if let Mechanism::Preload(clock) = &self.mechanism {
            clock.load_into(command);
        }
    }

    /// Whether the clock keeps its skew when the node restarts. A bundled node keeps its clock in its own process.
    #[must_use]
    pub fn survives_restart(&self) -> bool {
        !matches!(self.mechanism, Mechanism::Socket(_))
    }

    /// Records the process that now uses this clock, or 0 while one is being started.
    pub(super) fn started(&self, pid: u32) {
        if let Mechanism::Preload(clock) = &self.mechanism {
            clock.started(pid);
        }
    }

    /// Claims the clock, unless it is already claimed. Two faults on one clock could not be confirmed.
    #[must_use]
    pub fn claim(&self) -> Option<ClockClaim> {
        let was_claimed = self.claimed.swap(true, Ordering::Acquire);
        (!was_claimed).then(|| ClockClaim(Arc::clone(&self.claimed)))
    }

    /// Sends a command, and reads the clock right after its execution. A command that times out may still be executed
    /// later, for example when a paused process resumes.
    ///
    /// # Errors
    /// If the node cannot be reached, does not respond within `timeout`, or rejects the command.
    pub fn execute(&self, order: ClockCommand, timeout: Duration) -> io::Result<ClockReading> {
        let socket = match &self.mechanism {
            Mechanism::Socket(socket) => socket,
            Mechanism::Preload(clock) => return clock.execute(order),
            Mechanism::Virtual(clock) => return Ok(virtual_clock::execute(clock, order)),
        };
        let Response {
            pid,
            sent,
            received,
            text,
        } = send_command(socket, &order.to_string(), timeout)?;
        let time_us = text
            .parse()
            .map_err(|_| unexpected_response(&order.to_string(), &text))?;
        Ok(ClockReading {
            pid,
            sent,
            received,
            time_us,
        })
    }

    /// The node's control socket, if it has one.
    pub(super) fn socket(&self) -> Option<&Path> {
        match &self.mechanism {
            Mechanism::Socket(socket) => Some(socket),
            Mechanism::Preload(_) | Mechanism::Virtual(_) => None,
        }
    }
}

/// A node's response to a command.
pub(super) struct Response {
    pub(super) pid: u32,
    sent: Instant,
    received: Instant,
    pub(super) text: String,
}

/// Sends a command to a node's control socket.
pub(super) fn send_command(socket: &Path, order: &str, timeout: Duration) -> io::Result<Response> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    let pid = getsockopt(&stream, PeerCredentials)?.pid().unsigned_abs();
    let sent = Instant::now();
    stream.write_all(format!("{order}\n").as_bytes())?;
    let mut text = String::new();
    BufReader::new(stream).read_line(&mut text)?;
    let received = Instant::now();
    text.truncate(text.trim_end().len());
    Ok(Response {
        pid,
        sent,
        received,
        text,
    })
}

pub(super) fn unexpected_response(order: &str, response: &str) -> io::Error {
    let problem = format!("unexpected response to `{order}`: `{response}`");
    io::Error::new(io::ErrorKind::InvalidData, problem)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_has_one_claim_at_a_time() {
        let control = ClockControl::at("clock".into());
        let claim = control.claim().unwrap();
        assert!(control.clone().claim().is_none());
        drop(claim);
        assert!(control.claim().is_some());
    }

    #[test]
    fn the_gain_of_a_clock_is_bounded_by_the_request_and_response_times() {
        let origin = Instant::now();
        let reading = |sent_ms, received_ms, time_us| ClockReading {
            pid: 1,
            sent: origin + Duration::from_millis(sent_ms),
            received: origin + Duration::from_millis(received_ms),
            time_us,
        };
        let gained = reading(100, 103, 600_000).gained_since(&reading(0, 2, 0));
        assert!((gained.min_us - (600_000.0 - 103_000.0 - 1.0)).abs() < 0.01);
        assert!((gained.max_us - (600_000.0 - 98_000.0 + 1.0)).abs() < 0.01);
        let lost = reading(100, 100, 92_000).gained_since(&reading(0, 0, 0));
        assert!(lost.max_us < -7_990.0 && lost.min_us > -8_010.0);
    }
}
