//! The clients: closed or open loops that ask one node each, and record what became of it.

use std::future::Future;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use splitbrain_checker::history::{Action, Outcome, ProcessId};
use tokio::sync::watch;
use tokio::time;

use super::{Latencies, Pace, Served};
use crate::history::Pen;
use crate::workload::{Placement, Thread};

/// How long a client rests after its node refused it or was not there. Without a rest a node that refuses in
/// microseconds would fill the history with fails.
const REST_MIN: Duration = Duration::from_millis(25);
/// Rests double up to this, so that a node that is back is noticed soon.
pub(super) const REST_MAX: Duration = Duration::from_millis(200);

/// What all clients of a run share.
pub struct Load {
    /// Where events go.
    pub pen: Pen,
    /// When to ask.
    pub pace: Pace,
    /// How long it took.
    pub latencies: Mutex<Latencies>,
    /// How much was ok so far.
    pub served: Served,
    /// The first malformed response, described in a sentence.
    pub malformed: OnceLock<String>,
    /// How many client threads there are: what a retired process's number grows by.
    pub concurrency: usize,
}

impl Load {
    /// The latencies so far.
    pub fn latencies(&self) -> MutexGuard<'_, Latencies> {
        self.latencies.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes an op into account that was ok.
    pub(super) fn took(&self, action: Action, turn: Turn, node: usize, invoked_ns: u64, completed_ns: u64) {
        let read_mode = turn.placement.read_mode;
        self.served.count(action, read_mode, node, invoked_ns);
        let read_mode = (action == Action::Read).then_some(read_mode);
        let from_ns = turn.due_ns.unwrap_or(invoked_ns);
        self.latencies()
            .record(read_mode, from_ns, invoked_ns, completed_ns);
    }
}

/// What a client does at its turn, by the kind of its ops.
pub trait Worker: Send {
    /// The node that it asks next, as an index into the run's nodes.
    fn node(&self) -> usize;

    /// Chooses an op, asks for it, and records what became of it.
    fn work(&mut self, load: &Load, turn: Turn) -> impl Future<Output = io::Result<Worked>> + Send;
}

/// Whose turn it is.
#[derive(Clone, Copy, Debug)]
pub struct Turn {
    /// The client's thread.
    pub thread: Thread,
    /// Its place.
    pub placement: Placement,
    /// The process that it is at present.
    pub process: ProcessId,
    /// When the op arrived in the open loop, from where its latency counts.
    pub due_ns: Option<u64>,
}

/// What became of a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Worked {
    /// How the op ended.
    pub outcome: Outcome,
    /// Whether the node refused or could not be reached: a rest before the next call is due.
    pub refused: bool,
    /// Whether the session is over. What a node promises to a session, it promises for its present life only, so
    /// the next op belongs to another process.
    pub session_over: bool,
}

/// One thread of load.
pub struct Client<W> {
    pub(super) thread: Thread,
    placement: Placement,
    process: ProcessId,
    pub(super) worker: W,
    pub(super) load: Arc<Load>,
    rest: Duration,
}

impl<W: Worker> Client<W> {
    /// A client that has asked nothing yet.
    pub fn new(thread: Thread, placement: Placement, worker: W, load: Arc<Load>) -> Self {
        Self {
            thread,
            placement,
            process: ProcessId(thread.0 as u64),
            worker,
            load,
            rest: REST_MIN,
        }
    }

