//! Pairs of an observed event and a fault.
//!
//! A server logs the rare steps of its protocol, such as sending a snapshot or applying a configuration. The hunt
//! records each message with the fault that preceded it. A later run provokes the message again, and injects another
//! fault when it appears. This needs no knowledge of the protocol.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use splitbrain_nemesis::grudge::PartitionShape;
use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{FaultKind, FaultVariant, HoldVariant};
use splitbrain_reports::event_log::Entry;
use splitbrain_reports::results::{FaultRecord, NemesisEvent};

use super::field::Field;
use super::trial::Trial;
use crate::workload::Random;

/// Limits on the lines that are read from one run, and on the messages that are kept.
const LINES_MAX: usize = 20_000;
const MESSAGES_MAX: usize = 1_000;
/// A shorter phrase would match many different messages.
const PHRASE_BYTES_MIN: usize = 10;
const OUTAGE_MS_MAX: u64 = 10_000;

/// The fault that is injected at a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interruption {
    /// The messages of the node that logged it arrive only after the others have made progress.
    HoldOutgoing,
    HoldIncoming,
    Pause,
    Crash,
    CrashAll,
    /// Another node, preferably the leader, is cut off.
    RemovePeer,
}

const INTERRUPTIONS: [Interruption; 6] = [
    Interruption::HoldOutgoing,
    Interruption::Crash,
    Interruption::RemovePeer,
    Interruption::HoldIncoming,
    Interruption::CrashAll,
    Interruption::Pause,
];

/// The fault that preceded a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cause {
    pub(super) variant: FaultVariant,
    pub(super) at_leader: bool,
    /// How long it lasted, if the message came after its end.
    pub(super) outage_ms: Option<u64>,
    /// Whether its target logged the message.
    pub(super) at_target: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pair {
    pub(super) cause: Cause,
    pub(super) text: String,
    pub(super) interruption: Interruption,
}

struct Message {
    cause: Cause,
    /// The run in which it was last seen. It may depend on the load and the options of that run.
    origin: Rc<Trial>,
    /// The number of runs that logged it, and of faults that were scheduled for it.
    runs: usize,
    attempts: usize,
}

/// The messages that the system has logged.
#[derive(Default)]
pub(super) struct Pairs(BTreeMap<String, Message>);

/// The longest sequence of plain words in a line, which is the part that does not vary.
fn phrase(line: &str) -> Option<String> {
    let is_plain = |word: &&str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_alphabetic());
    let parts = line.split(|c: char| !c.is_alphanumeric() && c != ' ');
    let phrases = parts.flat_map(|part| {
        let words: Vec<&str> = part.split(' ').collect();
        let sequences = words
            .split(|word| !is_plain(word))
            .filter(|words| words.len() > 1);
        sequences.map(|words| words.join(" ")).collect::<Vec<_>>()
    });
    phrases
        .max_by_key(String::len)
        .filter(|it| it.len() >= PHRASE_BYTES_MIN)
}

/// The fault that repeats an injected one at any node.
fn repeatable(fault: &FaultRecord, trial: &Trial, field: &Field) -> Option<FaultVariant> {
    let variant = trial.schedule.events.iter().find(|it| it.id == fault.id)?.variant;
    let mut actions = field.system.properties().actions.iter();
    Some(match (variant.kind(), fault.nodes.len()) {
        (FaultKind::Action, _) => FaultVariant::Action(actions.find(|it| it.name == fault.variant)?.name),
        (FaultKind::Membership, _) => variant,
        (FaultKind::Kill | FaultKind::Power, 1) => FaultVariant::Kill(NodeSet::One),
        (FaultKind::Kill | FaultKind::Power, _) => FaultVariant::Kill(NodeSet::All),
        (FaultKind::Pause, 1) => FaultVariant::Pause(NodeSet::One),
        (FaultKind::Partition, 1) => FaultVariant::Partition(PartitionShape::One),
        (FaultKind::Hold, 1) => FaultVariant::Hold(HoldVariant::One),
        _ => return None,
    })
}

fn was_leader(name: &str, at_ns: u64, roles: &[NemesisEvent]) -> bool {
    let is_leader = roles.iter().rev().find_map(|event| match event {
        NemesisEvent::Node { time, node, role, .. } if node == name && *time <= at_ns => {
            Some(role == "leader")
        }
        _ => None,
    });
    is_leader == Some(true)
}

