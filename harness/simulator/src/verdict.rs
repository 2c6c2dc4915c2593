//! The verdict on the history of one simulated run.

use std::borrow::Cow;
use std::path::Path;
use std::time::Duration;

use splitbrain_check::{Operations, Outcome};
use splitbrain_checker::Verdict;
use splitbrain_checker::codec::Format;
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{HistoryBuilder, VersionScope};
use splitbrain_reports::results::{ClaimVerdict, Counterexample, JOINT};

use super::client_config::ClientConfig;
use super::recording::{Invocation, Recording};
use crate::check::claim_checker::Context;
use crate::check::claims::groups;
use crate::check::{RunHistory, run_options};
use crate::units::Span;

/// Simulated histories are short, so a check that takes this long is stuck.
const CHECK_TIME_LIMIT: Duration = Duration::from_secs(60);

/// The history of a run, with its verdict.
pub(super) struct CheckedHistory {
    pub(super) history: Operations,
    /// A description of each operation, for workloads other than registers.
    pub(super) texts: Vec<String>,
    pub(super) invocations: Vec<Invocation>,
    pub(super) verdict: Verdict<Counterexample, String>,
}

/// The name of the history in error messages.
const NAME: &str = "the simulated history";

/// Builds the history of a recording. If `is_checked`, checks it against `claim`, or by default against the claims of
/// the read modes.
pub(super) fn check(
    recording: Recording,
    client_config: &ClientConfig,
    claim: Option<&str>,
    is_checked: bool,
) -> CheckedHistory {
    let (events, lines) = &recording.events;
    let run = match client_config.workload.ops.filter(|_| !lines.is_empty()) {
        Some(ops) => {
            let imported = ops
                .model
                .read(&mut &lines[..], Some(Format::ElleJson), NAME)
                .expect("what was written can be read");
            let (header, places) = (recording.header.clone(), recording.places());
            let run = RunHistory::of_calls(Cow::Owned(imported), ops, header, &places, Path::new(NAME));
            assert_eq!(
                run.operations.ops.len(),
                places.len(),
                "every operation is recorded once"
            );
            run
        }
        None => {
            let mut builder = HistoryBuilder::new(&recording.header);
            for event in events {
                builder
                    .push(event)
                    .expect("the events of each client are in order");
            }
            RunHistory::of_registers(builder.finish())
        }
    };
    let verdict = match is_checked && !run.operations.ops.is_empty() {
        true => first_violation(&run, client_config, claim),
        false => Verdict::Valid,
    };
    CheckedHistory {
        verdict: match (verdict, recording.inconclusive) {
            (Verdict::Valid, Some(inconclusive)) => Verdict::Unknown(inconclusive),
            (verdict, _) => verdict,
        },
        texts: run.texts().into_owned(),
        history: run.operations,
        invocations: recording.invocations,
    }
}

/// Checks the read modes in the same groups as a real run.
fn first_violation(
    run: &RunHistory<'_>,
    client_config: &ClientConfig,
    claim: Option<&str>,
) -> Verdict<Counterexample, String> {
    let checker = run.checker(Context {
        modes: &[],
        versions: Some(client_config.versions),
        is_user_system: false,
        has_clock_faults: false,
        is_complete: true,
    });
    let (modes, linearizable) = (&client_config.read_modes, Consistency::Linearizable.name());
    let mut groups = match client_config.workload.ops {
        Some(_) => groups(&*checker, client_config.claims.iter().map(String::as_str)),
        None => groups(&*checker, modes.iter().map(|mode| claim.unwrap_or(&mode.claim))),
    };
    // Versioned writes are linearizable even if no read mode is.
    let has_ordered_writes =
        client_config.workload.ops.is_none() && client_config.versions != VersionScope::None;
    if has_ordered_writes && groups.iter().all(|(claim, _)| *claim != linearizable) {
        groups.insert(0, (linearizable, Vec::new()));
    }
    let mut unknown = None;
    for (claim, group) in groups {
        let names = group
            .iter()
            .map(|mode| modes[*mode].name.clone())
            .collect::<Vec<_>>()
            .join(JOINT);
        match checker.check(claim, &group, &run_options(Span(CHECK_TIME_LIMIT))) {
            Ok(finding) => match finding.verdict {
                ClaimVerdict::Valid => {}
                ClaimVerdict::Invalid => {
                    return Verdict::Invalid(Box::new(counterexample(finding, names, claim)));
                }
                ClaimVerdict::Unknown => unknown = Some(format!("{names}: {}", finding.reason)),
            },
            Err(failure) => unknown = Some(format!("{names}: {failure}")),
        }
    }
    unknown.map_or(Verdict::Valid, Verdict::Unknown)
}

