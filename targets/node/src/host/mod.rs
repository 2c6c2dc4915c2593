//! The one task that owns the core and the state machine.
//!
//! Where each obligation of the contract is met:
//! 1. clock: [`Host::run`] first takes what has arrived, and [`Host::turn`] then reads the clock and ticks;
//! 2. ready: [`Host::turn`] takes and executes one `ready` after each batch of inputs;
//! 3. order: records go to the one log thread in the order of their position, and [`Host::persisted`] releases
//!    held messages only up to the position that the thread reports;
//! 4. persisted: [`Host::persisted`] alone notifies the core, after that report;
//! 5. effects: `effects` executes them in order.
//!
//! Within a batch, peer messages are processed before client requests (they are concurrent, so any order is correct).
//! Only peers and time change a core's role and term, so a read that is served immediately reports exactly the role and
//! term in which it was served.

mod effects;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use splitbrain_consensus::{
    CatchUp, Incarnation, NodeId, Outgoing, Protocol, Ready, RequestId, Role, Status, Traitor, Version,
};
use splitbrain_service::wire::{Digest, Era, ErrorCode, ReplyBody, Served};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep_until;
use tokio_util::sync::CancellationToken;

use crate::byzantine::ByzantineMode;
use crate::clients::{ClientRequest, Outbox};
use crate::clock::ShellClock;
use crate::peers::{Frame, Outbound};
use crate::pending::Pending;
use crate::protocols::Hosted;
use crate::serve::NodeError;
use crate::services::{Requester, Service, Timers};
use crate::wal::{Batch, Progress, Writer};

/// The maximum number of inputs per turn: enough to amortize the cost of a turn, and few enough to keep its
/// clock reading current.
const MAX_BATCH: usize = 1024;
/// How many batches may wait for the disk before the node stops taking inputs.
const MAX_UNPERSISTED: u64 = 1024;

/// An external input to the core.
pub(crate) enum Input {
    Peer {
        from: NodeId,
        frame: Frame,
    },
    Client {
        requester: Requester,
        request: ClientRequest,
    },
    ClientGone(Arc<Outbox>),
}

/// A core with its state machine, its log, its clock and its clients.
pub(crate) struct Host<P: Protocol, S> {
    me: NodeId,
    incarnation: Incarnation,
    core: P,
    state: S,
    timers: Timers,
    /// The core's applied version when the state machine had last executed all effects.
    executed: Version,
    pending: Pending,
    clock: ShellClock,
    byzantine: ByzantineMode,
    /// The state of message forging in Byzantine mode.
    traitor: Traitor<P::Message>,
    peers: Outbound,
    wal: Writer<P::Record>,
    progress: watch::Receiver<Progress>,
    /// Messages that wait for their position to be persisted, in order.
    held: VecDeque<(u64, Vec<Outgoing<P::Message>>)>,
    /// The position of the last batch given to the log.
    submitted: u64,
    /// The position up to which the log has reported.
    persisted: u64,
    /// The core's status when it was last logged.
    logged_status: Option<(Role, u64, Option<NodeId>)>,
    /// Publishes the applied version to the watchers of the state machine.
    applied: watch::Sender<Version>,
    /// Whether responses omit digests, and report every term as 0.
    pub(crate) is_plain: bool,
}

impl<P: Hosted, S: Service<P>> Host<P, S> {
    pub(crate) fn new(
        me: NodeId,
        incarnation: Incarnation,
        core: P,
        (clock, byzantine): (ShellClock, ByzantineMode),
        peers: Outbound,
        (wal, progress): (Writer<P::Record>, watch::Receiver<Progress>),
        state: S,
    ) -> Self {
        Self {
            me,
            incarnation,
            core,
            state,
            timers: Timers::default(),
            executed: Version(0),
            pending: Pending::default(),
            clock,
            byzantine,
            traitor: Traitor::new(incarnation.0 << 16 | u64::from(me.0)),
            peers,
            wal,
            progress,
            held: VecDeque::new(),
            submitted: 0,
            persisted: 0,
            logged_status: None,
            applied: watch::Sender::new(Version(0)),
            is_plain: false,
        }
    }

    /// A receiver of the highest applied version.
    pub(crate) fn applied(&self) -> watch::Receiver<Version> {
        self.applied.subscribe()
    }

    /// Executes the core's initial effects, which restore the state machine.
    ///
    /// # Errors
    /// If the persisted snapshot cannot be restored.
    pub(crate) fn begin(&mut self) -> Result<(), NodeError> {
        self.execute(Instant::now())
    }

