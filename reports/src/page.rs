//! Converts the results of a run into the values that its templates display.

use askama::Template;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;

use crate::assets;
use crate::event_log::{Cause, Excerpt};
use crate::findings::{self, Block, FindingView};
use crate::format::{count, duration_ms, moment, plural, quantity};
use crate::plots::{self, Plot};
use crate::report::{RunData, TimeRange};
use crate::results::{
    Claim, ClaimVerdict, FaultRecord, RunResults, RunVerdict, StalenessFigures, SystemError,
};
use crate::timeline::{self, Selection};

/// The page of a run: one HTML document that fetches nothing and runs no script but its own.
#[must_use]
pub fn render_run(report: &RunData<'_>, plots: &[Plot], cause: &Cause, log: &Excerpt) -> String {
    if report.results.is_of_ended_system() && report.history.ops.is_empty() {
        return ended_page(report);
    }
    let selection = timeline::select(report, timeline::MAX_OPS);
    let data = timeline::build(report, &selection);
    let span = report.span();
    let results = report.results;
    let claims: Vec<ClaimRow<'_>> = results.history_claims().map(ClaimRow::new).collect();
    let counterexamples = findings::counterexamples(report);
    let page = RunPage {
        policy: assets::policy(&assets::SCRIPTS, &assets::STYLES),
        styles: &assets::STYLES,
        scripts: &assets::SCRIPTS,
        report,
        verdict: badge(results),
        mutant: results.mutant.as_deref().unwrap_or_default(),
        facts: facts(results),
        has_atomicity: claims.iter().any(|row| !row.atomicity.is_empty()),
        has_staleness: results.has_staleness(),
        claims,
        findings: findings::findings(results),
        counterexamples: counterexamples.iter().map(|it| Block::new(report, it)).collect(),
        timeline_json: json_for_script(&data),
        cause,
        log_json: log.json(cause, span),
        log_omitted: log.omitted,
        messages_json: crate::messages::json(report, span),
        shown: shown(&selection, report.ops()),
        plots: plots.iter().cloned().map(PlotView::new).collect(),
        faults: results
            .faults
            .iter()
            .map(|fault| FaultRow::new(fault, results, span))
            .collect(),
        scheduled: results.faults_scheduled,
        proven: proven(results),
    };
    page.render().expect("rendering into a String cannot fail")
}

#[derive(Template)]
#[template(path = "run.html")]
struct RunPage<'a> {
    policy: String,
    styles: &'static [&'static str],
    scripts: &'static [&'static str],
    report: &'a RunData<'a>,
    verdict: Badge,
    mutant: &'a str,
    facts: Vec<Fact>,
    claims: Vec<ClaimRow<'a>>,
    /// Whether any claim has values for Δ and k.
    has_atomicity: bool,
    /// Whether staleness was measured, which is possible only for registers.
    has_staleness: bool,
    findings: Vec<FindingView<'a>>,
    counterexamples: Vec<Block<'a>>,
    timeline_json: String,
    messages_json: Option<String>,
    cause: &'a Cause,
    log_json: Option<String>,
    log_omitted: u64,
    shown: Shown,
    plots: Vec<PlotView>,
    faults: Vec<FaultRow<'a>>,
    scheduled: usize,
    proven: usize,
}

/// The page of a run whose nodes exited before any op. It shows their last log lines and omits the empty
/// tables.
fn ended_page(report: &RunData<'_>) -> String {
    let results = report.results;
    let page = EndedPage {
        policy: assets::policy(&assets::COMPARISON_SCRIPTS, &assets::STYLES),
        styles: &assets::STYLES,
        scripts: &assets::COMPARISON_SCRIPTS,
        report,
        verdict: badge(results),
        mutant: results.mutant.as_deref().unwrap_or_default(),
        facts: vec![Fact {
            name: "System",
            value: results.system_with_version(),
            more: nodes(results),
        }],
    };
    page.render().expect("rendering into a String cannot fail")
}

