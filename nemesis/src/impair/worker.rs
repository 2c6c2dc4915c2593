//! The thread that reads a node's queue, and releases each packet when it is due.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io;
use std::net::SocketAddrV4;
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::os::unix::net::UnixDatagram;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Instant;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn, sendto, socket,
};
use nix::sys::time::TimeSpec;

use super::effect::decide;
use super::latency::Latency;
use super::messages::Messages;
use super::packet::Kind;
use super::queue::{Queue, Queued};
use super::{Effects, QUEUE, lock};
use crate::events::{Events, Flow, Packet};
use crate::network::Namespace;

/// The number of packets that are read before the due ones are released.
const BATCH: usize = 64;

/// The thread.
#[derive(Debug)]
pub(super) struct Worker {
    stop: Arc<AtomicBool>,
    waker: Arc<UnixDatagram>,
    thread: Option<JoinHandle<io::Result<()>>>,
}

impl Worker {
    /// Binds the queue of the namespace and reads it from now on.
    pub(super) fn start(
        namespace: &Namespace,
        effects: Effects,
        latency: Arc<Mutex<Latency>>,
        events: Events,
    ) -> io::Result<Self> {
        let (queue, raw) = namespace.run(|| Ok((Queue::bind(QUEUE)?, raw_socket()?)))?;
        let stop = Arc::new(AtomicBool::new(false));
        let requested = Arc::clone(&stop);
        let (waker, wakeups) = UnixDatagram::pair()?;
        waker.set_nonblocking(true)?;
        let waker = Arc::new(waker);
        events.notify_of_releases(&waker);
        let mut line = Line {
            queue,
            raw,
            effects,
            latency,
            held: BinaryHeap::new(),
            count: 0,
            events,
            messages: Messages::new(Instant::now()),
            parked: Vec::new(),
            next_round: Vec::new(),
            wakeups,
        };
        let thread = thread::Builder::new().name("impairer".to_owned());
        let thread = thread.spawn(move || line.run(&requested))?;
        Ok(Self {
            stop,
            waker,
            thread: Some(thread),
        })
    }

    /// Releases all held packets, ends the thread, and returns its error, if any. The queue's rule must have been
    /// removed.
    pub(super) fn stop(mut self) -> io::Result<()> {
        self.join()
    }

    pub(super) fn has_ended(&self) -> bool {
        self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }

    fn request_stop(&self) {
        self.stop.store(true, Ordering::SeqCst);
        self.wake();
    }

    pub(super) fn wake(&self) {
        // This fails only if the thread has ended, or has wakeups pending.
        let _ = self.waker.send(&[0]);
    }

    fn join(&mut self) -> io::Result<()> {
        self.request_stop();
        match self.thread.take().map(JoinHandle::join) {
            Some(Ok(result)) => result,
            Some(Err(panic)) => std::panic::resume_unwind(panic),
            None => Ok(()),
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.request_stop();
    }
}

/// A packet that waits for its release time. Ties are broken by arrival order.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Held {
    release: Instant,
    count: u64,
    id: u32,
    /// The corrupted packet to send instead, if any.
    damaged: Option<Vec<u8>>,
    /// The duplicate to send after it, if any.
    copy: Option<Vec<u8>>,
}

struct Line {
    queue: Queue,
    /// The socket that sends duplicates.
    raw: OwnedFd,
    effects: Effects,
    latency: Arc<Mutex<Latency>>,
    held: BinaryHeap<Reverse<Held>>,
    /// The number of packets received.
    count: u64,
    events: Events,
    messages: Messages,
    /// The packets that a trigger or a fault holds.
    parked: Vec<(Flow, Packet, Held)>,
    /// The messages that wait for the next round, each with the time at which it began to.
    next_round: Vec<(Instant, Held)>,
    /// Readable when a hold has ended, or the thread is to stop.
    wakeups: UnixDatagram,
}

impl Line {
    fn run(&mut self, stop: &AtomicBool) -> io::Result<()> {
        while !stop.load(Ordering::SeqCst) {
            let is_woken = self.wait()?;
            self.begin_round();
            for _ in 0..BATCH {
                let Some(queued) = self.queue.next()? else { break };
                self.take(queued);
            }
            if is_woken {
                self.unpark();
            }
            self.release(Some(Instant::now()))?;
        }
        // The rule has been removed, so only held and unread packets remain.
        self.held
            .extend(self.parked.drain(..).map(|(_, _, held)| Reverse(held)));
        self.held
            .extend(self.next_round.drain(..).map(|(_, held)| Reverse(held)));
        self.release(None)?;
        while let Some(queued) = self.queue.next()? {
            self.queue.accept(queued.id)?;
        }
        Ok(())
    }

