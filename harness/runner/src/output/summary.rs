//! The summary that is printed at the end of a run.

use std::collections::BTreeMap;
use std::path::Path;

use splitbrain_nemesis::schedule::FaultSpec;
use splitbrain_reports::event_log::Cause;
use splitbrain_reports::results::{Claim, EndedNode, FaultRecord, RunResults, RunVerdict};

use super::plural;
use super::wrap::{paragraph, wrap};
use super::{Table, claim_glyph, counterexample, results_badge};

/// Summarizes a run for the terminal: its verdict, claims and faults, and the paths of its files.
/// The latencies and other statistics are optional, because the report has them too.
pub(crate) fn summarize(
    results: &RunResults,
    cause: &Cause,
    directory: &Path,
    has_statistics: bool,
    width: usize,
) -> String {
    let mut parts = vec![format!(
        "{}  {}\n{}\n",
        results_badge(results),
        title(results),
        wrap(&results.reason, width)
    )];
    let findings = super::findings(&results.assessment, &results.reason, width);
    // The cause can have warnings that the assessment lacks.
    let warnings = cause
        .warnings
        .iter()
        .filter(|it| !results.assessment.mentions(it))
        .chain(&results.load_warning);
    let warnings = warnings.map(|warning| paragraph(&format!("warning: {warning}"), 0, width));
    parts.extend(
        Some(findings)
            .filter(|text| !text.is_empty())
            .into_iter()
            .chain(warnings),
    );
    parts.extend(super::cause::cause(cause, width));
    parts.extend(advice(results, width));
    parts.extend(last_log_lines(&results.ended));
    // Empty tables would only distract from the cause.
    if results.ops.total > 0 || results.verdict != RunVerdict::HarnessError {
        let has_staleness = has_statistics && results.has_staleness();
        let legend = match has_staleness {
            true => wrap(LEGEND, width) + "\n",
            false => String::new(),
        };
        let of_history: Vec<Claim> = results.history_claims().cloned().collect();
        parts.extend(
            (!of_history.is_empty())
                .then(|| claims(&of_history, has_staleness, has_statistics).render(width) + &legend),
        );
        parts.extend(super::assertions::assertions(&results.assertions, width));
        parts.push(load(results, has_statistics, width) + &super::limits(&results.assessment, width));
    } else {
        // Which container a node is, and why it may have failed.
        let notes = results.hints.iter();
        parts.extend(
            notes
                .map(|note| paragraph(note, 0, width))
                .reduce(|all, note| all + &note),
        );
    }
    parts.extend(
        results
            .counterexample
            .as_ref()
            .map(|example| counterexample(example, width)),
    );
    let run = directory.to_string_lossy();
    let run = shlex::try_quote(&run).unwrap_or_default();
    let logs = cause
        .anomaly_ns
        .map(|_| format!("events  splitbrain logs --around violation {run}\n"));
    parts.push(logs.unwrap_or_default() + &file_locations(results, directory));
    parts.join("\n")
}

/// How to close the first gap of the run, of which the others are often consequences. A violation or an error needs no more evidence.
fn advice(results: &RunResults, width: usize) -> Option<String> {
    let advice = results.assessment.gaps.first()?.advice.as_ref()?;
    // A command has a line of its own, which must stay whole.
    let mut lines = advice.lines();
    let mut hint = paragraph(&format!("hint: {}", lines.next()?), 0, width);
    lines.for_each(|command| hint += &format!("  {command}\n"));
    (results.verdict <= RunVerdict::Unknown).then_some(hint)
}

/// How many of a node's last log lines are shown.
const LAST_LINES: usize = 12;

/// The last log lines of the nodes that crashed. Identical output is shown once.
fn last_log_lines(ended: &[EndedNode]) -> Vec<String> {
    let mut printed: Vec<&[String]> = Vec::new();
    let mut parts = Vec::new();
    for node in ended {
        let lines = &node.last_lines[node.last_lines.len().saturating_sub(LAST_LINES)..];
        if !lines.is_empty() && !printed.contains(&lines) {
            printed.push(lines);
            let lines: String = lines.iter().map(|line| format!("  {line}\n")).collect();
            parts.push(format!("Last log lines of {}:\n{lines}", node.node));
        }
    }
    parts
}

