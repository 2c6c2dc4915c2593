//! `repro`: a stored run once more, several times, and how often it fails again.
//!
//! The seed, the load and the schedule are those of the run. Which node leads at a moment is not decided by them: real
//! processes race. So a fault that strikes whoever leads strikes the leader of then; or, if asked to, the very node that
//! it struck in the run.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use serde::{Deserialize, Serialize};
use splitbrain_nemesis::schedule::Schedule;
use splitbrain_reports::assessment::Assessment;
use splitbrain_reports::migrate;
use splitbrain_reports::results::{RunResults, RunVerdict, SystemError};
use splitbrain_runner::config::registry::Registry;

use crate::assess::stored;
use crate::bugs::{Identity, choose_bug, single_build};
use crate::config;
use crate::config::options::Options;
use crate::config::plan::Plan;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::merged::Merged;
use crate::output;
use crate::output::Print;
use crate::run;
use crate::schedule_file;
use crate::shrink::{has_same_error, is_reproduced};
use crate::store::RunDirectory;
use crate::trials::retention::results_in;
use crate::trials::{Stored, run_alone};

/// What to run again.
#[derive(Args, Debug)]
pub struct ReproOptions {
    /// Directory of the run, such as store/latest
    run: PathBuf,
    /// Number of runs
    #[arg(long = "runs", value_name = "N", default_value_t = 5)]
    times: u32,
    /// Count only the bug whose description contains TEXT, if the run has several
    #[arg(long, value_name = "TEXT")]
    bug: Option<String>,
    /// Target the same nodes as the original run, regardless of their current roles
    #[arg(long)]
    same_nodes: bool,
    /// Run all clocks N times as fast (see `run --speed`) [default: the speed of the original run]
    #[arg(long, value_name = "N|auto", allow_negative_numbers = true)]
    speed: Option<config::Speed>,
    /// Directory in which the new runs are stored [default: RUN/repro]
    #[arg(long, value_name = "DIR")]
    store: Option<PathBuf>,
    /// Print the results as one line of JSON
    #[arg(long)]
    json: bool,
}

/// The file in a run's directory with one line for each attempt to reproduce it, wherever that attempt is stored.
const ATTEMPTS: &str = "repro.jsonl";

/// The outcome of one attempt to reproduce a run.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Attempt {
    pub(crate) verdict: RunVerdict,
    /// Whether it showed a bug of the original run.
    #[serde(rename = "same_claim")]
    pub(crate) same_bug: bool,
}

impl Attempt {
    fn of(original: &RunResults, results: &RunResults) -> Self {
        Self {
            verdict: results.verdict,
            same_bug: is_reproduced(original, results),
        }
    }

    fn append_to(self, run: &RunDirectory) -> io::Result<()> {
        let path = run.path().join(ATTEMPTS);
        let mut file = fs::File::options().create(true).append(true).open(path)?;
        file.write_all(format!("{}\n", serde_json::to_string(&self)?).as_bytes())
    }

    /// All attempts to reproduce a run.
    pub(crate) fn all(run: &RunDirectory, original: &RunResults) -> Vec<Self> {
        if let Ok(text) = fs::read_to_string(run.path().join(ATTEMPTS)) {
            return text
                .lines()
                .filter_map(|line| serde_json::from_str(line).ok())
                .collect();
        }
        migrate::attempts(run.path())
            .filter_map(|attempt| results_in(&attempt))
            .map(|results| Self::of(original, &results))
            .collect()
    }
}

/// How often it failed again.
#[derive(Debug, Serialize)]
struct Found {
    run: PathBuf,
    command: String,
    times: u32,
    /// Runs with a violation.
    violations: u32,
    /// Runs that showed a bug of the stored run.
    same_bug: u32,
    /// Runs without a verdict.
    without_verdict: u32,
    /// Those of them that ended with the stored run's error of the system, such as a crash.
    same_error: u32,
    /// What all runs observed.
    assessment: Assessment,
}