impl Pairs {
    /// Records the messages of a run. `lines` are in time order.
    pub(super) fn learn(
        &mut self,
        (trial, field): (&Trial, &Field),
        faults: &[FaultRecord],
        roles: &[NemesisEvent],
        lines: impl Iterator<Item = Entry>,
    ) {
        let (origin, mut seen) = (Rc::new(trial.clone()), BTreeSet::new());
        // A trigger sees only these.
        let lines = lines.filter(|line| ["stdout", "stderr"].contains(&line.source.as_str()));
        for line in lines.take(LINES_MAX) {
            let Some(text) = phrase(&line.text).filter(|text| !seen.contains(text)) else {
                continue;
            };
            let healed_ns =
                |fault: &FaultRecord| Some(fault.in_force_ns().end).filter(|end| *end <= line.time);
            let began = faults.iter().filter(|fault| fault.felt_ns().start <= line.time);
            let last = began.max_by_key(|fault| healed_ns(fault).unwrap_or(fault.felt_ns().start));
            let Some((fault, variant)) = last.and_then(|it| Some((it, repeatable(it, trial, field)?))) else {
                continue;
            };
            let began_ns = fault.felt_ns().start;
            let cause = Cause {
                variant,
                at_leader: fault.nodes.iter().any(|node| was_leader(node, began_ns, roles)),
                outage_ms: healed_ns(fault)
                    .map(|end| (end.saturating_sub(began_ns) / 1_000_000).min(OUTAGE_MS_MAX)),
                at_target: line.node.is_some_and(|node| fault.nodes.contains(&node)),
            };
            let (runs, attempts) = match self.0.get(&text) {
                Some(known) => (known.runs + 1, known.attempts),
                None if self.0.len() < MESSAGES_MAX => (1, 0),
                None => continue,
            };
            let message = Message {
                cause,
                origin: Rc::clone(&origin),
                runs,
                attempts,
            };
            self.0.insert(text.clone(), message);
            seen.insert(text);
        }
    }

    /// The run whose load the next pairs need. It logged the message with the fewest attempts for its frequency.
    pub(super) fn origin(&self) -> Option<Rc<Trial>> {
        let rarest = self.0.values().min_by_key(|it| it.priority())?;
        Some(Rc::clone(&rarest.origin))
    }

    /// The next pair among the messages of that run. Each message meets every interruption in turn.
    pub(super) fn next(&mut self, origin: &Rc<Trial>, random: &mut Random) -> Option<Pair> {
        let messages = self.0.iter_mut().filter(|(_, it)| Rc::ptr_eq(&it.origin, origin));
        let ranked = messages.map(|(text, it)| ((it.priority(), random.below(u64::MAX)), text, it));
        let (_, text, message) = ranked.min_by_key(|(rank, ..)| *rank)?;
        // One step logs several messages, so they begin with different interruptions.
        let interruption = INTERRUPTIONS[(text.len() + message.attempts) % INTERRUPTIONS.len()];
        message.attempts += 1;
        Some(Pair {
            cause: message.cause,
            text: text.clone(),
            interruption,
        })
    }
}

impl Message {
    /// Lower is earlier. Other strategies already interrupt the steps that most runs have.
    fn priority(&self) -> usize {
        (self.attempts + 1) * (self.runs + 1).ilog2() as usize
    }
}

#[cfg(test)]
pub(super) mod tests {
    use splitbrain_nemesis::schedule::{Schedule, ScheduledFault};

    use super::*;

    /// Learns from a run in which n2 was down from 1 s to 3 s.
    pub(crate) fn learn(pairs: &mut Pairs, field: &Field, lines: &[(u64, &str, &str)]) {
        let trial = Trial {
            nodes: field.sizes[0],
            schedule: Schedule {
                events: vec![ScheduledFault::new(
                    FaultVariant::Kill(NodeSet::One),
                    1_000,
                    3_000,
                    0,
                )],
                ..Schedule::default()
            },
            ..Trial::default()
        };
        let fault = serde_json::json!({
            "id": 0, "kind": "kill", "variant": "one", "nodes": ["n2"], "start_ns": 1_000_000_000_u64,
            "stop_ns": 3_000_000_000_u64, "proven": true, "evidence": [],
        });
        let entry = |(seconds, node, text): &(u64, &str, &str)| {
            Entry::new(seconds * 1_000_000_000, Some(node), "stderr", (*text).to_owned())
        };
        let faults = [serde_json::from_value(fault).unwrap()];
        pairs.learn((&trial, field), &faults, &[], lines.iter().map(entry));
    }

    #[test]
    fn a_message_is_identified_by_its_constant_words() {
        for (line, expected) in [
            (
                r#"{"ts":"2026-01-01T10:00:00Z","msg":"sending database snapshot","to":"8e9e"}"#,
                Some("sending database snapshot"),
            ),
            (
                "raft INFO: 8e9e05c became leader at term 2",
                Some("became leader at term"),
            ),
            ("took 12 ms", None),
        ] {
            assert_eq!(phrase(line).as_deref(), expected);
        }
    }

    #[test]
    fn a_message_meets_every_interruption_after_the_fault_that_preceded_it() {
        let (mut pairs, mut random) = (Pairs::default(), Random::new(1, "pairs"));
        let lines = [
            (0, "n1", "before any fault"),
            (4, "n1", "sending a snapshot to n2"),
        ];
        learn(&mut pairs, &Field::unrestricted("raft"), &lines);
        let origin = pairs.origin().unwrap();
        let all = INTERRUPTIONS.map(|_| pairs.next(&origin, &mut random).unwrap());
        let cause = Cause {
            variant: FaultVariant::Kill(NodeSet::One),
            at_leader: false,
            outage_ms: Some(2_000),
            at_target: false,
        };
        assert!(
            all.iter()
                .all(|it| it.cause == cause && it.text == "sending a snapshot to")
        );
        assert!(
            INTERRUPTIONS
                .iter()
                .all(|one| all.iter().any(|it| it.interruption == *one))
        );
    }
}
