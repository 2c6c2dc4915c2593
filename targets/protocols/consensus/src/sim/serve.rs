//! The clients and the administrator of the simulated cluster.

use crate::sim::clients::{ClientOutcome, ClientRequest, Clients, Next};
use crate::sim::invariants::Violation;
use crate::sim::node::{Node, Process};
use crate::sim::random::StreamId;
use crate::sim::world::{AdminRequest, Event, Input, Simulated, World};
use crate::{Incarnation, NodeId, Refusal, StateMachine};

/// The minimum delay before a client retries after its node was down or rejected the request.
const RETRY_US: u64 = 20_000;
/// How often the administrator checks the membership of the healed cluster.
const ADMINISTER_US: u64 = 500_000;

/// A request in flight from a client to its node.
pub(super) struct InFlightRequest<M> {
    pub(super) node: NodeId,
    incarnation: Incarnation,
    seq: u64,
    request: ClientRequest<M>,
}

impl<P, S, C> World<'_, P, S, C>
where
    P: Simulated,
    S: StateMachine + Clone,
    C: Clients<P::ReadMode> + ?Sized,
{
    /// A thread invokes its next op.
    pub(super) fn invoke(&mut self, thread: usize) -> Result<(), Violation> {
        let Some(request) = self.clients.invoke(thread, self.now_us) else {
            self.schedule_next(thread, RETRY_US);
            return Ok(());
        };
        let state = &mut self.threads[thread];
        state.op += 1;
        state.waiting = true;
        let op = state.op;
        let node = self.node_of(thread);
        self.threads[thread].node = node;
        self.observations.on_request(thread, &request);
        let last_seen = self.clients.last_seen(thread);
        self.trace.line(
            self.now_us,
            format_args!("client {thread} asks {node} {request:?}"),
        );
        let admits = |process: &&mut Process<P, S>| last_seen.is_none_or(|seen| process.core.admits(seen));
        let Some(process) = self.node(node).process.as_mut().filter(admits) else {
            self.complete(thread, ClientOutcome::Refused(Refusal::Unavailable));
            return Ok(());
        };
        process.requests += 1;
        let seq = process.requests;
        process.pending.insert(seq, thread);
        self.queue.put(
            self.now_us + self.config.op_timeout_us,
            Event::TimeOut { thread, op },
        );
        let incarnation = self.node(node).incarnation;
        self.request(InFlightRequest {
            node,
            incarnation,
            seq,
            request,
        })
    }

    /// Delivers a request to its node. A paused node reads it from its socket when it resumes, even if the
    /// client has timed out by then.
    pub(super) fn request(&mut self, in_flight: InFlightRequest<P::ReadMode>) -> Result<(), Violation> {
        if let Some(until_us) = self.paused(in_flight.node) {
            self.queue.put(until_us, Event::Request(in_flight));
            return Ok(());
        }
        if self.node(in_flight.node).incarnation != in_flight.incarnation {
            return Ok(());
        }
        self.step(in_flight.node, Input::Request(in_flight.seq, in_flight.request))
    }

    /// The node for a thread's next request.
    fn node_of(&self, thread: usize) -> NodeId {
        self.nodes[self.clients.node(thread, self.nodes.len())].id
    }

    /// Completes a thread's operation, unless it has already timed out.
    pub(super) fn complete(&mut self, thread: usize, outcome: ClientOutcome) {
        let state = &mut self.threads[thread];
        if !state.waiting {
            return;
        }
        state.waiting = false;
        let mut think_us_max = self.config.think_us_max;
        if self.healed {
            // Cap the think time, so that every client can get its required responses within the liveness
            // phase.
            think_us_max = think_us_max.min(self.config.liveness_us / 8);
        }
        let mut pause_us = self.random.of(StreamId::ThinkTimes(thread)).next_u64() % (think_us_max + 1);
        match outcome {
            ClientOutcome::Result { term, .. } => {
                self.observations.on_response(thread, term);
                self.stats.responses += 1;
                state.responses_after_healing += u32::from(self.healed);
            }
            ClientOutcome::Refused(_) => pause_us += RETRY_US,
        }
        // A late response to a timed-out or rejected request must not complete the next operation.
        let node = self.threads[thread].node;
        if let Some(process) = &mut self.node(node).process {
            process.pending.retain(|_, waiting| *waiting != thread);
        }
        self.trace
            .line(self.now_us, format_args!("client {thread} gets {outcome:?}"));
        self.clients.complete(thread, self.now_us, outcome);
        self.schedule_next(thread, pause_us);
    }

    /// Schedules a thread's next invocation, with `pause_us` as the think time.
    fn schedule_next(&mut self, thread: usize, pause_us: u64) {
        let at_us = match self.clients.next(thread) {
            Next::AfterThinkTime => self.now_us + pause_us,
            Next::At(at_us) => at_us.max(self.now_us),
            Next::Never => return,
        };
        self.queue.put(at_us, Event::Invoke { thread });
    }

    /// Restores the full membership of the healed cluster.
    pub(super) fn restore_membership(&mut self) -> Result<(), Violation> {
        let all: Vec<NodeId> = (1..=self.config.total_nodes()).map(NodeId).collect();
        let (voters, observers) = all.split_at(self.config.nodes.into());
        let leader = self.current_leader();
        if let Some(leader) = leader
            && self.node(leader).process.as_ref().is_some_and(|process| {
                let members = process.core.members();
                members.voters != voters || members.observers != observers
            })
        {
            self.step(leader, Input::Admin(AdminRequest::ChangeMembers(all)))?;
        }
        self.queue.put(self.now_us + ADMINISTER_US, Event::Administer);
        Ok(())
    }

    /// The node that leads the latest term, if any.
    pub(super) fn current_leader(&self) -> Option<NodeId> {
        let status = |node: &Node<P, S>| node.process.as_ref().map(|process| process.core.status());
        let leading = self.nodes.iter().filter_map(|node| {
            let status = status(node)?;
            (status.leader == Some(node.id)).then_some((status.term, node.id))
        });
        leading.max().map(|(_, id)| id)
    }

    /// Whether a thread meets the liveness condition.
    pub(super) fn is_served(&self, thread: usize) -> bool {
        let answers = self.threads[thread].responses_after_healing;
        self.clients.is_served(thread, answers)
    }

    /// Describes a liveness failure: how many clients were not served after healing, and each node's status.
    pub(super) fn describe_liveness_failure(&self) -> String {
        let all = self.threads.len();
        let waiting = (0..all).filter(|thread| !self.is_served(*thread)).count();
        let seconds = self.config.liveness_us / 1_000_000;
        let summary = |node: &Node<P, S>| match node.process.as_ref().map(|process| process.core.status()) {
            Some(status) => format!(
                "{} is a {} in {} {}, and has applied up to {}",
                node.id,
                status.role.name(),
                P::TERMINOLOGY.term,
                status.term,
                status.applied.0
            ),
            None => format!("{} is down", node.id),
        };
        let nodes: Vec<_> = self.nodes.iter().map(summary).collect();
        format!(
            "{seconds} s after healing {waiting} of {all} clients are still without {}: {}",
            self.clients.needs(),
            nodes.join("; ")
        )
    }
}
