//! The reads of a set that grows for the whole run.
//!
//! Such a read costs as much as thousands of other operations, so its timeout is proportional to the size of the set. For the
//! final reads, clients take turns instead of overloading the nodes. The load has few of these reads, so the final ones are
//! repeated until each read mode has enough to show that it was served after the faults.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use splitbrain_checker::history::Outcome;
use tokio::sync::Mutex;
use tokio::time::{self, Instant};

use super::final_reads::{Ending, Limits, PAUSE};
use super::{Client, Load};

/// A read may take the operation timeout once more for each time that it has this many elements. A document store such as
/// CouchDB lists only some ten thousand per second, and shares that rate among all readers.
const ELEMENTS_PER_TIMEOUT: u64 = 1_000;
/// From this size on, the final reads take turns, and get more time in proportion.
const ELEMENTS_IN_TURNS: u64 = 20_000;
/// A single timeout can exceed the limit for stalls, but one lost response must not end a client's final reads.
const FAILURES_MIN: u32 = 2;

impl Load {
    /// How many operation timeouts a read may take now.
    pub(crate) fn read_timeouts(&self) -> u32 {
        let elements = self.generator().large_read().unwrap_or(0);
        u32::try_from(1 + elements / ELEMENTS_PER_TIMEOUT).expect("a set fits into memory")
    }
}

/// What the clients share.
pub(super) struct LargeReads {
    turn: Option<Mutex<()>>,
    limits: Limits,
    deadline: Instant,
}

impl LargeReads {
    /// For reads of this many `elements`, which begin now.
    pub(super) fn new(elements: u64, limits: Limits) -> Self {
        let scale = u32::try_from(1 + elements / ELEMENTS_IN_TURNS).unwrap_or(u32::MAX);
        Self {
            turn: (scale > 1).then(Mutex::default),
            limits,
            deadline: Instant::now() + limits.stall.saturating_mul(scale).max(limits.load),
        }
    }

    /// Performs the reads of one client. Returns its node, and how they ended. `is_served` is set once any read has succeeded.
    pub(super) async fn run(
        &self,
        client: &mut Client,
        is_served: &AtomicBool,
    ) -> io::Result<(usize, Ending)> {
        let mut ending = Ending::Stalled;
        let (mut served_at, mut stalled, mut failures) = (None, Duration::ZERO, 0);
        while stalled < self.limits.stall || failures < FAILURES_MIN {
            let turn = match &self.turn {
                None => None,
                Some(turn) => Some(turn.lock().await),
            };
            let has_enough = client.load.served.reads(client.placement.read_mode) >= self.limits.reads_min;
            let (node, started) = (client.node(), Instant::now());
            let is_due = started < self.deadline && !(served_at.is_some() && has_enough);
            let op = client.load.generator().last(client.thread, None);
            let Some(op) = op.filter(|_| is_due) else { break };
            let is_probe = client.must_probe(&op);
            let op = if is_probe { op.unmarked() } else { op };
            let is_ok = client.invoke(&op, None).await?.response.outcome == Outcome::Ok;
            drop(turn);
            ending = if client.is_at_standby(&op) {
                Ending::Standby
            } else {
                Ending::Stalled
            };
            if ending == Ending::Standby && is_served.load(Ordering::Relaxed) {
                break;
            } else if is_ok && !is_probe {
                is_served.store(true, Ordering::Relaxed);
                (served_at, stalled, failures) = (served_at.or(Some(node)), Duration::ZERO, 0);
            } else {
                time::sleep(PAUSE).await;
                (stalled, failures) = (stalled + started.elapsed(), failures + 1);
            }
        }
        Ok(served_at.map_or((client.node(), ending), |node| (node, Ending::Complete)))
    }
}

#[cfg(test)]
mod tests {
    use crate::config::registry::Registry;
    use splitbrain_drivers::SharedDriver;
    use std::sync::Arc;
    use std::sync::atomic::AtomicU32;

    use serde_json::{Map, json};
    use splitbrain_drivers::wire::{ErrorCode, ReplyBody};
    use splitbrain_drivers::{
        Call, Completion, Connection, Driver, Endpoint, NodeId, NodeStatus, StatusError, async_trait,
    };

    use super::*;
    use crate::config::options::Options;
    use crate::history::{Clock, Encoding, Recorder};
    use crate::load::final_keys::FinalKeys;
    use crate::load::{NodeSession, Pace, SessionSetup, final_reads};
    use crate::workload::Thread;

