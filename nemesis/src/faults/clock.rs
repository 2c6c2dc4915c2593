//! Clock skew: nodes are instructed to change the rate or offset of the clock that their protocol uses.
//!
//! # Confirmation
//!
//! A thread reads the affected clocks throughout the fault. Both the actual and the expected offset since injection are
//! known within bounds ([`Bounds`]). The fault is confirmed if no reading contradicts the expected offset, and at least
//! one could not have come from a correct clock. A virtual clock is read from outside the node, so one of the node's own
//! processes must also have read it. A jump does not change the monotonic clock, so it needs a reading of the wall clock.
//!
//! # Healing
//!
//! A node uses only differences between readings of its own clock. A clock is therefore healed when it runs at the
//! correct rate and no longer jumps. It keeps the offset that it has accumulated. Only the jump of a virtual clock is
//! reverted, because it can be hours. A restart heals only the clock of a bundled node.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::aim::Aim;
use super::{Arena, Effects, Evidence, Fault, FaultError, right_clock};
use crate::conductor::StopRequest;
use crate::node::Node;
use crate::process::{Bounds, ClockClaim, ClockCommand, ClockControl, ClockReading, NodeState};
use crate::rng;

/// The timeout of a clock command. A loaded node may be slow to respond.
pub(super) const PATIENCE: Duration = Duration::from_millis(500);
/// The time needed to send a command, without waiting for its execution.
const NO_PATIENCE: Duration = Duration::from_millis(20);
/// The retry interval for a process that is not listening yet.
const LISTEN_POLL: Duration = Duration::from_millis(5);
/// How often the clocks are read.
const READ_INTERVAL: Duration = Duration::from_millis(50);
/// The size of a clock jump, which is longer than an election.
pub(super) const JUMP_US: i64 = 500_000;
/// The range of the jumps of a virtual clock: 10 ms to 4 hours. Each order of magnitude is equally likely.
const VIRTUAL_JUMP_US: (f64, f64) = (1e4, 1.44e10);
/// The amplitude and interval of a strobing clock. Between jumps, it runs correctly or is frozen.
const STROBE_US: i64 = 200_000;
const STROBE_INTERVAL: Duration = Duration::from_millis(250);
/// The maximum number of readings after injection until one shows the skew. On a busy machine, a slow response gives
/// only loose bounds.
const SHOWN_LOOKS: u32 = 5;
/// The minimum offset that distinguishes a skewed clock from a correct one.
const SHOWN_US: f64 = 5_000.0;
/// The tolerance of the bounds. It is small, because all readings use the same hardware clock.
const SLACK_US: f64 = 500.0;
/// The type of skew.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Bend {
    /// It runs at this rate.
    Rate(f64),
    /// It jumps once by this many microseconds, forward or backward.
    Jump(i64),
    /// It repeatedly jumps forward and back.
    Strobe,
}

impl Bend {
    /// The longest time until a reading distinguishes the clock from a correct one.
    fn settling(self) -> Duration {
        match self {
            Self::Rate(rate) => Duration::from_secs_f64(1.5 * SHOWN_US / 1e6 / (rate - 1.0).abs()),
            Self::Jump(_) | Self::Strobe => Duration::from_secs_f64(1.5 * SHOWN_US / 1e6),
        }
    }

    /// The expected offset, `after_us` microseconds after injection.
    fn gain_us(self, after_us: f64, goes_back: bool) -> f64 {
        match self {
            Self::Rate(rate) => (rate - 1.0) * after_us,
            Self::Jump(micros) if goes_back => micros as f64,
            // A monotonic clock that is set back freezes until the offset has accumulated.
            Self::Jump(micros) => (micros as f64).max(-after_us),
            Self::Strobe => 0.0,
        }
    }
}

/// A clock fault.
pub(super) struct Clock {
    aim: Aim,
    bend: Bend,
    seed: u64,
    struck: Vec<Struck>,
    /// Prevents other faults from changing these clocks until they are confirmed to be healed.
    claims: Vec<ClockClaim>,
    /// The chosen nodes that did not execute the command, with the reason.
    refused: Vec<(Node, String)>,
    /// The nodes whose programs ignored libfaketime at the injection. They may have stopped by the end of the fault.
    unaffected: Vec<Node>,
    /// The nodes of which at least one program did.
    partly_unaffected: Vec<Node>,
    worker: Option<(StopRequest, JoinHandle<Vec<Struck>>)>,
}

