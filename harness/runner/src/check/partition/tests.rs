use std::fs::File;
use std::path::Path;

use splitbrain_check::CheckOptions;
use splitbrain_checker::history::{
    Action, CompletionDetails, Event, EventKind, Key, NativeWriter, NodeName, ProcessId, ReadModeId, Value,
    Version,
};
use splitbrain_reports::results::ClaimVerdict;

use super::Parts;
use crate::check::claims::check_claims;
use crate::check::long::Outcome;
use crate::check::{RunHistory, memory, run_options};
use crate::config::options::Options;
use crate::config::plan::Plan;
use crate::config::registry::Registry;
use crate::workload::Random;

const OPS: u64 = 3000;
const KEYS: u64 = 40;

/// What is wrong with one op in the middle of a history.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Flaw {
    None,
    StaleRead,
    /// The node that lags falls further behind.
    NodeGoesBack,
    SharedVersion,
}

/// Writes a history in which the first read mode is served by the leader, and the second by a node that lags.
fn write(plan: &Plan, path: &Path, flaw: Flaw) {
    let mut writer = NativeWriter::in_scope(
        File::create(path).unwrap(),
        &plan.header(),
        plan.versions().unwrap(),
    )
    .unwrap();
    let (mut random, mut log) = (Random::new(1, "history"), Vec::<Key>::new());
    for number in 0..OPS {
        let (process, mut key) = (number % 3, Key(random.below(KEYS)));
        let has = |wanted: Flaw, at: u64| flaw == wanted && number == OPS / 2 + at;
        let lag = match process {
            1 if has(Flaw::StaleRead, 1) => 1,
            2 if has(Flaw::NodeGoesBack, 2) => 30,
            2 => 10,
            _ => 0,
        };
        let applied = log.len().saturating_sub(lag);
        if lag == 1 || lag == 30 {
            key = log[applied];
        }
        let (action, version) = match process {
            0 => {
                log.push(key);
                (
                    Action::Write {
                        value: Value(log.len() as i64),
                    },
                    log.len(),
                )
            }
            _ => (
                Action::Read,
                log[..applied]
                    .iter()
                    .rposition(|other| *other == key)
                    .map_or(0, |at| at + 1),
            ),
        };
        let answer = CompletionDetails {
            observed: (process > 0).then(|| (version > 0).then_some(Value(version as i64))),
            version: Some(Version(version as u64 - u64::from(has(Flaw::SharedVersion, 0)))),
            served_by: Some(NodeName(u16::from(process == 2))),
            term: Some(1),
            error: None,
        };
        let invoke = EventKind::Invoke {
            read_mode: Some(ReadModeId(u8::from(process == 2))),
            node: Some(NodeName(0)),
        };
        for (time_ns, kind) in [(10 * number, invoke), (10 * number + 5, EventKind::Ok(answer))] {
            writer
                .write(&Event {
                    time_ns,
                    process: ProcessId(process),
                    key,
                    action,
                    kind,
                })
                .unwrap();
        }
    }
    writer.flush().unwrap();
}

fn plan() -> Plan {
    let line = "splitbrain run --read-mode log,follower-local";
    crate::config::configure(Options::from_command(line).unwrap(), &Registry::default()).unwrap()
}

fn limits(plan: &Plan) -> CheckOptions {
    // The last quarter of the history stands for the final reads.
    run_options(plan.check_time_limit).for_run(splitbrain_check::RunTimes {
        load_end_ns: Some(10 * (OPS - OPS / 4)),
        final_state_ns: None,
        ..Default::default()
    })
}

fn parts<'a>(plan: &'a Plan, file: &'a Path) -> Parts<'a> {
    Parts {
        part_ops: OPS / KEYS * 2,
        ..Parts::new(plan, file, OPS)
    }
}

fn verdicts(outcome: &Outcome) -> Vec<ClaimVerdict> {
    outcome.checked.claims.iter().map(|claim| claim.verdict).collect()
}

