//! The state that all clients of a run share: the generator, the history, and the record of errors and service.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use splitbrain_drivers::Completion;
use splitbrain_nemesis::events::Events;
use splitbrain_nemesis::node::Node;
use splitbrain_reports::assessment::Finding;

use super::convergence::Convergence;
use super::errors::{Errors, Request};
use super::response::interpret;
use super::service::{LateResponse, Operation, Service};
use super::{Latencies, Pace, Served};
use crate::cluster::nodes::Cluster;
use crate::cluster::view::View;
use crate::history::{Pen, Response};
use crate::recording::{Journal, Pending};
use crate::workload::ops::{Op, OpGenerator};
use crate::workload::{self, Doubts, Thread};

/// What all clients of a run share.
pub struct Load {
    generator: Mutex<Box<dyn OpGenerator>>,
    /// A second generator, which decodes late responses so that they do not influence the load.
    pub(super) late_decoder: OnceLock<Mutex<Box<dyn OpGenerator>>>,
    latencies: Mutex<Latencies>,
    pub(super) nodes: Vec<String>,
    /// The number of clients, by which the number of a retired process grows.
    pub(super) concurrency: usize,
    /// Where events go.
    pub pen: Pen,
    /// When to invoke operations.
    pub pace: Pace,
    /// The counts of ok operations.
    pub served: Served,
    /// One more than the highest key of a register that has been used.
    pub(super) next_key: AtomicU64,
    /// The first malformed response, described in a sentence.
    pub malformed: OnceLock<String>,
    pub(crate) errors: Errors,
    pub(crate) service: Service,
    /// Where acknowledgements are reported to triggers.
    pub(crate) events: OnceLock<Events>,
    pub(super) flood_rate: OnceLock<Option<u32>>,
    pub(super) convergence: OnceLock<Convergence>,
    /// Whether each read mode claims linearizability, and the recent updates of registers.
    pub(super) doubts: OnceLock<(Vec<bool>, Mutex<Doubts>)>,
    /// When the latest operation was invoked that missed a write and reported no term.
    pub(crate) last_miss_ns: AtomicU64,
    /// The faults, if writes avoid their nodes.
    pub(crate) avoided: OnceLock<Arc<Journal>>,
    /// The roles of the nodes, and which of them are in the cluster.
    pub(super) view: OnceLock<Arc<View>>,
}

impl Load {
    /// The load of `concurrency` clients on these nodes, with so many read modes.
    #[must_use]
    pub fn new(
        mut generator: Box<dyn OpGenerator>,
        pen: Pen,
        pace: Pace,
        nodes: Vec<String>,
        read_modes: usize,
        concurrency: usize,
    ) -> Self {
        generator.divide_history();
        Self {
            generator: Mutex::new(generator),
            late_decoder: OnceLock::new(),
            latencies: Mutex::new(Latencies::new(read_modes)),
            served: Served::new(read_modes, nodes.len()),
            next_key: AtomicU64::new(0),
            malformed: OnceLock::new(),
            errors: Errors::default(),
            service: Service::new(nodes.len()),
            events: OnceLock::new(),
            flood_rate: OnceLock::new(),
            convergence: OnceLock::new(),
            doubts: OnceLock::new(),
            last_miss_ns: AtomicU64::new(0),
            avoided: OnceLock::new(),
            view: OnceLock::new(),
            nodes,
            concurrency,
            pen,
            pace,
        }
    }

    /// Records the invocation of an operation on a register.
    pub(super) fn note_invocation(&self, request: workload::Request, time_ns: u64) {
        self.next_key.fetch_max(request.key.0 + 1, Ordering::Relaxed);
        if let Some((_, doubts)) = self.doubts.get() {
            doubts
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .invoked(request, time_ns);
        }
    }

    /// Records its completion, and preserves its key if it missed a write. A weaker read mode may do that at any time.
    pub(super) fn note_completion(
        &self,
        request: workload::Request,
        response: &Response,
        read_mode: usize,
        period_ns: Range<u64>,
    ) {
        let (outcome, observed) = (response.outcome, response.answer.observed);
        let completion = &workload::Completion {
            request,
            outcome,
            observed,
        };
        let Some((is_linearizable, doubts)) = self.doubts.get() else {
            return;
        };
        let has_missed = doubts.lock().unwrap_or_else(PoisonError::into_inner).completed(
            completion,
            period_ns.start,
            period_ns.end,
        );
        if has_missed && is_linearizable[read_mode] {
            self.generator().preserve(request.key);
            let has_term = response.answer.term.is_some_and(|term| term > 0);
            self.last_miss_ns
                .fetch_max(if has_term { 0 } else { period_ns.start }, Ordering::Relaxed);
        }
    }