#[derive(Template)]
#[template(path = "ended.html")]
struct EndedPage<'a> {
    policy: String,
    styles: &'static [&'static str],
    scripts: &'static [&'static str],
    report: &'a RunData<'a>,
    verdict: Badge,
    mutant: &'a str,
    facts: Vec<Fact>,
}

fn proven(results: &RunResults) -> usize {
    results.faults.iter().filter(|fault| fault.took_effect()).count()
}

/// A verdict with a glyph, so that it does not depend on color alone.
#[derive(Clone, Copy)]
pub(crate) struct Badge {
    pub(crate) class: &'static str,
    pub(crate) glyph: &'static str,
    pub(crate) text: &'static str,
}

/// The reads from which the rate of stale reads is computed.
pub(crate) fn basis_of_rate(staleness: &StalenessFigures) -> String {
    let counts = staleness.load_reads.map(|reads| {
        let stale = (staleness.stale_per_million * reads as f64 / 1e6).round();
        format!("{} of {} ", count(stale as u64), count(reads))
    });
    counts.unwrap_or_default() + "before the final reads"
}

/// The verdict of a run, or the error of the tested system that prevented one.
fn badge(results: &RunResults) -> Badge {
    results
        .error_of_system()
        .map_or_else(|| verdict_badge(results.verdict), error_badge)
}

pub(crate) fn error_badge(error: SystemError) -> Badge {
    let text = match error {
        SystemError::Crash => "Node crashed",
        SystemError::NoStart => "System did not start",
        SystemError::MalformedResponse => "Malformed response",
    };
    Badge {
        text,
        ..verdict_badge(RunVerdict::HarnessError)
    }
}

pub(crate) fn verdict_badge(verdict: RunVerdict) -> Badge {
    match verdict {
        RunVerdict::Pass => Badge {
            class: "pass",
            glyph: "✓",
            text: "Pass",
        },
        RunVerdict::Unknown => Badge {
            class: "unknown",
            glyph: "?",
            text: "Unknown",
        },
        RunVerdict::HarnessError => Badge {
            class: "harness-error",
            glyph: "⊘",
            text: "Harness error",
        },
        RunVerdict::Violation => Badge {
            class: "violation",
            glyph: "✗",
            text: "Violation",
        },
    }
}

pub(crate) fn claim_badge(verdict: ClaimVerdict) -> Badge {
    match verdict {
        ClaimVerdict::Valid => Badge {
            class: "pass",
            glyph: "✓",
            text: "valid",
        },
        ClaimVerdict::Unknown => Badge {
            class: "unknown",
            glyph: "?",
            text: "unknown",
        },
        ClaimVerdict::Invalid => Badge {
            class: "violation",
            glyph: "✗",
            text: "invalid",
        },
    }
}

/// A figure at the top of the page.
pub(crate) struct Fact {
    pub(crate) name: &'static str,
    pub(crate) value: String,
    pub(crate) more: String,
}

fn nodes(results: &RunResults) -> String {
    let nodes = plural(results.node_count() as u64, "node", "nodes");
    if let Some(sizes) = results.group_sizes() {
        return format!("{nodes}: {sizes}");
    }
    let others = [
        (results.observers, "observer", "observers"),
        (results.spares, "spare", "spares"),
    ];
    let others = others.into_iter().filter(|(count, ..)| *count > 0);
    others.fold(nodes, |nodes, (count, one, more)| {
        format!("{nodes}, {}", plural(count as u64, one, more))
    })
}

