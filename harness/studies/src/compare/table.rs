//! The comparison in the terminal.

use std::collections::BTreeSet;
use std::path::Path;

use splitbrain_reports::comparison::{
    Availability, Comparison, Row, SLOTS_MIN, Setting, Slots, Updates, findings, model_held,
};
use splitbrain_reports::results::{ClaimVerdict, LatencyMs};

use super::{matrix, overview};
use crate::output;
use crate::output::{Table, claim_glyph, paragraph, plural, run_badge, wrap};

/// What the columns of the tables mean: those that only registers have, and the others.
const LEGEND_OF_REGISTERS: &str = "stale/M: stale reads per million; worst: the greatest staleness; ";
const LEGEND: &str = "maj, min: availability on the majority and minority side of a partition";

/// The verdict takes about so many columns of the first line.
const BADGE_WIDTH: usize = 8;

/// The end of a comparison: the verdict, the tables and the path of the report.
pub(super) fn text(comparison: &Comparison, page: &Path, width: usize) -> String {
    let mut text = format!(
        "{}  {}\n{}\n",
        run_badge(comparison.verdict),
        wrap(&title(comparison), width.saturating_sub(BADGE_WIDTH)),
        wrap(&comparison.reason, width)
    );
    text += &match comparison.scenarios.is_empty() {
        true => details(comparison, width),
        false => summary(comparison, width),
    };

    for note in &comparison.notes {
        text += &paragraph(note, 2, width);
    }
    for (system, assessment) in &comparison.assessments {
        let observed = output::findings(assessment, "", width) + &output::limits(assessment, width);
        if !observed.is_empty() {
            text += &format!("\n{system}\n{observed}");
        }
    }
    text + &format!("\nreport  {}\nagain   {}\n", page.display(), comparison.command)
}

/// The results of the scenarios, which replace the detailed tables.
fn summary(comparison: &Comparison, width: usize) -> String {
    let untested = comparison
        .untested()
        .into_iter()
        .map(|sentence| format!("Not tested: {sentence}"));
    let sentences = findings(comparison).into_iter().chain(untested);
    let sentences: String = sentences.map(|sentence| paragraph(&sentence, 0, width)).collect();
    format!(
        "{}{}\n{sentences}",
        matrix::text(comparison, width),
        overview::text(comparison, width)
    )
}

/// The tables for each shape of the cluster.
fn details(comparison: &Comparison, width: usize) -> String {
    let mut text = String::new();
    for setting in &comparison.settings {
        let of_registers = if setting.tells_staleness() {
            LEGEND_OF_REGISTERS
        } else {
            ""
        };
        let legend = wrap(&format!("{of_registers}{LEGEND}"), width);
        text += &format!(
            "\n{}\n\n{}{legend}\n\n",
            setting.describe(),
            rows(setting).render(width)
        );
        text += &format!("{}\n", latencies(setting).render(width));
        if setting.rows.iter().any(|row| row.overloaded) {
            text += &paragraph(
                "The host was overloaded, so these times and shares describe this machine.",
                0,
                width,
            );
        }
        for updates in &setting.updates {
            text += &format!(
                "{}\n",
                wrap(&of_updates(updates, setting.tells_staleness(), comparison), width)
            );
        }
    }
    text + &format!("\nConclusion\n{}", conclusion(comparison, width))
}

/// What the tables show, in a few lines.
fn conclusion(comparison: &Comparison, width: usize) -> String {
    let rows = || comparison.settings.iter().flat_map(|setting| &setting.rows);
    let modes = |title: &str, has: &dyn Fn(&Row) -> bool, others: BTreeSet<(&str, &str)>| {
        let names: BTreeSet<String> = rows()
            .filter(|row| has(row))
            .map(|row| format!("{}/{}", row.contestant, row.read_mode))
            .chain(
                others
                    .iter()
                    .map(|(system, subject)| format!("{system}/{subject}")),
            )
            .collect();
        let names = Vec::from_iter(names).join(", ");
        format!("{title}: {}.", if names.is_empty() { "none" } else { &names })
    };
    let mut lines = vec![modes(
        "Violated claims",
        &|row| row.verdict == ClaimVerdict::Invalid,
        comparison.violated_invariants(),
    )];
    if comparison.tells_staleness() {
        lines.push(modes(
            "Stale reads",
            &|row| row.staleness.stale_reads > 0,
            BTreeSet::new(),
        ));
    }
    let is_overloaded = |label: &str| {
        comparison.settings.iter().any(|setting| {
            let mut rows = setting.rows.iter();
            rows.any(|row| row.contestant == label && row.overloaded)
        })
    };
    let reliable = comparison
        .contestants
        .iter()
        .filter(|it| !is_overloaded(&it.label));
    let available = reliable.filter_map(|contestant| {
        let updates = comparison.settings.iter().flat_map(|setting| &setting.updates);
        let mut slots = Slots::default();
        for updates in updates.filter(|updates| updates.contestant == contestant.label) {
            slots.total += updates.availability.with_quorum.total;
            slots.served += updates.availability.with_quorum.served;
        }
        (slots.total >= SLOTS_MIN).then(|| format!("{} {}", contestant.label, share(slots)))
    });
    let available: Vec<String> = available.collect();
    if !available.is_empty() {
        lines.push(format!(
            "Write availability on the majority side: {}.",
            available.join(", ")
        ));
    }
    lines.iter().map(|line| paragraph(line, 2, width)).collect()
}