fn title(results: &RunResults) -> String {
    let mutant = results
        .mutant
        .as_ref()
        .map(|mutant| format!(" with mutant {mutant}"))
        .unwrap_or_default();
    let observers = match (results.group_sizes(), results.observers) {
        (Some(sizes), _) => format!(" ({sizes})"),
        (None, 0) => String::new(),
        (None, observers) => format!(" ({observers} of them observers)"),
    };
    let spares = match results.spares {
        0 => String::new(),
        spares => format!(" and {}", plural(spares as u64, "spare")),
    };
    format!(
        "{}{mutant}, {}{observers}{spares}, {:.0} s, seed {}",
        results.system_with_version(),
        plural(results.node_count() as u64, "node"),
        results.load_seconds,
        results.seed
    )
}

/// What the columns of the table mean.
const LEGEND: &str = "stale/M: provably stale reads per million, excluding final reads; worst: the longest that a read was behind";

/// The table of claims: each read mode's claim, verdict, staleness and latency. It fits 80 columns even with
/// the longest names.
fn claims(claims: &[Claim], has_staleness: bool, has_latencies: bool) -> Table {
    let mut table = Table::new()
        .text("read mode")
        .text("claim")
        .text("strongest held");
    if has_staleness {
        table = table.number("stale/M").number("worst");
    }
    if has_latencies {
        table = table.number("p50").optional().number("p99").optional();
    }
    for claim in claims {
        let mut row = vec![
            format!("{} {}", claim_glyph(claim.verdict), claim.read_mode),
            format!("{}{}", claim.claim, if claim.claim_overridden { "*" } else { "" }),
            claim.strongest_held(),
        ];
        if has_staleness {
            let figures = [
                format!("{:.0}", claim.staleness.stale_per_million),
                millis(claim.staleness.ms_behind_max),
            ];
            row.extend(figures.map(|it| {
                if claim.staleness.reads > 0 {
                    it
                } else {
                    "–".to_owned()
                }
            }));
        }
        // A claim that is not about reads has no read latencies.
        let latency = |ms: f64| if ms > 0.0 { millis(ms) } else { "–".to_owned() };
        if has_latencies {
            row.extend([claim.read_latency_ms.p50, claim.read_latency_ms.p99].map(latency));
        }
        table.row(row);
    }
    table
}

/// Milliseconds with their unit, in at most six columns below a day.
fn millis(ms: f64) -> String {
    if ms < 100.0 {
        format!("{ms:.1}ms")
    } else if ms < 10_000.0 {
        format!("{ms:.0}ms")
    } else {
        format!("{:.0}s", ms / 1e3)
    }
}

fn load(results: &RunResults, has_statistics: bool, width: usize) -> String {
    let (ops, latency) = (&results.ops, &results.latency_ms);
    let mut lines = vec![match has_statistics {
        true => format!(
            "{} ops: {} ok ({:.0}/s), {} fail, {} info; latency p50 {:.1} ms, p99 {:.1} ms, max {:.0} ms",
            ops.total, ops.ok, ops.ok_per_second, ops.fail, ops.info, latency.p50, latency.p99, latency.max
        ),
        false => format!(
            "{} ops: {} ok, {} fail, {} info",
            ops.total, ops.ok, ops.fail, ops.info
        ),
    }];
    lines.retain(|_| !results.is_only_suite());
    let first_ok_ms = results.first_ok_ms.filter(|_| has_statistics);
    lines.extend(first_ok_ms.map(|ms| format!("first ok op {ms:.0} ms after start-up began")));
    if results.faults_scheduled > 0 {
        lines.push(faults(&results.faults, results.faults_scheduled));
    }
    lines.extend(results.failovers_in_words());
    // For a Maelstrom program, these figures are part of the result.
    if has_statistics || results.messages.is_some() {
        lines.extend(results.maelstrom_figures());
    }
    if results.claims.iter().any(|claim| claim.claim_overridden) {
        lines.push("* checked against the claim given with --consistency".to_owned());
    }
    let is_shown = |note: &&String| has_statistics || !results.statistics.contains(note);
    lines.extend(results.notes.iter().filter(is_shown).cloned());
    lines.iter().map(|line| wrap(line, width) + "\n").collect()
}