/// A node with a skewed clock.
#[derive(Clone, Debug)]
struct Struck {
    node: Node,
    control: ClockControl,
    /// The reading before the command.
    before: ClockReading,
    /// The reading immediately after it.
    bent: ClockReading,
    /// Later readings from the same process.
    readings: Vec<ClockReading>,
    /// Whether the clock is ahead. A strobing clock is ahead half of the time.
    ahead: bool,
    /// The skew of the first reading by a process of the node, in nanoseconds, if the clock is virtual.
    seen_ns: Option<i64>,
}

impl Clock {
    pub(super) fn new(aim: Aim, bend: Bend, seed: u64) -> Self {
        Self {
            aim,
            seed,
            bend,
            struck: Vec::new(),
            claims: Vec::new(),
            refused: Vec::new(),
            unaffected: Vec::new(),
            partly_unaffected: Vec::new(),
            worker: None,
        }
    }

    /// Stops the thread, and collects its readings.
    fn join(&mut self) {
        if let Some((stop, worker)) = self.worker.take() {
            stop.request();
            // If the thread panicked, its readings are lost and the fault is not confirmed.
            self.struck = worker.join().unwrap_or_default();
        }
    }
}

impl Fault for Clock {
    fn set_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let nodes = arena.nodes.nodes();
        nodes
            .into_iter()
            .try_for_each(|node| control(arena, node).map(|_| ()))
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        // Claim every available clock, choose among them, and release the rest.
        let mut claims = BTreeMap::new();
        let fits = |node, state: &NodeState| {
            let control = matches!(state, NodeState::Running { .. }).then(|| arena.nodes.clock(node));
            let claim = control.flatten().and_then(|control| control.claim());
            claim.is_some_and(|claim| claims.insert(node, claim).is_none())
        };
        let chosen = self.aim.choose(arena, fits)?;
        claims.retain(|node, _| chosen.contains(node));
        self.claims = claims.into_values().collect();
        let is_virtual = |node: &Node| {
            arena
                .nodes
                .clock(*node)
                .is_some_and(|it| it.as_virtual().is_some())
        };
        if let Bend::Jump(micros) = self.bend
            && chosen.iter().all(is_virtual)
        {
            self.bend = Bend::Jump(micros.signum() * virtual_jump_us(self.seed));
        }
        for node in chosen {
            match Struck::bend(node, control(arena, node)?, self.bend) {
                Ok(struck) => self.struck.push(struck),
                Err(error) => self.refused.push((node, error.to_string())),
            }
        }
        // Take readings before another fault can affect these nodes. Without them, the skew cannot be confirmed.
        thread::sleep(self.bend.settling());
        self.struck.iter_mut().for_each(|struck| struck.settle(self.bend));
        let nodes = self.struck.iter().map(|struck| struck.node);
        self.partly_unaffected = nodes
            .filter(|node| arena.nodes.partly_ignores_libfaketime(*node))
            .collect();
        self.unaffected = (self.partly_unaffected.iter().copied())
            .filter(|node| arena.nodes.ignores_libfaketime(*node))
            .collect();
        let (stop, bend, struck) = (StopRequest::new(), self.bend, self.struck.clone());
        let requested = stop.clone();
        let worker = thread::Builder::new().name("clocks".to_owned());
        let worker = worker.spawn(move || watch(struck, bend, &requested));
        self.worker = Some((stop, worker.map_err(FaultError::Thread)?));
        Ok(self.struck.iter().map(|struck| struck.node).collect())
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        self.join();
        let mut evidence = Evidence::default();
        for struck in &self.struck {
            struck.weigh(self.bend, &mut evidence);
            if self.unaffected.contains(&struck.node) || arena.nodes.ignores_libfaketime(struck.node) {
                let sentence = format!(
                    "libfaketime affects no program of {}, as happens with Go and static linking; remove \
                     `libfaketime` from the system file",
                    struck.node
                );
                evidence.add(false, sentence);
            }
        }
        for (node, problem) in &self.refused {
            evidence.add(
                false,
                format!("the clock of {node} could not be skewed: {problem}"),
            );
        }
        let nodes: Vec<Node> = self.struck.iter().map(|struck| struck.node).collect();
        self.aim.tell(&nodes, "given a skewed clock", &mut evidence);
        if nodes.is_empty() {
            evidence.add(
                false,
                "no clock was skewed: no running node had a clock that could be changed".to_owned(),
            );
        }
        Ok(evidence)
    }

    fn take_effects(&mut self) -> Effects {
        Effects {
            partly_skewed_nodes: std::mem::take(&mut self.partly_unaffected),
            ..Effects::default()
        }
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        self.join();
        for struck in &mut self.struck {
            let (is_same, patience) = match arena.nodes.state(struck.node)? {
                _ if struck.control.survives_restart() => (true, PATIENCE),
                NodeState::Running { pid } => (pid == struck.bent.pid, PATIENCE),
                // It executes the command when it resumes, and other faults must not wait for that.
                NodeState::Paused { pid } => (pid == struck.bent.pid, NO_PATIENCE),
                NodeState::Down | NodeState::Died(_) => (false, NO_PATIENCE),
            };
            let order = match self.bend {
                Bend::Rate(_) => ClockCommand::Rate(1.0),
                Bend::Strobe if struck.ahead => ClockCommand::Jump(-STROBE_US),
                Bend::Jump(micros) if struck.control.as_virtual().is_some() => ClockCommand::Jump(-micros),
                Bend::Strobe | Bend::Jump(_) => continue,
            };
            if is_same {
                // Later readings show whether it was executed.
                let _ = struck.control.execute(order, patience);
                struck.ahead = false;
            }
        }
        if let Bend::Rate(_) = self.bend {
            for (node, _) in &self.refused {
                // A command that timed out may still have been executed.
                let _ = control(arena, *node)?.execute(ClockCommand::Rate(1.0), PATIENCE);
            }
        }
        Ok(())
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for Struck {
            node, bent, control, ..
        } in &self.struck
        {
            let state = arena.nodes.state(*node)?;
            // A virtual clock is read from outside, whatever the state of its node.
            if control.as_virtual().is_some()
                || matches!(state, NodeState::Running { pid } if pid == bent.pid)
            {
                let rate = right_clock::rate(arena, *node)?;
                let (Ok(sentence) | Err(sentence)) = &rate;
                evidence.add(rate.is_ok(), format!("after healing, {node}: {sentence}"));
                continue;
            }
            match state {
                NodeState::Paused { pid } if pid == bent.pid => {
                    let sentence = "is paused: its clock is restored when it resumes, and verified at the end of the \
                         run";
                    evidence.sentences.push(format!("{node} {sentence}"));
                }
                _ if control.survives_restart() => evidence.sentences.push(format!(
                    "{node} has stopped or restarted: its clock is restored, and verified at the end of the run"
                )),
                _ => evidence.sentences.push(format!(
                    "{node} has restarted, and the new process has its own clock"
                )),
            }
        }
        self.claims.clear();
        Ok(evidence)
    }
}

