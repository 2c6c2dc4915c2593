//! Impaired links: delaying, reordering, duplicating and corrupting the packets that a node receives.
//!
//! The firewall sends packets from other nodes to a queue, and a thread of the harness decides when and how each is
//! delivered. This works on any kernel with `nfnetlink_queue`, so the meaning of a fault does not depend on `netem`. It
//! can also treat each direction between two nodes separately, which a link's queueing discipline cannot.
//!
//! Effects of different types combine. Each node has a single queue, because a packet that returns from a queue skips
//! the rest of its table. The thread runs while an effect is active, or from the time that a latency is set. If it
//! or the harness dies, packets pass (`--queue-bypass`).
//!
//! A duplicate is sent from a raw socket over the loopback interface of the node's namespace, whose packets are not
//! queued.

mod effect;
mod latency;
mod messages;
mod packet;
mod queue;
mod worker;

use std::io;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use effect::{DelayDistribution, Effect, PacketCounts};
use rand_chacha::ChaCha8Rng;

use crate::events::Events;
use crate::firewall::{Firewall, FirewallAction, FirewallError};
use crate::network::{Channel, Namespace};
use effect::Applied;
use latency::Latency;
use queue::Queue;
use std::time::Instant;
use worker::Worker;

/// The queue's number: each namespace has queues of its own.
const QUEUE: u16 = 77;

