//! `bug-report.md`: a self-contained report of a violation, for maintainers who do not know Splitbrain.
//!
//! Everything that comes from a node, a history or a user's file is escaped, so that it renders as text.

mod archive;
mod omission;
mod private_files;
mod public_copy;
mod reproduction;

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

use splitbrain_checker::consistency::Consistency;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::assessment::FindingKind;
use splitbrain_reports::event_log::{Cause, Entry};
use splitbrain_reports::results::{Claim, ClaimVerdict, Counterexample, FaultRecord, RunResults, RunVerdict};
use splitbrain_runner::config::registry::Registry;
use splitbrain_runner::history::read_nemesis;
use splitbrain_runner::logs;

use crate::assess;
use crate::config::plan::Plan;
use crate::failure::{Failure, Result};
use crate::output::{self, markdown_block, markdown_code, markdown_text};
use crate::report::cause;
use crate::repro::Attempt;
use crate::store::RunDirectory;
use crate::system_files::StoredFile;
use crate::workload::ops::OWN_RULE;
use public_copy::PublicCopy;
use reproduction::{files, portable_upgrade, steps, without_directory};

const NS_PER_S: f64 = 1e9;
/// Faults that ended at most this long before the counterexample may be related to it.
const BEFORE_NS: u64 = 5_000_000_000;
/// How much of the event log a report quotes.
const LOG_LINES_MAX: usize = 60;
const LOG_LINE_CHARS_MAX: usize = 400;

/// What a report contains besides the configuration and the results.
struct Extras {
    /// The outcomes of `repro`.
    attempts: Vec<Attempt>,
    /// How often the runs of `shrink` failed, as a sentence.
    shrinking: Option<String>,
    files: Vec<StoredFile>,
    cause: Cause,
    /// The end of the event log up to the anomaly.
    log: Vec<Entry>,
    /// Whether `files` were copied when the run started.
    are_original: bool,
}

/// A report that has been written.
pub struct BugReport {
    /// The path of `bug-report.md`.
    pub path: PathBuf,
    copy: PublicCopy,
}

impl BugReport {
    /// Writes the archive into the directory of the `run`, and returns its path.
    ///
    /// # Errors
    /// If a secret was not masked, or a file cannot be read or written. No archive exists then.
    pub fn archive(&self, run: &RunDirectory) -> Result<PathBuf> {
        archive::write(run, &self.copy.run)
    }
}

/// Writes the report of a run with a finding into its directory. Of the files of its system, it has only the `included` ones.
///
/// # Errors
/// If the run has no violation or no such file, or its files cannot be read or written.
pub fn write(directory: &RunDirectory, included: &[PathBuf], registry: &Registry) -> Result<BugReport> {
    let original = assess::stored::completed(directory, registry)?;
    if violated_claim(&original).is_none() && original.assessment.confirmed().next().is_none() {
        return Err(Failure::Input(format!(
            "{} has no violation and no crash, so there is nothing to report",
            directory.path().display()
        )));
    }
    let copy = PublicCopy::of(directory, &original, included, registry)?;
    let (test, results, cause) = (&copy.test, &copy.results, cause::stored(&copy.run));
    let extras = Extras {
        log: log_before(&copy.run, results, cause.anomaly_ns),
        cause,
        attempts: Attempt::all(directory, &original),
        shrinking: fs::read_to_string(directory.path().join("shrunk.json"))
            .ok()
            .and_then(|text| shrinking(&serde_json::from_str(&text).ok()?)),
        are_original: copy.are_original,
        files: copy.files.clone(),
    };
    let text = test
        .secrets()
        .masked_text(report(test, results, violated_claim(results), &extras));
    let [path, archived] = [directory, &copy.run].map(|run| run.path().join("bug-report.md"));
    RunDirectory::write(&path, text.as_bytes())?;
    RunDirectory::write(&archived, text.as_bytes())?;
    let note = |text: String| output::note(&output::wrap(&format!("note: {text}"), output::width()));
    note(reproducibility(&extras));
    let withheld = copy.files.iter().filter(|it| it.is_withheld);
    let withheld = Vec::from_iter(withheld.map(|it| it.path.display().to_string())).join(", ");
    if !withheld.is_empty() {
        note(format!(
            "a reproduction needs files that the report only lists: {withheld}; review them, and add each with --include FILE"
        ));
    }
    Ok(BugReport { path, copy })
}

