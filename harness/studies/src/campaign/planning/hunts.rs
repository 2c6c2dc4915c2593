//! Units that look for unknown bugs: each is a `splitbrain hunt` in place of a `run`.

use std::fmt::Display;
use std::path::Path;
use std::process::Output;

use serde::Deserialize;
use splitbrain_reports::assessment::Assessment;
use splitbrain_reports::results::{OpCounts, RunResults, RunVerdict};

use crate::campaign::planning::file::CampaignFile;
use crate::campaign::planning::plan::Unit;
use crate::campaign::planning::planned_file::PlannedFile;
use crate::catalog;
use crate::executor::parse_json;
use crate::executor::retention::results_in;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::hunt;
use crate::units::{Span, Timing};
use crate::verdict::decision::INTERRUPTED;

/// How long a search takes where nobody says.
const BUDGET: Span = Span::millis(10 * 60 * 1_000);
/// What stands in the place of a workload where a search may ask for any.
const ANY: &str = "any workload";

/// Searches, one for each system.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
pub struct Searches {
    /// Systems, or planted bugs: `raft`, `raft/commit-older-term`.
    pub systems: Vec<String>,
    /// How long each search takes [default: 10 minutes].
    pub budget: Option<Span>,
    /// Only these kinds of fault.
    pub nemesis: Vec<String>,
    /// Only these workloads.
    pub workloads: Vec<String>,
    /// The number of voters.
    pub nodes: Option<u16>,
}

/// Whether a unit was a search of everything that the system has.
pub(crate) fn is_of_all(unit: &Unit) -> bool {
    unit.is_search && unit.nemesis.is_empty() && unit.workload == ANY
}

/// The searches of a campaign as units. Each night has a seed of its own, which is its date: what is learned goes from night to night, and
/// the same runs once more would teach nothing.
pub(crate) fn units(file: &CampaignFile, night: &str, first_seed: Option<u64>) -> Result<Vec<Unit>> {
    let date: String = night.chars().filter(char::is_ascii_digit).collect();
    let seed = first_seed.or(date.parse().ok()).unwrap_or(1);
    let mut units = Vec::new();
    for (number, searches) in (1..).zip(&file.hunt) {
        let refused = |problem: &dyn Display| Failure::Usage(format!("in hunt {number}: {problem}"));
        if searches.systems.is_empty() {
            return Err(refused(&"it names no `systems`"));
        }
        for subject in &searches.systems {
            let unit = unit(searches, subject, seed).map_err(|failure| refused(&failure))?;
            if let Some(budget) = file.budget.filter(|budget| unit.time_limit > *budget) {
                return Err(refused(&format!(
                    "the hunt of {subject} has a budget of {}, but the whole campaign has {budget}; change either `budget`",
                    unit.time_limit
                )));
            }
            units.push(unit);
        }
    }
    Ok(units)
}

fn unit(searches: &Searches, subject: &str, seed: u64) -> Result<Unit> {
    let (system, mutant) = catalog::subject(subject)?;
    let budget = searches.budget.unwrap_or(BUDGET);
    hunt::check(system, &searches.nemesis, budget)?;
    let faults = catalog::faults(hunt::named_faults(&searches.nemesis)?)?;
    for workload in &searches.workloads {
        catalog::workload_of(system, Some(workload))?;
    }
    let own = system.spec();
    let described_by = own
        .and_then(|own| own.path())
        .map(PlannedFile::read)
        .transpose()?;
    let named = described_by.as_ref().map_or_else(
        || system.name().to_owned(),
        |file| file.path.display().to_string(),
    );
    let mut rest = vec![format!("--budget={budget}")];
    rest.extend(mutant.map(|_| format!("--mutant={subject}")));
    let lists = [("nemesis", &searches.nemesis), ("workload", &searches.workloads)];
    let given = lists.iter().filter(|(_, list)| !list.is_empty());
    rest.extend(given.map(|(flag, list)| format!("--{flag}={}", list.join(","))));
    rest.extend(searches.nodes.map(|nodes| format!("--nodes={nodes}")));
    // The same search has the same id every night, whatever its seed and wherever the file lies that describes the system.
    let known_by = described_by
        .as_ref()
        .map_or(named.clone(), |file| file.sha256.clone());
    let id = Unit::id_of([vec!["hunt".to_owned(), known_by], rest.clone()].concat());
    let arguments = [
        vec![format!("--system={named}")],
        rest,
        vec![format!("--seed={seed}")],
    ]
    .concat();
    Ok(Unit {
        cell: id.clone(),
        id,
        system: system.name().to_owned(),
        mutant: mutant.map(|mutant| mutant.name.to_owned()),
        read_modes: Vec::new(),
        workload: match searches.workloads.is_empty() {
            true => ANY.to_owned(),
            false => searches.workloads.join("+"),
        },
        nemesis: faults.kinds.iter().map(|kind| kind.name().to_owned()).collect(),
        nodes: searches.nodes.unwrap_or_default(),
        observers: 0,
        timing: Timing::Scheduled,
        time_limit: budget,
        seed,
        arguments,
        described_by,
        is_search: true,
    })
}

