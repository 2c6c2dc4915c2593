//! Decides how often each commit is tested.
//!
//! One failure proves that a commit is bad, but clean runs only make it likely that it is good. A bad commit that is taken for
//! good misleads the bisection, which then ends next to such a commit. The search therefore accepts a good commit after few
//! runs, and confirms only those next to the result, with the failure rate that all bad commits have shown by then. If one of
//! them fails, the bisection is repeated with what is known.

use serde::Serialize;

use crate::bugs::FailureRate;

/// The accepted probability of a wrong result, and also that of a detour at each bad commit.
const RISK: f64 = 0.05;
/// The number of failures from which the failure rate is first estimated.
const FAILURES_MEASURED: u32 = 4;
/// The least number of runs for that estimate. A few lucky failures in a row would make every later decision hasty.
const RUNS_MEASURED: u32 = 8;
/// A commit is skipped once its inconclusive runs outnumber the others by this much.
const INCONCLUSIVE_SURPLUS: u32 = 5;
/// A commit is skipped if its cluster does not start in this many runs, and has never started.
const STARTS_MAX: u32 = 2;

/// What the runs of a commit show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum State {
    #[default]
    Undecided,
    Good,
    Bad,
    BuildFailed,
    NotStarted,
    Inconclusive,
}

/// The result of one attempt to run the test on a commit.
pub(super) enum Attempt {
    Failed,
    Clean,
    /// Each of these has its reason.
    Inconclusive(String),
    NotStarted(String),
    BuildFailed(String),
}

/// A commit and its runs.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Commit {
    pub(super) id: String,
    pub(super) state: State,
    pub(super) failed: u32,
    pub(super) clean: u32,
    /// This includes the runs that did not start.
    pub(super) inconclusive: u32,
    /// Why the latest attempt without a result had none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) problem: Option<String>,
    #[serde(skip)]
    not_started: u32,
}

/// The state of `git bisect`.
pub(super) struct Range {
    /// The commits that may be the first bad one, newest first.
    pub(super) candidates: Vec<String>,
    /// The commit to test, unless the bisection has ended.
    pub(super) next: Option<String>,
}

/// The repository and the test. Tests replace them with a simulation.
pub(super) trait Project {
    /// What ends the search early.
    type Stop;

    /// Begins a bisection, and discards any previous one.
    fn start(&mut self, good: &str, bad: &str) -> Result<Range, Self::Stop>;
    /// Marks a commit as good or bad, or skips it.
    fn mark(&mut self, commit: &str, state: State) -> Result<Range, Self::Stop>;
    /// The commits that are marked as good, without their ancestors.
    fn newest_good(&mut self) -> Result<Vec<String>, Self::Stop>;
    /// Runs the test once.
    fn attempt(&mut self, commit: &Commit) -> Result<Attempt, Self::Stop>;
    /// Reports that the state of a commit was decided or confirmed.
    fn decided(&mut self, _commit: &Commit, _candidates: usize) {}
}

/// How a search ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The candidates are final. There are several if commits were skipped.
    Complete,
    /// The commit of `--good` or `--bad` is not in the expected state.
    WrongGood,
    WrongBad,
}

/// What is known so far.
#[derive(Default)]
pub(super) struct Search {
    /// In the order of their first test.
    pub(super) commits: Vec<Commit>,
    pub(super) candidates: Vec<String>,
}

impl Search {
    /// Searches for the first bad commit. `bad` must fail within `runs_max` conclusive runs.
    pub(super) fn run<P: Project>(
        &mut self,
        project: &mut P,
        [good, bad]: [&str; 2],
        runs_max: u32,
    ) -> Result<End, P::Stop> {
        self.candidates = project.start(good, bad)?.candidates;
        // Each bad commit that is tested could be taken for good, and so could `good` itself.
        let steps = self.candidates.len().next_power_of_two().ilog2() + 1;
        let measured = |commit: &Commit, _| {
            let runs = commit.failed + commit.clean;
            match commit.failed {
                0 => runs >= runs_max,
                failed => {
                    failed >= FAILURES_MEASURED && runs >= RUNS_MEASURED
                        || runs >= runs_max.saturating_mul(FAILURES_MEASURED)
                }
            }
        };
        if self.test(project, bad, measured)? != State::Bad {
            return Ok(End::WrongBad);
        }
        loop {
            if self.classify(project, good)? != State::Good {
                return Ok(End::WrongGood);
            }
            let mut range = project.start(good, bad)?;
            loop {
                self.candidates = range.candidates;
                let Some(commit) = range.next else { break };
                let state = self.classify(project, &commit)?;
                range = project.mark(&commit, state)?;
            }
            let mut is_confirmed = true;
            for commit in project.newest_good()? {
                is_confirmed &=
                    self.test(project, &commit, decisive(RISK / f64::from(steps)))? == State::Good;
            }
            // Otherwise one more commit has ceased to be good, so the loop ends.
            if is_confirmed {
                return Ok(End::Complete);
            }
        }
    }