/// The claim of the counterexample, or else the first that was violated.
fn violated_claim(results: &RunResults) -> Option<&Claim> {
    let violated = || (results.claims.iter()).filter(|claim| claim.verdict == ClaimVerdict::Invalid);
    let mode = results.counterexample.as_ref().map(|example| &example.read_mode);
    violated()
        .find(|claim| Some(&claim.read_mode) == mode)
        .or_else(|| violated().next())
}

fn log_before(directory: &RunDirectory, results: &RunResults, anomaly_ns: Option<u64>) -> Vec<Entry> {
    let nemesis = read_nemesis(&directory.nemesis()).unwrap_or_default();
    let entries = logs::timeline(directory, Some(results), &nemesis, std::iter::empty());
    let mut last = VecDeque::new();
    for mut entry in entries.take_while(|entry| anomaly_ns.is_some_and(|at| entry.time <= at)) {
        entry.text = format!("{}: {:.LOG_LINE_CHARS_MAX$}", entry.source, entry.text);
        last.push_back(entry);
        last.drain(..last.len().saturating_sub(LOG_LINES_MAX));
    }
    last.into()
}

fn shrinking(shrunk: &serde_json::Value) -> Option<String> {
    let (failed, runs) = (
        shrunk["again"]["failed"].as_u64()?,
        shrunk["again"]["of"].as_u64().filter(|runs| *runs > 0)?,
    );
    Some(if shrunk["is_smaller"] == false {
        format!("It failed again in {failed} of {runs} repetitions. ")
    } else if shrunk["is_unconfirmed"] == true {
        format!(
            "The shrunk run failed in {failed} of the {runs} runs that selected it, so it may fail less often. "
        )
    } else {
        format!("After it was shrunk, the run failed in {failed} of {runs} further runs. ")
    })
}

fn report(test: &Plan, results: &RunResults, claim: Option<&Claim>, extras: &Extras) -> String {
    // A violation that is found by querying the nodes, such as a failure to recover, has no counterexample.
    let example = results.counterexample.as_ref();
    let of_claim = |claim: &Claim| match results.assertions.iter().find(|it| it.title() == claim.read_mode) {
        Some(assertion) => format!("{} failed {}", assertion.title(), claim.reason),
        None => example.map_or(&claim.reason, |example| &example.reason).clone(),
    };
    let of_finding = || results.assessment.confirmed().next().map(|it| it.summary.clone());
    let reason = &claim.map(of_claim).or_else(of_finding).unwrap_or_default();
    let title = format!("{}: {}", results.system_with_version(), first_sentence(reason));
    let mut text = format!("# {}\n\n", markdown_text(&title));
    let mut section = |heading: &str, body: &str| {
        let _ = write!(text, "## {heading}\n\n{}\n\n", body.trim());
    };
    let is_forbidden_line = |claim: &Claim| {
        let mut findings = results.assessment.confirmed();
        findings.any(|it| it.is_about(claim) && it.kind == FindingKind::Assertion && it.message.is_some())
    };
    let expected = claim.map(|claim| match is_forbidden_line(claim) {
        true => format!(
            "No node logs a line that the test forbids ({}).",
            markdown_text(&claim.read_mode)
        ),
        false => expected_behavior(test, claim),
    });
    section(
        "Expected behavior",
        expected
            .as_deref()
            .unwrap_or("No node crashes or sends a corrupt response."),
    );
    let responders = example.map(Counterexample::who_answered).unwrap_or_default();
    section(
        "Observed behavior",
        &markdown_text(&format!("{reason}. {responders}")),
    );
    if let Some(example) = example {
        section("Counterexample", &ops(example));
    }
    section(
        "Faults",
        &faults(&results.faults, example, extras.cause.anomaly_ns),
    );
    let Cause {
        warnings,
        events,
        others,
        unusual,
        ..
    } = &extras.cause;
    let remarks: String = warnings
        .iter()
        .chain(others)
        .map(|it| format!(" {}.", markdown_text(it)))
        .collect();
    for (heading, about, entries) in [
        (
            "Sequence of events",
            format!("Each line has the seconds since the start of the run, and the node.{remarks}"),
            events,
        ),
        (
            "Unusual log lines",
            match results.faults.is_empty() {
                true => "No such line occurred earlier in the run. The most relevant come first.",
                false => "No such line occurred before the first fault. The most relevant come first.",
            }
            .to_owned(),
            unusual,
        ),
        (
            "Log before the violation",
            "The output of all nodes, merged with the faults and the errors of clients.".to_owned(),
            &extras.log,
        ),
    ] {
        if !entries.is_empty() {
            let block = markdown_block("text", &output::events(entries, usize::from(u16::MAX)));
            section(heading, &format!("{about}\n\n{block}"));
        }
    }
    section("Environment", &environment(test, results));
    section("Reproducibility", &reproducibility(extras));
    section("Steps to reproduce", &steps(test, &extras.files));
    let files = files(test, &extras.files, extras.are_original);
    if !files.is_empty() {
        section("Files", &files);
    }
    text
}