fn facts(results: &RunResults) -> Vec<Fact> {
    let fact = |name, value, more| Fact { name, value, more };
    let ops = &results.ops;
    let first_ok = match results.first_ok_ms {
        Some(ms) => format!("first ok op {} after start-up", duration_ms(ms)),
        None => "no op succeeded".into(),
    };
    let mut facts = vec![
        fact("System", results.system_with_version(), nodes(results)),
        fact("Load", format!("{} s", quantity(results.load_seconds)), first_ok),
        fact(
            "Ops",
            count(ops.total),
            format!(
                "{} ok · {} fail · {} info",
                count(ops.ok),
                count(ops.fail),
                count(ops.info)
            ),
        ),
        fact(
            "Rate",
            format!("{} ok/s", quantity(ops.ok_per_second)),
            format!(
                "{} reads · {} writes · {} cas",
                count(ops.ok_reads),
                count(ops.ok_writes),
                count(ops.ok_cas)
            ),
        ),
        fact(
            "Latency of ok ops",
            format!("{} p50", latency(results.latency_ms.p50, ops.ok)),
            format!(
                "{} p99 · {} max",
                latency(results.latency_ms.p99, ops.ok),
                latency(results.latency_ms.max, ops.ok)
            ),
        ),
        fact(
            "Faults",
            count(results.faults.len() as u64),
            match (results.faults_scheduled, proven(results)) {
                (0, _) => "none scheduled".into(),
                (all, proven) if all == proven => "all took effect".into(),
                (all, proven) => format!("{proven} of {all} scheduled faults verified to have taken effect"),
            },
        ),
        fact(
            "Checked in",
            duration_ms(results.check_ms),
            plural(results.claims.len() as u64, "claim", "claims"),
        ),
    ];
    if results.is_only_suite() {
        facts.retain(|fact| ["System", "Faults"].contains(&fact.name));
        let failed = results
            .assertions
            .iter()
            .filter(|it| it.violation.is_some())
            .count();
        facts.push(fact(
            "Assertions and commands",
            count(results.assertions.len() as u64),
            format!("{failed} failed"),
        ));
    }
    facts
}

/// Formats a latency, or a dash if there were no ops.
pub(crate) fn latency(ms: f64, ops: u64) -> String {
    if ops == 0 { "–".into() } else { duration_ms(ms) }
}

/// A row of the claims table.
struct ClaimRow<'a> {
    claim: &'a Claim,
    badge: Badge,
    strongest: String,
    /// Whether the read mode's promise adds to the name of the claim. A workload's invariant has nothing to do with it.
    has_promise: bool,
    reads: String,
    stale: String,
    per_million: String,
    /// The reads of which that is the rate, unless those are all.
    per_million_of: String,
    worst: String,
    p99: String,
    latency: [String; 2],
    /// The counts of future and phantom reads as text. Empty if there were none.
    impossible: String,
    /// Δ and k, in words; empty where no read was stale.
    atomicity: String,
}

/// Δ- and k-atomicity (Golab, Li and Shah, PODC 2011) of a mode with stale reads.
fn atomicity(staleness: &StalenessFigures) -> String {
    let k = match (staleness.k_at_least, staleness.k_at_most) {
        (Some(least), Some(most)) if least == most => format!("k = {least}"),
        (Some(least), Some(most)) => format!("k between {least} and {most}"),
        (Some(least), None) => format!("k at least {least}"),
        (None, _) => return String::new(),
    };
    match staleness.delta_ms {
        Some(delta_ms) if delta_ms > 0.0 => format!("Δ = {}, {k}", duration_ms(delta_ms)),
        _ => String::new(),
    }
}

impl<'a> ClaimRow<'a> {
    fn new(claim: &'a Claim) -> Self {
        let staleness = &claim.staleness;
        let versions = |n| plural(n, "version", "versions");
        let mut impossible = Vec::new();
        if staleness.future_reads > 0 {
            impossible.push(plural(staleness.future_reads, "future read", "future reads"));
        }
        if staleness.phantom_reads > 0 {
            impossible.push(plural(staleness.phantom_reads, "phantom read", "phantom reads"));
        }
        Self {
            claim,
            atomicity: atomicity(staleness),
            has_promise: !claim.promise.is_empty()
                && claim.promise != claim.claim
                && claim.claim != splitbrain_check::OWN_RULE,
            badge: claim_badge(claim.verdict),
            strongest: claim.strongest_held(),
            reads: count(staleness.reads),
            stale: count(staleness.stale_reads),
            per_million: quantity(staleness.stale_per_million),
            per_million_of: match staleness.stale_reads == 0 || staleness.load_reads == Some(staleness.reads)
            {
                true => String::new(),
                false => basis_of_rate(staleness),
            },
            worst: format!(
                "{}, {}",
                duration_ms(staleness.ms_behind_max),
                versions(staleness.versions_behind_max)
            ),
            p99: format!(
                "{}, {}",
                duration_ms(staleness.ms_behind_p99),
                versions(staleness.versions_behind_p99)
            ),
            // A latency of 0 means that there were no reads.
            latency: [claim.read_latency_ms.p50, claim.read_latency_ms.p99]
                .map(|ms| latency(ms, u64::from(ms > 0.0))),
            impossible: impossible.join(", "),
        }
    }
}