    /// Runs until `stop`, or until a fatal error.
    ///
    /// # Errors
    /// If the log cannot be written, or a snapshot cannot be restored.
    pub(crate) async fn run(
        mut self,
        mut inputs: mpsc::Receiver<Input>,
        stop: CancellationToken,
    ) -> Result<(), NodeError> {
        let mut batch = Vec::with_capacity(MAX_BATCH);
        let timer = sleep_until(self.deadline().into());
        tokio::pin!(timer);
        loop {
            let disk_keeps_up = self.submitted - self.persisted < MAX_UNPERSISTED;
            tokio::select! {
                biased;
                () = stop.cancelled() => return Ok(()),
                changed = self.progress.changed() => changed.map_err(|_| NodeError::LogThreadExited)?,
                count = inputs.recv_many(&mut batch, MAX_BATCH), if disk_keeps_up => {
                    assert!(count > 0, "the listeners live as long as the host");
                }
                // The clock changed, so the deadline must be computed again.
                () = self.clock.adjusted() => {}
                () = &mut timer => {}
            }
            while disk_keeps_up && batch.len() < MAX_BATCH {
                let Ok(input) = inputs.try_recv() else { break };
                batch.push(input);
            }
            self.turn(&mut batch)?;
            let deadline = self.deadline().into();
            if timer.deadline() != deadline {
                timer.as_mut().reset(deadline);
            }
        }
    }

    fn deadline(&self) -> Instant {
        let mut deadline = self.core.deadline();
        if S::HAS_TIMERS && self.core.status().role == Role::Leader {
            deadline = deadline.min(self.timers.next_check());
        }
        let deadline = self.clock.instant_of(deadline);
        self.pending
            .next_expiry()
            .map_or(deadline, |expiry| expiry.min(deadline))
    }

    /// Proposes the timer commands that are due by this node's clock, if it is the leader.
    fn propose_due(&mut self, now: Instant) {
        let clock = self.clock.now();
        if self.core.status().role != Role::Leader {
            self.timers.stop();
        } else if clock >= self.timers.next_check() {
            for command in self.timers.due(self.state.timers(), clock) {
                if let Some(id) = self.open(Requester::Internal, now) {
                    self.core.propose(id, command);
                }
            }
        }
    }

    /// Processes one batch of inputs, all of which were received before the clock is read here.
    fn turn(&mut self, batch: &mut Vec<Input>) -> Result<(), NodeError> {
        let now = Instant::now();
        self.core.tick(self.clock.now());
        self.persisted(now)?;
        let mut requests = Vec::new();
        for input in batch.drain(..) {
            match input {
                Input::Peer { from, frame } => match frame.decode() {
                    Ok(message) => self.core.receive(from, message),
                    Err(error) => {
                        tracing::warn!(%from, "dropped a malformed message: {error}; run the same system and version on all nodes");
                    }
                },
                Input::Client { requester, request } => requests.push((requester, request)),
                Input::ClientGone(outbox) => {
                    requests.retain(|(requester, _): &(Requester, _)| !requester.is_at(&outbox));
                    self.pending.forget(&outbox);
                }
            }
        }
        for (requester, request) in requests {
            self.request(requester, request, now);
        }
        if S::HAS_TIMERS {
            self.propose_due(now);
        }
        self.execute(now)?;
        while let Some(requester) = self.pending.expire(now) {
            let body = ReplyBody::error(ErrorCode::TIMEOUT, "the request timed out");
            requester.reply(self.me, self.served(), body);
        }
        Ok(())
    }

    /// Handles the log's progress: releases the messages that waited for it, and notifies the core.
    fn persisted(&mut self, now: Instant) -> Result<(), NodeError> {
        let position = match &*self.progress.borrow_and_update() {
            Progress::Persisted(position) => *position,
            Progress::Failed(error) => return Err(NodeError::Log(Arc::clone(error))),
        };
        if position > self.persisted {
            self.persisted = position;
            let released = self.held.partition_point(|(until, _)| *until <= position);
            for (_, messages) in self.held.drain(..released).collect::<Vec<_>>() {
                self.send(messages, now);
            }
            self.core.persisted(position);
        }
        Ok(())
    }

