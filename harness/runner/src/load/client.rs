//! A client: a closed or open loop that invokes operations at one node and records them.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use splitbrain_check::OpKind;
use splitbrain_checker::history::{Outcome, ProcessId};
use splitbrain_drivers::Completion;
use splitbrain_nemesis::node::Node;
use splitbrain_service::wire::ErrorCode;
use tokio::sync::watch;
use tokio::time;

use super::errors::Request;
use super::response::{interpret, perform};
use super::service::{Attempt, LateResponse, Operation};
use super::session::Exchanged;
use super::{Load, NodeSession, Pace};
use crate::failure::Failure;
use crate::history::{Event, Response};
use crate::recording::Cause;
use crate::workload::ops::{Effect, Mark, Op};
use crate::workload::{Placement, Thread};

/// How long a client pauses after its node rejected it or was unreachable. Without a pause, a node that rejects requests in
/// microseconds would fill the history with failures.
const PAUSE_MIN: Duration = Duration::from_millis(25);
/// Pauses double up to this, so that a recovered node is noticed soon.
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// The interval between the requests of a throttled client.
const THROTTLED_INTERVAL: Duration = Duration::from_millis(100);

/// What became of an invocation.
pub(super) struct Invoked {
    pub(super) response: Response,
    /// Whether the node rejected the request or was unreachable.
    refused: bool,
    /// Whether the same process invokes its next operation at once.
    continues: bool,
}

/// One thread of load.
pub struct Client {
    pub(super) thread: Thread,
    pub(super) load: Arc<Load>,
    pub(super) placement: Placement,
    process: ProcessId,
    pub(super) session: NodeSession,
    /// Whether its last request got no response.
    pub(super) is_unanswered: bool,
}

impl Client {
    /// A client that has invoked nothing yet.
    #[must_use]
    pub fn new(thread: Thread, placement: Placement, session: NodeSession, load: Arc<Load>) -> Self {
        Self {
            thread,
            load,
            placement,
            process: ProcessId(thread.0 as u64),
            session,
            is_unanswered: false,
        }
    }

    /// Invokes operations until `stop` is true. An operation in progress then is awaited, so that it gets its outcome. Returns
    /// the client, for the final reads.
    ///
    /// # Errors
    /// If the history can no longer be written, or the generator has failed.
    pub async fn run(mut self, mut stop: watch::Receiver<bool>) -> io::Result<Self> {
        let mut pause = PAUSE_MIN;
        stop.mark_changed();
        loop {
            let (mut due_ns, mut resume_at) = (None, None);
            match &self.load.pace {
                Pace::Closed { .. } if is_stopped(&mut stop) => return Ok(self),
                Pace::Closed { reader_interval } => {
                    let is_throttled = self.load.service.is_throttled.load(Ordering::Relaxed);
                    let interval = self.placement.reader.then_some(*reader_interval);
                    let interval = interval.max(is_throttled.then_some(THROTTLED_INTERVAL));
                    resume_at = interval.map(|interval| time::Instant::now() + interval);
                }
                open @ Pace::Open(_) => tokio::select! {
                    biased;
                    _ = stop.wait_for(|stop| *stop) => return Ok(self),
                    due = open.next_due(self.load.flood_rate()) => due_ns = due,
                },
            }
            let refused = loop {
                // A server that has not joined yet may serve an empty cluster of its own.
                while self
                    .load
                    .view
                    .get()
                    .is_some_and(|view| view.is_outside(self.node()))
                {
                    due_ns = None;
                    if time::timeout(PAUSE_MIN, stop.wait_for(|stop| *stop))
                        .await
                        .is_ok()
                    {
                        return Ok(self);
                    }
                }
                let is_reader = self.placement.reader
                    || [self.node(), self.session.server()]
                        .iter()
                        .any(|node| self.load.is_avoided(*node));
                let op = self.load.generator().next(self.thread, is_reader);
                if self.session.omits(&op) {
                    continue;
                }
                let op = self.retry_of_refused_key(&op).unwrap_or(op);
                let invoked = self.invoke(&op, due_ns.take()).await?;
                if !invoked.continues {
                    break invoked.refused;
                }
            };
            if refused {
                resume_at = Some(time::Instant::now() + pause);
                pause = (pause * 2).min(PAUSE_MAX);
            } else {
                pause = PAUSE_MIN;
            }
            if let Some(at) = resume_at
                && time::timeout_at(at, stop.wait_for(|stop| *stop)).await.is_ok()
            {
                return Ok(self);
            }
        }
    }

