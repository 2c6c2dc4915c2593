//! Published bugs of released systems, found again: the version that has the bug and one that has not, run in the same way.

mod published;

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use splitbrain_reports::assessment::Assessment;
use splitbrain_reports::assessment::FindingKind;
use splitbrain_reports::results::{RunResults, RunVerdict};

use published::WITHDRAWN;
pub use published::{INSTALLED, KNOWN_BUGS, KnownBug};

use crate::config::Speed;
use crate::config::defaults::STORE_DEFAULT;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::fetch;
use crate::merged::Merged;
use crate::names;
use crate::options::Options;
use crate::output::Print;
use crate::output::{self, Table};
use crate::trials::{Stored, run_alone};
use splitbrain_runner::config::registry::Registry;

/// The options of `known-bugs`.
#[derive(Args, Clone, Debug)]
pub struct KnownBugsOptions {
    /// The bugs to reproduce [default: list all bugs]
    #[arg(value_name = "BUG")]
    bugs: Vec<String>,
    /// Maximum number of runs of the affected version; the control gets the same number of runs
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    runs: u32,
    /// Seed of the first run; each later run adds 1
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    seed: u64,
    /// Run all clocks N times as fast (see `run --speed`)
    #[arg(
        long,
        value_name = "N|auto",
        allow_negative_numbers = true,
        default_value = "1"
    )]
    speed: Speed,
    /// Directory in which to store the runs
    #[arg(long, value_name = "DIR", env = "SPLITBRAIN_STORE", hide_env = true, default_value = STORE_DEFAULT)]
    store: PathBuf,
    /// Print one line of JSON for each bug
    #[arg(long)]
    json: bool,
}

/// What one run came to.
#[derive(Clone, Debug, Serialize)]
struct Ran {
    seed: u64,
    verdict: RunVerdict,
    reason: String,
    /// Whether it has a confirmed finding of the kind that the entry describes.
    is_broken: bool,
    /// The version that ran, by its own word.
    version: Option<String>,
    /// Its page.
    report: Option<PathBuf>,
}

/// Whether a bug was found again.
#[derive(Clone, Debug, Serialize)]
struct Found {
    bug: &'static str,
    system: &'static str,
    affected: &'static str,
    unaffected: &'static str,
    /// What the affected version was told besides.
    affected_by: &'static [&'static str],
    /// What the unaffected version was told besides.
    remedy: &'static [&'static str],
    promise: &'static str,
    breaks: &'static str,
    report: &'static str,
    /// The runs of the affected version, of which the last one broke the promise, if any did.
    affected_runs: Vec<Ran>,
    /// The runs of the other version.
    unaffected_runs: Vec<Ran>,
    found: bool,
    /// The findings and warnings of all runs.
    assessment: Assessment,
}

/// Lists the bugs, or finds those again that are named.
///
/// # Errors
/// If there is no such bug, or a run cannot be started.
pub fn known_bugs(options: &KnownBugsOptions, registry: &Registry, print: Print<'_>) -> Result<Exit> {
    if options.bugs.is_empty() {
        print(&if options.json {
            listed()
        } else {
            list(output::width_to_read())
        });
        return Ok(Exit::Pass);
    }
    let wanted: Vec<&KnownBug> = (options.bugs.iter()).map(|id| named(id)).collect::<Result<_>>()?;
    let mut worst = Exit::Pass;
    for bug in wanted {
        let found = find(bug, options, registry)?;
        print(&match options.json {
            true => json(&found),
            false => prose(&found, output::width()),
        });
        worst = worst.worst(found.exit());
    }
    Ok(worst)
}

/// The entry with this id.
fn named(id: &str) -> Result<&'static KnownBug> {
    match WITHDRAWN.iter().find(|(withdrawn, _)| *withdrawn == id) {
        Some((_, reason)) => Err(Failure::Usage(format!(
            "{id} was withdrawn: {reason}; `splitbrain known-bugs` lists the bugs that can be reproduced"
        ))),
        None => names::find("published bug", id, KNOWN_BUGS, |bug| bug.id),
    }
}

