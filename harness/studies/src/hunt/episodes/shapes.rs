//! The types of episode. Each function appends one, or returns `None` if the run lacks the faults for it.

use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{DriftVariant, EventKind, FaultSpec, MembershipVariant, Trigger};

use super::{
    AFTER_SYNC, BEFORE_SYNC, Episodes, HOLD_CONNECTION, HOLD_INCOMING, HOLD_OUTGOING, ISOLATE, PAUSE,
    RESPONSE_MS, SETTLE_MS, SLOW_DISK, aimed, now, nth,
};
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_nemesis::schedule::Target;

/// How the node that is out of the cluster changes in a rotation.
#[derive(Clone, Copy)]
struct Step {
    event: EventKind,
    /// Whether it removes the peer of the event's node, or after acknowledgements, the leader.
    at_peer: bool,
    outage: FaultSpec,
    /// Whether the node that both quorums share is restarted.
    restarts: bool,
}

impl Episodes<'_> {
    /// Keeps a minority out of the cluster, and changes which. Successive quorums then share a single node, so everything depends on
    /// what that node has received and persisted at the moment of the change (Twins: Bano et al., OPODIS 2021).
    pub(super) fn rotation(&mut self) -> Option<()> {
        let (at_leader, outage) = (!self.one_in(4), self.outage());
        let at = self.served_by(at_leader);
        let mut out = self.remove(outage, at)?;
        let mut step = self.step();
        for _ in 0..self.random.choose(&[1, 1, 2, 2, 3, 4]) {
            self.wait_one_of(&[0, SETTLE_MS, SETTLE_MS, SETTLE_MS]);
            let at = match step.event {
                EventKind::Ack => self.served_by(step.at_peer),
                event if step.at_peer => aimed(self.any(event, "healthy"), "peer"),
                event => self.any(event, "healthy"),
            };
            let next = match (step.restarts, step.event) {
                (true, BEFORE_SYNC) if self.one_in(2) => self.crash_twice_and_remove_peer(at),
                (true, BEFORE_SYNC) => self.crash_and_remove_peer(at),
                (true, _) => self.remove_and_restart_other(step.outage, at),
                (false, _) => self.remove(step.outage, at),
            };
            let Some(next) = next else { break };
            self.script.heal(Some(std::mem::replace(&mut out, next)));
            // Most known bugs need several similar steps, which independent choices would rarely produce.
            if self.one_in(3) {
                step = self.step();
            }
        }
        self.conclude(out)
    }

    /// A rotation that ends each term while its leader establishes itself. Several nodes then hold different uncommitted entries, as
    /// in figure 8 of the Raft paper.
    pub(super) fn short_terms(&mut self) -> Option<()> {
        let at = self.served_by(true);
        let (mut out, restarts) = (self.remove(ISOLATE, at)?, self.one_in(2));
        let mut terms = 2 + self.random.below(2);
        if restarts && !self.one_in(3) {
            // The old leader takes part in the next election, with the entries that only it has.
            self.script.wait(2 * SETTLE_MS);
            let next = self.remove(ISOLATE, now("healthy"));
            self.script
                .heal(next.map(|next| std::mem::replace(&mut out, next)));
            terms = self.random.choose(&[1, 1, 2]);
        }
        for term in 1..=terms {
            // In some protocols, only a restart makes a former leader give up soon.
            if restarts && self.restart(NodeSet::Named, now("others")).is_some() {
                self.script.wait(SETTLE_MS);
            }
            self.script.wait(SETTLE_MS);
            // The later syncs persist the history of the new leader.
            let count = self
                .random
                .choose(if restarts { &[2, 3, 4, 4] } else { &[2, 3, 4] });
            let event = self.event_or_message(BEFORE_SYNC);
            let at = self.mostly_nth_sync(count, event, "healthy");
            let next = if restarts && term == terms && event.is_file() && !self.one_in(3) {
                self.crash_and_remove_peer(at)
            } else if self.one_in(4) {
                self.remove(HOLD_OUTGOING, at)
            } else {
                self.remove(HOLD_OUTGOING, aimed(at, "peer"))
            };
            self.script
                .heal(next.map(|next| std::mem::replace(&mut out, next)));
        }
        self.conclude(out)
    }

    fn step(&mut self) -> Step {
        let event = if self.one_in(4) {
            EventKind::Ack
        } else {
            self.protocol_event()
        };
        Step {
            event,
            at_peer: !self.one_in(4),
            outage: self.outage(),
            restarts: self.one_in(3),
        }
    }

    /// Lets all nodes compete, and stalls the first candidate until a second one has collected votes. A voter may restart in between.
    pub(super) fn contested_election(&mut self) -> Option<()> {
        let at = self.served();
        self.restart(NodeSet::All, at)?;
        self.script.wait(2 * SETTLE_MS);
        let [before, after] = [BEFORE_SYNC, AFTER_SYNC].map(|event| self.event_or_message(event));
        // A candidate persists its own vote first, and then a voter does.
        let candidacy = self.mostly_nth_sync(1, before, "healthy");
        let vote = self.mostly_nth_sync(2, after, "healthy");
        if self.one_in(6) {
            let out = self.remove(HOLD_OUTGOING, candidacy)?;
            return self.conclude(out);
        }
        // Unlike a pause, a slow disk lets the candidate reconnect to the voter before it sends its requests.
        let is_stalled = before.is_file() && self.inject(&[SLOW_DISK], candidacy.clone()).is_some();
        let mut out = match is_stalled {
            true => self.remove(ISOLATE, now("previous"))?,
            false => self.remove(PAUSE, candidacy)?,
        };
        let second = match before.is_file() && self.one_in(4) {
            true => self.crash_and_remove_peer(Trigger {
                event: if vote.event == after { before } else { vote.event },
                ..vote
            }),
            false => self.remove_and_restart_other(HOLD_OUTGOING, aimed(vote, "peer")),
        };
        self.script
            .heal(second.map(|second| std::mem::replace(&mut out, second)));
        self.conclude(out)
    }

    /// Cuts off or pauses the leader until its successor has acknowledged writes. Old responses may reach it before that news does.
    pub(super) fn deposed_leader(&mut self) -> Option<()> {
        let at = self.served_by(true);
        if !self.one_in(4)
            && let Some(responses) = self.inject(&[HOLD_INCOMING], at.clone())
        {
            // An action may hand leadership over, and the leader does not learn the outcome.
            if self.one_in(2) {
                self.inject_action();
            }
            self.wait_one_of(&[RESPONSE_MS, SETTLE_MS]);
            let outage = self.random.choose(&[HOLD_OUTGOING, HOLD_OUTGOING, PAUSE]);
            self.inject(&[outage, HOLD_OUTGOING], now("receiver"));
            self.heal_when_served(responses);
            self.script.wait(SETTLE_MS);
        } else {
            let outage = self.random.choose(&[ISOLATE, PAUSE]);
            let out = self.remove(outage, at)?;
            self.heal_when_served(out);
        }
        Some(())
    }

    /// Elects a new leader as early as possible while the old one is cut off and may still hold its lease.
    pub(super) fn lease_race(&mut self) -> Option<()> {
        let at = self.served_by(true);
        self.inject(
            &[FaultSpec::new(
                FaultKind::Drift,
                Target::Drift(DriftVariant::LeaderSlow),
            )],
            at,
        )?;
        self.inject(
            &[FaultSpec::new(
                FaultKind::Drift,
                Target::Drift(DriftVariant::OneFast),
            )],
            now("others"),
        );
        let out = self.remove(ISOLATE, now(self.leader()))?;
        self.heal_after_reads(out);
        Some(())
    }

    /// Restarts the node that granted the lease of an isolated leader, just before another node asks for its vote.
    pub(super) fn forgotten_lease(&mut self) -> Option<()> {
        let failover_ms = self.script.times.failover_ms;
        // Its load has too few writes to wait for an acknowledgement.
        let candidate = self.remove(ISOLATE, now("healthy follower"))?;
        self.wait_one_of(&[failover_ms * 3 / 8, failover_ms / 2]);
        self.remove(ISOLATE, now(self.leader()))?;
        self.restart(NodeSet::One, now("healthy"))?;
        self.script.heal(Some(candidate));
        self.script.wait(failover_ms);
        Some(())
    }

    /// Holds one message until a later election, and then cuts off its receiver, so that only this message supports it.
    pub(super) fn late_message(&mut self) -> Option<()> {
        let served = self.served();
        let (message, out, at) = if !self.one_in(3) && self.restart(NodeSet::All, served).is_some() {
            // A candidate gets no responses until it tries again. One of them waits for the same step of that attempt.
            self.script.wait(2 * SETTLE_MS);
            let event = self.event_or_message(AFTER_SYNC);
            let at = self.mostly_nth_sync(1, event, "healthy");
            let again = Trigger {
                on: Some("receiver".to_owned()),
                ..at.clone()
            };
            // Its requests wait until the next trigger is armed, because a response takes less time than that.
            let requests = self.inject(&[HOLD_OUTGOING], at);
            let responses = self.inject(&[HOLD_INCOMING], now("previous"));
            self.script.heal(requests);
            let message = self.inject(&[HOLD_CONNECTION], nth(1, EventKind::Receive, "previous"))?;
            // The voters must not elect each other meanwhile.
            let rivals = self.inject(&[HOLD_OUTGOING], now("others"));
            self.script.wait(2 * SETTLE_MS);
            self.script
                .heal_at(responses, nth(1, EventKind::Send, "receiver"));
            self.script.heal(rivals);
            (message, None, again)
        } else {
            let event = self
                .random
                .choose(&[EventKind::Receive, EventKind::Receive, EventKind::Send]);
            let at = self.any(event, self.leader());
            let (message, mut out) = (self.inject(&[HOLD_CONNECTION], at)?, None);
            // After two changes, the first leader may lead again. A restart would close the held connection.
            for _ in 0..self.random.choose(&[0, 1, 2, 2, 2]) {
                out.inspect(|out| self.heal_when_served(*out));
                self.script.wait(2 * SETTLE_MS);
                out = self.remove(ISOLATE, now(self.leader()));
            }
            self.script.wait(SETTLE_MS);
            let event = if self.one_in(2) {
                self.protocol_event()
            } else {
                self.served().event
            };
            (message, out, aimed(self.any(event, "healthy"), "receiver"))
        };
        let outgoing = self.inject(&[HOLD_OUTGOING], at);
        self.wait_one_of(&[0, RESPONSE_MS, SETTLE_MS]);
        self.script.heal(Some(message));
        self.script.heal(out);
        self.script.wait(RESPONSE_MS);
        let out = self.inject(&[ISOLATE], now("previous"))?;
        self.script.heal(outgoing);
        self.conclude(out)
    }

    /// Replaces a member while the leader reaches only the node that joins, so that the old members never learn of the change.
    pub(super) fn interrupted_change(&mut self) -> Option<()> {
        let at = self.served_by(true);
        let leader = self.inject(&[ISOLATE], at)?;
        let members = self.inject(&[ISOLATE], now("others"));
        self.script.heal(Some(leader));
        self.inject(
            &[FaultSpec::new(
                FaultKind::Membership,
                Target::Membership(MembershipVariant::Replace),
            )],
            now("any"),
        )?;
        self.script.wait(2 * self.script.times.failover_ms);
        self.script.heal(members);
        self.script.wait(3 * SETTLE_MS);
        Some(())
    }
}