    /// Waits for a packet, until one is due, or for a wakeup. Returns whether there was a wakeup.
    fn wait(&self) -> io::Result<bool> {
        let due = self.held.peek().map(|Reverse(held)| held.release);
        let timeout = due.map(|due| TimeSpec::from_duration(due.saturating_duration_since(Instant::now())));
        let mut fds = [self.queue.as_fd(), self.wakeups.as_fd()].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
        match ppoll(&mut fds, timeout, None) {
            Ok(_) if fds[1].any() == Some(true) => self.wakeups.recv(&mut [0]).map(|_| true),
            Ok(_) | Err(Errno::EINTR) => Ok(false),
            Err(errno) => Err(errno.into()),
        }
    }

    fn take(&mut self, Queued { id, mut payload }: Queued) {
        let now = Instant::now();
        self.count += 1;
        let mut held = Held {
            release: now,
            count: self.count,
            id,
            damaged: None,
            copy: None,
        };
        // Packets other than IPv4 pass unchanged.
        if let Some(kind) = Kind::of(&payload) {
            let classified = self.messages.classify(kind, &payload, now);
            let arrival = lock(&self.latency).arrival(kind, now);
            let waiting_since = classified.and_then(|_| lock(&self.latency).add_message(kind, payload.len()));
            let decision = decide(&mut lock(&self.effects), kind, arrival);
            held.release = decision.release;
            let flipped = decision
                .flip
                .is_some_and(|random| kind.flip_bit(&mut payload, random));
            held.damaged = flipped.then(|| payload.clone());
            held.copy = decision.copy.then_some(payload);
            if let Some(since) = waiting_since {
                return self.next_round.push((since, held));
            }
            if let Some((flow, packet)) = classified {
                if self.events.packet(flow, packet) {
                    return self.parked.push((flow, packet, held));
                }
                // It must not overtake the packets of a hold whose wakeup is still pending.
                if self.parked.iter().any(|(parked, ..)| *parked == flow) {
                    self.unpark();
                }
            }
        }
        self.held.push(Reverse(held));
    }

    /// Lets the messages continue that were sent before the current round.
    fn begin_round(&mut self) {
        if !self.next_round.is_empty() {
            let round = lock(&self.latency).round;
            let due = self
                .next_round
                .extract_if(.., |(since, _)| round.is_none_or(|it| *since < it));
            self.held.extend(due.map(|(_, held)| Reverse(held)));
        }
    }

    /// Lets the packets continue that no rule holds any more. They keep their time, and so their order.
    fn unpark(&mut self) {
        let free = self
            .parked
            .extract_if(.., |(flow, packet, _)| !self.events.holds(*flow, *packet));
        self.held.extend(free.map(|(_, _, held)| Reverse(held)));
    }

    /// Releases the packets that are due at `now`, or all if it is `None`.
    fn release(&mut self, now: Option<Instant>) -> io::Result<()> {
        while let Some(Reverse(held)) = self.held.peek()
            && now.is_none_or(|now| held.release <= now)
        {
            let Some(Reverse(held)) = self.held.pop() else {
                break;
            };
            match &held.damaged {
                // Only the host's root may modify a queued packet; for other users the kernel drops it
                // (nfnetlink_queue.c, nfqnl_mangle). So it is resent, like a duplicate.
                Some(damaged) => {
                    self.queue.discard(held.id)?;
                    self.send_copy(damaged);
                }
                None => self.queue.accept(held.id)?,
            }
            if let Some(copy) = &held.copy {
                self.send_copy(copy);
            }
        }
        Ok(())
    }

    fn send_copy(&self, packet: &[u8]) {
        if let Some(kind) = Kind::of(packet) {
            let to = SockaddrIn::from(SocketAddrV4::new(kind.destination, 0));
            // Nothing depends on any one duplicate. The probes measure how many arrive.
            let _ = sendto(self.raw.as_raw_fd(), packet, &to, MsgFlags::MSG_DONTWAIT);
        }
    }
}

/// A socket that sends packets as they are, with their IP header (raw(7)).
fn raw_socket() -> io::Result<OwnedFd> {
    let flags = SockFlag::SOCK_CLOEXEC;
    let (family, kind) = (AddressFamily::Inet, SockType::Raw);
    Ok(socket(family, kind, flags, SockProtocol::Raw)?)
}