/// Runs the affected version until it breaks its promise, and the other one as often.
fn find(bug: &KnownBug, options: &KnownBugsOptions, registry: &Registry) -> Result<Found> {
    for version in [bug.affected, bug.unaffected] {
        fetch::provide(&registry.system(&bug.system_in(version))?)?;
    }
    let mut merged = Merged::default();
    let mut run = |version: &str, told: &[&str], seed: u64| {
        output::note(&format!(
            "{} {}, seed {seed} ...",
            bug.system,
            with(version, told)
        ));
        run(bug, (version, told), seed, options, &mut merged)
    };
    let mut affected_runs = Vec::new();
    for seed in (options.seed..).take(options.runs as usize) {
        let ran = run(bug.affected, bug.affected_by, seed)?;
        let is_shown = ran.is_broken;
        affected_runs.push(ran);
        if is_shown {
            break;
        }
        output::note(&format!(
            "not reproduced after {} (limit: {})",
            output::plural(affected_runs.len() as u64, "run"),
            options.runs
        ));
    }
    let unaffected_runs = (options.seed..).take(affected_runs.len());
    let unaffected_runs: Vec<Ran> = unaffected_runs
        .map(|seed| run(bug.unaffected, bug.remedy, seed))
        .collect::<Result<_>>()?;
    let is_shown = affected_runs.iter().any(|ran| ran.is_broken);
    Ok(Found {
        bug: bug.id,
        system: bug.system,
        affected: bug.affected,
        unaffected: bug.unaffected,
        affected_by: bug.affected_by,
        remedy: bug.remedy,
        promise: bug.promise,
        breaks: bug.breaks,
        report: bug.report,
        found: is_shown && unaffected_runs.iter().all(|ran| ran.verdict == RunVerdict::Pass),
        affected_runs,
        unaffected_runs,
        assessment: merged.assessment(),
    })
}

/// Runs one version, which is `told` something besides, as a person would.
fn run(
    bug: &KnownBug,
    (version, told): (&str, &[&str]),
    seed: u64,
    options: &KnownBugsOptions,
    all: &mut Merged,
) -> Result<Ran> {
    let store = &options.store;
    let recipe = Options::from_stored(&[bug.options, told].concat())
        .map_err(|error| Failure::Usage(format!("the recipe of {}: {error}", bug.id)))?;
    let run = Options {
        system: Some(bug.system_in(version)),
        seed: Some(seed),
        speed: Some(options.speed),
        store: Some(store.clone()),
        schedule: schedule(bug, told)
            .map(|faults| kept(bug.id, faults, store))
            .transpose()?,
        ..recipe
    };
    let Stored {
        results, directory, ..
    } = run_alone(&run, &format!("the run of {} {version}", bug.system))?;
    all.add(&results, &directory);
    let report = directory.join("report.html");
    Ok(Ran {
        seed,
        is_broken: reproduces(bug, &results),
        verdict: results.verdict,
        reason: results.reason,
        version: results.system_version,
        report: report.is_file().then_some(report),
    })
}

fn reproduces(bug: &KnownBug, results: &RunResults) -> bool {
    results
        .assessment
        .confirmed()
        .any(|it| bug.kinds.contains(&it.kind))
}

/// The schedule of a run with these further options. A control that selects its own faults has none.
fn schedule(bug: &KnownBug, options: &[&str]) -> Option<&'static str> {
    bug.faults
        .filter(|_| !options.iter().any(|option| option.starts_with("--nemesis=")))
}

/// The file of the faults of a bug, beside the runs: who repeats one finds it there.
fn kept(id: &str, faults: &str, store: &Path) -> Result<PathBuf> {
    let inputs = store.join(crate::store::INPUTS);
    let file = inputs.join(format!("{id}.toml"));
    let written = fs::create_dir_all(inputs).and_then(|()| fs::write(&file, faults));
    written.map_err(|error| Failure::not_writable(&file, &error))?;
    Ok(file)
}

impl Found {
    /// A version that should be free of the bug and is not says more than a bug that did not show.
    fn exit(&self) -> Exit {
        let has_failed = |ran: &Ran| ran.is_broken || ran.verdict == RunVerdict::Violation;
        match self.found {
            true => Exit::Pass,
            false if self.unaffected_runs.iter().any(has_failed) => Exit::Violation,
            false => Exit::Unknown,
        }
    }
}

/// A version with what it is told besides.
fn with(version: &str, told: &[&str]) -> String {
    [&[version], told].concat().join(" ")
}

fn list(width: usize) -> String {
    let mut table = Table::new()
        .text("bug")
        .text("affected")
        .text("not affected")
        .text("what breaks");
    for bug in KNOWN_BUGS {
        table.row(vec![
            bug.id.to_owned(),
            format!("{} {}", bug.system, with(bug.affected, bug.affected_by)),
            with(bug.unaffected, bug.remedy),
            bug.breaks.to_owned(),
        ]);
    }
    let example = KNOWN_BUGS[0].id;
    format!(
        "{}\nReproduce one: splitbrain known-bugs {example}\n",
        table.render(width)
    )
}

fn listed() -> String {
    let line = |bug: &KnownBug| {
        let object = serde_json::json!({
            "bug": bug.id,
            "system": bug.system,
            "affected": bug.affected,
            "unaffected": bug.unaffected,
            "promise": bug.promise,
            "breaks": bug.breaks,
            "report": bug.report,
            "options": bug.options,
            "faults": bug.faults,
            "ends_servers": bug.kinds.contains(&FindingKind::Crash),
            "affected_by": bug.affected_by,
            "remedy": bug.remedy,
        });
        format!("{object}\n")
    };
    KNOWN_BUGS.iter().map(line).collect()
}

fn json(found: &Found) -> String {
    serde_json::to_string(found).expect("what was found is plain data") + "\n"
}