/// Why an impairment could not be added or removed.
#[derive(Debug, thiserror::Error)]
pub enum ImpairError {
    /// A firewall operation failed.
    #[error(transparent)]
    Firewall(#[from] FirewallError),
    /// The queue could not be opened, or failed while in use.
    #[error("the packet queue (nfnetlink_queue) failed")]
    Queue(#[source] io::Error),
}

/// Impairs the packets that one node receives.
#[derive(Debug)]
pub(crate) struct Impairer {
    namespace: Namespace,
    /// The senders whose packets can be impaired: all other nodes.
    peers: Vec<Ipv4Addr>,
    effects: Effects,
    latency: Arc<Mutex<Latency>>,
    events: Events,
    /// Whether triggers or holds need to see the messages.
    is_watched: AtomicBool,
    /// Exists while there are effects or a latency, or the messages are watched.
    worker: Mutex<Option<Worker>>,
}

type Effects = Arc<Mutex<Vec<Applied>>>;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Impairer {
    /// Starts with no effects.
    pub(crate) fn new(namespace: Namespace, peers: Vec<Ipv4Addr>, events: Events) -> Self {
        Self {
            namespace,
            peers,
            effects: Effects::default(),
            latency: Arc::default(),
            events,
            is_watched: AtomicBool::new(false),
            worker: Mutex::new(None),
        }
    }

    /// Applies `effect` to packets from `sources`. No other effect of its type may be active.
    pub(crate) fn add(
        &self,
        effect: Effect,
        sources: &[Ipv4Addr],
        rng: ChaCha8Rng,
    ) -> Result<(), ImpairError> {
        let mut worker = lock(&self.worker);
        lock(&self.effects).push(Applied::new(effect, sources, rng));
        self.open(&mut worker)
    }

    /// Starts or stops reporting the packets to the node as events.
    pub(crate) fn watch(&self, is_watched: bool) -> Result<(), ImpairError> {
        let mut worker = lock(&self.worker);
        self.is_watched.store(is_watched, Ordering::Relaxed);
        if is_watched {
            self.open(&mut worker)
        } else if worker.is_some() && lock(&self.effects).is_empty() {
            self.close(&mut worker)
        } else {
            Ok(())
        }
    }

    /// Delays and counts all packets from `sources` from now on. The first call must precede all effects. A later
    /// one fails if the thread has.
    pub(crate) fn set_latency(&self, sources: Vec<Ipv4Addr>, delay: Duration) -> Result<(), ImpairError> {
        let mut worker = lock(&self.worker);
        if let Some(failed) = worker.take_if(|it| it.has_ended()) {
            failed.stop().map_err(ImpairError::Queue)?;
        }
        if worker.is_none() {
            *worker = Some(self.start_worker().map_err(ImpairError::Queue)?);
            Firewall::find()?.add_permanent_queue(&self.namespace, QUEUE, &self.peers)?;
        }
        let mut latency = lock(&self.latency);
        (latency.sources, latency.delay) = (sources, delay);
        Ok(())
    }

    /// Delivers the messages that arrived before `round`, and holds later ones unless it is `None`. Returns whether any had waited.
    pub(crate) fn set_round(&self, round: Option<Instant>) -> bool {
        let had_message = lock(&self.latency).set_round(round);
        lock(&self.worker).iter().for_each(Worker::wake);
        had_message
    }

    fn has_latency(&self) -> bool {
        !lock(&self.latency).sources.is_empty()
    }

    /// The bytes that other nodes have sent to this one since a latency was set.
    pub(crate) fn bytes(&self) -> u64 {
        lock(&self.latency).bytes
    }

    fn start_worker(&self) -> io::Result<Worker> {
        Worker::start(
            &self.namespace,
            Arc::clone(&self.effects),
            Arc::clone(&self.latency),
            self.events.clone(),
        )
    }

    fn open(&self, worker: &mut Option<Worker>) -> Result<(), ImpairError> {
        if worker.is_some() {
            return Ok(());
        }
        let queued = self
            .start_worker()
            .map_err(ImpairError::Queue)
            .and_then(|started| {
                *worker = Some(started);
                let firewall = Firewall::find()?;
                Ok(firewall.add(Some(&self.namespace), FirewallAction::Queue(QUEUE), &self.peers)?)
            });
        if queued.is_err() {
            // The queue then has no reader, and no rule fills it.
            *worker = None;
            lock(&self.effects).clear();
        }
        queued
    }

    /// Removes the effect that `channel` observes, if there is one. Removing the last effect closes the queue, and
    /// releases its packets immediately.
    pub(crate) fn remove(&self, channel: Channel) -> Result<(), ImpairError> {
        let mut worker = lock(&self.worker);
        {
            let mut effects = lock(&self.effects);
            if self.is_watched.load(Ordering::Relaxed)
                || effects.len() > 1
                || !effects.iter().any(|applied| applied.effect.channel() == channel)
            {
                effects.retain(|applied| applied.effect.channel() != channel);
                return Ok(());
            }
        }
        self.close(&mut worker)
    }

    fn close(&self, worker: &mut Option<Worker>) -> Result<(), ImpairError> {
        if self.has_latency() {
            lock(&self.effects).clear();
            return Ok(());
        }
        Firewall::find()?.remove(Some(&self.namespace), FirewallAction::Queue(QUEUE))?;
        lock(&self.effects).clear();
        match worker.take() {
            Some(worker) => worker.stop().map_err(ImpairError::Queue),
            None => Ok(()),
        }
    }

    /// The counters for packets from `source`, of the effect that `channel` observes.
    pub(crate) fn counts(&self, channel: Channel, source: Ipv4Addr) -> PacketCounts {
        let effects = lock(&self.effects);
        let mut applied = effects
            .iter()
            .filter(|applied| applied.effect.channel() == channel);
        let counts = applied
            .next()
            .and_then(|applied| applied.counts_by_source.get(&source));
        counts.copied().unwrap_or_default()
    }

    /// Whether the effect that `channel` observes has applied to a packet.
    pub(crate) fn has_traffic(&self, channel: Channel) -> bool {
        let effects = lock(&self.effects);
        effects
            .iter()
            .any(|it| it.effect.channel() == channel && !it.counts_by_source.is_empty())
    }

    /// Whether nothing is impaired.
    pub(crate) fn is_idle(&self) -> bool {
        (lock(&self.worker).is_none() || self.has_latency()) && lock(&self.effects).is_empty()
    }
}

/// Checks that a queue and its rule can be created in the caller's network namespace.
pub(crate) fn probe_queue() -> Result<(), ImpairError> {
    let queue = Queue::bind(QUEUE).map_err(ImpairError::Queue)?;
    let firewall = Firewall::find()?;
    let peer = [Ipv4Addr::LOCALHOST];
    firewall.add(None, FirewallAction::Queue(QUEUE), &peer)?;
    firewall.remove(None, FirewallAction::Queue(QUEUE))?;
    drop(queue);
    Ok(())
}