    /// The conclusive runs of all bad commits.
    pub(super) fn rate(&self) -> FailureRate {
        let bad = || self.commits.iter().filter(|commit| commit.failed > 0);
        FailureRate {
            failed: bad().map(|commit| commit.failed).sum(),
            runs: bad().map(|commit| commit.failed + commit.clean).sum(),
        }
    }

    pub(super) fn commit(&self, id: &str) -> Option<&Commit> {
        self.commits.iter().find(|commit| commit.id == id)
    }

    fn classify<P: Project>(&mut self, project: &mut P, id: &str) -> Result<State, P::Stop> {
        match self.commit(id) {
            Some(known) => Ok(known.state),
            None => self.test(project, id, decisive(RISK)),
        }
    }

    /// Repeats a commit until its runs are sufficient, or it has to be skipped.
    fn test<P: Project>(
        &mut self,
        project: &mut P,
        id: &str,
        is_sufficient: impl Fn(&Commit, FailureRate) -> bool,
    ) -> Result<State, P::Stop> {
        let rate = self.rate();
        let index = self.commits.iter().position(|commit| commit.id == id);
        let index = index.unwrap_or_else(|| {
            self.commits.push(Commit {
                id: id.to_owned(),
                ..Commit::default()
            });
            self.commits.len() - 1
        });
        let commit = &mut self.commits[index];
        let skipped = loop {
            if is_sufficient(commit, rate) {
                break None;
            }
            let attempt = project.attempt(commit)?;
            if let Some(state) = commit.count(attempt) {
                break Some(state);
            }
        };
        commit.state = match commit.failed {
            0 => skipped.unwrap_or(State::Good),
            _ => State::Bad,
        };
        project.decided(commit, self.candidates.len());
        Ok(commit.state)
    }
}

/// Whether a commit has failed, or a bad commit would have this many clean runs with a probability of at most `risk`.
fn decisive(risk: f64) -> impl Fn(&Commit, FailureRate) -> bool {
    move |commit, mut rate| {
        // Runs are repeated until a failure, which overstates a low rate. Omitting one failure corrects that (Haldane, 1945).
        if rate.failed > 1 {
            (rate.failed, rate.runs) = (rate.failed - 1, rate.runs - 1);
        }
        commit.failed > 0 || commit.clean >= rate.clean_runs_needed(risk)
    }
}

impl Commit {
    /// Counts an attempt. Returns the state of the commit if further attempts are useless.
    fn count(&mut self, attempt: Attempt) -> Option<State> {
        match attempt {
            Attempt::Failed => self.failed += 1,
            Attempt::Clean => self.clean += 1,
            Attempt::BuildFailed(problem) => {
                self.problem = Some(problem);
                return Some(State::BuildFailed);
            }
            Attempt::NotStarted(problem) => {
                self.not_started += 1;
                self.inconclusive += 1;
                self.problem = Some(problem);
            }
            Attempt::Inconclusive(problem) => {
                self.inconclusive += 1;
                self.problem = Some(problem);
            }
        }
        if self.not_started >= STARTS_MAX && self.not_started == self.runs() {
            return Some(State::NotStarted);
        }
        (self.inconclusive >= self.failed + self.clean + INCONCLUSIVE_SURPLUS).then_some(State::Inconclusive)
    }