impl Struck {
    fn bend(node: Node, control: ClockControl, bend: Bend) -> io::Result<Self> {
        let before = reading_of_running(&control)?;
        let order = match bend {
            Bend::Rate(rate) => ClockCommand::Rate(rate),
            Bend::Jump(micros) => ClockCommand::Jump(micros),
            Bend::Strobe => ClockCommand::Jump(STROBE_US),
        };
        let bent = control.execute(order, PATIENCE)?;
        Ok(Self {
            node,
            control,
            before,
            bent,
            readings: Vec::new(),
            ahead: bend == Bend::Strobe,
            seen_ns: None,
        })
    }

    /// Takes readings until they show the skew.
    fn settle(&mut self, bend: Bend) {
        let deadline = Instant::now() + PATIENCE;
        while self
            .control
            .as_virtual()
            .is_some_and(|clock| clock.seen_skew().is_none())
            && Instant::now() < deadline
        {
            thread::sleep(LISTEN_POLL);
        }
        if bend == Bend::Strobe {
            // A clock that was set back is frozen, so its lead keeps shrinking.
            self.strobe();
            thread::sleep(bend.settling());
        }
        for _ in 0..SHOWN_LOOKS {
            self.read(bend, PATIENCE);
            let mut evidence = Evidence::default();
            self.weigh(bend, &mut evidence);
            if evidence.is_proof() {
                break;
            }
            thread::sleep(bend.settling());
        }
    }

    /// Records whether a process has read the virtual clock. Half of the time, a strobing clock is correct.
    fn note_seen(&mut self, bend: Bend) {
        let clock = self
            .control
            .as_virtual()
            .filter(|_| bend != Bend::Strobe || self.ahead);
        self.seen_ns = self.seen_ns.or_else(|| clock?.seen_skew());
    }

    fn strobe(&mut self) {
        self.note_seen(Bend::Strobe);
        let micros = if self.ahead { -STROBE_US } else { STROBE_US };
        // The readings show whether the command was late, or reached another process.
        let _ = self.control.execute(ClockCommand::Jump(micros), PATIENCE);
        self.ahead = !self.ahead;
    }