fn title(comparison: &Comparison) -> String {
    let label = |contestant: &splitbrain_reports::comparison::Contestant| match &contestant.mutant {
        Some(mutant) => format!("{} with mutant {mutant}", contestant.label),
        None => contestant.label.clone(),
    };
    let labels: Vec<String> = comparison.contestants.iter().map(label).collect();
    let runs = comparison.runs.len();
    format!(
        "{}, workload {}, {}, seed {}",
        labels.join(" against "),
        comparison.workload,
        plural(runs as u64, "run"),
        comparison.seed
    )
}

fn rows(setting: &Setting) -> Table {
    let tells_staleness = setting.tells_staleness();
    let mut table = Table::new().text("read mode").text("claim");
    if tells_staleness {
        table = table
            .optional()
            .text("strongest held")
            .number("stale/M")
            .number("worst");
    }
    table = table.number("maj").number("min");
    for row in &setting.rows {
        let clients_moved = row.clients_moved;
        table.row(cells(row, clients_moved, tells_staleness));
    }
    table
}

fn cells(row: &Row, clients_moved: bool, tells_staleness: bool) -> Vec<String> {
    let Availability {
        with_quorum,
        without_quorum,
        ..
    } = row.availability;
    let name = format!(
        "{} {}/{}",
        claim_glyph(row.verdict),
        row.contestant,
        row.read_mode
    );
    let mut cells = vec![name, row.claim.clone()];
    if tells_staleness {
        cells.extend([
            match (&row.strongest_model, row.verdict) {
                (Some(model), _) => model_held(model, clients_moved),
                (None, ClaimVerdict::Invalid) => "none".to_owned(),
                (None, _) => "unknown".to_owned(),
            },
            format!("{:.0}", row.staleness.stale_per_million),
            millis(row.staleness.ms_behind_max),
        ]);
    }
    cells.extend([share(with_quorum), share(without_quorum)]);
    cells
}

/// How long clients waited for answers. A table of its own: beside the others there is no room for it in most terminals.
fn latencies(setting: &Setting) -> Table {
    let mut table = Table::new()
        .text("time to a response")
        .number("p50")
        .number("p99")
        .number("max");
    let mut add = |what: String, latency: &LatencyMs| {
        // Where nothing was answered there is no time.
        let shown = |ms: f64| if ms > 0.0 { millis(ms) } else { "–".to_owned() };
        table.row(vec![
            what,
            shown(latency.p50),
            shown(latency.p99),
            shown(latency.max),
        ]);
    };
    for row in &setting.rows {
        add(
            format!("{}/{}", row.contestant, row.read_mode),
            &row.read_latency_ms,
        );
    }
    for updates in &setting.updates {
        add(format!("{}, writes", updates.contestant), &updates.latency_ms);
    }
    table
}

fn of_updates(updates: &Updates, tells_losses: bool, comparison: &Comparison) -> String {
    let Updates {
        contestant,
        acknowledged,
        lost,
        ..
    } = updates;
    let availability = &updates.availability;
    let (what, losses) = match (tells_losses, lost) {
        (false, _) => ("writes", String::new()),
        (_, 0) if updates.ok_cas == 0 || comparison.may_have_lost_writes() => {
            ("writes and cas", String::new())
        }
        (_, 0) => ("writes and cas", ", no loss detected".to_owned()),
        (_, lost) => ("writes and cas", format!(", at least {lost} lost")),
    };
    let mut text = format!(
        "{contestant}: {acknowledged} {what} acknowledged{losses}; availability with a quorum: {}, without: \
         {}",
        of_slots(availability.with_quorum),
        of_slots(availability.without_quorum)
    );
    if let Some(reason) = &updates.lost_reason {
        text += &format!(" ({reason})");
    }
    text
}