fn first_sentence(reason: &str) -> &str {
    reason.split("; ").next().unwrap_or(reason)
}

fn expected_behavior(test: &Plan, claim: &Claim) -> String {
    if let Some(rule) = test
        .ops()
        .and_then(|ops| ops.model.rule())
        .filter(|_| claim.claim == OWN_RULE)
    {
        return format!("The invariant of the workload `{}`: {rule}.", test.load.workload);
    }
    let model = Consistency::ALL
        .into_iter()
        .find(|model| model.name() == claim.claim);
    let (mode, promise) = (markdown_code(&claim.read_mode), markdown_text(&claim.promise));
    if model.is_none() && !claim.claim_overridden {
        // A rule of a workload, whose name means nothing to others.
        return format!("The guarantee of {mode}: {promise}.");
    }
    let meaning = model.map_or(promise.as_str(), |model| model.summary());
    let mut text = format!(
        "Reads in mode {mode} are {}: {meaning}.",
        markdown_code(&claim.claim)
    );
    if claim.claim_overridden {
        let _ = write!(
            text,
            " This test required that model; the system itself guarantees only: {promise}."
        );
    }
    text
}

fn ops(example: &Counterexample) -> String {
    let zero = example.ops.iter().map(|op| op.start_ns).min().unwrap_or(0);
    let ms = |at: u64| format!("{:.3}", at.saturating_sub(zero) as f64 / 1e6);
    let key = example.shown_key().map_or_else(String::new, |key| {
        format!("All operations are on key {}. ", markdown_text(&key))
    });
    let mut text = format!(
        "{key}Times are in milliseconds since the first operation. ✗ marks the operation that violates the guarantee. A \
         client whose request timed out continues under a new number.\n\n\
         | client | operation | invoked | completed | |\n|---|---|---|---|---|\n"
    );
    for op in &example.ops {
        let completed = op.returned_ns().map_or_else(|| "unknown".to_owned(), ms);
        let mark = if op.culprit { "✗" } else { "" };
        let _ = writeln!(
            text,
            "| {} | {} | {} | {completed} | {mark} |",
            markdown_text(&op.shown_process()),
            markdown_code(&op.text).replace('|', "\\|"),
            ms(op.start_ns)
        );
    }
    text
}

/// The faults from shortly before the counterexample until the anomaly, in the order of injection.
fn faults(faults: &[FaultRecord], example: Option<&Counterexample>, anomaly_ns: Option<u64>) -> String {
    let ops = || example.iter().flat_map(|example| &example.ops);
    let zero = ops().map(|op| op.start_ns).min().unwrap_or(0);
    let end = anomaly_ns.or(ops().map(|op| op.end_ns.unwrap_or(op.start_ns)).max());
    let is_near = |fault: &&FaultRecord| {
        let felt = fault.felt_ns();
        felt.end.saturating_add(BEFORE_NS) >= zero && end.is_none_or(|end| felt.start <= end)
    };
    let mut near: Vec<&FaultRecord> = faults.iter().filter(is_near).collect();
    near.sort_by_key(|fault| fault.felt_ns().start);
    if near.is_empty() {
        return "No fault was active at or shortly before the violation.".to_owned();
    }
    let seconds = |at: u64| at as f64 / NS_PER_S;
    let first = example.map(|_| format!(" The first operation above began at {:.2}.", seconds(zero)));
    let mut text = format!(
        "Times are in seconds since the start of the run.{}\n\n",
        first.unwrap_or_default()
    );
    for fault in near {
        let kind = fault.kind.parse::<FaultKind>().ok();
        let what = kind.map_or(fault.kind.as_str(), |kind| kind.summary());
        let until = match fault.stop_ns {
            Some(stop) => format!("until {:.2}", seconds(stop)),
            None => "until the end".to_owned(),
        };
        let _ = writeln!(
            text,
            "- from {:.2} {until}, on {}: {what} (`{}`)",
            seconds(fault.felt_ns().start),
            fault.nodes.join(", "),
            fault.variant
        );
    }
    text
}