/// What a search came to, as the results of a unit: those of the run that it found, if it found one.
pub(crate) fn results(unit: &Unit, output: &Output) -> Option<RunResults> {
    #[derive(Deserialize)]
    struct Observed {
        #[serde(default)]
        assessment: Assessment,
        #[serde(default)]
        interrupted: bool,
    }
    let record: hunt::Record = parse_json(&output.stdout)?;
    let Observed {
        assessment,
        interrupted,
    } = parse_json(&output.stdout)?;
    let signals = [Exit::Interrupted, Exit::Terminated].map(|exit| Some(i32::from(exit.code())));
    // The exit code of a finding takes precedence over that of a signal.
    let was_cut_short = interrupted || signals.contains(&output.status.code());
    let found = record
        .found
        .as_ref()
        .and_then(|found| results_in(found.run.as_deref()?));
    if let Some(mut results) = found {
        // A hunt interrupts its last runs itself when its budget ends. Only that of a mutant is complete with a finding.
        results.interrupted = was_cut_short && (results.interrupted || unit.mutant.is_none());
        // Every finding of a hunt names its run.
        results.assessment.absorb(&assessment, Path::new(""));
        results.assessment.limits = assessment.limits;
        // A finding hides that the hunt lacks evidence, and one run's gaps are not those of the hunt.
        results.assessment.gaps = Vec::from_iter(record.evidence_gap().into_iter().chain(assessment.gaps));
        let errors = record
            .failed
            .iter()
            .map(|it| format!("{}: {}", it.run.display(), it.reason));
        results.assessment.errors.extend(errors);
        return Some(results);
    }

    let (tried, missing) = (record.tried(), record.missing_evidence());
    let (verdict, reason) = match (&record.found, record.failed.first()) {
        (Some(found), _) => (RunVerdict::Violation, found.reason.clone()),
        _ if was_cut_short && assessment.findings.is_empty() => (RunVerdict::Unknown, INTERRUPTED.to_owned()),
        _ if !assessment.findings.is_empty() => (assessment.verdict(), assessment.reason()),
        // The harness or the host failed in a run.
        (None, Some(failed)) => {
            let run = failed.run.display();
            let reason = format!("{run}: {}; besides {tried}", failed.reason);
            (RunVerdict::HarnessError, reason)
        }
        _ if missing.is_some() => (RunVerdict::Unknown, missing.unwrap_or_default()),
        _ if !assessment.gaps.is_empty() => (RunVerdict::Unknown, assessment.reason()),
        _ => {
            let reason = format!("no violation in {tried}. {}", record.seen.text());
            (RunVerdict::Pass, reason)
        }
    };
    Some(RunResults {
        verdict,
        reason,
        assessment,
        command: unit.command(),
        interrupted: was_cut_short,
        ops: OpCounts {
            ok: record.ops,
            ..OpCounts::default()
        },
        load_seconds: record.load_seconds,
        ..RunResults::default()
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::process::ExitStatus;

    use super::*;
    use crate::campaign::planning::plan::Plan;

    fn plan(hunt: &str, night: &str) -> Result<Plan> {
        let text = format!("name = \"x\"\n[[matrix]]\nsystems = [\"zab\"]\nrepeats = 2\n[[hunt]]\n{hunt}");
        Plan::make(&CampaignFile::parse(&text)?, night, None)
    }

    #[test]
    fn a_search_is_the_same_every_night_but_for_its_seed_and_comes_last() {
        let text =
            "systems = [\"raft\", \"raft/answer-before-commit\"]\nbudget = \"1m\"\nnemesis = [\"kill\"]";
        let [one, next] = ["2026-01-31", "2026-02-01"].map(|night| plan(text, night).unwrap());
        let kinds: Vec<bool> = one.units.iter().map(|unit| unit.is_search).collect();
        assert_eq!(kinds, [false, false, true, true]);
        assert_eq!(one.units[3].id, next.units[3].id);
        assert_ne!(one.units[2].id, one.units[3].id);
        assert_eq!((one.units[3].seed, next.units[3].seed), (20_260_131, 20_260_201));
        assert_eq!(
            one.units[3].command(),
            "splitbrain hunt --system=raft --budget=1m --mutant=raft/answer-before-commit --nemesis=kill --seed=20260131"
        );
        assert_eq!(Plan::parse(&one.text()).unwrap(), one);
    }

    #[test]
    fn what_cannot_be_searched_is_refused_when_the_night_is_planned() {
        for (text, expected) in [
            (
                "systems = [\"raft\"]\nnemesis = [\"kill:one\"]",
                "write kill, not kill:one",
            ),
            ("systems = [\"quorum\"]\nnemesis = [\"membership\"]", "membership"),
            ("systems = [\"raft\"]\nbudget = \"0s\"", "must be more than 0"),
            ("systems = []", "in hunt 1: it names no `systems`"),
            ("systems = [\"roft\"]", "did you mean `raft`"),
            ("systems = [\"raft\"]\nnemesis = [\"kil\"]", "did you mean `kill`"),
            ("systems = [\"quorum\"]\nworkloads = [\"lock\"]", "lock"),
            (
                "systms = [\"raft\"]",
                "key of a hunt `systms`; did you mean `systems`",
            ),
        ] {
            let message = plan(text, "2026-01-31").unwrap_err().to_string();
            assert!(message.contains(expected), "{text}: {message}");
        }
    }

    #[test]
    fn a_search_for_which_the_night_is_too_short_is_refused() {
        let text = "name = \"x\"\nbudget = \"5m\"\n[[hunt]]\nsystems = [\"raft\"]";
        let refused = Plan::make(&CampaignFile::parse(text).unwrap(), "2026-01-31", None);
        let message = refused.unwrap_err().to_string();
        assert!(
            message.contains("the hunt of raft has a budget of 10m"),
            "{message}"
        );
    }

    #[test]
    fn a_search_that_found_nothing_passes_only_if_something_was_tested() {
        let unit = plan("systems = [\"raft\"]", "2026-01-31")
            .unwrap()
            .units
            .remove(2);
        let verdict = |runs, failed: bool, code: i32| {
            let record = hunt::Record {
                runs,
                failed: failed
                    .then(|| hunt::Failed {
                        reason: "n1 exited by itself".to_owned(),
                        times: 1,
                        run: "x".into(),
                    })
                    .into_iter()
                    .collect(),
                ..hunt::Record::default()
            };
            let output = Output {
                status: ExitStatus::from_raw(code << 8),
                stdout: serde_json::to_vec(&record).unwrap(),
                stderr: Vec::new(),
            };
            results(&unit, &output).unwrap().verdict
        };
        assert_eq!(verdict(3, false, 0), RunVerdict::Pass);
        assert_eq!(verdict(0, false, 3), RunVerdict::Unknown);
        assert_eq!(verdict(3, false, 143), RunVerdict::Unknown);
        assert_eq!(verdict(3, true, 0), RunVerdict::HarnessError);
    }

    #[test]
    fn a_hunt_with_a_finding_keeps_its_lack_of_evidence() {
        let plan = plan("systems = [\"raft\"]", "2026-01-31").unwrap();
        let run = tempfile::tempdir().unwrap();
        let stored = serde_json::to_string(&crate::samples::run(&[])).unwrap();
        std::fs::write(run.path().join("results.json"), stored).unwrap();
        std::fs::write(run.path().join("test.json"), "{}").unwrap();
        for (runs, gaps) in [(0, 1), (3, 0)] {
            let found = serde_json::json!({"what": "", "reason": "", "again": "", "run": run.path()});
            let record = hunt::Record {
                runs,
                found: Some(serde_json::from_value(found).unwrap()),
                ..hunt::Record::default()
            };
            let output = Output {
                status: ExitStatus::from_raw(1 << 8),
                stdout: serde_json::to_vec(&record).unwrap(),
                stderr: Vec::new(),
            };
            assert_eq!(
                results(&plan.units[2], &output).unwrap().assessment.gaps.len(),
                gaps
            );
        }
    }

    #[test]
    fn a_hunt_with_the_exit_code_of_a_finding_may_have_been_interrupted() {
        let plan = plan("systems = [\"raft\"]", "2026-01-31").unwrap();
        for interrupted in [false, true] {
            let mut json = serde_json::to_value(hunt::Record::default()).unwrap();
            json["interrupted"] = interrupted.into();
            let output = Output {
                status: ExitStatus::from_raw(1 << 8),
                stdout: json.to_string().into_bytes(),
                stderr: Vec::new(),
            };
            assert_eq!(results(&plan.units[2], &output).unwrap().interrupted, interrupted);
        }
    }
}