    /// The node that its next request goes to, as an index into the run's nodes.
    pub(crate) fn node(&self) -> usize {
        self.session.node()
    }

    /// Whether its node responds to this operation, but only with refusals that its role allows.
    pub(super) fn is_at_standby(&self, op: &Op) -> bool {
        let role = self.load.view.get().and_then(|view| view.is_leader(self.node()));
        !self.is_unanswered
            && self
                .load
                .service
                .is_standby(self.node(), role, Some(self.operation(op)))
    }

    fn operation(&self, op: &Op) -> Operation {
        Operation {
            name: op.f,
            read_mode: (op.effect == Effect::Reads).then_some(self.placement.read_mode),
        }
    }

    /// The same request for a key that its node has stopped serving, if one is due.
    fn retry_of_refused_key(&self, op: &Op) -> Option<Op> {
        let (mut request, now_ns) = (op.as_register()?, self.load.pen.clock().now_ns());
        request.key.0 = self
            .load
            .service
            .key_to_retry(self.node(), self.operation(op), now_ns)?;
        Some(Op::register(request))
    }

    /// Sends the request of an operation, and records its error.
    async fn exchange(&mut self, op: &Op, invoked_ns: u64) -> Exchanged {
        let (load, node, operation) = (Arc::clone(&self.load), self.node(), self.operation(op));
        let factor = if op.effect == Effect::Reads {
            load.read_timeouts()
        } else {
            1
        };
        let timeout = self.session.timeout().saturating_mul(factor);
        let longer = load.service.probe_timeout(node, operation, invoked_ns);
        let exchanged = self
            .session
            .call_within(op, timeout.max(longer.unwrap_or_default()))
            .await;
        let duration = Duration::from_nanos(load.pen.clock().now_ns().saturating_sub(invoked_ns));
        let completion = &exchanged.completion;
        if longer.is_some() && duration > timeout && cause(op, completion).is_none() {
            let phrase = format!("a success after {:.1} s", duration.as_secs_f64());
            load.service.record_late(
                node,
                operation,
                invoked_ns,
                LateResponse {
                    phrase,
                    is_success: true,
                },
            );
        } else {
            self.account_for(op, (node, invoked_ns, duration), completion);
        }
        self.is_unanswered = super::final_reads::is_unanswered(completion.error);
        exchanged
    }

    /// Records the error of a request, and whether its node served it.
    fn account_for(
        &mut self,
        op: &Op,
        (node, invoked_ns, duration): (usize, u64, Duration),
        completion: &Completion,
    ) {
        let load = &*self.load;
        let operation = self.operation(op);
        load.service.record(&Attempt {
            node,
            operation,
            key: op.as_register().map(|request| request.key.0),
            invoked_ns,
            duration,
            is_leader: load.view.get().and_then(|view| view.is_leader(node)),
            receiver: self.session.receiver(node),
            error: cause(op, completion).map(|cause| (completion.text.as_str(), cause)),
        });
        if !completion.text.is_empty() {
            load.errors.count(&completion.text);
        }
        if completion.error.is_none_or(is_result) {
            return;
        }
        if completion.is_too_large() {
            load.errors
                .oversized
                .get_or_init(|| format!("`{}` failed: {}", op.f, completion.text));
        }
        let request = Request {
            process: self.process.0,
            invoked_ns,
            f: op.f,
            is_update: op.effect != Effect::Reads,
            key: match op.mark {
                Some(Mark::Of(key)) => Some(key),
                _ => op.as_register().map(|request| request.key.0),
            },
            node: self.session.receiver(node).map(|node| load.nodes[node].clone()),
        };
        load.errors
            .report(&request, load.pen.clock().now_ns(), completion);
        // A response that never arrives must not keep the history open.
        let (load, op) = (Arc::downgrade(&self.load), op.clone());
        self.session.on_late_response(move |late| {
            if let Some(load) = load.upgrade() {
                load.report_late(&request, node, (operation, &op), late);
            }
        });
    }

    /// Records a response that ends the run: a finding, unless the client program has failed.
    fn report_malformed(
        &self,
        op: &Op,
        (node, time_ns): (usize, u64),
        problem: &str,
        failure: Option<String>,
    ) {
        let (load, node) = (
            &*self.load,
            &self.load.nodes[self.session.receiver(node).unwrap_or(node)],
        );
        match failure {
            None => load.report_corrupt((node, op.f), time_ns, "response", problem),
            Some(text) => load.report_client_failure((node, op.f), &text),
        }
    }

