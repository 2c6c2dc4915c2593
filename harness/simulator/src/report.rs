//! Reports the result of a campaign, as text and as JSON.

use std::fmt::Write as _;

use serde_json::{Value, json};
use splitbrain_consensus::sim::{Failure, FaultRecord};

use super::options::Seeds;
use super::seeds::{Campaign, FailingSeed, Finding, SeedFailure, UncheckedSeed, Watcher};
use crate::output::{self, Live, LiveLine, Table};

/// A progress bar for the seeds, on a terminal.
pub(super) struct Progress(Option<Box<dyn LiveLine>>);

impl Progress {
    pub(super) fn new(seeds: &Seeds) -> Self {
        let line = output::live_line(Live::Seeds(seeds.0.end - seeds.0.start));
        line.iter().for_each(|it| it.set_text("none failed".to_owned()));
        Self(line)
    }
}

impl Watcher for Progress {
    fn seeds_done(&self, done: u64, failed: u64) {
        let Some(line) = &self.0 else { return };
        line.set_done(done);
        if failed > 0 {
            line.set_text(format!("{failed} failed"));
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.0.iter().for_each(|it| it.finish());
    }
}

/// A short name for the anomaly: the invariant or the model that was violated.
#[must_use]
pub fn anomaly(failure: &SeedFailure) -> String {
    match failure {
        SeedFailure::Protocol(Failure::Invariant(violation)) => violation.invariant.to_owned(),
        SeedFailure::Protocol(Failure::Stuck(_)) => "no progress".to_owned(),
        SeedFailure::Claim(example) => output::broken(&example.model),
        SeedFailure::Protocol(Failure::Panicked(_)) => "assertion".to_owned(),
    }
}

/// A one-sentence description of the failure.
pub(super) fn what(failure: &SeedFailure) -> String {
    match failure {
        SeedFailure::Protocol(Failure::Invariant(violation)) => violation.description.clone(),
        SeedFailure::Protocol(Failure::Stuck(what) | Failure::Panicked(what)) => what.clone(),
        SeedFailure::Claim(example) => example.reason.clone(),
    }
}

/// The finding for a terminal of `width` columns.
pub(super) fn text(campaign: &Campaign, finding: &Finding, width: usize) -> String {
    let mut text = String::new();
    let target = match campaign.fixed.workload {
        Some(workload) => format!("{}, workload {}", campaign.subject(), workload.name),
        None => campaign.subject(),
    };
    let nodes = match (&finding.caught, campaign.fixed.nodes) {
        (_, Some(nodes)) => nodes.to_string(),
        (Some(caught), None) if finding.seeds == 1 => campaign.generate(caught.seed).0.nodes.to_string(),
        _ => sizes(campaign),
    };
    let observers = match campaign.fixed.observers {
        None | Some(0) => String::new(),
        Some(observers) => format!(" and {}", output::plural(u64::from(observers), "observer")),
    };
    let speed = finding.virtual_seconds / finding.worker_seconds.max(1e-9);
    let elections = match campaign.system.system.properties().has_leader {
        true => format!("{}, ", output::plural(finding.elections, "election")),
        false => String::new(),
    };
    let load = format!(
        "{target}: {}, {nodes} nodes{observers}, {}, {elections}{}",
        output::plural(
            finding.seeds,
            if campaign.config.observe {
                "guided seed"
            } else {
                "seed"
            }
        ),
        output::plural(finding.faults, "fault"),
        output::plural(finding.responses, "answer")
    );
    let _ = writeln!(text, "{}", output::wrap(&load, width));
    let _ = writeln!(
        text,
        "{:.0} virtual seconds in {:.1} s: {speed:.0} virtual seconds per second per core",
        finding.virtual_seconds, finding.real_seconds
    );
    if let Some(UncheckedSeed { seed, reason }) = &finding.without_verdict {
        let count = finding.undecided;
        let replay = campaign.replay_command(*seed);
        let message = format!("{count} of the seeds could not be checked, first {seed}: {reason}");
        let _ = writeln!(text, "{}\nto replay it: {replay}", output::wrap(&message, width));
    }
    match &finding.caught {
        None if finding.undecided > 0 => text.push_str("no other seed violated an invariant or a claim\n"),
        None => text.push_str("no invariant was violated, every claim held, and every run made progress\n"),
        Some(caught) => {
            if let Some(explanation) = campaign.why_no_guarantee(caught.seed) {
                let explanation = format!("no guarantee applies: {explanation}. The result:");
                let _ = writeln!(text, "{}", output::wrap(&explanation, width));
            }
            let _ = writeln!(text, "{} of {} seeds failed\n", finding.failed, finding.seeds);
            text.push_str(&failure_text(campaign, caught, width));
        }
    }
    text
}

/// The cluster sizes that seeds can generate, such as `3 or 5`.
fn sizes(campaign: &Campaign) -> String {
    let mut sizes = campaign.fixed.sizes(&campaign.system.system);
    sizes.sort_unstable();
    sizes.dedup();
    let sizes: Vec<_> = sizes.iter().map(ToString::to_string).collect();
    match sizes.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} or {last}", others.join(", ")),
        _ => sizes.concat(),
    }
}

