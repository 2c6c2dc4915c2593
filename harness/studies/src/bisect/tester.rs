//! Builds commits in the worktree, and runs the stored test on them.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Signal, kill_process_group};
use serde::Serialize;
use splitbrain_reports::build::Build;
use splitbrain_reports::results::{RunResults, RunVerdict, SystemError};

use super::bug::Bug;
use super::git::{Repository, Worktree, confine};
use super::relocate::Relocation;
use super::report::{describe, short};
use super::search::{Attempt, Commit, Project, Range, State};
use crate::bugs::{Occurrence, Replay, Symptom};
use crate::config::options::Options;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::merged::Merged;
use crate::output;
use crate::trials::status::Status;
use crate::trials::{Batches, Priority, Stored, Trial, retention};

/// How often a build is checked for a signal and for the end of the budget.
const POLL: Duration = Duration::from_millis(100);

/// The store of the runs, in the directory of a bisection.
pub(super) const RUNS: &str = "runs";

/// What ends a bisection early.
pub(super) enum Stop {
    Budget,
    Interrupted(Exit),
    Failure(Failure),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failure(failure)
    }
}

/// A confirmed finding that is not the bug in question.
#[derive(Serialize)]
pub(super) struct OtherBug {
    #[serde(skip)]
    pub(super) symptom: Symptom,
    pub(super) bug: String,
    pub(super) commits: Vec<String>,
    /// The first run that showed it.
    pub(super) run: PathBuf,
}

/// What the runs of a commit have left.
#[derive(Clone, Default, Serialize)]
pub(super) struct Evidence {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) build: Option<Build>,
    /// Its first failing run, or else its latest inconclusive one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) run: Option<PathBuf>,
    #[serde(skip)]
    has_failed: bool,
}

/// What all runs have observed.
#[derive(Default)]
pub(super) struct Observed {
    pub(super) commits: BTreeMap<String, Evidence>,
    pub(super) other_bugs: Vec<OtherBug>,
    pub(super) merged: Merged,
}

/// The repository and the test.
pub(super) struct Tester<'a> {
    /// Declared first, so that the children end before the worktree is removed.
    pub(super) trials: Batches,
    pub(super) worktree: Worktree,
    pub(super) repository: &'a Repository,
    pub(super) directory: &'a Path,
    pub(super) build_command: &'a str,
    pub(super) options: Options,
    pub(super) bug: Bug,
    /// The commit of `--good`.
    pub(super) good: &'a str,
    /// The commit of `--bad`.
    pub(super) bad: &'a str,
    pub(super) status: Status,
    /// The commit whose programs are in place.
    pub(super) built: Option<String>,
    pub(super) observed: Observed,
}

