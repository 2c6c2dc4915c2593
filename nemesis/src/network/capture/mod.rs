//! Packet capture: the time, sender, receiver and size of the TCP segments between nodes. Payloads are not recorded.
//!
//! Every packet between nodes enters a port of the bridge, in the harness's namespace. The capture is therefore
//! invisible to the nodes, and includes packets that a fault later drops.

mod filter;
mod ring;

use std::io;
use std::thread::{self, JoinHandle};
use std::time::{Duration, UNIX_EPOCH};

use splitbrain_clock::{host_time, real, speed};

use crate::conductor::StopRequest;
use crate::node::Node;
use ring::{BLOCK_MS_MAX, Ring};

/// The interval at which the ring buffer is drained. It has room for ten intervals.
const INTERVAL: Duration = Duration::from_millis(50);
/// The maximum number of recorded segments, at 24 bytes each. A run of several minutes has fewer.
const SEGMENTS_MAX: usize = 8_000_000;

/// A TCP segment between two nodes that has a payload or a [`ConnectionEvent`]. Data that the kernel passes as one
/// buffer counts as one segment, even if a real network would split it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    /// When it was sent, in nanoseconds of the clock that [`PacketCapture::open`] was given.
    pub at_ns: u64,
    /// The sender.
    pub from: Node,
    /// The receiver.
    pub to: Node,
    /// The sender's port and the receiver's, which identify the connection.
    pub ports: (u16, u16),
    /// The size of the payload, in bytes.
    pub bytes: u16,
    /// Its effect on the connection.
    pub event: ConnectionEvent,
}

/// The effect of a segment on its connection, according to its TCP flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ConnectionEvent {
    /// No effect.
    None,
    /// Requests the connection (SYN).
    Connect,
    /// Accepts it (SYN and ACK).
    Accept,
    /// Closes the sender's side (FIN).
    Close,
    /// Aborts or refuses it (RST).
    Reset,
}

/// The result of a capture.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CapturedSegments {
    /// The segments, in chronological order.
    pub segments: Vec<Segment>,
    /// The number of packets that were missed because a buffer was full.
    pub missed: u64,
}

/// A packet capture that runs on its own thread.
#[derive(Debug)]
pub struct PacketCapture {
    stop: StopRequest,
    thread: JoinHandle<io::Result<CapturedSegments>>,
}

impl PacketCapture {
    /// Starts capturing in the network namespace of the calling thread, which must be the one where the
    /// [`Network`](super::Network) was built. `now_ns` is the clock for the timestamps.
    ///
    /// # Errors
    /// If the host forbids packet sockets, or the thread cannot be started.
    pub fn open(now_ns: impl Fn() -> u64 + Send + 'static) -> io::Result<Self> {
        let ring = Ring::open(&filter::program())?;
        let stop = StopRequest::new();
        let stopped = stop.clone();
        let thread = thread::Builder::new()
            .name("ear".to_owned())
            .spawn(move || listen(ring, &stopped, &now_ns))?;
        Ok(Self { stop, thread })
    }

    /// Stops the capture, and returns everything that it recorded.
    ///
    /// # Errors
    /// If the kernel does not report the number of missed packets.
    pub fn close(self) -> io::Result<CapturedSegments> {
        self.stop.request();
        let capture = self.thread.join();
        capture.unwrap_or_else(|_| Err(io::Error::other("the packet capture thread panicked")))
    }
}

fn listen(mut ring: Ring, stop: &StopRequest, now_ns: &dyn Fn() -> u64) -> io::Result<CapturedSegments> {
    let mut capture = CapturedSegments::default();
    while !stop.wait(real(INTERVAL)) {
        drain(&mut ring, &mut capture, now_ns);
    }
    // The kernel holds the last packets until their block times out.
    thread::sleep(real(2 * Duration::from_millis(BLOCK_MS_MAX.into())));
    drain(&mut ring, &mut capture, now_ns);
    capture.missed += ring.take_missed()?;
    Ok(capture)
}

/// Drains the ring. The kernel's timestamps use the wall clock, which can be set at any time, so only each packet's age
/// is used.
fn drain(ring: &mut Ring, capture: &mut CapturedSegments, now_ns: &dyn Fn() -> u64) {
    let now_ns = now_ns();
    let unix = host_time().duration_since(UNIX_EPOCH).unwrap_or_default();
    let unix_ns = unix.as_nanos() as u64;
    ring.read(|frame| {
        let at_ns = now_ns.saturating_sub(
            unix_ns
                .saturating_sub(frame.unix_ns)
                .saturating_mul(speed().into()),
        );
        // Keep the timestamps monotonic, even if the wall clock was set.
        let last_ns = capture.segments.last().map_or(0, |last| last.at_ns);
        match filter::parse(frame.bytes, at_ns.max(last_ns)) {
            Some(_) if capture.segments.len() == SEGMENTS_MAX => capture.missed += 1,
            segment => capture.segments.extend(segment),
        }
    });
}