/// A share with what it is one of.
fn of_slots(slots: Slots) -> String {
    match slots.total {
        0 => "–".to_owned(),
        total if total < SLOTS_MIN => format!("not enough data ({})", plural(total, "slot")),
        total => format!("{} ({})", share(slots), plural(total, "slot")),
    }
}

/// A share in per cent; a dash where nothing was asked for. What is not all is never rounded up to it, nor what is
/// not nothing down to that.
fn share(slots: Slots) -> String {
    match slots.share() {
        None => "–".to_owned(),
        Some(_) if slots.total < SLOTS_MIN => "few".to_owned(),
        Some(share) if share > 0.99 && slots.served < slots.total => "99%".to_owned(),
        Some(share) if share < 0.01 && slots.served > 0 => "<1%".to_owned(),
        Some(share) => format!("{:.0}%", share * 100.0),
    }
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

#[cfg(test)]
mod tests {
    use splitbrain_reports::comparison::{Contestant, Run};
    use splitbrain_reports::results::{ClaimVerdict, RunVerdict, StalenessFigures};

    use super::*;
    use crate::compare::child_run::{Assessments, ChildRun};
    use crate::trials::Stored;

    fn row(read_mode: &str, claim: &str, held: &str) -> Row {
        Row {
            contestant: "raft B".into(),
            read_mode: read_mode.into(),
            claim: claim.into(),
            promise: String::new(),
            verdict: ClaimVerdict::Valid,
            reason: String::new(),
            strongest_model: Some(held.into()),
            staleness: StalenessFigures {
                stale_per_million: 120_635.4,
                ms_behind_max: 4798.8,
                ..StalenessFigures::default()
            },
            reads: None,
            read_latency_ms: LatencyMs {
                p50: 0.25,
                p99: 17.5,
                max: 30.0,
            },
            availability: Availability {
                with_quorum: Slots {
                    served: 20,
                    total: 20,
                },
                without_quorum: Slots {
                    served: 998,
                    total: 999,
                },
                around_cut: Vec::new(),
            },
            staleness_ms_ccdf: Vec::new(),
            staleness_versions_ccdf: Vec::new(),
            stale_example: None,
            counterexample: None,
            anomaly: None,
            clients_moved: true,
            trusts_clocks: false,
            overloaded: false,
        }
    }

    #[test]
    fn every_kind_of_finding_and_each_warning_is_printed_with_its_run() {
        let runs = crate::samples::findings()
            .into_iter()
            .map(|it| (it.summary.clone(), crate::samples::run(&[it])));
        for (sentence, results) in runs.chain([("lead term 7".to_owned(), crate::samples::warned())]) {
            let mut comparison = comparison();
            let mut merged = Assessments::new();
            for (results, directory) in [(results, "first"), (crate::samples::run(&[]), "second")] {
                let stored = Stored {
                    results,
                    directory: directory.into(),
                    acceleration: None,
                    faster_run: None,
                };
                let child = ChildRun {
                    stored: Some(stored),
                    failure: String::new(),
                };
                child.add_to(&mut merged, "raft");
            }
            comparison.assessments = crate::compare::child_run::conclude(merged);
            let stored = serde_json::from_str(&serde_json::to_string(&comparison).unwrap()).unwrap();
            let text = text(&stored, Path::new("page"), 200);
            assert!(
                text.contains(&sentence) && text.contains("first/report.html"),
                "{text}"
            );
        }
    }

    #[test]
    fn a_violated_invariant_is_listed_with_the_violated_claims() {
        let mut comparison = comparison();
        let mut all = crate::samples::findings();
        // A violation of a read mode, a failed recovery, and a crash.
        "leader-local".clone_into(&mut all[0].subject);
        let assessment = comparison.assessments.entry("raft B".to_owned()).or_default();
        assessment.findings = [0, 2, 3].map(|at| all[at].clone()).into();
        assert!(conclusion(&comparison, 200).contains("Violated claims: raft B/recovery."));
        assert_eq!(findings(&comparison)[0], "Claims violated: raft B (recovery).");
    }

    fn comparison() -> Comparison {
        let contestant = Contestant {
            label: "raft B".into(),
            system: "raft".into(),
            mutant: None,
            summary: String::new(),
        };
        let run = Run {
            contestant: "raft B".into(),
            voters: 3,
            observers: 0,
            seed: 7,
            verdict: RunVerdict::Pass,
            reason: String::new(),
            report: None,
            command: String::new(),
            ok: 1,
            faults_scheduled: 1,
            faults_proven: 1,
        };
        let updates = Updates {
            contestant: "raft B".into(),
            acknowledged: 5,
            ok_cas: 1,
            lost: 0,
            lost_reason: None,
            latency_ms: LatencyMs::default(),
            availability: Availability::default(),
        };
        Comparison {
            verdict: RunVerdict::Pass,
            reason: "every claim held".into(),
            name: "x".into(),
            started: String::new(),
            version: String::new(),
            seed: 7,
            command: "splitbrain compare --seed 7".into(),
            workload: "register".into(),
            faults_scheduled: 1,
            contestants: vec![contestant],
            settings: vec![Setting {
                voters: 3,
                observers: 1,
                rows: vec![
                    row("follower-read-index", "linearizable", "linearizable"),
                    row("leader-local", "monotonic-per-leader", "monotonic-per-leader"),
                ],
                updates: vec![updates],
            }],
            runs: vec![run],
            configuration: Vec::new(),
            notes: Vec::new(),
            scenarios: Vec::new(),
            assessments: std::collections::BTreeMap::new(),
            systems: std::collections::BTreeMap::new(),
        }
    }

    fn plain(width: usize) -> String {
        let text = text(&comparison(), Path::new("store/x/comparison.html"), width);
        anstream::adapter::strip_str(&text).to_string()
    }

    #[test]
    fn the_table_fits_80_columns() {
        let expected = "✓ pass  raft B, workload register, 1 run, seed 7
every claim held

3 nodes and 1 observer

read mode                     strongest held        stale/M   worst   maj  min
────────────────────────────  ────────────────────  ───────  ──────  ────  ───
✓ raft B/follower-read-index  linearizable           120635  4799ms  100%  99%
✓ raft B/leader-local         monotonic-per-leader   120635  4799ms  100%  99%
stale/M: stale reads per million; worst: the greatest staleness; maj, min:
availability on the majority and minority side of a partition

time to a response            p50     p99     max
──────────────────────────  ─────  ──────  ──────
raft B/follower-read-index  0.2ms  17.5ms  30.0ms
raft B/leader-local         0.2ms  17.5ms  30.0ms
raft B, writes                  –       –       –

raft B: 5 writes and cas acknowledged, no loss detected; availability with a
quorum: –, without: –
";
        let text = plain(80);
        assert!(text.starts_with(expected), "{text}");
    }

    #[test]
    fn a_wide_terminal_shows_claims_and_a_narrow_one_a_list() {
        assert!(plain(120).contains("claim"));
        let narrow = plain(40);
        assert!(
            narrow.contains("✓ raft B/leader-local\n  strongest held: monotonic-per-leader\n"),
            "{narrow}"
        );
        // Only what must stay whole, to be copied, may be longer.
        let long = narrow.lines().filter(|line| line.chars().count() > 44);
        assert!(
            long.into_iter()
                .all(|line| line.starts_with("report") || line.starts_with("again"))
        );
    }

    #[test]
    fn shares_are_never_rounded_to_all_or_nothing() {
        let share = |served, total| share(Slots { served, total });
        let found = [
            share(0, 0),
            share(0, 20),
            share(1, 999),
            share(998, 999),
            share(20, 20),
            share(19, 19),
        ];
        assert_eq!(found, ["–", "0%", "<1%", "99%", "100%", "few"]);
        let few = of_slots(Slots { served: 2, total: 2 });
        assert_eq!(few, "not enough data (2 slots)");
    }

    #[test]
    fn unknown_and_unreliable_figures_are_not_stated() {
        let mut base = comparison();
        base.settings[0].rows[0].strongest_model = None;
        assert_eq!(cells(&base.settings[0].rows[0], true, true)[2], "unknown");
        base.settings[0].updates[0].availability.with_quorum = Slots {
            served: 50,
            total: 50,
        };
        for is_overloaded in [false, true] {
            let mut comparison = base.clone();
            comparison.settings[0].rows[0].overloaded = is_overloaded;
            assert_eq!(
                conclusion(&comparison, 200).contains("availability"),
                !is_overloaded
            );
        }
    }
}