    fn request(&mut self, requester: Requester, request: ClientRequest, now: Instant) {
        let command = match request {
            ClientRequest::Connect { last_seen } => {
                let body = if self.core.admits(last_seen) {
                    ReplyBody::ConnectOk
                } else {
                    let text = "this node is behind the client's session, or is not currently serving";
                    ReplyBody::error(ErrorCode::TEMPORARILY_UNAVAILABLE, text)
                };
                return requester.reply(self.me, self.served(), body);
            }
            ClientRequest::Read { query, mode } => {
                let mode = mode.map_or(Some(P::DEFAULT_READ_MODE), |name| P::read_mode(&name));
                let mode = mode.expect("services request only read modes of their protocol");
                if let Some(id) = self.open(requester, now) {
                    self.core.read(id, mode, query);
                }
                return;
            }
            ClientRequest::LocalQuery(query) => {
                let found = self.state.query(&query);
                return requester.result(self.me, self.served(), &found);
            }
            ClientRequest::Write(command) => self.state.complete(command, self.clock.now()),
            ClientRequest::Status => return requester.reply(self.me, self.served(), self.status()),
            ClientRequest::Members => {
                let body = ReplyBody::MembersOk(self.core.members());
                return requester.reply(self.me, self.served(), body);
            }
            ClientRequest::ChangeMembers(members) => {
                if let Some(unknown_node) = members
                    .iter()
                    .find(|id| **id != self.me && !self.peers.knows(**id))
                {
                    let text = format!("this node does not know the address of {unknown_node}");
                    let body = ReplyBody::error(ErrorCode::MALFORMED_REQUEST, text);
                    return requester.reply(self.me, self.served(), body);
                }
                let taken_up = self.core.change_members(members);
                let body = administered(taken_up, ReplyBody::ChangeMembersOk);
                return requester.reply(self.me, self.served(), body);
            }
            ClientRequest::TransferLeadership(target) => {
                let taken_up = self.core.transfer_leadership(target);
                let body = administered(taken_up, ReplyBody::TransferLeadershipOk);
                return requester.reply(self.me, self.served(), body);
            }
        };
        if let Some(id) = self.open(requester, now) {
            self.core.propose(id, command);
        }
    }

    /// Assigns an id to a request for the core, or rejects it if too many are pending.
    fn open(&mut self, requester: Requester, now: Instant) -> Option<RequestId> {
        if self.pending.is_full() {
            let body = ReplyBody::error(
                ErrorCode::TEMPORARILY_UNAVAILABLE,
                "too many requests are in flight",
            );
            requester.reply(self.me, self.served(), body);
            return None;
        }
        let seq = self.pending.open(requester, now);
        Some(RequestId {
            node: self.me,
            incarnation: self.incarnation,
            seq,
        })
    }

    /// Takes and executes the core's output, and repeats if that gave the core a result that it was waiting for.
    fn execute(&mut self, now: Instant) -> Result<(), NodeError> {
        loop {
            let Ready {
                messages,
                records,
                replace_log,
                sync,
                messages_after,
                position,
                effects,
            } = self.core.ready();
            self.log_role_change();
            self.send(messages, now);
            if replace_log || !records.is_empty() {
                assert!(
                    position > self.submitted,
                    "positions grow with every output that bears records"
                );
                self.submitted = position;
                self.wal.submit(Batch {
                    position,
                    records,
                    replace: replace_log,
                    sync,
                });
            }
            if position <= self.persisted {
                self.send(messages_after, now);
            } else if !messages_after.is_empty() {
                self.held.push_back((position, messages_after));
            }
            if !self.effects(effects)? {
                self.executed = self.core.status().applied;
                self.applied
                    .send_if_modified(|applied| std::mem::replace(applied, self.executed) != self.executed);
                return Ok(());
            }
        }
    }

    fn send(&mut self, messages: Vec<Outgoing<P::Message>>, now: Instant) {
        let messages = self.byzantine.pass(&mut self.core, &mut self.traitor, messages);
        for (to, message) in messages {
            self.peers.send(to, &message, now);
        }
    }

    fn served(&self) -> Served {
        let Status { role, term, .. } = self.core.status();
        Served {
            node: Some(self.me),
            incarnation: Some(self.incarnation),
            role: Some(role),
            era: Some(self.era(term)),
        }
    }

    fn era(&self, term: u64) -> Era {
        P::ERA(if self.is_plain { 0 } else { term })
    }

    fn status(&self) -> ReplyBody {
        let Status {
            role,
            leader,
            committed,
            applied,
            last,
            catch_up,
            ..
        } = self.core.status();
        // Inputs of the same batch may have put the core ahead of the state machine. A core without a log
        // keeps its own data, and its state machine is empty.
        let has_log = role != Role::Peer;
        let is_in_step = has_log
            && applied == self.executed
            && catch_up == CatchUp::None
            && self.core.is_applied_contiguously();
        ReplyBody::StatusOk {
            leader,
            committed,
            applied,
            last,
            catch_up,
            digest: self
                .state
                .digest()
                .filter(|_| is_in_step && !self.is_plain)
                .map(Digest),
            in_doubt_ms: self.core.in_doubt_us().map(|us| us / 1000),
        }
    }

    fn log_role_change(&mut self) {
        let Status {
            role, term, leader, ..
        } = self.core.status();
        if self.logged_status.replace((role, term, leader)) != Some((role, term, leader)) {
            let leader = leader.map_or_else(|| "unknown".to_owned(), |leader| leader.to_string());
            tracing::info!(role = role.name(), term, leader, "changed");
        }
    }
}

fn administered(taken_up: bool, ok: ReplyBody) -> ReplyBody {
    if taken_up {
        return ok;
    }
    let text = "rejected: only a leader with no other change in progress accepts this request";
    ReplyBody::error(ErrorCode::TEMPORARILY_UNAVAILABLE, text)
}