    /// Invokes and records one operation. In an open loop, it has waited for this client since `due_ns`.
    pub(super) async fn invoke(&mut self, op: &Op, due_ns: Option<u64>) -> io::Result<Invoked> {
        // The operation may be the placeholder of a generator that has failed.
        if op.is_local()
            && let Some(error) = self.load.generator().error()
        {
            return Err(io::Error::other(Failure::host(error)));
        }
        let (load, node, read_mode) = (Arc::clone(&self.load), self.node(), self.placement.read_mode);
        let event = Event {
            process: self.process,
            op,
            node,
            read_mode,
            response: None,
        };
        let invoked_ns = load.pen.record(&event)?;
        if let Some(request) = op.as_register() {
            load.note_invocation(request, invoked_ns);
        }
        let exchanged = match op.is_local() {
            true => {
                let duration = load.generator().takes(op);
                time::sleep(duration).await;
                None
            }
            false => Some(self.exchange(op, invoked_ns).await),
        };
        let (refused, session_over) = exchanged
            .as_ref()
            .map_or((false, false), |it| (it.refused, it.session_over));
        let completion = exchanged.as_ref().map(|it| &it.completion);
        let failure = completion
            .filter(|it| it.is_client_failure())
            .map(|it| it.text.clone());
        let mut generator = load.generator();
        let (mut response, malformed) = match exchanged {
            None => (perform(&mut **generator, self.thread, op), None),
            Some(exchanged) => interpret(
                &mut **generator,
                (self.thread, op),
                exchanged.completion,
                load.nodes.len(),
            ),
        };
        if response.outcome == Outcome::Info {
            generator.note_indeterminate(op);
        }
        let goes_on = generator.goes_on(self.thread);
        drop(generator);
        response.answer.version = self.session.note_version(response.answer.version);
        let completed_ns = load.pen.record(&event.completed(&response))?;
        if let Some(problem) = malformed {
            self.report_malformed(op, (node, completed_ns), &problem, failure);
        }
        if let Some(request) = op.as_register() {
            load.note_completion(request, &response, read_mode, invoked_ns..completed_ns);
            load.convergence
                .get()
                .inspect(|it| it.record(request, node, invoked_ns..completed_ns, &response));
        }
        if response.outcome == Outcome::Ok && !op.is_local() {
            load.served.count(op.kind(), read_mode, node, invoked_ns);
            // A trigger that waits for the other nodes must not count a write that was routed to the faulty one.
            // The session itself may have moved to another node since.
            let receiver = self.session.receiver(node);
            if let Some(events) = load.events.get().filter(|_| op.effect != Effect::Reads) {
                if let Some(receiver) = receiver {
                    events.count_update(Node(receiver as u16 + 1));
                }
                if !load.is_avoided(receiver.unwrap_or(node)) {
                    events.acknowledged(Node(node as u16 + 1));
                }
            }
            let read_mode = (op.kind() == OpKind::Read).then_some(read_mode);
            load.latencies()
                .record(read_mode, due_ns.unwrap_or(invoked_ns), invoked_ns, completed_ns);
        }
        // An operation of unknown outcome may still take effect, so its process cannot invoke another.
        let is_retired = response.outcome == Outcome::Info || session_over;
        if is_retired {
            self.process.0 += load.concurrency as u64;
        }
        Ok(Invoked {
            response,
            refused,
            continues: goes_on && !is_retired,
        })
    }
}

/// A failed comparison is an ordinary result.
fn is_result(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::PRECONDITION_FAILED | ErrorCode::KEY_DOES_NOT_EXIST
    )
}

/// Why the node did not serve a request, unless it did.
fn cause(op: &Op, completion: &Completion) -> Option<Cause> {
    match completion
        .error
        .filter(|code| !is_result(*code) && !completion.is_too_large())?
    {
        // Some drivers report a compare-and-set that lost a race as an abort.
        ErrorCode::ABORT if completion.reply.is_some() && op.kind() == OpKind::Cas => None,
        ErrorCode::TXN_CONFLICT => Some(Cause::Conflict),
        ErrorCode::TIMEOUT => Some(Cause::Timeout),
        code if completion.reply.is_some() && code.is_definite() => Some(Cause::Rejection),
        _ => Some(Cause::Unknown),
    }
}

/// Reads the channel only after a change, because that takes a lock that all clients share.
fn is_stopped(stop: &mut watch::Receiver<bool>) -> bool {
    stop.has_changed()
        .map_or(true, |has_changed| has_changed && *stop.borrow_and_update())
}

