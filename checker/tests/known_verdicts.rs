//! Histories with known verdicts: those in `tests/histories`, and those of Porcupine's suite, which are not part of the
//! project. Each directory lists file, model and verdict in `expected.tsv`.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use splitbrain_checker::certificate::{Certificate, Counted, Proof, certify, verify_registers};
use splitbrain_checker::codec::{Content, Format, read_file, to_registers};
use splitbrain_checker::counterexample::EvidenceOp;
use splitbrain_checker::history::{
    Action, CompletionDetails, Event, EventKind, Header, History, HistoryBuilder, Key, Outcome, ProcessId,
    Value,
};
use splitbrain_checker::linearizable::{Options, Verdict, check_linearizable};
use splitbrain_checker::model::{BuiltIn, check_calls};

#[test]
fn the_projects_own_histories() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories");
    assert_eq!(check_all(&directory), [6, 3, 8, 8]);
}

#[test]
#[ignore = "needs Porcupine's histories in ../shared; run make test-smoke"]
fn porcupines_histories() {
    let shared = || Path::new(env!("CARGO_MANIFEST_DIR")).join("../../shared/histories");
    let directory = std::env::var_os("SPLITBRAIN_HISTORIES").map_or_else(shared, PathBuf::from);
    let counts = check_all(&directory);
    assert!(
        counts
            .iter()
            .zip([40, 30, 40, 40])
            .all(|(count, min)| *count > min),
        "too few histories: {counts:?}"
    );
}

/// Runs every check on a directory. Returns how many histories each one covered.
fn check_all(directory: &Path) -> [usize; 4] {
    [
        registers_have_their_verdicts(directory),
        counterexamples_are_minimal(directory),
        certificates_are_accepted(directory),
        formats_are_detected_and_models_agree(directory),
    ]
}

/// The file, model and verdict of each history.
fn listed(directory: &Path) -> Vec<[String; 3]> {
    let path = directory.join("expected.tsv");
    let text = std::fs::read_to_string(&path).unwrap_or_else(|error| {
        panic!(
            "cannot read {}: {error}; set SPLITBRAIN_HISTORIES to its directory",
            path.display()
        )
    });
    let row = |line: &str| {
        let mut fields = line.split('\t').map(str::to_owned);
        [(); 3].map(|()| fields.next().expect("three columns"))
    };
    text.lines().skip(1).map(row).collect()
}

/// `INFO  jepsen.util - 0<tab>:invoke<tab>:read<tab>nil`, one event per line. The line number serves as the time.
fn parse(text: &str) -> History {
    let mut builder = HistoryBuilder::new(&Header::default());
    let mut open: HashMap<u64, Action> = HashMap::new();
    for (time_ns, line) in (0..).zip(text.lines()) {
        let Some((_, event)) = line.split_once("jepsen.util - ") else {
            continue;
        };
        let mut fields = event.split('\t');
        let mut next = || fields.next().unwrap_or_default();
        let Ok(process) = next().parse() else { continue };
        let (kind, f, value) = (next(), next(), next());
        let ints: Vec<i64> = value
            .split(|c: char| !c.is_ascii_digit() && c != '-')
            .filter_map(|number| number.parse().ok())
            .collect();
        if kind == ":invoke" {
            let action = match (f, &ints[..]) {
                (":read", _) => Action::Read,
                (":write", [value]) => Action::Write { value: Value(*value) },
                (":cas", [from, to]) => Action::Cas {
                    from: Value(*from),
                    to: Value(*to),
                },
                other => panic!("line {time_ns}: {other:?}"),
            };
            open.insert(process, action);
        }
        let action = open[&process];
        let mut result = CompletionDetails::default();
        let kind = match kind {
            ":invoke" => EventKind::Invoke {
                read_mode: None,
                node: None,
            },
            ":ok" => {
                result.observed = (action == Action::Read).then(|| ints.first().copied().map(Value));
                EventKind::Ok(result)
            }
            ":fail" => {
                result.error = matches!(action, Action::Cas { .. }).then_some(22);
                EventKind::Fail(result)
            }
            ":info" => EventKind::Info(result),
            other => panic!("line {time_ns}: {other:?}"),
        };
        let event = Event {
            time_ns,
            process: ProcessId(process),
            key: Key(0),
            action,
            kind,
        };
        builder
            .push(&event)
            .unwrap_or_else(|e| panic!("line {time_ns}: {e}"));
    }
    builder.finish()
}

fn registers_have_their_verdicts(directory: &Path) -> usize {
    let options = Options {
        shrink_time_limit: Duration::ZERO,
        ..Options::default()
    };
    let mut checked = 0;
    for row in listed(directory) {
        let [file, "cas-register", verdict] = row.each_ref().map(String::as_str) else {
            continue;
        };
        let text = std::fs::read_to_string(directory.join(file)).expect("is listed");
        let history = parse(&text);
        let report = check_linearizable(&history, &options);
        match (verdict, &report.verdict) {
            ("valid", Verdict::Valid) => {}
            ("invalid", Verdict::Invalid(counterexample)) => {
                assert!(
                    counterexample.verified_by.len() >= 2,
                    "{file}: {counterexample:#?}"
                );
            }
            (_, found) => panic!("{file} is {verdict}, but was found {found:?}"),
        }
        checked += 1;
    }
    checked
}