    /// Asks until `stop` says true. An op that is open then is awaited, so that it gets its outcome. Returns the client, which
    /// may go on to read.
    ///
    /// # Errors
    /// If the history can no longer be written.
    pub async fn run(mut self, mut stop: watch::Receiver<bool>) -> io::Result<Self> {
        loop {
            let asked_at = time::Instant::now();
            let due_ns = tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => return Ok(self),
                due_ns = self.load.pace.next_due() => due_ns,
            };
            let turn = self.turn(due_ns);
            let worked = self.worker.work(&self.load, turn).await?;
            self.retire(worked);
            if worked.refused {
                // Whether the rest ends by itself or by the stop, the loop looks at the stop next.
                let _ = time::timeout(self.rest, stop.wait_for(|stop| *stop)).await;
                self.rest = (self.rest * 2).min(REST_MAX);
            } else {
                self.rest = REST_MIN;
                if let (true, Pace::Closed { reader_interval }) = (self.placement.reader, &self.load.pace) {
                    let next = asked_at + *reader_interval;
                    let _ = time::timeout_at(next, stop.wait_for(|stop| *stop)).await;
                }
            }
        }
    }

    /// The node that it asks next, as an index into the run's nodes.
    pub fn node(&self) -> usize {
        self.worker.node()
    }

    pub(super) fn turn(&self, due_ns: Option<u64>) -> Turn {
        Turn {
            thread: self.thread,
            placement: self.placement,
            process: self.process,
            due_ns,
        }
    }

    /// Makes the client another process where the present one may not go on.
    pub(super) fn retire(&mut self, worked: Worked) {
        if worked.outcome == Outcome::Info || worked.session_over {
            self.process.0 += self.load.concurrency as u64;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use splitbrain_checker::history::{Answer, Header, History, Op, read_native_file};

    use super::*;
    use crate::history::{Clock, Recorder};
    use crate::load::{Called, Caller, RegisterWorker};
    use crate::workload::{Mix, Request, Workload};

    /// Answers by a script, and asks the client to stop with its last line.
    struct Scripted {
        script: VecDeque<(Outcome, bool)>,
        stop: watch::Sender<bool>,
    }

    impl Caller for Scripted {
        fn node(&self) -> usize {
            0
        }

        async fn call(&mut self, request: &Request) -> Called {
            let (outcome, session_over) = self.script.pop_front().expect("a client that stopped in time");
            if self.script.is_empty() {
                self.stop.send_replace(true);
            }
            let is_ok_read = outcome == Outcome::Ok && request.action == Action::Read;
            let answer = Answer {
                observed: is_ok_read.then_some(None),
                ..Answer::default()
            };
            Called {
                outcome,
                answer,
                malformed: None,
                refused: false,
                session_over,
            }
        }
    }

    async fn play(script: &[(Outcome, bool)]) -> History {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("history.jsonl");
        let header = Header {
            nodes: vec!["n1".into()],
            read_modes: vec!["log".into()],
            ..Header::default()
        };
        let recorder = Recorder::create(&path, &header, None, Clock::start()).unwrap();
        let workload = Workload::named("register").unwrap();
        let load = Arc::new(Load {
            pen: recorder.pen(),
            pace: Pace::Closed {
                reader_interval: Duration::ZERO,
            },
            latencies: Mutex::new(Latencies::new(1)),
            served: Served::new(1, 1),
            malformed: OnceLock::new(),
            concurrency: 10,
        });
        let (stop, stopped) = watch::channel(false);
        let caller = Scripted {
            script: script.iter().copied().collect(),
            stop,
        };
        let generator = Arc::new(Mutex::new(workload.generator(&Mix::default(), 1)));
        let worker = RegisterWorker::new(caller, generator);
        let place = Placement {
            node: 0,
            read_mode: 0,
            reader: false,
        };
        Client::new(Thread(3), place, worker, load)
            .run(stopped)
            .await
            .unwrap();
        recorder.finish().unwrap();
        read_native_file(&path).unwrap().history
    }

    fn processes(history: &History) -> Vec<u64> {
        history.ops.iter().map(|op: &Op| op.process.0).collect()
    }

    #[tokio::test]
    async fn an_op_of_unknown_outcome_retires_its_process() {
        use Outcome::{Fail, Info, Ok};
        let history = play(&[
            (Ok, false),
            (Info, false),
            (Fail, false),
            (Info, true),
            (Ok, false),
        ])
        .await;
        assert_eq!(processes(&history), [3, 3, 13, 13, 23]);
    }

    #[tokio::test]
    async fn the_end_of_a_session_retires_its_process_whatever_the_outcome() {
        use Outcome::{Fail, Ok};
        let history = play(&[(Fail, true), (Ok, false), (Ok, true), (Ok, false)]).await;
        assert_eq!(processes(&history), [3, 13, 13, 23]);
    }

    #[tokio::test]
    async fn the_op_that_is_open_at_the_stop_gets_its_outcome() {
        let history = play(&[(Outcome::Ok, false)]).await;
        assert_eq!(history.ops.len(), 1);
        assert_eq!(history.ops[0].outcome, Outcome::Ok);
    }
}
