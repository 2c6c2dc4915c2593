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
use super::definition::Definition;
use super::definition::Disruption;
use super::definition::unlisted;
use super::{Arena, Effects, Evidence, Fault, FaultError, clock_rate};
use crate::conductor::StopRequest;
use crate::node::Node;
use crate::process::{Bounds, ClockClaim, ClockCommand, ClockControl, ClockReading, NodeState};
use crate::rng;
use crate::schedule::ClockVariant;
use crate::schedule::DRIFT;
use crate::schedule::DriftVariant;
use crate::schedule::ScheduledFault;
use crate::schedule::Target;

/// The timeout of a clock command. A loaded node may be slow to respond.
pub(super) const TIMEOUT: Duration = Duration::from_millis(500);
/// The time needed to send a command, without waiting for its execution.
const SEND_TIMEOUT: Duration = Duration::from_millis(20);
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
const READINGS_MAX: u32 = 5;
/// The minimum offset that distinguishes a skewed clock from a correct one.
const DETECTABLE_US: f64 = 5_000.0;
/// The tolerance of the bounds. It is small, because all readings use the same hardware clock.
const TOLERANCE_US: f64 = 500.0;

pub(super) const CLOCK_DRIFT: Definition = Definition {
    name: "drift",
    summary: "clocks run 8 % too fast or too slow, which lease reads must tolerate",
    stream: 4,
    disruption: Disruption::Degrades,
    needs: &[],
    targets: || DriftVariant::ALL.map(Target::Drift).into(),
    build,
};

pub(super) const CLOCK: Definition = Definition {
    name: "clock",
    summary: "clock skew: clocks jump ahead, stop, or alternate between the two",
    stream: 5,
    disruption: Disruption::Degrades,
    needs: &[],
    targets: || ClockVariant::ALL.map(Target::Clock).into(),
    build,
};

/// The rate of a stalled clock. The timers of a node divide by it, so it cannot be 0.
const STALLED_RATE: f64 = 0.01;

fn build(fault: &ScheduledFault) -> Box<dyn Fault> {
    let skew = match fault.variant.target() {
        Target::Drift(DriftVariant::OneFast) => Skew::Rate(1.0 + DRIFT),
        Target::Drift(DriftVariant::LeaderSlow) => Skew::Rate(1.0 - DRIFT),
        Target::Clock(ClockVariant::OneAhead) => Skew::Jump(JUMP_US),
        Target::Clock(ClockVariant::LeaderBack) => Skew::Jump(-JUMP_US),
        Target::Clock(ClockVariant::OneStrobes) => Skew::Strobe,
        Target::Clock(ClockVariant::LeaderStalls) => Skew::Rate(STALLED_RATE),
        _ => unlisted(fault),
    };
    Box::new(Clock::new(Aim::of(fault), skew, fault.seed))
}
/// The type of skew.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Skew {
    /// It runs at this rate.
    Rate(f64),
    /// It jumps once by this many microseconds, forward or backward.
    Jump(i64),
    /// It repeatedly jumps forward and back.
    Strobe,
}