    const TIMEOUT: Duration = Duration::from_millis(500);

    #[derive(Default)]
    struct Slow {
        /// A read takes this many timeouts, multiplied by the number of reads in progress.
        timeouts: u32,
        /// How many of the first reads get no response.
        lost: u32,
        begun: AtomicU32,
        active: AtomicU32,
    }

    #[async_trait]
    impl Driver for &'static Slow {
        fn name(&self) -> &'static str {
            "slow"
        }

        async fn connect(&self, _: Endpoint, _: &str) -> io::Result<Box<dyn Connection>> {
            Ok(Box::new(*self))
        }

        async fn status(&self, _: Endpoint) -> Result<NodeStatus, StatusError> {
            unreachable!("clients do not ask for the status")
        }
    }

    #[async_trait]
    impl Connection for &'static Slow {
        async fn call(&mut self, call: &Call<'_>) -> Completion {
            let is_lost = self.begun.fetch_add(1, Ordering::SeqCst) < self.lost;
            self.active.fetch_add(1, Ordering::SeqCst);
            tokio::task::yield_now().await;
            if TIMEOUT * self.timeouts * self.active.fetch_sub(1, Ordering::SeqCst) > call.timeout || is_lost
            {
                return call.error(ErrorCode::TIMEOUT, "timed out");
            }
            let fields = [("type".into(), json!("read_ok")), ("value".into(), json!([]))];
            call.respond(ReplyBody::Other(Map::from_iter(fields)))
        }

        fn is_usable(&self) -> bool {
            true
        }
    }

    /// The problems and the number of ok reads, if a read of 30,000 elements takes this many timeouts.
    async fn read(timeouts: u32, lost: u32, reads_min: u64) -> (Vec<String>, u64) {
        let line = "splitbrain run --workload set --nodes 1 --read-mode log --concurrency 4";
        let plan =
            crate::config::configure(Options::from_command(line).unwrap(), &Registry::default()).unwrap();
        let (file, mut generator) = (tempfile::NamedTempFile::new().unwrap(), plan.generator().unwrap());
        while generator.large_read() < Some(30_000) {
            generator.next(Thread(0), false);
        }
        let recorder = Recorder::create(file.path(), &plan.header(), Encoding::Json, Clock::start()).unwrap();
        let pace = Pace::Closed {
            reader_interval: Duration::ZERO,
        };
        let load = Arc::new(Load::new(generator, recorder.pen(), pace, plan.all_nodes(), 1, 4));
        let server: &Slow = Box::leak(Box::new(Slow {
            timeouts,
            lost,
            ..Slow::default()
        }));
        let client = |(thread, place)| {
            let session = NodeSession::new(SessionSetup {
                client: format!("c{thread}"),
                nodes: vec![(NodeId(1), ([127, 0, 0, 1], 0).into())],
                first: 0,
                movement: None,
                read_mode: "log".into(),
                timeout: TIMEOUT,
                driver: SharedDriver::Owned(Arc::new(server)),
                has_sessions: false,
                has_versions: false,
                greeting: None,
            });
            Client::new(Thread(thread), place, session, Arc::clone(&load))
        };
        let mut clients = plan.placements().into_iter().enumerate().map(client).collect();
        let limits = Limits {
            stall: PAUSE,
            load: Duration::from_secs(3600),
            reads_min,
            convergence: None,
        };
        let keys = FinalKeys::new(&**load.generator(), 1, &plan.read_modes);
        let reads = final_reads::run(&mut clients, keys, &plan.all_nodes(), limits)
            .await
            .unwrap();
        (reads.problems, load.served.reads(0))
    }

    #[tokio::test]
    async fn a_large_set_is_read_in_turns_until_there_are_enough_reads() {
        assert_eq!(read(31, 0, 10).await, (Vec::new(), 10));
    }

    #[tokio::test]
    async fn each_client_may_lose_one_response() {
        // Without a minimum, each client reads once, whenever its pause ends.
        assert_eq!(read(1, 4, 0).await, (Vec::new(), 4));
    }

    #[tokio::test]
    async fn a_node_that_is_slower_than_the_size_explains_is_reported() {
        let problem = "n1 did not complete the final reads".to_owned();
        assert_eq!(read(32, 0, 10).await, (vec![problem], 0));
    }
}