fn failure_text(campaign: &Campaign, caught: &FailingSeed, width: usize) -> String {
    let mut text = format!("seed {}: {}\n", caught.seed, anomaly(&caught.failure));
    text += &match &caught.failure {
        SeedFailure::Protocol(_) => output::wrap(&what(&caught.failure), width) + "\n",
        SeedFailure::Claim(example) => output::counterexample(example, width),
    };
    let outcome = &caught.outcome;
    let at = outcome.at_us as f64 / 1e6;
    let conditions = &outcome.conditions;
    let ms = |us: u64| us as f64 / 1e3;
    let percent = |ppm: u32| format!("{} %", f64::from(ppm) / 1e4);
    let network = format!(
        "It failed {at:.3} virtual seconds after the start. Messages took {} to {} ms, and {} of them up to \
         {} ms; {} were lost, and {} were duplicated. Faults up to that point:",
        ms(conditions.delay_us_min),
        ms(conditions.delay_us_max),
        percent(conditions.straggler_ppm),
        ms(conditions.straggler_us_max),
        percent(conditions.loss_ppm),
        percent(conditions.duplication_ppm)
    );
    let _ = writeln!(text, "\n{}\n", output::wrap(&network, width));
    text += &schedule(&outcome.faults).render(width);
    let _ = writeln!(text, "\nto replay it: {}", campaign.replay_command(caught.seed));
    let more = format!(
        "Add --shrink to find the few events that cause it, or --trace > seed-{}.txt to write every event \
         to a file.",
        caught.seed
    );
    let _ = writeln!(text, "{}", output::wrap(&more, width));
    text
}

fn schedule(faults: &[FaultRecord]) -> Table {
    let mut table = Table::new()
        .number("at s")
        .number("for ms")
        .text("fault")
        .text("nodes");
    for fault in faults {
        let nodes: Vec<_> = fault.nodes.iter().map(ToString::to_string).collect();
        table.row(vec![
            format!("{:.3}", fault.planned.at_us as f64 / 1e6),
            format!("{:.0}", fault.planned.lasts_us as f64 / 1e3),
            words(&format!("{:?}", fault.planned.kind)),
            nodes.join(" "),
        ]);
    }
    table
}

/// Splits an identifier into lowercase words, such as `crash new leader`.
fn words(name: &str) -> String {
    let mut text = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !text.is_empty() {
            text.push(' ');
        }
        text.extend(letter.to_lowercase());
    }
    text
}

/// The finding as one JSON object.
pub(super) fn json(campaign: &Campaign, finding: &Finding, shrunk: Option<Value>) -> String {
    let caught = finding.caught.as_ref().map(|caught| {
        json!({
            "seed": caught.seed,
            "anomaly": anomaly(&caught.failure),
            "what": what(&caught.failure),
            "replay": campaign.replay_command(caught.seed) + " --trace",
        })
    });
    let mut object = json!({
        "system": campaign.system.system.name(),
        "mutant": campaign.mutant,
        "nodes": campaign.fixed.nodes,
        "seeds": finding.seeds,
        "failed": finding.failed,
        "undecided": finding.undecided,
        "verdict": match (&finding.caught, &finding.without_verdict) {
            (Some(caught), _) if campaign.why_no_guarantee(caught.seed).is_some() => "unknown",
            (Some(_), _) => "violation",
            (None, Some(_)) => "unknown",
            (None, None) => "pass",
        },
        "virtual_seconds": finding.virtual_seconds,
        "real_seconds": finding.real_seconds,
        "virtual_seconds_per_core_second": finding.virtual_seconds / finding.worker_seconds.max(1e-9),
        "caught": caught,
    });
    if let Some(workload) = campaign.fixed.workload {
        object["workload"] = workload.name.into();
    }
    if let Some(shrunk) = shrunk {
        object["shrunk"] = shrunk;
    }
    format!("{object}\n")
}