fn counterexample(finding: Outcome, read_mode: String, claim: &str) -> Counterexample {
    let model = claim.to_owned();
    match finding.counterexample {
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
            reason: finding.reason,
            ops: Vec::new(),
            answered: Vec::new(),
            cycle: Vec::new(),
        },
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::History;
    use splitbrain_checker::history::{CompletionDetails, Event, EventKind, Header, Outcome as OpOutcome};
    use splitbrain_checker::ongoing::Ongoing;

    use super::super::{Campaign, named};
    use super::*;

    /// The number of events between two checks.
    const BATCH_EVENTS: usize = 150;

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
            let answer = CompletionDetails {
                observed: op.observed,
                version: op.version,
                served_by: op.served_by,
                term: op.term,
                error: op.error,
            };
            let kind = match op.outcome {
                OpOutcome::Ok => EventKind::Ok(answer),
                OpOutcome::Fail => EventKind::Fail(answer),
                OpOutcome::Info => EventKind::Info(answer),
            };
            events.extend(
                op.completed_ns
                    .map(|end_ns| (end_ns, at, true, event(end_ns, kind))),
            );
        }
        events.sort_by_key(|(time_ns, at, is_end, _)| (*time_ns, *at, *is_end));
        events.into_iter().map(|(.., event)| event).collect()
    }

    /// `run --stop-on-violation` checks a run while it is in progress.
    #[test]
    #[ignore = "slow; run make test-exhaustive"]
    fn a_part_of_a_history_has_a_violation_only_if_the_full_history_has_one() {
        let (mut violations, mut early) = (0, 0);
        for (system, mutant) in [
            ("raft", None),
            ("zab", None),
            ("quorum", None),
            ("raft", Some("answer-before-commit")),
            ("raft", Some("follower-read-without-wait")),
            ("zab", Some("diff-skips-one")),
        ] {
            let campaign = Campaign::new(named(system).unwrap(), mutant);
            for seed in 0..if mutant.is_some() { 16 } else { 4 } {
                let (client_config, _) = campaign.generate(seed);
                let events = events(&campaign.run(seed).history.to_registers().unwrap());
                let mut builder = HistoryBuilder::new(&Header::default());
                events.iter().for_each(|event| builder.push(event).unwrap());
                let found = |history: History| match first_violation(
                    &RunHistory::of_registers(history),
                    &client_config,
                    None,
                ) {
                    Verdict::Invalid(found) => Some(found.reason),
                    Verdict::Valid | Verdict::Unknown(_) => None,
                };
                let in_full = found(builder.finish());
                let mut ongoing = Ongoing::default();
                let in_part = events.chunks(BATCH_EVENTS).find_map(|events| {
                    events.iter().for_each(|event| ongoing.push(event));
                    found(ongoing.part())
                });
                assert!(
                    in_part.is_none() || in_full.is_some(),
                    "{system} {mutant:?} {seed}: {in_part:?}"
                );
                violations += u64::from(in_full.is_some());
                early += u64::from(in_part.is_some());
            }
        }
        assert!(
            violations > 5 && early * 4 > violations * 3,
            "{early} of {violations}"
        );
    }
}
