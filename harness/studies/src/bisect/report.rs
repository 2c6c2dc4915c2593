//! The result of a bisection, as text and as `bisect.json`.

use std::path::{Path, PathBuf};

use serde::Serialize;
use splitbrain_reports::assessment::Assessment;

use super::git::Repository;
use super::search::{Commit, End, Search, State};
use super::tester::{Evidence, Observed, OtherBug, Stop};
use crate::bugs::{FailureRate, Symptom};
use crate::exit::Exit;
use crate::output::{self, paragraph, plural};

/// How many candidates the text lists.
const CANDIDATES_LISTED: usize = 10;
const SAME_BUILD_FIX: &str = "Make --build write the programs to the paths that the system file names, and run `bisect` in the \
    checkout that RUN tested.";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Outcome {
    Found,
    /// Skipped commits leave several candidates.
    Ambiguous,
    GoodFails,
    /// `--good` fails, and has the same programs as `--bad`.
    SameBuild,
    BadDoesNotFail,
    /// `--good` or `--bad` had to be skipped.
    Untestable,
    BudgetSpent,
    Interrupted,
    Error,
}

#[derive(Serialize)]
struct Tested {
    #[serde(flatten)]
    commit: Commit,
    #[serde(flatten)]
    evidence: Evidence,
}

#[derive(Serialize)]
pub(super) struct Report {
    outcome: Outcome,
    reason: String,
    bug: String,
    good: String,
    bad: String,
    first_bad: Option<String>,
    /// Newest first. It is empty unless both ends were as expected.
    candidates: Vec<String>,
    failure_rate: FailureRate,
    commits: Vec<Tested>,
    other_bugs: Vec<OtherBug>,
    /// What all runs observed.
    assessment: Assessment,
    directory: PathBuf,
    #[serde(skip)]
    pub(super) exit: Exit,
}

pub(super) fn short(commit: &str) -> &str {
    commit.get(..10).unwrap_or(commit)
}

/// The state of a commit with its evidence, as a predicate.
pub(super) fn describe(commit: &Commit) -> String {
    let runs = plural((commit.failed + commit.clean).into(), "run");
    let inconclusive = match commit.inconclusive {
        0 => String::new(),
        count => format!(", and {count} more had no result"),
    };
    let problem = commit
        .problem
        .as_deref()
        .unwrap_or_default()
        .trim_end_matches('.');
    match commit.state {
        State::Bad => format!("is bad: {} of {runs} failed{inconclusive}", commit.failed),
        State::Good | State::Undecided => format!("did not fail in {runs}{inconclusive}"),
        State::BuildFailed => format!("does not build: {problem}"),
        State::NotStarted => format!("does not start: {problem}"),
        State::Inconclusive => format!(
            "had {}: {problem}",
            plural(commit.inconclusive.into(), "inconclusive run")
        ),
    }
}

/// A warning if `--good` logs a line of the bug's forbidden pattern that `--bad` does not log.
fn earlier_wording(others: &[OtherBug], symptom: &Symptom, [good, bad]: [&String; 2]) -> Option<String> {
    let mut lines = others.iter().filter(|it| symptom.is_other_line(&it.symptom));
    let line = lines.find(|it| it.commits.contains(good) && !it.commits.contains(bad))?;
    Some(format!(
        " It may only have reworded the line, because --good has this finding instead: {}. If that is the same bug, bisect \
         the run {} between an earlier commit and --good.",
        line.bug,
        line.run.display()
    ))
}

