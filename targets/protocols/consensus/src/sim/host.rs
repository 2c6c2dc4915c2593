//! The host of every simulated node. It passes inputs to the core and executes the core's output.

use crate::sim::audit::MachineStep;
use crate::sim::clients::{ClientOutcome, ClientRequest, Clients};
use crate::sim::faults::FaultKind;
use crate::sim::invariants::Violation;
use crate::sim::node::{Node, Process};
use crate::sim::random::StreamId;
use crate::sim::world::{AdminRequest, Election, Event, Input, Simulated, World};
use crate::{Effect, Incarnation, NodeId, Ready, Refusal, RequestId, Setup, StateMachine};

/// How often an input is batched with the next one before the core's output is collected, and the maximum
/// delay.
const BATCHED_ONE_IN: u32 = 4;
const BATCH_WITHIN_US: u64 = 300;

impl<P, S, C> World<'_, P, S, C>
where
    P: Simulated,
    S: StateMachine + Clone,
    C: Clients<P::ReadMode> + ?Sized,
{
    pub(super) fn deliver(
        &mut self,
        from: NodeId,
        to: NodeId,
        message: P::Message,
        sent_in: u64,
    ) -> Result<(), Violation> {
        if self.network.is_cut(from, to) {
            return Ok(());
        }
        if let Some(until_us) = self.paused(to) {
            self.queue.put(
                until_us,
                Event::Deliver {
                    from,
                    to,
                    message,
                    sent_in,
                },
            );
            return Ok(());
        }
        if self.node(to).process.is_none() {
            return Ok(());
        }
        self.observations.on_message(to, &message, sent_in);
        self.trace
            .line(self.now_us, format_args!("{from} -> {to} {message:?}"));
        self.step(to, Input::Receive(from, message))
    }

    pub(super) fn wake(&mut self, node: NodeId) -> Result<(), Violation> {
        let now_us = self.now_us;
        if let Some(until_us) = self.paused(node) {
            self.queue.put(until_us, Event::Wake { node });
            return Ok(());
        }
        // A wake-up from an earlier incarnation, or one that an earlier wake-up has superseded.
        match &mut self.node(node).process {
            Some(process) if process.wake_at_us <= now_us => process.wake_at_us = u64::MAX,
            _ => return Ok(()),
        }
        self.step(node, Input::Tick)
    }

    pub(super) fn synced(
        &mut self,
        node: NodeId,
        incarnation: Incarnation,
        position: u64,
    ) -> Result<(), Violation> {
        if self.node(node).incarnation != incarnation || self.node(node).process.is_none() {
            return Ok(());
        }
        // The disk keeps working while the process is paused. The process is notified when it resumes.
        self.node(node).disk.synced(position);
        if let Some(until_us) = self.paused(node) {
            self.queue.put(
                until_us,
                Event::Synced {
                    node,
                    incarnation,
                    position,
                },
            );
            return Ok(());
        }
        let Some(process) = &mut self.node(node).process else {
            return Ok(());
        };
        process.persisted = process.persisted.max(position);
        let mut released = Vec::new();
        while let Some((_, messages)) = process.held.pop_front_if(|(held, _)| *held <= position) {
            released.extend(messages);
        }
        self.send_all(node, released);
        self.step(node, Input::Persisted(position))
    }

    pub(super) fn paused(&mut self, node: NodeId) -> Option<u64> {
        let now_us = self.now_us;
        let until_us = self.node(node).paused_until_us;
        (until_us > now_us).then_some(until_us)
    }

    pub(super) fn node(&mut self, id: NodeId) -> &mut Node<P, S> {
        &mut self.nodes[usize::from(id.0) - 1]
    }

    /// Starts a new incarnation of a node from the contents of its disk.
    pub(super) fn restart(&mut self, id: NodeId) -> Result<(), Violation> {
        let (now_us, seed) = (self.now_us, self.random.of(StreamId::Incarnations(id)).next_u64());
        let members = (1..=self.config.nodes).map(NodeId).collect();
        let observers = (self.config.nodes + 1..=self.config.total_nodes()).map(NodeId);
        let observers = observers.collect();
        let (options, machine) = (self.options.clone(), self.initial_state.clone());
        let node = self.node(id);
        if node.process.is_some() {
            return Ok(());
        }
        node.incarnation = Incarnation(node.incarnation.0 + 1);
        let setup = Setup {
            id,
            members,
            observers,
            incarnation: node.incarnation,
            seed,
            options,
        };
        let (records, local) = (node.disk.contents(), node.clock.local(now_us));
        self.in_core = true;
        let core = P::start(setup, records, local);
        self.in_core = false;
        let node = self.node(id);
        node.process = Some(Process {
            core,
            machine,
            held: Default::default(),
            persisted: 0,
            pending: Default::default(),
            requests: 0,
            wake_at_us: u64::MAX,
            promised: u64::MAX,
        });
        self.trace.line(now_us, format_args!("{id} starts"));
        self.audit.record(now_us, id, || MachineStep::Started);
        self.step(id, Input::Tick)
    }

    /// Simulates a power failure on a node.
    pub(super) fn crash(&mut self, id: NodeId) {
        let now_us = self.now_us;
        let node = &mut self.nodes[usize::from(id.0) - 1];
        let Some(process) = node.process.take() else {
            return;
        };
        node.disk.crash(&mut self.random.of(StreamId::Disk(id)), now_us);
        node.paused_until_us = 0;
        self.invariants.iter_mut().for_each(|it| it.crashed(id));
        self.audit.record(now_us, id, || MachineStep::Stopped);
        self.observations.crashed(id);
        self.trace.line(now_us, format_args!("{id} crashes"));
        for thread in process.pending.into_values() {
            self.complete(thread, ClientOutcome::Refused(Refusal::Unknown));
        }
    }

    /// Passes an input to a core and executes its output.
    pub(super) fn step(&mut self, id: NodeId, input: Input<P>) -> Result<(), Violation> {
        let now_us = self.now_us;
        let node = &mut self.nodes[usize::from(id.0) - 1];
        let (local, incarnation) = (node.clock.local(now_us), node.incarnation);
        let Some(process) = &mut node.process else {
            return Ok(());
        };
        self.in_core = true;
        process.core.tick(local);
        let request = |seq| RequestId {
            node: id,
            incarnation,
            seq,
        };
        match input {
            Input::Tick => {}
            Input::Receive(from, message) => process.core.receive(from, message),
            Input::Persisted(position) => process.core.persisted(position),
            Input::Request(seq, ClientRequest::Write(command)) => process.core.propose(request(seq), command),
            Input::Request(seq, ClientRequest::Read { mode, query }) => {
                process.core.read(request(seq), mode, query);
            }
            Input::Admin(AdminRequest::ChangeMembers(members)) => {
                process.core.change_members(members);
            }
            Input::Admin(AdminRequest::Transfer(to)) => {
                process.core.transfer_leadership(to);
            }
        }
        self.in_core = false;
        self.invariants
            .iter_mut()
            .try_for_each(|it| it.stepped(id, incarnation, &process.core))?;
        // A real host processes inputs in batches, so sometimes let more arrive before collecting the output.
        let mut random = self.random.of(StreamId::Batches(id));
        if random.next_u32().is_multiple_of(BATCHED_ONE_IN) {
            let soon_us = self.now_us + 1 + random.next_u64() % BATCH_WITHIN_US;
            process.wake_at_us = process.wake_at_us.min(soon_us);
            self.queue.put(soon_us, Event::Wake { node: id });
            return Ok(());
        }
        loop {
            let Some(process) = &mut self.nodes[usize::from(id.0) - 1].process else {
                return Ok(());
            };
            self.in_core = true;
            let ready = process.core.ready();
            self.in_core = false;
            if ready.is_empty() {
                break;
            }
            self.handle(id, ready)?;
        }
        if let Some(process) = &self.nodes[usize::from(id.0) - 1].process {
            self.invariants
                .iter_mut()
                .try_for_each(|it| it.stepped(id, incarnation, &process.core))?;
        }
        self.after_step(id)
    }

    /// Schedules the node's next wake-up, and triggers any fault that is waiting for an election or a vote.
    pub(super) fn after_step(&mut self, id: NodeId) -> Result<(), Violation> {
        let node = &mut self.nodes[usize::from(id.0) - 1];
        let Some(process) = &mut node.process else {
            return Ok(());
        };
        self.audit.inspect(self.now_us, id, &process.core);
        let wake_at_us = node.clock.global(process.core.deadline()).max(self.now_us + 1);
        if wake_at_us < process.wake_at_us {
            process.wake_at_us = wake_at_us;
            self.queue.put(wake_at_us, Event::Wake { node: id });
        }
        let (status, promise) = (process.core.status(), process.core.promise());
        self.observations.on_step(id, &status, &process.core);
        let promised_before = std::mem::replace(&mut process.promised, promise.term);
        if status.leader == Some(id) && status.term > self.highest_term_led {
            self.highest_term_led = status.term;
            self.stats.elections += 1;
            self.elections.push(Election {
                at_us: self.now_us,
                node: id,
                term: status.term,
            });
            self.trigger(
                |kind| matches!(kind, FaultKind::IsolateNewLeader | FaultKind::CrashNewLeader),
                id,
            );
            if self.triggers.slow_leaders {
                self.slow_down(id)?;
            }
        } else if promise.to_another && promise.term > promised_before {
            self.trigger(|kind| kind == FaultKind::BlinkVoter, id);
        }
        Ok(())
    }

    fn handle(&mut self, id: NodeId, ready: Ready<P::Message, P::Record>) -> Result<(), Violation> {
        self.send_all(id, ready.messages);
        if !ready.records.is_empty() {
            let takes_us = 50 + self.random.of(StreamId::Disk(id)).next_u64() % self.sync_us_max;
            let (now_us, position) = (self.now_us, ready.position);
            let node = self.node(id);
            let incarnation = node.incarnation;
            let at_us = node
                .disk
                .write(now_us, takes_us, position, ready.records, ready.replace_log);
            self.queue.put(
                at_us,
                Event::Synced {
                    node: id,
                    incarnation,
                    position,
                },
            );
        }
        if !ready.messages_after.is_empty() {
            let Some(process) = &mut self.node(id).process else {
                return Ok(());
            };
            if process.persisted >= ready.position {
                self.send_all(id, ready.messages_after);
            } else {
                process.held.push_back((ready.position, ready.messages_after));
            }
        }
        ready
            .effects
            .into_iter()
            .try_for_each(|effect| self.execute_effect(id, effect))
    }

    fn send_all(&mut self, from: NodeId, mut messages: Vec<(NodeId, P::Message)>) {
        let now_us = self.now_us;
        let node = &mut self.nodes[usize::from(from.0) - 1];
        if let Some(process) = node.process.as_mut().filter(|_| node.byzantine_until_us > now_us) {
            self.in_core = true;
            messages = node.traitor.forge(&mut process.core, messages);
            self.in_core = false;
        }
        let process = node.process.as_ref().filter(|_| self.observations.is_enabled());
        let sent_in = process.map_or(0, |process| process.core.status().term);
        for (to, message) in messages {
            let mut random = self.random.of(StreamId::Link(from, to));
            let [first, second] = self.network.arrivals(from, &mut random, self.now_us);
            let deliver = |message| Event::Deliver {
                from,
                to,
                message,
                sent_in,
            };
            if let Some(at_us) = second {
                self.queue.put(at_us, deliver(message.clone()));
            }
            if let Some(at_us) = first {
                self.queue.put(at_us, deliver(message));
            }
        }
    }

    fn execute_effect(&mut self, id: NodeId, effect: Effect) -> Result<(), Violation> {
        let Some(process) = &mut self.nodes[usize::from(id.0) - 1].process else {
            return Ok(());
        };
        let term = process.core.status().term;
        match effect {
            Effect::Restore { snapshot, version } => {
                self.invariants
                    .iter_mut()
                    .try_for_each(|it| it.restored(id, version, &snapshot))?;
                // A core that accepts an invalid snapshot has failed.
                self.in_core = true;
                process
                    .machine
                    .restore(&snapshot)
                    .expect("a snapshot of this service");
                self.in_core = false;
                self.audit
                    .record(self.now_us, id, || MachineStep::Restored(snapshot));
            }
            Effect::Apply {
                version,
                origin,
                command,
            } => {
                let result = process.machine.apply(version, &command);
                self.invariants
                    .iter_mut()
                    .try_for_each(|it| it.applied(id, version, &command))?;
                self.audit.record(self.now_us, id, || MachineStep::Applied {
                    command,
                    result: result.clone(),
                });
                if let Some(request) = origin.filter(|_| P::TAKES_RESULTS) {
                    self.in_core = true;
                    process.core.read_result(request, result);
                    self.in_core = false;
                } else if let Some(request) = origin {
                    self.respond(
                        id,
                        request,
                        ClientOutcome::Result {
                            result,
                            served_by: id,
                            term,
                        },
                    );
                }
            }
            Effect::Read { id: request, query } => {
                let result = process.machine.query(&query);
                if request.node == id && !P::TAKES_RESULTS {
                    self.respond(
                        id,
                        request,
                        ClientOutcome::Result {
                            result,
                            served_by: id,
                            term,
                        },
                    );
                } else {
                    self.in_core = true;
                    process.core.read_result(request, result);
                    self.in_core = false;
                }
            }
            Effect::Respond {
                id: request,
                result,
                served_by,
                term,
            } => {
                self.respond(
                    id,
                    request,
                    ClientOutcome::Result {
                        result,
                        served_by,
                        term,
                    },
                );
            }
            Effect::Refuse { id: request, refusal } => {
                self.respond(id, request, ClientOutcome::Refused(refusal));
            }
            Effect::TakeSnapshot { version } => {
                let snapshot = process.machine.snapshot();
                self.invariants
                    .iter_mut()
                    .try_for_each(|it| it.snapshot_taken(id, version, &snapshot))?;
                self.audit
                    .record(self.now_us, id, || MachineStep::Saved(snapshot.clone()));
                self.in_core = true;
                process.core.snapshot_taken(version, snapshot);
                self.in_core = false;
            }
        }
        Ok(())
    }

    fn respond(&mut self, id: NodeId, request: RequestId, outcome: ClientOutcome) {
        let node = self.node(id);
        assert_eq!(
            request.incarnation, node.incarnation,
            "a response must be for a request of the current incarnation"
        );
        let Some(process) = &mut node.process else { return };
        if let Some(thread) = process.pending.remove(&request.seq) {
            self.complete(thread, outcome);
        }
    }
}