/// Each counterexample is a violation on its own, and is valid without any one of its ops, except for the only write of
/// an observed value.
fn counterexamples_are_minimal(directory: &Path) -> usize {
    let mut files = 0;
    for row in listed(directory) {
        let [file, "cas-register", "invalid"] = row.each_ref().map(String::as_str) else {
            continue;
        };
        let history = parse(&std::fs::read_to_string(directory.join(file)).expect("is listed"));
        let report = check_linearizable(&history, &Options::default());
        let found = report.verdict.counterexample().expect("it is not linearizable");
        assert!(found.minimal, "{file}");
        let again = check_linearizable(&found.history(&history), &Options::default());
        assert!(again.verdict.is_invalid(), "{file}");
        for gone in found.ops.iter().filter(|op| !is_only_write(op, &found.ops)) {
            let kept = found.ops.iter().filter(|op| op.index != gone.index);
            let counted = kept.map(|op| Counted {
                op: op.index.0,
                weakened: op.weakened,
            });
            let fewer = Certificate::Invalid {
                object: Some(found.key.to_string()),
                proof: Proof::SubHistory {
                    ops: counted.collect(),
                },
            };
            let verified = verify_registers(&history, &fewer);
            assert!(verified.is_err(), "{file}: {:?} could be left out", gone.index);
        }
        files += 1;
    }
    files
}

/// Whether one of the ops writes a value that another sees and no other writes.
fn is_only_write(op: &EvidenceOp, all: &[EvidenceOp]) -> bool {
    let writes = |op: &EvidenceOp| match op.op.action {
        Action::Write { value } => Some(value),
        Action::Cas { from, to } if from != to && op.op.outcome != Outcome::Fail => Some(to),
        Action::Cas { .. } | Action::Read => None,
    };
    let sees = |op: &EvidenceOp| match op.op.action {
        Action::Cas { from, .. } if op.op.outcome != Outcome::Fail => Some(from),
        _ => op.op.observed.flatten(),
    };
    let Some(value) = writes(op) else { return false };
    let mut others = all.iter().filter(|other| other.index != op.index);
    others.clone().any(|other| sees(other) == Some(value))
        && !others.any(|other| writes(other) == Some(value))
}

/// Every certificate about the given histories, registers and key-value stores, is accepted, and says what is known.
fn certificates_are_accepted(directory: &Path) -> usize {
    let options = Options::default();
    let mut accepted = 0;
    for row in listed(directory) {
        let [file, model, verdict] = row.each_ref().map(String::as_str);
        let model: BuiltIn = model.parse().expect("is a model");
        let read = read_file(&directory.join(file), None).expect("is listed");
        let Content::Calls(calls) = read.content else {
            panic!("{file} is of this harness");
        };
        let certificate = match to_registers(&calls).filter(|_| model == BuiltIn::CasRegister) {
            Some(history) => {
                let found = check_linearizable(&history, &options).verdict;
                let certificate = certify(&history, &found, &options).expect("there is a verdict");
                assert_eq!(verify_registers(&history, &certificate), Ok(()), "{file}");
                certificate
            }
            None => {
                let found = check_calls(&calls, model, &options).expect("they are the model's");
                let certificate = model.certificate(&calls, &found).expect("they are the model's");
                let certificate = certificate.expect("there is a verdict");
                assert_eq!(
                    model.verify_certificate(&calls, &certificate),
                    Ok(Ok(())),
                    "{file}"
                );
                certificate
            }
        };
        let is_valid = matches!(certificate, Certificate::Valid { .. });
        assert_eq!(is_valid, verdict == "valid", "{file}");
        accepted += 1;
    }
    accepted
}

fn formats_are_detected_and_models_agree(directory: &Path) -> usize {
    let mut checked = 0;
    for row in listed(directory) {
        let [file, model, verdict] = row.each_ref().map(String::as_str);
        let read = read_file(&directory.join(file), None).expect("is a history");
        let expected = if model == "kv" {
            Format::PorcupineKv
        } else {
            Format::KnossosLog
        };
        assert_eq!(read.format, expected, "{file}");
        let Content::Calls(calls) = read.content else {
            panic!("{file} holds calls");
        };
        let model: BuiltIn = model.parse().expect("is built in");
        let report = check_calls(&calls, model, &Options::default()).expect("fits the model");
        match (verdict, report.verdict) {
            ("valid", Verdict::Valid) => {
                assert_eq!(model.verify_orders(&calls, &report.orders), Ok(Ok(())), "{file}");
            }
            ("invalid", Verdict::Invalid(found)) => assert!(!found.calls.is_empty()),
            (_, found) => panic!("{file} is {verdict}, but was found {found:?}"),
        }
        checked += 1;
    }
    checked
}