    fn read(&mut self, bend: Bend, patience: Duration) {
        self.note_seen(bend);
        // A clock that is unreadable now, such as that of a paused node, may be readable later.
        if let Ok(reading) = self.control.execute(ClockCommand::Show, patience)
            && reading.pid == self.bent.pid
        {
            self.readings.push(reading);
        }
    }

    /// Checks the readings against the confirmation rule of this module.
    fn weigh(&self, bend: Bend, evidence: &mut Evidence) {
        let gains: Vec<(Bounds, Bounds)> = [self.bent]
            .iter()
            .chain(&self.readings)
            .map(|reading| (reading.gained_since(&self.before), self.expected(bend, reading)))
            .collect();
        let node = self.node;
        let ms = |us: f64| us / 1e3;
        if self.control.as_virtual().is_some() {
            let clock = match bend {
                Bend::Rate(_) => "clock",
                Bend::Jump(_) | Bend::Strobe => "wall clock",
            };
            let sentence = match self.seen_ns {
                Some(ns) => format!(
                    "a process of {node} read the changed clock, whose wall time was off by {:+.1} ms",
                    ns as f64 / 1e6
                ),
                None => format!(
                    "no process of {node} read its {clock} meanwhile; if its program never does, omit this fault"
                ),
            };
            evidence.add(self.seen_ns.is_some(), sentence);
        }
        if bend == Bend::Strobe {
            // Ahead at some time, and not at another.
            let most = gains
                .iter()
                .map(|(gained, _)| gained.min_us)
                .fold(f64::MIN, f64::max);
            let least = gains
                .iter()
                .map(|(gained, _)| gained.max_us)
                .fold(f64::MAX, f64::min);
            let sentence = format!(
                "the clock of {node} was {:.1} ms ahead at one point and {:.1} ms at another, in {} readings",
                ms(most),
                ms(least),
                gains.len()
            );
            return evidence.add(most - least > SHOWN_US, sentence);
        }
        for (gained, expected) in &gains {
            let contradicts =
                gained.max_us < expected.min_us - SLACK_US || gained.min_us > expected.max_us + SLACK_US;
            if contradicts {
                let sentence = format!(
                    "the clock of {node} gained {:.1} to {:.1} ms, expected {:.1} to {:.1} ms",
                    ms(gained.min_us),
                    ms(gained.max_us),
                    ms(expected.min_us),
                    ms(expected.max_us)
                );
                return evidence.add(false, sentence);
            }
        }
        let distance = |(gained, _): &(Bounds, Bounds)| gained.min_us.max(-gained.max_us);
        let furthest = gains.iter().max_by(|a, b| distance(a).total_cmp(&distance(b)));
        let Some(furthest) = furthest else { return };
        let (gained, _) = furthest;
        let verb = if gained.min_us > 0.0 { "gained" } else { "lost" };
        let sentence = format!(
            "the clock of {node} {verb} at least {:.1} ms, based on {} readings",
            ms(distance(furthest)),
            gains.len()
        );
        evidence.add(distance(furthest) > SHOWN_US, sentence);
    }

    /// The bounds of the expected offset at a reading. The times of both the reading and the injection are known only
    /// as intervals.
    fn expected(&self, bend: Bend, reading: &ClockReading) -> Bounds {
        let micros = |span: Duration| span.as_secs_f64() * 1e6;
        let soonest = micros(reading.sent.saturating_duration_since(self.bent.received));
        let latest = micros(reading.received.saturating_duration_since(self.bent.sent));
        let gain_us = |after_us| bend.gain_us(after_us, self.control.can_go_backward());
        let (a, b) = (gain_us(soonest), gain_us(latest));
        Bounds {
            min_us: a.min(b),
            max_us: a.max(b),
        }
    }
}

fn virtual_jump_us(seed: u64) -> i64 {
    const STEPS: u64 = 1_000;
    let (least, most) = VIRTUAL_JUMP_US;
    let step = rng::between(0, STEPS, &mut rng::from_seed_and_stream(seed, 1));
    (least * (most / least).powf(step as f64 / STEPS as f64)) as i64
}

/// Reads the clock of a process that may have just started. Until it listens, its socket is missing or belongs to the
/// previous incarnation.
fn first_reading(control: &ClockControl) -> io::Result<ClockReading> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match control.execute(ClockCommand::Show, PATIENCE) {
            Err(error)
                if matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::NotFound)
                    && Instant::now() < deadline =>
            {
                thread::sleep(LISTEN_POLL);
            }
            read => return read,
        }
    }
}