/// How much of the history the timeline carries, in words.
struct Shown {
    total: String,
    /// Empty when every op is there, or the run is sampled.
    thinned: Vec<String>,
    kept: String,
}

fn shown(selection: &Selection, total: usize) -> Shown {
    let line = |kept: &timeline::Kept| {
        format!(
            "{}: {} of {}",
            kept.class,
            count(kept.kept as u64),
            count(kept.of as u64)
        )
    };
    Shown {
        total: count(total as u64),
        thinned: selection
            .kept
            .iter()
            .filter(|kept| kept.of > 0)
            .map(line)
            .collect(),
        kept: count(selection.rows.len() as u64),
    }
}

/// A plot as the page shows it.
pub(crate) struct PlotView {
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    pub(crate) caption: String,
    /// The wide and the narrow drawing, of which the style sheet shows one. Empty if there is no data to plot.
    pub(crate) svg: String,
}

impl PlotView {
    pub(crate) fn new(plot: Plot) -> Self {
        Self {
            name: plot.name,
            title: plot.title,
            svg: match plot.empty {
                true => String::new(),
                false => plots::for_page(&plot.svg) + &plots::for_page(&plot.narrow_svg),
            },
            caption: plot.caption,
        }
    }
}

/// A row of the table of faults.
struct FaultRow<'a> {
    fault: &'a FaultRecord,
    nodes: String,
    start: String,
    stop: String,
    length: String,
}

impl<'a> FaultRow<'a> {
    fn new(fault: &'a FaultRecord, results: &RunResults, span: TimeRange) -> Self {
        let length = fault
            .stop_ns
            .map(|stop| duration_ms(stop.saturating_sub(fault.felt_ns().start) as f64 / 1e6));
        Self {
            fault,
            nodes: results.node_names(&fault.nodes),
            start: moment(span.seconds(fault.felt_ns().start)),
            stop: fault
                .stop_ns
                .map_or_else(|| "not healed".into(), |stop| moment(span.seconds(stop))),
            length: length.unwrap_or_else(|| "–".into()),
        }
    }
}

/// JSON that cannot end the `<script>` element that carries it, whatever strings it holds.
pub(crate) fn json_for_script(data: &impl Serialize) -> String {
    let json = serde_json::to_string(data).expect("numbers and strings always serialise");
    json.replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('&', "\\u0026")
}

/// Encodes a path relative to the page as a URL that cannot name another scheme or host.
pub(crate) fn href(path: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'_')
        .remove(b'.')
        .remove(b'/');
    format!("./{}", utf8_percent_encode(path.trim_start_matches('/'), ESCAPED))
}

/// The same with the fragment of a place in that page.
pub(crate) fn href_at(path: &str, fragment: Option<&str>) -> String {
    let path = href(path);
    match fragment {
        Some(fragment) => format!("{path}#{fragment}"),
        None => path,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_are_always_relative() {
        assert_eq!(
            href("runs/raft-a-3n/x-1/report.html"),
            "./runs/raft-a-3n/x-1/report.html"
        );
        assert_eq!(href("javascript:alert(1)"), "./javascript%3Aalert%281%29");
        assert_eq!(href("//evil.example/a b"), "./evil.example/a%20b");
    }
}