fn environment(test: &Plan, results: &RunResults) -> String {
    let system = test.system().ok();
    let printed = results.build.as_ref().and_then(|it| it.version.as_ref());
    let version = match (
        results.system_version.as_ref().or(printed),
        test.spec().has_file(),
    ) {
        (Some(version), _) => markdown_text(version),
        (None, true) => "not recorded (set `version-command` in the system file to record it)".to_owned(),
        (None, false) if system.is_some_and(|system| system.is_bundled()) => {
            format!("bundled with Splitbrain {}", test.splitbrain)
        }
        (None, false) => "not reported by the server".to_owned(),
    };
    let mut text = format!(
        "- System: {}\n- Version: {version}\n- Cluster: {}, each in its own network namespace on one Linux machine ({}, {} \
         CPUs)\n",
        markdown_text(&results.system),
        output::plural(results.nodes.len() as u64, "node"),
        markdown_text(&test.host.kernel),
        test.host.processors
    );
    let chosen: Vec<(String, String)> = test.settings.clone().into_iter().collect();
    let mut settings = test.spec().options.0.clone();
    if test.spec().has_file() {
        settings.extend(chosen.iter().cloned());
        settings.retain(|_, value| !value.is_empty());
    }
    let built_in = system
        .iter()
        .flat_map(|system| system.properties().program.settings(&chosen));
    for (name, value) in built_in
        .map(|(name, value)| (name.to_owned(), value))
        .chain(settings)
    {
        let setting = without_directory(&format!("{name}={value}"), &mut Vec::new());
        let _ = writeln!(text, "- Setting: {}", markdown_code(&setting));
    }
    if let Some(target) = &test.upgrade_to {
        let _ = writeln!(
            text,
            "- Upgrade to: {}",
            markdown_code(&portable_upgrade(target, &mut Vec::new()))
        );
    }
    if test.is_driverless() {
        return text;
    }
    let _ = writeln!(
        text,
        "- Load: {} clients, workload `{}`, {} operations in {:.0} s",
        test.load.concurrency,
        test.load.workload,
        results.ops.ok + results.ops.fail + results.ops.info,
        results.load_seconds
    );
    text
}