impl Report {
    pub(super) fn new(
        end: Result<End, Stop>,
        search: Search,
        observed: Observed,
        symptom: &Symptom,
        [good, bad]: [String; 2],
        directory: &Path,
    ) -> Self {
        let state = |id| search.commit(id).map(|commit| commit.state);
        let has_range = (state(&good), state(&bad)) == (Some(State::Good), Some(State::Bad));
        let tested = |commit: Commit| Tested {
            evidence: observed.commits.get(&commit.id).cloned().unwrap_or_default(),
            commit,
        };
        let mut report = Self {
            outcome: Outcome::Error,
            reason: String::new(),
            exit: Exit::Host,
            bug: symptom.to_string(),
            good,
            bad,
            first_bad: None,
            failure_rate: search.rate(),
            candidates: if has_range { search.candidates } else { Vec::new() },
            commits: search.commits.into_iter().map(tested).collect(),
            other_bugs: observed.other_bugs,
            assessment: observed.merged.assessment(),
            directory: directory.to_owned(),
        };
        (report.outcome, report.exit, report.reason) = report.conclude(end);
        if report.outcome == Outcome::Found {
            report.first_bad = report.candidates.first().cloned();
            report.reason.extend(earlier_wording(
                &report.other_bugs,
                symptom,
                [&report.good, &report.bad],
            ));
        } else if report.outcome != Outcome::SameBuild && report.has_same_build() {
            report.reason += " --good and --bad had the same digest and version. ";
            report.reason += SAME_BUILD_FIX;
        }
        report
    }

    fn tested(&self, id: &str) -> Option<&Tested> {
        self.commits.iter().find(|tested| tested.commit.id == id)
    }

    /// The digests and the versions of both ends, if both have run.
    fn builds(&self) -> Option<[(&String, &Option<String>); 2]> {
        let of = |id| {
            let build = self.tested(id)?.evidence.build.as_ref()?;
            Some((build.digest.as_ref()?, &build.version))
        };
        Some([of(&self.good)?, of(&self.bad)?])
    }

    fn has_same_build(&self) -> bool {
        self.builds().is_some_and(|[good, bad]| good == bad)
    }

    fn conclude(&self, end: Result<End, Stop>) -> (Outcome, Exit, String) {
        match end {
            Ok(End::Complete) => match &self.candidates[..] {
                [first] => (Outcome::Found, Exit::Violation, format!("The first bad commit is {first}.")),
                _ => (
                    Outcome::Ambiguous,
                    Exit::Unknown,
                    "Skipped commits prevent a single answer. To test them, make --build work around their problems."
                        .to_owned(),
                ),
            },
            Ok(End::WrongGood) => self.wrong_end("--good", &self.good),
            Ok(End::WrongBad) => self.wrong_end("--bad", &self.bad),
            Err(Stop::Budget) => {
                let next = self.candidates.first().map_or_else(String::new, |bad| {
                    format!(", and continue with --bad {}", short(bad))
                });
                (Outcome::BudgetSpent, Exit::Unknown, format!("The budget is spent. Raise --budget{next}."))
            }
            Err(Stop::Interrupted(exit)) => (Outcome::Interrupted, exit, "The bisection was interrupted.".to_owned()),
            Err(Stop::Failure(failure)) => (Outcome::Error, failure.exit(), failure.to_string()),
        }
    }

    fn wrong_end(&self, flag: &str, id: &str) -> (Outcome, Exit, String) {
        let commit = &self.tested(id).expect("the search has tested it").commit;
        // A version from `git describe` changes with the worktree, even if the programs do not.
        let has_same_programs = self.builds().is_some_and(|[good, bad]| good.0 == bad.0);
        let others = Vec::from_iter(
            self.other_bugs
                .iter()
                .filter(|it| it.commits.contains(&commit.id)),
        );
        let (outcome, exit, fix) = match commit.state {
            State::Bad if has_same_programs => (
                Outcome::SameBuild,
                Exit::Usage,
                &*format!(
                    "It ran programs with the same digest as --bad. {SAME_BUILD_FIX} If they are the right ones, give an \
                     earlier commit as --good."
                ),
            ),
            State::Bad => (
                Outcome::GoodFails,
                Exit::Usage,
                "Give an earlier commit as --good.",
            ),
            State::Good | State::Undecided => (
                Outcome::BadDoesNotFail,
                Exit::Usage,
                "Give the commit that RUN tested, and a --build that replaces its programs. For a rare bug, raise --runs.",
            ),
            State::BuildFailed => (
                Outcome::Untestable,
                Exit::Usage,
                "Correct --build, or give another commit.",
            ),
            State::NotStarted | State::Inconclusive if !others.is_empty() => (
                Outcome::Untestable,
                Exit::Unknown,
                "Another bug of this commit may hide the one in question. Make --build apply the fix for that bug, or give \
                 another commit.",
            ),
            State::NotStarted => (
                Outcome::Untestable,
                Exit::Host,
                "The worktree has only tracked files, so --build must provide the others. Correct it, or give another commit.",
            ),
            State::Inconclusive => (
                Outcome::Untestable,
                Exit::Unknown,
                "Give another commit, or a RUN whose test can pass, such as the one from before shrinking.",
            ),
        };
        (
            outcome,
            exit,
            format!("{flag} {} {}. {fix}", short(id), describe(commit)),
        )
    }