    /// The value of `--flood-rate`, if it applies now.
    pub(super) fn flood_rate(&self) -> Option<f64> {
        let rate = (*self.flood_rate.get()?)?;
        self.events.get()?.needs_writes().then_some(rate.into())
    }

    /// Whether writes must avoid this node now. That applies to all nodes while a fault is being injected, because its targets are
    /// not known yet, and a forwarded write could reach them.
    pub(super) fn is_avoided(&self, node: usize) -> bool {
        self.avoided.get().is_some_and(|faults| {
            self.events.get().is_some_and(Events::is_injecting) || faults.targets(&self.nodes[node])
        })
    }

    /// Records a response that cannot be decoded, which ends the run. `what` is the response or the late response.
    pub(super) fn report_corrupt(&self, (node, f): (&str, &str), time_ns: u64, what: &str, problem: &str) {
        let mut finding = Finding::corrupt_response(format!("{node}'s {what} to `{f}` {problem}"));
        (finding.node, finding.time_ns) = (Some(node.to_owned()), Some(time_ns));
        finding.operation = Some(f.to_owned());
        let first = self.errors.corrupt_response.get_or_init(|| finding);
        self.malformed.get_or_init(|| first.summary.clone());
    }

    /// Records the failure of a client program, which ends the run with an error.
    pub(super) fn report_client_failure(&self, (node, f): (&str, &str), text: &str) {
        let sentence = format!("`{f}` at {node} failed: {text}");
        self.malformed.get_or_init(|| sentence.clone());
        self.errors.client_failure.get_or_init(|| sentence);
    }

    /// Records the response to a request that had timed out at a client of `node`.
    pub(super) fn report_late(
        &self,
        request: &Request,
        node: usize,
        (operation, op): (Operation, &Op),
        late: Completion,
    ) {
        let now_ns = self.pen.clock().now_ns();
        let response = LateResponse {
            phrase: self.errors.report_late(request, now_ns, &late),
            is_success: late.error.is_none(),
        };
        self.service
            .record_late(node, operation, request.invoked_ns, response);
        let node = request.node.as_ref().unwrap_or(&self.nodes[node]);
        if late.is_client_failure() {
            let text = format!(
                "the client program's late response is invalid: {}; correct the program",
                late.text
            );
            self.report_client_failure((node, request.f), &text);
        } else if let Some(problem) = self.late_problem(op, late) {
            self.report_corrupt((node, request.f), now_ns, "late response", &problem);
        }
    }

    /// What is wrong with a late response, in the words of [`interpret`].
    fn late_problem(&self, op: &Op, late: Completion) -> Option<String> {
        if late.is_unreadable {
            return Some(format!("cannot be parsed: {}", late.text));
        }
        // A driver that translates another protocol delivers no ID and no result.
        late.reply.as_ref()?.in_reply_to?;
        let mut decoder = self
            .late_decoder
            .get()?
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        interpret(&mut **decoder, (Thread(0), op), late, self.nodes.len()).1
    }

    /// What the members have not served since `cutoff_ns`: those with corrupted files, which may refuse to serve, and the others.
    pub(crate) fn unserved(
        &self,
        cluster: &Cluster,
        view: &View,
        cutoff_ns: u64,
    ) -> (Vec<Pending>, Vec<Pending>) {
        let roles = Vec::from_iter((0..self.nodes.len()).map(|node| view.is_leader(node)));
        let pending = self.service.pending(&roles, cutoff_ns).into_iter();
        pending
            .filter(|it| !view.is_outside(it.node))
            .partition(|it| cluster.is_corrupted(Node(it.node as u16 + 1)))
    }

    /// The generator.
    pub fn generator(&self) -> MutexGuard<'_, Box<dyn OpGenerator>> {
        self.generator.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The latencies so far.
    pub fn latencies(&self) -> MutexGuard<'_, Latencies> {
        self.latencies.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