#[cfg(test)]
mod tests {
    use splitbrain_drivers::SharedDriver;
    use std::collections::VecDeque;
    use std::sync::Mutex;

    use splitbrain_checker::history::{Header, History, read_native_file};
    use splitbrain_drivers::wire::{ErrorCode, ReplyBody};
    use splitbrain_drivers::{
        Call, Completion, Connection, Driver, Endpoint, NodeId, NodeStatus, StatusError, Version, async_trait,
    };

    use super::*;
    use crate::history::{Clock, Encoding, Recorder};
    use crate::load::SessionSetup;
    use crate::workload::{Mix, Register, Weights};

    /// Completes writes with these outcomes, each keeping the connection or not. It stops the client with the last one.
    struct Script(Mutex<VecDeque<(Outcome, bool)>>, watch::Sender<bool>);

    struct Scripted(&'static Script, bool);

    #[async_trait]
    impl Driver for &'static Script {
        fn name(&self) -> &'static str {
            "script"
        }

        async fn connect(&self, _: Endpoint, _: &str) -> io::Result<Box<dyn Connection>> {
            Ok(Box::new(Scripted(self, true)))
        }

        async fn status(&self, _: Endpoint) -> Result<NodeStatus, StatusError> {
            unreachable!("clients do not ask for the status")
        }
    }

    #[async_trait]
    impl Connection for Scripted {
        async fn call(&mut self, call: &Call<'_>) -> Completion {
            let mut script = self.0.0.lock().unwrap();
            let outcome;
            (outcome, self.1) = script.pop_front().expect("the client stops in time");
            self.0.1.send_replace(script.is_empty());
            match outcome {
                Outcome::Ok => call.respond(ReplyBody::WriteOk { version: Version(1) }),
                Outcome::Fail => call.error(ErrorCode::ABORT, "aborted"),
                Outcome::Info => call.error(ErrorCode::TIMEOUT, "timed out"),
            }
        }

        fn is_usable(&self) -> bool {
            self.1
        }
    }

    async fn play(script: &[(Outcome, bool)]) -> History {
        let file = tempfile::NamedTempFile::new().unwrap();
        let header = Header {
            nodes: vec!["n1".into()],
            read_modes: vec!["log".into()],
            ..Header::default()
        };
        let recorder =
            Recorder::create(file.path(), &header, Encoding::Native(None), Clock::start()).unwrap();
        let mix = Mix {
            weights: Weights {
                read: 0,
                write: 1,
                cas: 0,
            },
            ..Mix::default()
        };
        let pace = Pace::Closed {
            reader_interval: Duration::ZERO,
        };
        let load = Load::new(
            Box::new(Register::new(mix, 1)),
            recorder.pen(),
            pace,
            header.nodes,
            1,
            10,
        );
        let (stop, stopped) = watch::channel(false);
        let script: &Script = Box::leak(Box::new(Script(
            Mutex::new(script.iter().copied().collect()),
            stop,
        )));
        let session = NodeSession::new(SessionSetup {
            client: "c3".into(),
            nodes: vec![(NodeId(1), ([127, 0, 0, 1], 0).into())],
            first: 0,
            movement: None,
            read_mode: "log".into(),
            timeout: Duration::ZERO,
            driver: SharedDriver::Owned(Arc::new(script)),
            has_sessions: false,
            has_versions: true,
            greeting: None,
        });
        let place = Placement {
            node: 0,
            read_mode: 0,
            reader: false,
        };
        let client = Client::new(Thread(3), place, session, Arc::new(load));
        client.run(stopped).await.unwrap();
        recorder.finish().unwrap();
        read_native_file(file.path()).unwrap().history
    }

    #[tokio::test]
    async fn an_unknown_outcome_or_a_lost_connection_retires_the_process() {
        use Outcome::{Fail, Info, Ok};
        let script = [
            (Ok, true),
            (Info, true),
            (Fail, true),
            (Info, false),
            (Fail, false),
            (Ok, false),
            (Ok, true),
        ];
        let ops = play(&script).await.ops;
        let processes: Vec<u64> = ops.iter().map(|op| op.process.0).collect();
        assert_eq!(processes, [3, 3, 13, 13, 23, 33, 43]);
        // This includes the operation that was in progress at the stop.
        assert!(
            ops.iter()
                .map(|op| op.outcome)
                .eq(script.map(|(outcome, _)| outcome))
        );
    }
}