#[test]
fn a_part_that_does_not_fit_into_memory_makes_the_claims_unknown() {
    let (plan, file) = (plan(), tempfile::NamedTempFile::new().unwrap());
    write(&plan, file.path(), Flaw::None);
    // Some of the parts fit, and then none.
    for (part_ops_max, fit) in [(OPS / KEYS * 2, 1..OPS), (0, 0..1)] {
        let (parts, mut seen) = (
            Parts {
                part_ops_max,
                ..parts(&plan, file.path())
            },
            0,
        );
        let outcome = parts
            .check(Some(&limits(&plan)), &[], &mut |part| {
                seen += part.operations.ops.len() as u64;
            })
            .unwrap();
        assert!(fit.contains(&seen), "{seen}");
        assert_eq!(verdicts(&outcome), [ClaimVerdict::Unknown; 2]);
        assert_eq!(outcome.gap.as_deref(), Some(memory::SHORTAGE));
        assert_eq!(outcome.checked.claims[0].reason, memory::SHORTAGE);
    }
}

#[test]
fn a_violation_survives_the_loss_of_later_parts() {
    let (plan, directory) = (plan(), tempfile::tempdir().unwrap());
    let file = directory.path().join("history.jsonl");
    // These parts are too large for their buffers. Those after the one with the stale read are lost.
    let parts = Parts {
        part_ops: OPS / 3,
        ..Parts::new(&plan, &file, OPS)
    };
    let mut remove = |part: &RunHistory<'_>| {
        if part
            .operations
            .ops
            .iter()
            .all(|op| op.invoked_ns != 10 * (OPS / 2 + 1))
        {
            return;
        }
        let entries = std::fs::read_dir(&directory)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        entries
            .filter(|path| path.is_dir())
            .for_each(|path| std::fs::remove_dir_all(path).unwrap());
    };
    write(&plan, &file, Flaw::StaleRead);
    let outcome = parts.check(Some(&limits(&plan)), &[], &mut remove).unwrap();
    assert_eq!(verdicts(&outcome), [ClaimVerdict::Invalid, ClaimVerdict::Unknown]);
    assert!(outcome.gap.unwrap().contains("cannot read the temporary files"));
}

#[test]
fn a_history_has_the_same_verdicts_in_parts_as_whole() {
    let plan = plan();
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("history.jsonl");
    for flaw in [
        Flaw::None,
        Flaw::StaleRead,
        Flaw::NodeGoesBack,
        Flaw::SharedVersion,
    ] {
        write(&plan, &file, flaw);
        let whole = RunHistory::read(&plan, &file).unwrap();
        let expected = check_claims(&plan, &whole, &limits(&plan)).unwrap();
        let mut seen = 0;
        let outcome = parts(&plan, &file).check(Some(&limits(&plan)), &[], &mut |part| {
            seen += part.operations.ops.len() as u64;
        });
        let Outcome {
            run: sample,
            checked: found,
            gap,
        } = outcome.unwrap();
        assert_eq!(gap, None);
        assert_eq!((seen, &sample.operations.ops), (OPS, &whole.operations.ops));
        assert_eq!(found.claims.len(), expected.claims.len(), "{flaw:?}");
        for (found, expected) in found.claims.iter().zip(&expected.claims) {
            assert_eq!(
                (
                    &found.read_mode,
                    found.verdict,
                    found.staleness.versions_behind_p99
                ),
                (
                    &expected.read_mode,
                    expected.verdict,
                    expected.staleness.versions_behind_p99
                ),
                "{flaw:?}"
            );
            assert_eq!(
                found.staleness.stale_reads, expected.staleness.stale_reads,
                "{flaw:?}"
            );
            let error = found.staleness.stale_per_million - expected.staleness.stale_per_million;
            assert!(error.abs() < 1e-3, "{flaw:?}");
            assert_eq!(found.strongest_model, expected.strongest_model, "{flaw:?}");
            let exact_ms = expected.staleness.ms_behind_p99;
            assert!(
                (0.999 * exact_ms..=exact_ms).contains(&found.staleness.ms_behind_p99),
                "{flaw:?}"
            );
            assert!(
                found.verdict != ClaimVerdict::Valid || found.reason == expected.reason,
                "{flaw:?}: {found:?}"
            );
        }
        assert_eq!(found.counterexample.is_none(), flaw == Flaw::None);
        for shown in found.counterexample.iter().flat_map(|found| &found.ops) {
            assert_eq!(
                shown.start_ns, whole.operations.ops[shown.index as usize].invoked_ns,
                "{flaw:?}"
            );
        }
        assert_eq!(
            std::fs::read_dir(directory.path()).unwrap().count(),
            1,
            "the parts are removed"
        );
    }
}
