//! The verdict on the history of one simulated run.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use splitbrain_checker::codec::{Format, read_bytes};
use splitbrain_checker::consistency::{Consistency, Models};
use splitbrain_checker::history::{History, ReadModeId, VersionScope};
use splitbrain_checker::linearizable::Verdict;
use splitbrain_reports::results::{ClaimVerdict, Counterexample};
use splitbrain_systems::ReadModeInfo;

use super::heard::{Heard, Turn};
use super::workbench::Workbench;
use crate::catalog;
use crate::check::ops::Told;
use crate::check::{JudgeOptions, JudgedCalls};
use crate::check::{results, together};
use crate::units::Span;
use crate::workload::Ops;

/// Simulated histories are short: a check that takes so long is stuck.
const CHECK_TIME_LIMIT: Duration = Duration::from_secs(60);

/// What the checker says of a simulated run.
#[derive(Clone, Debug)]
pub(super) enum Judgement {
    /// Every claim held.
    Kept,
    /// A claim was broken.
    Broken(Box<Counterexample>),
    /// Nobody can tell.
    Unknown(String),
}

/// What the clients of a run saw.
pub(super) enum Seen {
    /// Registers.
    Registers(History),
    /// What a workload of these ops shows.
    Ops(&'static Ops, Heard),
}

/// What the clients of a run saw, as it is told.
pub(super) struct Story {
    /// Their ops, as far as they are like those of registers.
    pub(super) history: History,
    /// Each op in words, and where it came from, if they are others.
    pub(super) texts: Vec<String>,
    pub(super) turns: Vec<Turn>,
    pub(super) judgement: Judgement,
}

impl Seen {
    /// Tells it. Where it `is_judged`, that is by the claims of the read modes, or by this one.
    pub(super) fn tell(self, workbench: &Workbench, claim: Option<&str>, is_judged: bool) -> Story {
        match self {
            Self::Registers(history) => Story {
                judgement: match is_judged {
                    true => judge(&history, workbench, claim),
                    false => Judgement::Kept,
                },
                history,
                texts: Vec::new(),
                turns: Vec::new(),
            },
            Self::Ops(ops, heard) => tell_ops(ops, heard, workbench, is_judged),
        }
    }
}

/// The file that messages about such a history name.
const NO_FILE: &str = "the simulated history";

fn tell_ops(ops: &Ops, heard: Heard, workbench: &Workbench, is_judged: bool) -> Story {
    let without_ops = History {
        nodes: heard.nodes.clone(),
        read_modes: workbench.read_mode_names(),
        ..History::default()
    };
    if heard.turns.is_empty() {
        return Story {
            history: without_ops,
            texts: Vec::new(),
            turns: heard.turns,
            judgement: Judgement::Kept,
        };
    }
    let read = read_bytes(&heard.lines, Format::ElleJson, NO_FILE).expect("what was written can be read");
    let told = Told::of(&read, ops, without_ops, &heard.places());
    assert_eq!(told.history.ops.len(), heard.turns.len(), "every op is told once");
    let judgement = match is_judged {
        true => judge_told(ops, &told, workbench),
        false => Judgement::Kept,
    };
    let judgement = match (judgement, heard.doubt) {
        (Judgement::Kept, Some(doubt)) => Judgement::Unknown(doubt),
        (judgement, _) => judgement,
    };
    Story {
        history: told.history,
        texts: told.texts,
        turns: heard.turns,
        judgement,
    }
}

/// Read modes that claim the same are judged together, as in a run: they show the same objects.
fn judge_told(ops: &Ops, told: &Told<'_>, workbench: &Workbench) -> Judgement {
    let mut groups: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (mode, claim) in workbench.claims.iter().enumerate() {
        groups.entry(claim).or_default().push(mode);
    }
    let mut unknown = None;
    for (claim, modes) in groups {
        let limits = JudgeOptions::of_run(Span(CHECK_TIME_LIMIT));
        let names: Vec<&str> = modes
            .iter()
            .map(|mode| workbench.read_modes[*mode].name)
            .collect();
        let names = names.join(" + ");
        match told.judge(ops, Path::new(NO_FILE), claim, &modes, &limits) {
            Ok(judged) => match judged.verdict {
                ClaimVerdict::Valid => {}
                ClaimVerdict::Invalid => return Judgement::Broken(Box::new(broken(judged, names, claim))),
                ClaimVerdict::Unknown => unknown = Some(format!("{names}: {}", judged.reason)),
            },
            Err(failure) => unknown = Some(format!("{names}: {failure}")),
        }
    }
    unknown.map_or(Judgement::Kept, Judgement::Unknown)
}

fn broken(judged: JudgedCalls, read_mode: String, claim: &str) -> Counterexample {
    let model = claim.to_owned();
    match judged.counterexample {
        Some(found) => Counterexample {
            read_mode,
            model,
            ..found
        },
        None => Counterexample {
            read_mode,
            model,
            key: 0,
            key_name: Some(String::new()),
            untimed: false,
            reason: judged.reason,
            ops: Vec::new(),
            answered: Vec::new(),
            cycle: Vec::new(),
        },
    }
}

/// Judges the claims of all read modes. Those that claim linearizability are judged together, which is stricter
/// than one by one: what they show is one register, so there must be one order that explains them all.
/// Where a `claim` is given, all are judged by that.
fn judge(history: &History, workbench: &Workbench, claim: Option<&str>) -> Judgement {
    let modes = &workbench.read_modes;
    let model = |mode: &ReadModeInfo| {
        catalog::model(claim.unwrap_or(mode.claim))
            .expect("a system claims a known model, and so did who asked")
    };
    let strict = |mode: &&&'static ReadModeInfo| model(mode) == Consistency::Linearizable;
    let together: Vec<&str> = modes.iter().filter(strict).map(|mode| mode.name).collect();
    let mut parts = Vec::new();
    // Also without such reads: the writes alone are linearizable, unless the system says of them that they have no order.
    if !together.is_empty() || workbench.versions != VersionScope::None {
        parts.push((
            together.join(" + "),
            Consistency::Linearizable,
            together::part(history, |id| strict(&&modes[usize::from(id.0)])),
        ));
    }
    for (at, mode) in modes.iter().enumerate().filter(|(_, mode)| !strict(mode)) {
        let model = model(mode);
        let id = u8::try_from(at).expect("a system has few read modes");
        parts.push((mode.name.to_owned(), model, history.for_read_mode(ReadModeId(id))));
    }
    let mut unknown = None;
    for (name, model, part) in parts {
        let models = Models::new(&part, workbench.versions, &results::options(CHECK_TIME_LIMIT));
        match models.check(model) {
            Verdict::Valid => {}
            Verdict::Invalid(found) => {
                return Judgement::Broken(Box::new(results::counterexample(&found, &name, model)));
            }
            Verdict::Unknown(reason) => unknown = Some(format!("{name}: {reason}")),
        }
    }
    unknown.map_or(Judgement::Kept, Judgement::Unknown)
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::{Answer, Event, EventKind, Header, HistoryBuilder, Outcome};
    use splitbrain_checker::ongoing::Ongoing;

    use super::super::{Campaign, named};
    use super::*;

    /// So many events are judged at once.
    const AT_ONCE: usize = 150;

    fn events(history: &History) -> Vec<Event> {
        let mut events: Vec<(u64, usize, bool, Event)> = Vec::new();
        for (at, op) in history.ops.iter().enumerate() {
            let event = |time_ns, kind| Event {
                time_ns,
                process: op.process,
                key: op.key,
                action: op.action,
                kind,
            };
            let (read_mode, node) = (op.read_mode, op.node);
            let invoked = event(op.invoked_ns, EventKind::Invoke { read_mode, node });
            events.push((op.invoked_ns, at, false, invoked));
            let answer = Answer {
                observed: op.observed,
                version: op.version,
                served_by: op.served_by,
                term: op.term,
                error: op.error,
            };
            let kind = match op.outcome {
                Outcome::Ok => EventKind::Ok(answer),
                Outcome::Fail => EventKind::Fail(answer),
                Outcome::Info => EventKind::Info(answer),
            };
            events.extend(
                op.completed_ns
                    .map(|end_ns| (end_ns, at, true, event(end_ns, kind))),
            );
        }
        events.sort_by_key(|(time_ns, at, is_end, _)| (*time_ns, *at, *is_end));
        events.into_iter().map(|(.., event)| event).collect()
    }

    /// `run --stop-on-violation` judges a run while it goes on.
    #[test]
    fn no_part_of_a_run_is_broken_unless_the_whole_is() {
        let (mut broken, mut early) = (0, 0);
        for (system, mutant) in [
            ("raft", None),
            ("zab", None),
            ("quorum", None),
            ("raft", Some("answer-before-commit")),
            ("raft", Some("follower-read-without-wait")),
            ("zab", Some("diff-skips-one")),
        ] {
            let campaign = Campaign::new(named(system).unwrap(), mutant);
            for seed in 0..60 {
                let (workbench, _) = campaign.drawn(seed);
                let events = events(&campaign.run(seed).history);
                let mut whole = HistoryBuilder::new(&Header::default());
                events.iter().for_each(|event| whole.push(event).unwrap());
                let found = |history: &History| match judge(history, &workbench, None) {
                    Judgement::Broken(found) => Some(found.reason),
                    Judgement::Kept | Judgement::Unknown(_) => None,
                };
                let in_the_end = found(&whole.finish());
                let mut ongoing = Ongoing::default();
                let in_a_part = events.chunks(AT_ONCE).find_map(|events| {
                    events.iter().for_each(|event| ongoing.push(event));
                    found(&ongoing.part())
                });
                assert!(
                    in_a_part.is_none() || in_the_end.is_some(),
                    "{system} {mutant:?} {seed}: {in_a_part:?}"
                );
                broken += u64::from(in_the_end.is_some());
                early += u64::from(in_a_part.is_some());
            }
        }
        assert!(broken > 20 && early * 4 > broken * 3, "{early} of {broken}");
    }
}