/// The faults that were injected, and how many of all scheduled faults were confirmed to take effect.
fn faults(faults: &[FaultRecord], scheduled: usize) -> String {
    let proven = match faults.iter().filter(|fault| fault.took_effect()).count() {
        1 if scheduled == 1 => "verified".to_owned(),
        all if all == scheduled => format!("all {all} verified"),
        some => format!("{some} of {scheduled} scheduled verified"),
    };
    if faults.is_empty() {
        return format!("faults: none; {proven} to have taken effect");
    }
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for fault in faults {
        let variant = (fault.kind.parse().ok()).and_then(|kind| FaultSpec::named(kind, &fault.variant));
        let is_wipe = variant.is_some_and(FaultSpec::erases_data);
        *counts
            .entry(if is_wipe { "kill:wipe" } else { &fault.kind })
            .or_default() += 1;
    }
    let list = Vec::from_iter(counts.iter().map(|(kind, count)| format!("{count} {kind}")));
    let rejected = match faults.iter().filter(|fault| fault.rejection.is_some()).count() {
        0 => String::new(),
        count => format!(", except for {count} that the system rejected"),
    };
    format!(
        "faults: {}; {proven} to have taken effect{rejected}",
        list.join(", ")
    )
}

fn file_locations(results: &RunResults, directory: &Path) -> String {
    let logs = results.ended.iter().map(|ended| {
        let log = directory.join("nodes").join(&ended.node);
        format!("log     {}\n", log.display())
    });
    format!(
        "{}report  {}\nagain   {}\n",
        logs.collect::<String>(),
        directory.join("report.html").display(),
        results.command
    )
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::results::{ClaimVerdict, LatencyMs, OpCounts, StalenessFigures};

    use super::*;

    fn summary(results: &RunResults, directory: &Path, width: usize) -> String {
        summarize(results, &Cause::default(), directory, true, width)
    }

    #[test]
    fn a_short_summary_omits_only_the_statistics() {
        let results = RunResults {
            notes: vec!["a statistic".into(), "a warning".into()],
            statistics: vec!["a statistic".into()],
            ..results()
        };
        let text = summarize(&results, &Cause::default(), Path::new("store/x"), false, 80);
        let expected = "\
✓ pass  raft, 3 nodes, 20 s, seed 7
both claims held

read mode              claim                 strongest held
─────────────────────  ────────────────────  ──────────────────
✓ follower-read-index  linearizable          linearizable
? leader-local         monotonic-per-leader  monotonic-per-node

12 ops: 10 ok, 1 fail, 1 info
a warning

report  store/x/report.html
again   splitbrain run --seed 7
";
        assert_eq!(anstream::adapter::strip_str(&text).to_string(), expected);
    }

    fn results() -> RunResults {
        let claim = |read_mode: &str, claim: &str, held: &str, verdict| Claim {
            rules: Vec::new(),
            system: "raft".into(),
            read_mode: read_mode.into(),
            claim: claim.into(),
            claim_overridden: false,
            lacks_operations: false,
            has_undecided_models: false,
            promise: String::new(),
            verdict,
            reason: String::new(),
            anomaly: None,
            shape: None,
            shown_by: Vec::new(),
            strongest_model: Some(held.into()),
            staleness: StalenessFigures {
                reads: 48_000,
                stale_per_million: 20_635.4,
                ms_behind_max: 4798.8,
                ..StalenessFigures::default()
            },
            read_latency_ms: LatencyMs {
                p50: 2.11,
                p99: 7.5,
                max: 30.0,
            },
        };
        RunResults {
            verdict: RunVerdict::Pass,
            reason: "both claims held".into(),
            seed: 7,
            command: "splitbrain run --seed 7".into(),
            system: "raft".into(),
            system_version: None,
            build: None,
            era: "term".into(),
            mutant: None,
            nodes: vec!["n1".into(), "n2".into(), "n3".into()],
            observers: 0,
            groups: Vec::new(),
            spares: 0,
            first_ok_ms: Some(250.0),
            teardown_ms: None,
            load_seconds: 20.0,
            ops: OpCounts {
                total: 12,
                ok: 10,
                fail: 1,
                info: 1,
                ok_per_second: 0.5,
                ..OpCounts::default()
            },
            latency_ms: LatencyMs {
                p50: 1.0,
                p99: 2.0,
                max: 3.0,
            },
            claims: vec![
                claim(
                    "follower-read-index",
                    "linearizable",
                    "linearizable",
                    ClaimVerdict::Valid,
                ),
                claim(
                    "leader-local",
                    "monotonic-per-leader",
                    "monotonic-per-node",
                    ClaimVerdict::Unknown,
                ),
            ],
            faults_scheduled: 0,
            faults: Vec::new(),
            counterexample: None,
            ended: Vec::new(),
            notes: Vec::new(),
            check_ms: 1.0,
            ..RunResults::default()
        }
    }

    fn shown(results: &RunResults, width: usize) -> String {
        anstream::adapter::strip_str(&summary(results, Path::new("store/x"), width)).to_string()
    }

    fn plain(width: usize) -> String {
        shown(&results(), width)
    }

    #[test]
    fn the_table_of_claims_fits_80_columns() {
        let expected = "\
✓ pass  raft, 3 nodes, 20 s, seed 7
both claims held

read mode              claim                 strongest held      stale/M   worst
─────────────────────  ────────────────────  ──────────────────  ───────  ──────
✓ follower-read-index  linearizable          linearizable          20635  4799ms
? leader-local         monotonic-per-leader  monotonic-per-node    20635  4799ms
";
        let text = plain(80);
        assert!(text.starts_with(expected), "{text}");
    }

    #[test]
    fn the_strongest_model_is_a_lower_bound_if_others_are_undecided() {
        let mut results = results();
        results.claims[1].has_undecided_models = true;
        assert!(shown(&results, 120).contains("at least monotonic-per-node"));
    }

    #[test]
    fn a_crash_shows_the_last_log_lines_and_no_empty_tables() {
        let node = |number: u8| EndedNode {
            node: format!("n{number}"),
            how: format!("n{number} exited with status 1"),
            last_lines: vec![
                "Traceback (most recent call last):".into(),
                "NameError: port".into(),
            ],
        };
        let mut ended = RunResults {
            verdict: RunVerdict::HarnessError,
            reason: "n1 exited with status 1: NameError: port".into(),
            ops: OpCounts::default(),
            ended: vec![node(1), node(2)],
            system_error: Some(splitbrain_reports::results::SystemError::Crash),
            ..results()
        };
        let expected = "\
⊘ node crashed  raft, 3 nodes, 20 s, seed 7
n1 exited with status 1: NameError: port

Last log lines of n1:
  Traceback (most recent call last):
  NameError: port

log     store/x/nodes/n1
log     store/x/nodes/n2
report  store/x/report.html
again   splitbrain run --seed 7
";
        assert_eq!(shown(&ended, 80), expected);
        // A violation that was found earlier takes precedence.
        ended.verdict = RunVerdict::Violation;
        assert!(shown(&ended, 80).starts_with("✗ violation"));
    }

    #[test]
    fn faults_are_counted_against_the_schedule() {
        let fault = FaultRecord {
            id: 0,
            kind: "kill".into(),
            variant: "one".into(),
            nodes: vec!["n1".into()],
            start_ns: 1,
            stop_ns: Some(2),
            proven: true,
            ..FaultRecord::default()
        };
        let one = std::slice::from_ref(&fault);
        assert_eq!(faults(one, 1), "faults: 1 kill; verified to have taken effect");
        assert_eq!(
            faults(one, 3),
            "faults: 1 kill; 1 of 3 scheduled verified to have taken effect"
        );
        assert_eq!(
            faults(&[], 2),
            "faults: none; 0 of 2 scheduled verified to have taken effect"
        );
    }

    #[test]
    fn a_wide_terminal_shows_latencies_and_a_narrow_one_a_list() {
        assert!(plain(120).contains("  2.1ms  7.5ms\n"), "{}", plain(120));
        assert!(
            plain(50).contains("✓ follower-read-index\n  claim: linearizable\n"),
            "{}",
            plain(50)
        );
    }
}