impl Tester<'_> {
    fn check_time(&self) -> Result<(), Stop> {
        match self.trials.interrupted() {
            Some(exit) => Err(Stop::Interrupted(exit)),
            None if self.trials.left().is_zero() => Err(Stop::Budget),
            None => Ok(()),
        }
    }

    /// Builds a commit. Returns the problem if that fails.
    fn build(&mut self, commit: &str) -> Result<Option<String>, Stop> {
        self.built = None;
        self.status.show(format!("building {}", short(commit)), true);
        self.worktree.check_out(commit)?;
        let path = self.directory.join(format!("build-{}.log", short(commit)));
        let log = File::create(&path).and_then(|log| Ok((log.try_clone()?, log)));
        let (stdout, stderr) = log.map_err(|error| Failure::not_writable(&path, &error))?;
        let mut command = Command::new("sh");
        confine(&mut command, &self.worktree.path).args(["-c", self.build_command]);
        command.stdin(Stdio::null()).stdout(stdout).stderr(stderr);
        let group = self.trials.start(0, Trial::program(command), Priority::Normal)?;
        let finished = loop {
            let finished = self.trials.next(POLL);
            if let Err(stop) = self.check_time() {
                // The shell's children would keep writing to the worktree. They may have exited already.
                let _ = kill_process_group(group, Signal::KILL);
                self.trials.cancel();
                return Err(stop);
            }
            if let Some((_, finished)) = finished {
                break finished?;
            }
        };
        if finished.output.status.success() {
            self.built = Some(commit.to_owned());
            return Ok(None);
        }
        let log = fs::read(&path).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let last_line = log.lines().rfind(|line| !line.trim().is_empty());
        Ok(Some(format!(
            "the build ended with {}{}; its output is in {}",
            finished.output.status,
            last_line.map_or_else(String::new, |line| format!(
                " ({})",
                output::shortened(line.trim())
            )),
            path.display()
        )))
    }

    fn trial(&self, commit: &str) -> Result<Trial, Failure> {
        let mut trial = Trial::run(&Options {
            build: Some(short(commit).to_owned()),
            ..self.options.clone()
        })?;
        let command = trial.process();
        let directory = self.worktree.path.join(&self.repository.prefix);
        confine(
            command,
            if directory.is_dir() {
                &directory
            } else {
                &self.worktree.path
            },
        );
        if let Ok(path) = std::env::var("PATH") {
            command.env(
                "PATH",
                Relocation::new(&self.repository.root, &self.worktree.path).text(&path),
            );
        }
        Ok(trial)
    }

    /// Records the findings of a run, and removes the runs that are not evidence of anything.
    fn observe(&mut self, commit: &str, run: &Stored, replay: Replay) {
        let Observed {
            commits,
            other_bugs,
            merged,
        } = &mut self.observed;
        merged.add(&run.results, &run.directory);
        let others = Occurrence::all(&run.results)
            .into_iter()
            .filter(|it| !self.bug.is(it));
        for found in others {
            match other_bugs
                .iter_mut()
                .find(|known| known.symptom.matches(&found.symptom))
            {
                Some(known) if known.commits.iter().any(|id| id == commit) => {}
                Some(known) => known.commits.push(commit.to_owned()),
                None => other_bugs.push(OtherBug {
                    bug: found.title(),
                    symptom: found.symptom,
                    commits: vec![commit.to_owned()],
                    run: run.directory.clone(),
                }),
            }
        }
        let evidence = commits.entry(commit.to_owned()).or_default();
        evidence.build.clone_from(&run.results.build);
        if !evidence.has_failed && replay != Replay::Clean {
            (evidence.run, evidence.has_failed) = (Some(run.directory.clone()), replay == Replay::Failed);
        }
        let kept = commits.values().filter_map(|it| it.run.as_deref());
        let kept = kept
            .chain(other_bugs.iter().map(|it| &*it.run))
            .chain(merged.runs());
        retention::prune(&self.directory.join(RUNS), &Vec::from_iter(kept));
    }
}

fn has_started(results: &RunResults) -> bool {
    let has_served = results.first_ok_ms.is_some() || results.verdict != RunVerdict::HarnessError;
    has_served && results.system_error != Some(SystemError::NoStart)
}

impl Project for Tester<'_> {
    type Stop = Stop;

    fn start(&mut self, good: &str, bad: &str) -> Result<Range, Stop> {
        Ok(self.worktree.start(good, bad)?)
    }

    fn mark(&mut self, commit: &str, state: State) -> Result<Range, Stop> {
        Ok(self.worktree.mark(commit, state)?)
    }

    fn newest_good(&mut self) -> Result<Vec<String>, Stop> {
        Ok(self.worktree.newest_good()?)
    }

    fn attempt(&mut self, commit: &Commit) -> Result<Attempt, Stop> {
        self.check_time()?;
        if self.built.as_ref() != Some(&commit.id)
            && let Some(problem) = self.build(&commit.id)?
        {
            return Ok(Attempt::BuildFailed(problem));
        }
        let progress = format!(
            "testing {}: run {}, {} failed",
            short(&commit.id),
            commit.runs() + 1,
            commit.failed
        );
        self.status.show(progress, commit.runs() % 10 == 9);
        let finished = self.trials.run(self.trial(&commit.id)?)?;
        let attempt = match finished.stored() {
            Some(run) => {
                if commit.id == self.good || commit.id == self.bad {
                    self.bug.add_unrelated_lines(&run.results);
                }
                let replay = self.bug.replayed(&run.results);
                self.observe(&commit.id, &run, replay);
                match replay {
                    Replay::Failed => Attempt::Failed,
                    Replay::Clean => Attempt::Clean,
                    Replay::Inconclusive if has_started(&run.results) => {
                        Attempt::Inconclusive(run.results.reason)
                    }
                    Replay::Inconclusive => Attempt::NotStarted(run.results.reason),
                }
            }
            None => Attempt::NotStarted(finished.failure().to_string()),
        };
        self.trials
            .interrupted()
            .map_or(Ok(attempt), |exit| Err(Stop::Interrupted(exit)))
    }

    fn decided(&mut self, commit: &Commit, candidates: usize) {
        let candidates = output::plural(candidates as u64, "candidate");
        let text = format!("[{candidates}] {} {}", short(&commit.id), describe(commit));
        self.status
            .print(output::paragraph(&text, 0, output::width_to_read()).trim_end());
    }
}