fn prose(found: &Found, width: usize) -> String {
    let Found { system, .. } = found;
    let headline = match found.found {
        true => format!("✓ {}: reproduced", found.bug),
        false => format!("? {}: not reproduced", found.bug),
    };
    let mut text = format!("{headline}\n");
    let mut tell = |words: &str| text.push_str(&output::paragraph(words, 2, width));
    tell(&format!("guarantee: {}", found.promise));
    tell(&format!("reported: {} ({})", found.breaks, found.report));
    for (version, runs) in [
        (with(found.affected, found.affected_by), &found.affected_runs),
        (with(found.unaffected, found.remedy), &found.unaffected_runs),
    ] {
        for ran in runs {
            let what = match ran.verdict {
                _ if ran.is_broken => "violated the guarantee",
                RunVerdict::Pass => "pass",
                RunVerdict::Unknown => "unknown",
                RunVerdict::HarnessError => "not tested",
                RunVerdict::Violation => "another violation",
            };
            tell(&format!(
                "{system} {version}, seed {}: {what}: {}",
                ran.seed, ran.reason
            ));
            if let Some(report) = &ran.report {
                tell(&format!("  {}", report.display()));
            }
        }
    }
    let runs = found.affected_runs.iter().chain(&found.unaffected_runs);
    let reasons: Vec<&str> = runs.map(|ran| ran.reason.as_str()).collect();
    text + &output::findings(&found.assessment, &reasons.join("\n"), width)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;
    use crate::options::Options;
    use crate::samples;

    #[test]
    fn each_names_versions_that_can_be_had_and_a_run_that_can_be() {
        let store = tempfile::tempdir().unwrap();
        for bug in KNOWN_BUGS {
            for (version, told) in [(bug.affected, bug.affected_by), (bug.unaffected, bug.remedy)] {
                let faults = schedule(bug, told).map_or(String::new(), |faults| {
                    format!(
                        " --schedule={}",
                        kept(bug.id, faults, store.path()).unwrap().display()
                    )
                });
                let name = bug.system_in(version);
                let system = Registry::default().system(&name).unwrap();
                let is_released = system.properties().release.is_some() || system.spec().install.is_some();
                assert!(is_released || version == INSTALLED, "{name}");
                let options = [bug.options, told].concat().join(" ");
                let line = format!("splitbrain run --system={name} {options}{faults}");
                let test = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
                assert_eq!(test.system, name);
            }
        }
    }

    #[test]
    fn a_withdrawn_bug_is_not_listed_and_is_rejected_with_the_reason() {
        for (id, reason) in WITHDRAWN {
            assert!(!listed().contains(id));
            let error = named(id).unwrap_err().to_string();
            assert!(
                error.contains("was withdrawn") && error.contains(reason),
                "{error}"
            );
        }
    }

    #[test]
    fn only_a_confirmed_finding_of_the_described_kind_is_a_reproduction() {
        use splitbrain_reports::assessment::FindingKind::{Crash, Liveness, Violation};
        for (id, kinds) in [
            ("etcd-14370", &[Violation][..]),
            ("etcd-21966", &[Crash]),
            ("nats-7556", &[Violation, Liveness]),
        ] {
            let mut findings = samples::findings();
            findings.retain(|it| reproduces(named(id).unwrap(), &samples::run(std::slice::from_ref(it))));
            assert_eq!(Vec::from_iter(findings.iter().map(|it| it.kind)), kinds, "{id}");
        }
    }

    fn found(affected: RunVerdict, unaffected: RunVerdict) -> Found {
        let ran = |verdict, is_broken| Ran {
            seed: 1,
            is_broken,
            verdict,
            reason: String::new(),
            version: None,
            report: None,
        };
        let is_shown = affected == RunVerdict::Violation;
        Found {
            bug: "x",
            system: "x",
            affected: "1",
            unaffected: "2",
            affected_by: &[],
            remedy: &[],
            promise: "",
            breaks: "",
            report: "",
            affected_runs: vec![ran(affected, is_shown)],
            unaffected_runs: vec![ran(unaffected, false)],
            found: is_shown && unaffected == RunVerdict::Pass,
            assessment: Assessment::default(),
        }
    }

    #[test]
    fn a_bug_counts_as_found_only_if_the_control_passes() {
        use RunVerdict::{Pass, Unknown, Violation};
        assert_eq!(found(Violation, Pass).exit(), Exit::Pass);
        assert_eq!(found(Violation, Violation).exit(), Exit::Violation);
        assert_eq!(found(Pass, Pass).exit(), Exit::Unknown);
        assert_eq!(found(Violation, Unknown).exit(), Exit::Unknown);
    }

    #[test]
    fn the_summary_has_every_finding_and_warning() {
        let mut found = found(RunVerdict::Violation, RunVerdict::Pass);
        found.assessment = samples::with_everything().assessment;
        samples::assert_mentions_everything(&prose(&found, usize::MAX));
    }
}