    pub(super) fn runs(&self) -> u32 {
        self.failed + self.clean + self.inconclusive
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use splitbrain_workloads::Random;

    use super::*;

    const LAST: usize = 32;

    /// A linear history of the commits 0 to 32.
    struct Simulation<F> {
        outcome: F,
        bounds: [usize; 2],
        skipped: Vec<usize>,
    }

    impl<F> Simulation<F> {
        fn range(&self) -> Range {
            let [good, bad] = self.bounds;
            let untested = (good + 1..bad).filter(|commit| !self.skipped.contains(commit));
            let next = untested.min_by_key(|commit| commit.abs_diff(good.midpoint(bad)));
            Range {
                candidates: (good + 1..=bad).rev().map(|it| it.to_string()).collect(),
                next: next.map(|it| it.to_string()),
            }
        }
    }

    impl<F: FnMut(usize, u32) -> Attempt> Project for Simulation<F> {
        type Stop = Infallible;

        fn start(&mut self, _: &str, _: &str) -> Result<Range, Infallible> {
            (self.bounds, self.skipped) = ([0, LAST], Vec::new());
            Ok(self.range())
        }

        fn mark(&mut self, commit: &str, state: State) -> Result<Range, Infallible> {
            let commit = commit.parse().unwrap();
            match state {
                State::Good => self.bounds[0] = commit,
                State::Bad => self.bounds[1] = commit,
                _ => self.skipped.push(commit),
            }
            Ok(self.range())
        }

        fn newest_good(&mut self) -> Result<Vec<String>, Infallible> {
            Ok(vec![self.bounds[0].to_string()])
        }

        fn attempt(&mut self, commit: &Commit) -> Result<Attempt, Infallible> {
            Ok((self.outcome)(commit.id.parse().unwrap(), commit.runs()))
        }
    }

    /// `outcome` receives a commit and the number of its earlier runs.
    fn search(outcome: impl FnMut(usize, u32) -> Attempt) -> (End, Search) {
        let mut simulation = Simulation {
            outcome,
            bounds: [0, LAST],
            skipped: Vec::new(),
        };
        let mut search = Search::default();
        let Ok(end) = search.run(&mut simulation, ["0", "32"], 30);
        (end, search)
    }

    fn fails_if(is_failure: bool) -> Attempt {
        if is_failure {
            Attempt::Failed
        } else {
            Attempt::Clean
        }
    }

    /// The last commit always fails, which overstates the rate: the others fail in their second run, and `latest` in its third.
    fn fails_late(commit: usize, earlier_runs: u32, latest: usize) -> bool {
        commit == LAST || earlier_runs == 1 + u32::from(commit == latest)
    }

    #[test]
    fn at_most_one_result_in_twenty_is_wrong() {
        const TRIALS: usize = 1280;
        for percent in [10, 33, 60, 100] {
            let (mut random, mut wrong, mut runs) = (Random::new(percent, "bisect"), 0, 0);
            for first_bad in (1..=LAST).cycle().take(TRIALS) {
                let unbuildable = [(first_bad + 5) % 31 + 1, (first_bad + 17) % 31 + 1];
                let (end, search) = search(|commit, _| match random.below(100) {
                    _ if unbuildable.contains(&commit) => Attempt::BuildFailed(String::new()),
                    0..10 => Attempt::Inconclusive(String::new()),
                    _ => fails_if(commit >= first_bad && random.below(100) < percent),
                });
                wrong += usize::from(end == End::Complete && search.candidates != [first_bad.to_string()]);
                runs += search.commits.iter().map(Commit::runs).sum::<u32>();
            }
            let runs = runs as usize / TRIALS;
            eprintln!("{percent}%: {wrong} wrong, {runs} runs");
            assert!(wrong <= TRIALS / 20, "{wrong} wrong results at {percent}%");
            assert!(
                runs as u64 * percent <= 3500,
                "{runs} runs per search at {percent}%"
            );
        }
    }

    #[test]
    fn a_bad_commit_that_was_taken_for_good_is_found_by_the_confirmation() {
        let (end, search) = search(|commit, runs| fails_if(commit >= 7 && fails_late(commit, runs, 16)));
        assert_eq!(
            (end, &search.candidates[..]),
            (End::Complete, &["7".to_owned()][..])
        );
        assert_eq!(
            search.commit("17").unwrap().state,
            State::Bad,
            "the search took a detour"
        );
    }

    #[test]
    fn commits_without_conclusive_runs_remain_candidates() {
        let (end, search) = search(|commit, _| match commit {
            7 => Attempt::Inconclusive(String::new()),
            8 => Attempt::NotStarted(String::new()),
            9 => Attempt::BuildFailed(String::new()),
            _ => fails_if(commit >= 8),
        });
        assert_eq!(end, End::Complete);
        let states = search
            .candidates
            .iter()
            .map(|id| search.commit(id).unwrap().state);
        let expected = [
            State::Bad,
            State::BuildFailed,
            State::NotStarted,
            State::Inconclusive,
        ];
        assert_eq!(Vec::from_iter(states), expected);
    }

    #[test]
    fn both_ends_are_checked() {
        let (end, clean) = search(|_, _| Attempt::Clean);
        assert_eq!(
            (end, clean.commits.len(), clean.commits[0].clean),
            (End::WrongBad, 1, 30)
        );
        assert_eq!(search(|_, _| Attempt::Failed).0, End::WrongGood);
        let (end, late) = search(|commit, runs| fails_if(fails_late(commit, runs, 0)));
        assert_eq!(
            (end, late.commit("1").unwrap().state),
            (End::WrongGood, State::Bad)
        );
    }
}