/// Runs the stored run again.
///
/// # Errors
/// If it is no run, or cannot be run here.
pub fn repro(options: &ReproOptions, registry: &Registry, print: Print<'_>) -> Result<Exit> {
    if options.times == 0 {
        return Err(Failure::Usage("--runs must be at least 1".to_owned()));
    }
    let folder = RunDirectory::open(&options.run)?;
    // Only `--same-nodes` needs a derived file, and the run may be read-only.
    let was = match options.same_nodes {
        true => stored::completed(&folder, registry)?,
        false => stored::results(&folder, registry)?,
    };
    let wanted = options
        .bug
        .as_deref()
        .map(|it| choose_bug(&was, Some(it)))
        .transpose()?;
    let mut test = splitbrain_runner::read_plan(&folder, registry)?;
    crate::system_files::restore(
        &mut test,
        &folder,
        options.store.as_deref().unwrap_or(folder.path()),
    )?;
    let (_, again) = again(test, &folder, options)?;
    note_upgrade_file(&again);
    let mut found = Found {
        run: options.run.clone(),
        command: again.command(),
        assessment: Assessment::default(),
        times: options.times,
        violations: 0,
        same_bug: 0,
        without_verdict: 0,
        same_error: 0,
    };
    let (mut exit, mut merged) = (Exit::Pass, Merged::default());
    // A violation outranks a crash in the same run.
    let error = was
        .error_of_system()
        .or((!was.ended.is_empty()).then_some(SystemError::Crash));
    for number in 1..=options.times {
        let Stored {
            results, directory, ..
        } = run_alone(&again, "the run")?;
        merged.add(&results, &directory);
        exit = exit.worst(run::exit(results.verdict));
        match results.verdict {
            RunVerdict::Violation => found.violations += 1,
            RunVerdict::Pass => {}
            _ if error.is_some()
                && results.error_of_system() == error
                && has_same_error(&was, &results) != Some(false) =>
            {
                found.same_error += 1;
                found.without_verdict += 1;
            }
            RunVerdict::Unknown | RunVerdict::HarnessError => found.without_verdict += 1,
        }

        let attempt = Attempt::of(&was, &results);
        let is_wanted = |it| Identity::new(it, &single_build()).is_in(&results, &single_build());
        found.same_bug += u32::from(wanted.as_ref().map_or(attempt.same_bug, is_wanted));
        if let Err(error) = attempt.append_to(&folder) {
            output::note_once(&format!(
                "note: `report --bug` cannot count these runs: {ATTEMPTS}: {error}"
            ));
        }
        // Of a run without a verdict there may be many reasons.
        let badge = output::results_badge(&results);
        let mut said = format!("[{number}/{}] {badge}: {}", options.times, results.reason);
        if let Some(answered) = results
            .counterexample
            .iter()
            .flat_map(|found| &found.answered)
            .next()
        {
            said.push_str(&format!("; {}", answered.text));
        }
        output::note(output::paragraph(&said, 0, output::width()).trim_end());
    }
    found.assessment = merged.assessment();
    print(&match options.json {
        true => serde_json::to_string(&found).expect("counts are plain data") + "\n",
        false => unexpected(&found.assessment, &was) + &text(&found),
    });
    Ok(exit)
}

/// The warnings of the new runs, and their findings that the original run did not have.
fn unexpected(assessment: &Assessment, original: &RunResults) -> String {
    let mut new = assessment.clone();
    new.findings
        .retain(|it| !original.assessment.findings.iter().any(|known| known.covers(it)));
    output::findings(&new, "", output::width())
}

fn text(found: &Found) -> String {
    if found.violations == 0 && found.same_error > 0 {
        let runs = output::plural(found.times.into(), "run");
        return format!(
            "{} of {runs} reproduced the error of the system\ncommand  {}\n",
            found.same_error, found.command
        );
    }
    let unknown = match found.without_verdict {
        0 => String::new(),
        _ if found.same_error > 0 => format!("; {} reproduced the error of the system", found.same_error),
        runs => format!("; {} without a verdict", output::plural(runs.into(), "run")),
    };
    format!(
        "{} of {} reproduced a violation, {} with the same bug{unknown}\ncommand  {}\n",
        found.violations,
        output::plural(found.times.into(), "run"),
        found.same_bug,
        found.command
    )
}

/// The plan of a run, and the options with which `repro RUN --store STORE` repeats it. Its system file and its schedule are written to that store.
pub(crate) fn replay(run: &RunDirectory, store: &Path, registry: &Registry) -> Result<(Plan, Options)> {
    let options = ReproOptions {
        run: run.path().to_owned(),
        times: 1,
        bug: None,
        same_nodes: false,
        speed: None,
        store: Some(store.to_owned()),
        json: false,
    };
    again(splitbrain_runner::read_plan(run, registry)?, run, &options)
}

/// The plan of a stored run with a copy of its system file, and the options that repeat it.
fn again(mut test: Plan, directory: &RunDirectory, options: &ReproOptions) -> Result<(Plan, Options)> {
    let store = options
        .store
        .clone()
        .unwrap_or_else(|| directory.path().join("repro"));
    let inputs = store.join(crate::store::INPUTS);
    crate::system_files::keep_system(&mut test, &inputs)?;
    let mut again = if options.same_nodes {
        if !directory.schedule().is_file() {
            return Err(Failure::Input(format!(
                "{} has no schedule.toml: the run had no faults; omit --same-nodes",
                directory.path().display()
            )));
        }
        test.options_for_schedule(Some(directory.schedule()))
    } else if test.options.schedule.is_some() || draws_others(&test) {
        // The file that its faults came from may have changed or gone since; and another version draws others from a seed.
        let (path, text) = (
            inputs.join("faults.toml"),
            schedule_file::to_toml(&test.faults.schedule, &[], test.first_node()),
        );
        fs::create_dir_all(&inputs).map_err(|error| Failure::not_writable(&inputs, &error))?;
        RunDirectory::write(&path, text.as_bytes())?;
        test.options_for_schedule(Some(path))
    } else {
        test.options.clone()
    };
    (again.store, again.name) = (Some(store), Some("repro".to_owned()));
    again.speed = options.speed.or(again.speed);
    if let Some(target) = &mut again.upgrade_to
        && let Some(file) = relative_fallback(Path::new(target.as_str()), Path::is_file)
    {
        let file = format!("./{}", file.display());
        output::note_once(&format!("note: {target} does not exist; upgrading to {file}"));
        *target = file;
    }
    Ok((test, again))
}