    pub(super) fn text(&self, repository: &Repository, width: usize) -> String {
        let location = |run: &Path| format!("  {}\n", run.join("report.html").display());
        let mut text = paragraph(&format!("bug: {}", self.bug), 0, width);
        text += &paragraph(&self.reason, 0, width);
        if self.first_bad.is_none() && !self.candidates.is_empty() {
            let count = plural(self.candidates.len() as u64, "candidate");
            text += &format!("{count} for the first bad commit, newest first:\n");
        }
        for id in self.candidates.iter().take(CANDIDATES_LISTED) {
            text += &paragraph(&format!("{} {}", short(id), repository.subject(id)), 2, width);
        }
        if self.candidates.len() > CANDIDATES_LISTED {
            text += &format!("  and {} more\n", self.candidates.len() - CANDIDATES_LISTED);
        }
        if let FailureRate {
            failed: failed @ 1..,
            runs,
        } = self.failure_rate
        {
            let all = self.commits.iter().map(|it| u64::from(it.commit.runs())).sum();
            let (all, commits) = (plural(all, "run"), plural(self.commits.len() as u64, "commit"));
            text += &paragraph(
                &format!("{all} on {commits}; {failed} of the {runs} on bad commits failed."),
                0,
                width,
            );
        }
        if self.first_bad.is_some() && self.has_same_build() {
            let warning = "warning: --good and --bad had the same digest and version, so the result is chance unless the system \
                loads other code.";
            text += &paragraph(&format!("{warning} {SAME_BUILD_FIX}"), 0, width);
        }
        for other in &self.other_bugs {
            let commits: Vec<&str> = other.commits.iter().map(|id| short(id)).collect();
            let sentence = format!("✗ another bug, on {}: {}", commits.join(", "), other.bug);
            text += &(paragraph(&sentence, 0, width) + &location(&other.run));
        }
        let mut doubts = self.assessment.clone();
        doubts.findings.retain(|finding| !finding.confirmed);
        text += &output::findings(&doubts, "", width);
        let shown = self.candidates.first().and_then(|id| self.tested(id));
        if let Some(run) = shown
            .or(self.commits.last())
            .and_then(|it| it.evidence.run.as_ref())
        {
            text += &format!("report  {}\n", run.join("report.html").display());
        }
        text + &format!("files   {}\n", self.directory.display())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_only_the_good_commit_logs_may_be_an_earlier_wording() {
        let line = |text: &str| {
            let mut finding = crate::samples::findings().remove(1);
            finding.message = Some(text.to_owned());
            Symptom::all(&crate::samples::run(&[finding])).remove(0)
        };
        let [good, bad] = ["good", "bad"].map(str::to_owned);
        let warns = |commits: &[&String]| {
            let other = OtherBug {
                symptom: line("bad page"),
                bug: String::new(),
                commits: commits.iter().copied().cloned().collect(),
                run: PathBuf::new(),
            };
            earlier_wording(&[other], &line("corrupt page"), [&good, &bad]).is_some()
        };
        assert_eq!(
            [warns(&[&good]), warns(&[&good, &bad]), warns(&[&bad])],
            [true, false, false]
        );
    }
}