impl Skew {
    /// The longest time until a reading distinguishes the clock from a correct one.
    fn settling(self) -> Duration {
        match self {
            Self::Rate(rate) => Duration::from_secs_f64(1.5 * DETECTABLE_US / 1e6 / (rate - 1.0).abs()),
            Self::Jump(_) | Self::Strobe => Duration::from_secs_f64(1.5 * DETECTABLE_US / 1e6),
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
    skew: Skew,
    seed: u64,
    targets: Vec<SkewedClock>,
    /// Prevents other faults from changing these clocks until they are confirmed to be healed.
    claims: Vec<ClockClaim>,
    /// The chosen nodes that did not execute the command, with the reason.
    refused: Vec<(Node, String)>,
    /// The nodes whose programs ignored libfaketime at the injection. They may have stopped by the end of the fault.
    unaffected: Vec<Node>,
    /// The nodes of which at least one program did.
    partly_unaffected: Vec<Node>,
    worker: Option<(StopRequest, JoinHandle<Vec<SkewedClock>>)>,
}

/// A node with a skewed clock.
#[derive(Clone, Debug)]
struct SkewedClock {
    node: Node,
    control: ClockControl,
    /// The reading before the command.
    before: ClockReading,
    /// The reading immediately after it.
    skewed: ClockReading,
    /// Later readings from the same process.
    readings: Vec<ClockReading>,
    /// Whether the clock is ahead. A strobing clock is ahead half of the time.
    ahead: bool,
    /// The skew of the first reading by a process of the node, in nanoseconds, if the clock is virtual.
    seen_ns: Option<i64>,
}

impl Clock {
    pub(super) fn new(aim: Aim, skew: Skew, seed: u64) -> Self {
        Self {
            aim,
            seed,
            skew,
            targets: Vec::new(),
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
            self.targets = worker.join().unwrap_or_default();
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
        if let Skew::Jump(micros) = self.skew
            && chosen.iter().all(is_virtual)
        {
            self.skew = Skew::Jump(micros.signum() * virtual_jump_us(self.seed));
        }
        for node in chosen {
            match SkewedClock::skew(node, control(arena, node)?, self.skew) {
                Ok(target) => self.targets.push(target),
                Err(error) => self.refused.push((node, error.to_string())),
            }
        }
        // Take readings before another fault can affect these nodes. Without them, the skew cannot be confirmed.
        thread::sleep(self.skew.settling());
        self.targets
            .iter_mut()
            .for_each(|target| target.settle(self.skew));
        let nodes = self.targets.iter().map(|target| target.node);
        self.partly_unaffected = nodes
            .filter(|node| arena.nodes.partly_ignores_libfaketime(*node))
            .collect();
        self.unaffected = (self.partly_unaffected.iter().copied())
            .filter(|node| arena.nodes.ignores_libfaketime(*node))
            .collect();
        let (stop, skew, targets) = (StopRequest::new(), self.skew, self.targets.clone());
        let requested = stop.clone();
        let worker = thread::Builder::new().name("clocks".to_owned());
        let worker = worker.spawn(move || watch(targets, skew, &requested));
        self.worker = Some((stop, worker.map_err(FaultError::Thread)?));
        Ok(self.targets.iter().map(|target| target.node).collect())
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        self.join();
        let mut evidence = Evidence::default();
        for target in &self.targets {
            target.add_evidence(self.skew, &mut evidence);
            if self.unaffected.contains(&target.node) || arena.nodes.ignores_libfaketime(target.node) {
                let sentence = format!(
                    "libfaketime affects no program of {}, as happens with Go and static linking; remove \
                     `libfaketime` from the system file",
                    target.node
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
        let nodes: Vec<Node> = self.targets.iter().map(|target| target.node).collect();
        self.aim
            .report_selection(&nodes, "given a skewed clock", &mut evidence);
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
        for target in &mut self.targets {
            let (is_same, timeout) = match arena.nodes.state(target.node)? {
                _ if target.control.survives_restart() => (true, TIMEOUT),
                NodeState::Running { pid } => (pid == target.skewed.pid, TIMEOUT),
                // It executes the command when it resumes, and other faults must not wait for that.
                NodeState::Paused { pid } => (pid == target.skewed.pid, SEND_TIMEOUT),
                NodeState::Down | NodeState::Died(_) => (false, SEND_TIMEOUT),
            };
            let command = match self.skew {
                Skew::Rate(_) => ClockCommand::Rate(1.0),
                Skew::Strobe if target.ahead => ClockCommand::Jump(-STROBE_US),
                Skew::Jump(micros) if target.control.as_virtual().is_some() => ClockCommand::Jump(-micros),
                Skew::Strobe | Skew::Jump(_) => continue,
            };
            if is_same {
                // Later readings show whether it was executed.
                let _ = target.control.execute(command, timeout);
                target.ahead = false;
            }
        }
        if let Skew::Rate(_) = self.skew {
            for (node, _) in &self.refused {
                // A command that timed out may still have been executed.
                let _ = control(arena, *node)?.execute(ClockCommand::Rate(1.0), TIMEOUT);
            }
        }
        Ok(())
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for SkewedClock {
            node,
            skewed,
            control,
            ..
        } in &self.targets
        {
            let state = arena.nodes.state(*node)?;
            // A virtual clock is read from outside, whatever the state of its node.
            if control.as_virtual().is_some()
                || matches!(state, NodeState::Running { pid } if pid == skewed.pid)
            {
                let rate = clock_rate::rate(arena, *node)?;
                let (Ok(sentence) | Err(sentence)) = &rate;
                evidence.add(rate.is_ok(), format!("after healing, {node}: {sentence}"));
                continue;
            }
            match state {
                NodeState::Paused { pid } if pid == skewed.pid => {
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

impl SkewedClock {
    fn skew(node: Node, control: ClockControl, skew: Skew) -> io::Result<Self> {
        let before = reading_of_running(&control)?;
        let command = match skew {
            Skew::Rate(rate) => ClockCommand::Rate(rate),
            Skew::Jump(micros) => ClockCommand::Jump(micros),
            Skew::Strobe => ClockCommand::Jump(STROBE_US),
        };
        let skewed = control.execute(command, TIMEOUT)?;
        Ok(Self {
            node,
            control,
            before,
            skewed,
            readings: Vec::new(),
            ahead: skew == Skew::Strobe,
            seen_ns: None,
        })
    }

    /// Takes readings until they show the skew.
    fn settle(&mut self, skew: Skew) {
        let deadline = Instant::now() + TIMEOUT;
        while self
            .control
            .as_virtual()
            .is_some_and(|clock| clock.seen_skew().is_none())
            && Instant::now() < deadline
        {
            thread::sleep(LISTEN_POLL);
        }
        if skew == Skew::Strobe {
            // A clock that was set back is frozen, so its lead keeps shrinking.
            self.strobe();
            thread::sleep(skew.settling());
        }
        for _ in 0..READINGS_MAX {
            self.read(skew, TIMEOUT);
            let mut evidence = Evidence::default();
            self.add_evidence(skew, &mut evidence);
            if evidence.is_proof() {
                break;
            }
            thread::sleep(skew.settling());
        }
    }

    /// Records whether a process has read the virtual clock. Half of the time, a strobing clock is correct.
    fn note_seen(&mut self, skew: Skew) {
        let clock = self
            .control
            .as_virtual()
            .filter(|_| skew != Skew::Strobe || self.ahead);
        self.seen_ns = self.seen_ns.or_else(|| clock?.seen_skew());
    }

    fn strobe(&mut self) {
        self.note_seen(Skew::Strobe);
        let micros = if self.ahead { -STROBE_US } else { STROBE_US };
        // The readings show whether the command was late, or reached another process.
        let _ = self.control.execute(ClockCommand::Jump(micros), TIMEOUT);
        self.ahead = !self.ahead;
    }

    fn read(&mut self, skew: Skew, timeout: Duration) {
        self.note_seen(skew);
        // A clock that is unreadable now, such as that of a paused node, may be readable later.
        if let Ok(reading) = self.control.execute(ClockCommand::Show, timeout)
            && reading.pid == self.skewed.pid
        {
            self.readings.push(reading);
        }
    }

    /// Checks the readings against the confirmation rule of this module.
    fn add_evidence(&self, skew: Skew, evidence: &mut Evidence) {
        let gains: Vec<(Bounds, Bounds)> = [self.skewed]
            .iter()
            .chain(&self.readings)
            .map(|reading| (reading.gained_since(&self.before), self.expected(skew, reading)))
            .collect();
        let node = self.node;
        let ms = |us: f64| us / 1e3;
        if self.control.as_virtual().is_some() {
            let clock = match skew {
                Skew::Rate(_) => "clock",
                Skew::Jump(_) | Skew::Strobe => "wall clock",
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
        if skew == Skew::Strobe {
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
            return evidence.add(most - least > DETECTABLE_US, sentence);
        }
        for (gained, expected) in &gains {
            let contradicts = gained.max_us < expected.min_us - TOLERANCE_US
                || gained.min_us > expected.max_us + TOLERANCE_US;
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
        evidence.add(distance(furthest) > DETECTABLE_US, sentence);
    }

    /// The bounds of the expected offset at a reading. The times of both the reading and the injection are known only
    /// as intervals.
    fn expected(&self, skew: Skew, reading: &ClockReading) -> Bounds {
        let micros = |span: Duration| span.as_secs_f64() * 1e6;
        let soonest = micros(reading.sent.saturating_duration_since(self.skewed.received));
        let latest = micros(reading.received.saturating_duration_since(self.skewed.sent));
        let gain_us = |after_us| skew.gain_us(after_us, self.control.can_go_backward());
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
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match control.execute(ClockCommand::Show, TIMEOUT) {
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
    let deadline = Instant::now() + Duration::from_micros(JUMP_US.unsigned_abs()) + TIMEOUT;
    let mut before = first_reading(control)?;
    while !control.can_go_backward() && Instant::now() < deadline {
        thread::sleep(LISTEN_POLL);
        let reading = control.execute(ClockCommand::Show, TIMEOUT)?;
        if reading.gained_since(&before).max_us > -TOLERANCE_US {
            return Ok(reading);
        }
        before = reading;
    }
    Ok(before)
}

/// Reads the clocks, and strobes them if required, until a stop is requested.
fn watch(mut targets: Vec<SkewedClock>, skew: Skew, stop: &StopRequest) -> Vec<SkewedClock> {
    let mut strobe_at = Instant::now() + STROBE_INTERVAL;
    loop {
        let stopped = stop.wait(READ_INTERVAL);
        for target in &mut targets {
            target.read(skew, READ_INTERVAL);
        }
        if stopped {
            return targets;
        }
        if skew == Skew::Strobe && Instant::now() >= strobe_at {
            targets.iter_mut().for_each(SkewedClock::strobe);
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
    fn confirmed(skew: Skew, gains: &[(u64, i64)]) -> bool {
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
        let target = SkewedClock {
            node: Node(1),
            control: ClockControl::at("clock".into()),
            before: ClockReading {
                time_us: 1_000_000,
                received: origin + Duration::from_micros(50),
                ..reading(0, 0)
            },
            skewed: reading(gains[0].0, gains[0].1),
            readings: gains[1..]
                .iter()
                .map(|(after, gained)| reading(*after, *gained))
                .collect(),
            ahead: false,
            seen_ns: None,
        };
        let target = SkewedClock {
            before: ClockReading {
                sent: origin,
                ..target.before
            },
            ..target
        };
        let mut evidence = Evidence::default();
        target.add_evidence(skew, &mut evidence);
        evidence.is_proof()
    }

    #[test]
    fn a_skew_is_confirmed_only_by_matching_readings() {
        let ahead = Skew::Jump(500_000);
        assert!(confirmed(ahead, &[(0, 500_000), (900, 500_000)]));
        assert!(!confirmed(ahead, &[(0, 0), (900, 0)]), "it never jumped");
        assert!(
            !confirmed(ahead, &[(0, 500_000), (900, 0)]),
            "it was set right meanwhile"
        );
        let back = Skew::Jump(-500_000);
        assert!(confirmed(back, &[(0, 0), (200, -200_000), (900, -500_000)]));
        assert!(!confirmed(back, &[(0, 0), (3, -3_000)]), "too soon to tell");
        assert!(!confirmed(back, &[(0, 0), (900, 0)]), "it ran on");
        let fast = Skew::Rate(1.08);
        assert!(confirmed(fast, &[(0, 0), (500, 40_000), (1_000, 80_000)]));
        assert!(
            !confirmed(fast, &[(0, 0), (1_000, 0)]),
            "it ran at its right rate"
        );
        assert!(!confirmed(fast, &[(0, 0), (50, 4_000)]), "too soon to tell");
        assert!(confirmed(Skew::Strobe, &[(0, 200_000), (400, 0)]));
        assert!(
            !confirmed(Skew::Strobe, &[(0, 200_000), (400, 200_000)]),
            "it never came back"
        );
    }
}