/// Reports that a repetition uses the current second system file, because a run stores only its path.
pub(crate) fn note_upgrade_file(options: &Options) {
    if let Some(target) = &options.upgrade_to
        && crate::catalog::names_a_file(target)
        && Path::new(target).is_file()
    {
        output::note(&format!(
            "note: using the current content of {target}, which may have changed since the run"
        ));
    }
}

/// For a missing absolute path, as in a run from another checkout, its longest suffix that exists as a relative path.
fn relative_fallback(path: &Path, exists: impl Fn(&Path) -> bool) -> Option<&Path> {
    if path.is_relative() || exists(path) {
        return None;
    }
    let suffixes = path
        .ancestors()
        .skip(1)
        .filter_map(|base| path.strip_prefix(base).ok());
    suffixes.filter(|suffix| exists(suffix)).last()
}

/// Whether the seed of a test would draw other faults now than it did then.
fn draws_others(test: &Plan) -> bool {
    let faults = |schedule: Schedule| schedule.without_waits().events;
    !config::drawn(test).is_ok_and(|drawn| faults(drawn) == faults(test.faults.schedule.clone()))
}

#[cfg(test)]
mod tests {
    use splitbrain_nemesis::schedule::Schedule;

    use super::*;
    use crate::options::Options;

    /// The faults of a kept run as they are asked for again: by their file, or drawn by its seed.
    fn faults_again(test: &Plan) -> (Option<Schedule>, bool) {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("test.json"), test.to_json()).unwrap();
        let options = ReproOptions {
            speed: None,
            run: folder.path().to_owned(),
            times: 1,
            bug: None,
            same_nodes: false,
            store: None,
            json: false,
        };
        let (test, again) = again(
            Plan::read(&folder.path().join("test.json"), &Registry::default()).unwrap(),
            &RunDirectory::open(folder.path()).unwrap(),
            &options,
        )
        .unwrap();
        let file = again.schedule.as_ref();
        let read = file.map(|file| {
            schedule_file::read(
                file,
                (test.cluster.nodes.len(), 1),
                again.time_limit.unwrap(),
                test.seed,
                &test.registry().fault_kinds(),
            )
            .unwrap()
        });
        (read, again.command().contains(" --nemesis "))
    }

    #[test]
    fn a_run_that_another_version_has_kept_meets_its_own_faults_again() {
        let line = "splitbrain run --nemesis partition,kill --timing targeted --seed 5";
        let test = config::configure(Options::from_command(line).unwrap(), &Registry::default()).unwrap();
        assert_eq!(faults_again(&test), (None, true));
        // An older one did not say that they wait for the load. They are the same faults.
        let test = crate::samples::edited(&test, |json| json["schedule"]["waits_for_load"] = false.into());
        assert_eq!(faults_again(&test), (None, true));
        let test = crate::samples::edited(&test, |json| {
            let stop_ms = &mut json["schedule"]["events"][0]["stop_ms"];
            *stop_ms = (stop_ms.as_u64().unwrap() - 1).into();
        });
        assert_eq!(
            faults_again(&test),
            (Some(test.faults.schedule.clone().without_waits()), false)
        );
    }

    #[test]
    fn only_the_same_crash_reproduces_a_crash() {
        use splitbrain_reports::assessment::Finding;
        let crash = |node: &str, message: &str| {
            let anomaly = format!("exited with status 1: {message}");
            crate::samples::run(&[Finding::crash(node, Some(anomaly), "")])
        };
        let original = crash("n1", "no entry N");
        let runs = [
            crash("n2", "no entry N"),
            crash("n1", "no peers"),
            crate::samples::run(&[]),
        ];
        assert_eq!(
            runs.map(|it| Attempt::of(&original, &it).same_bug),
            [true, false, false]
        );
    }

    #[test]
    fn a_missing_upgrade_file_is_found_in_the_current_directory() {
        let files = ["/here/next/kv.toml", "next/kv.toml", "kv.toml"].map(Path::new);
        for (stored, expected) in [
            ("/ci/next/kv.toml", Some("next/kv.toml")),
            ("/here/next/kv.toml", None),
            ("/ci/other.toml", None),
            ("config=a/kv.toml", None),
        ] {
            let found = relative_fallback(Path::new(stored), |path| files.contains(&path));
            assert_eq!(found, expected.map(Path::new));
        }
    }
}