/// Reads a clock once it is advancing. If the node was paused when an earlier backward jump ended, its clock may still
/// be frozen, and a new offset would be indistinguishable from the old one.
fn reading_of_running(control: &ClockControl) -> io::Result<ClockReading> {
    let deadline = Instant::now() + Duration::from_micros(JUMP_US.unsigned_abs()) + PATIENCE;
    let mut before = first_reading(control)?;
    while !control.can_go_backward() && Instant::now() < deadline {
        thread::sleep(LISTEN_POLL);
        let reading = control.execute(ClockCommand::Show, PATIENCE)?;
        if reading.gained_since(&before).max_us > -SLACK_US {
            return Ok(reading);
        }
        before = reading;
    }
    Ok(before)
}

/// Reads the clocks, and strobes them if required, until a stop is requested.
fn watch(mut struck: Vec<Struck>, bend: Bend, stop: &StopRequest) -> Vec<Struck> {
    let mut strobe_at = Instant::now() + STROBE_INTERVAL;
    loop {
        let stopped = stop.wait(READ_INTERVAL);
        for struck in &mut struck {
            struck.read(bend, READ_INTERVAL);
        }
        if stopped {
            return struck;
        }
        if bend == Bend::Strobe && Instant::now() >= strobe_at {
            struck.iter_mut().for_each(Struck::strobe);
            strobe_at = Instant::now() + STROBE_INTERVAL;
        }
    }
}

pub(super) fn control(arena: Arena<'_>, node: Node) -> Result<ClockControl, FaultError> {
    arena.nodes.clock(node).ok_or(FaultError::NoClock(node))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the readings prove the skew. Each is the time since the skew in milliseconds, and the clock's gain in
    /// microseconds.
    fn proven(bend: Bend, gains: &[(u64, i64)]) -> bool {
        let origin = Instant::now();
        let reading = |after_ms: u64, gained_us: i64| {
            let sent = origin + Duration::from_millis(10 + after_ms);
            let passed_us = 10_000 + 1_000 * after_ms.cast_signed();
            ClockReading {
                pid: 1,
                sent,
                received: sent + Duration::from_micros(50),
                time_us: (1_000_000 + passed_us + gained_us).unsigned_abs(),
            }
        };
        let struck = Struck {
            node: Node(1),
            control: ClockControl::at("clock".into()),
            before: ClockReading {
                time_us: 1_000_000,
                received: origin + Duration::from_micros(50),
                ..reading(0, 0)
            },
            bent: reading(gains[0].0, gains[0].1),
            readings: gains[1..]
                .iter()
                .map(|(after, gained)| reading(*after, *gained))
                .collect(),
            ahead: false,
            seen_ns: None,
        };
        let struck = Struck {
            before: ClockReading {
                sent: origin,
                ..struck.before
            },
            ..struck
        };
        let mut evidence = Evidence::default();
        struck.weigh(bend, &mut evidence);
        evidence.is_proof()
    }

    #[test]
    fn a_wrong_clock_is_proven_only_by_what_it_shows() {
        let ahead = Bend::Jump(500_000);
        assert!(proven(ahead, &[(0, 500_000), (900, 500_000)]));
        assert!(!proven(ahead, &[(0, 0), (900, 0)]), "it never jumped");
        assert!(
            !proven(ahead, &[(0, 500_000), (900, 0)]),
            "it was set right meanwhile"
        );
        let back = Bend::Jump(-500_000);
        assert!(proven(back, &[(0, 0), (200, -200_000), (900, -500_000)]));
        assert!(!proven(back, &[(0, 0), (3, -3_000)]), "too soon to tell");
        assert!(!proven(back, &[(0, 0), (900, 0)]), "it ran on");
        let fast = Bend::Rate(1.08);
        assert!(proven(fast, &[(0, 0), (500, 40_000), (1_000, 80_000)]));
        assert!(!proven(fast, &[(0, 0), (1_000, 0)]), "it ran at its right rate");
        assert!(!proven(fast, &[(0, 0), (50, 4_000)]), "too soon to tell");
        assert!(proven(Bend::Strobe, &[(0, 200_000), (400, 0)]));
        assert!(
            !proven(Bend::Strobe, &[(0, 200_000), (400, 200_000)]),
            "it never came back"
        );
    }
}