fn reproducibility(extras: &Extras) -> String {
    let mut text = extras.shrinking.clone().unwrap_or_default();
    let attempts = || extras.attempts.iter();
    let with = |verdict| attempts().filter(|attempt| attempt.verdict == verdict).count();
    let (all, passed) = (extras.attempts.len(), with(RunVerdict::Pass));
    let same = attempts().filter(|attempt| attempt.same_bug).count();
    let other = attempts()
        .filter(|attempt| attempt.verdict == RunVerdict::Violation && !attempt.same_bug)
        .count();
    if all > 0 {
        let _ = write!(
            text,
            "It was reproduced in {same} of {} with the same load and faults.",
            output::plural(all as u64, "run")
        );
    }
    let rest = [
        (other, "found another violation"),
        (
            all.saturating_sub(passed + same + other),
            "ended without a verdict",
        ),
    ];
    for (count, what) in rest.into_iter().filter(|(count, _)| *count > 0) {
        let _ = write!(text, " {} {what}.", output::plural(count as u64, "run"));
    }
    match text.is_empty() {
        true => "It was observed once. Reproduction has not been attempted (`splitbrain repro`).".to_owned(),
        false => text,
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::results::{CounterexampleOp, LatencyMs, StalenessFigures};

    use super::*;
    use crate::config::configure;
    use crate::options::Options;

    fn op(text: &str, start_ms: u64, end_ms: Option<u64>, culprit: bool) -> CounterexampleOp {
        CounterexampleOp {
            index: 0,
            process: 3,
            process_name: None,
            text: text.to_owned(),
            outcome: "ok".to_owned(),
            start_ns: start_ms * 1_000_000,
            end_ns: end_ms.map(|at| at * 1_000_000),
            culprit,
            in_short: None,
            counts_as: None,
        }
    }

    #[test]
    fn a_report_is_self_contained() {
        let line =
            "splitbrain run --nodes 3 --seed 5 --store /home/me/secret --option binary=/bin/sh --system etcd";
        let test = configure(Options::from_command(line).unwrap(), &Registry::default()).unwrap();
        let example = Counterexample {
            read_mode: "log".to_owned(),
            model: "linearizable".to_owned(),
            key: 7,
            key_name: None,
            untimed: false,
            reason: "process 3 read 4, but 4 was overwritten".to_owned(),
            ops: vec![
                op("write 5", 1000, Some(1010), false),
                op("read -> 4", 1020, Some(1030), true),
            ],
            answered: Vec::new(),
            cycle: Vec::new(),
        };
        let claim = Claim {
            system: "raft".to_owned(),
            read_mode: "log".to_owned(),
            claim: "linearizable".to_owned(),
            claim_overridden: false,
            lacks_operations: false,
            has_undecided_models: false,
            rules: Vec::new(),
            promise: "linearizable".to_owned(),
            verdict: ClaimVerdict::Invalid,
            reason: String::new(),
            anomaly: None,
            shape: None,
            shown_by: Vec::new(),
            strongest_model: None,
            staleness: StalenessFigures::default(),
            read_latency_ms: LatencyMs::default(),
        };
        let fault = |start_s: u64| FaultRecord {
            id: 0,
            kind: "kill".to_owned(),
            variant: "minority".to_owned(),
            nodes: vec!["n2".to_owned()],
            start_ns: start_s * 1_000_000_000,
            stop_ns: Some((start_s + 1) * 1_000_000_000),
            proven: true,
            ..FaultRecord::default()
        };
        let results = RunResults {
            system: "etcd@3.4.16".to_owned(),
            system_version: Some("3.4.16".to_owned()),
            command: "splitbrain run etcd@3.4.16".to_owned(),
            faults: vec![fault(0), fault(60)],
            counterexample: Some(example),
            ..RunResults::default()
        };
        let attempt = |verdict, same_bug| Attempt { verdict, same_bug };
        let extras = Extras {
            attempts: vec![
                attempt(RunVerdict::Violation, true),
                attempt(RunVerdict::Violation, false),
                attempt(RunVerdict::Pass, false),
                attempt(RunVerdict::Unknown, false),
            ],
            shrinking: shrinking(&serde_json::json!({"again": {"failed": 5, "of": 6}})),
            cause: Cause::default(),
            log: Vec::new(),
            files: Vec::new(),
            are_original: true,
        };
        let crash = splitbrain_reports::assessment::Finding::crash("n1", None, "n1 exited with status 2");
        let crashed = report(&test, &crate::samples::run(&[crash]), None, &extras);
        assert!(
            crashed.contains("n1 exited with status 2") && crashed.contains("No node crashes"),
            "{crashed}"
        );
        let mut line = crate::samples::findings().remove(1);
        line.message = Some("bad checksum".to_owned());
        let logged = crate::samples::run(&[line]);
        assert!(report(&test, &logged, logged.claims.first(), &extras).contains("No node logs a line"));
        let text = report(&test, &results, Some(&claim), &extras);
        for part in [
            "# etcd 3.4.16: process 3 read 4, but 4 was overwritten",
            "All operations are on key 7.",
            "- Version: 3.4.16",
            "| 3 | `read -> 4` | 20.000 | 30.000 | ✗ |",
            "The first operation above began at 1.00.",
            "- from 0.00 until 1.00, on n2: ",
            "failed in 5 of 6 further runs",
            "in 1 of 4 runs with the same load and faults. 1 run found another violation. 1 run ended without a verdict.",
            "Ask the reporter for `sh`.",
            "splitbrain run --system etcd --option binary=sh --nodes 3 ",
            " --seed 5\n",
        ] {
            assert!(text.contains(part), "{part} is not in\n{text}");
        }
        assert!(!text.contains("from 60"), "{text}");
        assert!(!text.contains("/home/me") && !text.contains("--store"), "{text}");
        let without_counterexample = RunResults {
            counterexample: None,
            ..results
        };
        let text = report(&test, &without_counterexample, Some(&claim), &extras);
        assert!(
            text.contains("- from 60.00 until 61.00") && !text.contains("## Counterexample"),
            "{text}"
        );
    }

    #[test]
    fn the_system_file_of_an_upgrade_is_requested() {
        let test = configure(
            Options::from_command("splitbrain run --seed 5").unwrap(),
            &Registry::default(),
        )
        .unwrap();
        let test = crate::samples::edited(&test, |json| {
            json["upgrade_to"] = "/home/me/next/system.toml".into();
            json["arguments"]
                .as_array_mut()
                .unwrap()
                .push("--upgrade-to=/home/me/next/system.toml".into());
        });
        let text = steps(&test, &[]) + &environment(&test, &RunResults::default());
        for part in [
            "--upgrade-to upgrade/system.toml",
            "second system file",
            "- Upgrade to: ",
        ] {
            assert!(text.contains(part) && !text.contains("/home/me"), "{text}");
        }
    }
}
