//! Narrows the stalls of a run down to the sites that matter. The race then happens many times per second.

use std::collections::BTreeSet;
use std::time::Duration;

use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::results::RunResults;
use splitbrain_reports::stall::Stall;

use super::bug::{Bug, Scope};
use super::measure::MEASURED;
use super::player::Stop;
use super::rule::Tally;
use super::setup::Setup;
use super::trial::{Bench, Shown, Shrinker, empty_step};
use crate::options::Options;
use crate::report::cause;
use crate::trials::retention::remove;

/// How many of the sites around an anomaly are tried together.
const SUSPECTS_MAX: usize = 16;
/// How many sites a line of progress names.
const LISTED_MAX: usize = 3;

/// The sets of sites that may have caused the anomaly of a run, each with the most likely first: the lines of the stalls around
/// it, and their functions. A function has more sites, so its race is less frequent, but the same number covers more stalls.
pub(super) fn suspects(results: &RunResults, anomaly_ns: Option<u64>) -> Vec<Vec<String>> {
    let stalls = cause::stalls::suspects(results, anomaly_ns);
    let names = |name: fn(&Stall) -> Option<&String>| {
        let (all, mut seen) = (stalls.iter().filter_map(|it| name(it)), BTreeSet::new());
        Vec::from_iter(all.filter(|it| seen.insert(*it)).take(SUSPECTS_MAX).cloned())
    };
    let mut sets = vec![names(|it| it.line.as_ref()), names(|it| it.function.as_ref())];
    sets.retain(|it| !it.is_empty());
    sets
}

impl Setup {
    /// The sites of its first stall; `None` if it has no stall.
    fn sites(&self) -> Option<&[String]> {
        let mut faults = self.schedule().events.iter();
        faults
            .find(|it| it.variant.kind() == FaultKind::Stall)
            .map(|it| &it.stalls.sites[..])
    }

    pub(super) fn has_several_sites(&self) -> bool {
        self.sites().is_some_and(|it| it.len() > 1)
    }

    /// Its sites, each with the function that a run has shown it to be in.
    pub(super) fn places(&self, results: &RunResults) -> Vec<String> {
        let place = |site: &String| {
            let mut stalls = results.faults.iter().flat_map(|fault| &fault.stalls);
            match stalls
                .find(|it| it.line.as_ref() == Some(site))
                .and_then(|it| it.function.as_ref())
            {
                Some(function) => format!("`{function}`, {site}"),
                None => format!("`{site}`"),
            }
        };
        self.sites().unwrap_or_default().iter().map(place).collect()
    }

    /// The same with all stalls at these sites.
    pub(super) fn with_sites(&self, sites: &[String]) -> Self {
        let mut timeline = self.timeline();
        let faults = timeline.schedule.events.iter_mut();
        for stall in faults.filter(|it| it.variant.kind() == FaultKind::Stall) {
            stall.stalls.sites = sites.to_vec();
        }
        self.with_timeline(timeline)
    }
}

/// Puts the sites first that are most likely to have caused the anomaly of a run.
fn rank(sites: &mut [String], results: &RunResults) {
    let suspects = cause::stalls::suspects(results, cause::first_anomaly_ns(results, &[]));
    sites.sort_by_cached_key(|site| {
        let is_at = |stall: &&Stall| {
            [&stall.line, &stall.function]
                .iter()
                .any(|it| it.as_ref() == Some(site))
        };
        suspects.iter().position(is_at).unwrap_or(usize::MAX)
    });
}

impl Bench {
    /// A candidate with as few of its sites as are needed, and its description; `None` if no part of them fails.
    pub(super) fn narrow(&mut self, setup: &Setup, bugs: &[Bug]) -> Result<Option<(String, Setup)>, Stop> {
        // The result must still be measured.
        let reserve = MEASURED * self.player.estimate(setup);
        let parts = self.divide(setup, setup.sites().unwrap_or_default(), bugs, reserve)?;
        Ok(parts
            .last()
            .map(|sites| (describe(sites), setup.with_sites(sites))))
    }

    /// Divides ranked sites while a part fails, and returns those parts. One failure is enough for each step, because fewer
    /// sites only make the race more frequent. There are as many parts as can run at once, and at least two.
    fn divide(
        &mut self,
        setup: &Setup,
        sites: &[String],
        bugs: &[Bug],
        reserve: Duration,
    ) -> Result<Vec<Vec<String>>, Stop> {
        let mut failed: Vec<Vec<String>> = Vec::new();
        loop {
            let (whole, jobs) = (failed.last().map_or(sites, Vec::as_slice), self.player.jobs());
            let parts = Vec::from_iter(whole.chunks(whole.len().div_ceil(jobs.max(2)).max(1)));
            // Once a part has failed, one of its own is likely to, and is worth a second attempt.
            let attempts = parts.repeat(if failed.is_empty() { 1 } else { 2 });
            let batches = attempts.chunks(jobs).filter(|_| parts.len() > 1);
            let mut outcomes = batches.map(|batch| self.first_failing(setup, batch, bugs, reserve));
            match outcomes.find_map(Result::transpose) {
                Some(Ok(part)) => failed.push(part),
                None | Some(Err(Stop::Budget)) => return Ok(failed),
                Some(Err(stop)) => return Err(stop),
            }
        }
    }

    /// Runs each part once. Returns the first that shows one of the bugs, ranked by its run.
    fn first_failing(
        &mut self,
        setup: &Setup,
        parts: &[&[String]],
        bugs: &[Bug],
        reserve: Duration,
    ) -> Result<Option<Vec<String>>, Stop> {
        let mut runs = Vec::new();
        for part in parts {
            let setup = setup.with_sites(part);
            runs.push((
                self.player.options(&setup, &self.name).map_err(Stop::Failed)?,
                setup,
            ));
        }
        let options = Vec::from_iter(runs.iter().map(|(options, _)| options));
        let outcomes = self.player.play_ahead(setup, &options, reserve).and_then(|()| {
            let play = |(options, setup): &(Options, Setup)| self.fails_once(setup, options, bugs, reserve);
            runs.iter().map(play).collect::<Result<Vec<_>, _>>()
        });
        self.discard(None);
        Ok(parts.iter().zip(outcomes?).find_map(|(part, results)| {
            let mut sites = part.to_vec();
            rank(&mut sites, &*results?);
            Some(sites)
        }))
    }

    /// The results of one run, if it shows one of the bugs.
    fn fails_once(
        &mut self,
        setup: &Setup,
        options: &Options,
        bugs: &[Bug],
        reserve: Duration,
    ) -> Result<Option<Box<RunResults>>, Stop> {
        let (mut step, mut failed) = (empty_step(&describe(setup.sites().unwrap_or_default())), None);
        if let Shown::Broken(results, directory) = self.run(setup, options, reserve, &mut step)? {
            let bug = bugs
                .iter()
                .map(|it| it.widened(Scope::Anomalies))
                .find(|it| it.is_in(&results));
            self.note_others(&results, &directory, bug.as_ref());
            remove(&directory);
            failed = bug.map(|_| results);
        }
        step.tally = Tally {
            failed: failed.is_some().into(),
            of: 1,
        };
        self.progress.counted(&step, self.player.runs());
        self.steps.push(step);
        Ok(failed)
    }
}

impl Shrinker {
    /// Narrows the stalls down to functions, and those of one function down to its lines.
    pub(super) fn sites(&mut self) -> Result<(), Stop> {
        'narrowing: while let Some(all) = self.ranked_sites().filter(|it| it.len() > 1) {
            let setup = self.best.setup.clone();
            let reserve = self.reserve(&setup) + MEASURED * self.bench.player.estimate(&setup);
            let parts = self
                .bench
                .divide(&setup, &all, std::slice::from_ref(&self.bug), reserve)?;
            for sites in parts.iter().rev() {
                if self.fails(&describe(sites), &setup.with_sites(sites))? {
                    continue 'narrowing;
                }
            }
            break;
        }
        Ok(())
    }

    /// The sites of the best run, the most likely first. If it has all, these are the functions in which it had stalls, and
    /// if it has one function, these are its lines.
    fn ranked_sites(&self) -> Option<Vec<String>> {
        let (results, mut sites) = (&self.best.results, self.best.setup.sites()?.to_vec());
        if sites.is_empty() {
            let stalls = results.faults.iter().flat_map(|fault| &fault.stalls);
            sites.extend(BTreeSet::from_iter(stalls.filter_map(|it| it.function.clone())));
        }
        if let [function] = &sites[..] {
            let stalls = results.faults.iter().flat_map(|fault| &fault.stalls);
            let own = stalls.filter(|it| it.function.as_ref() == Some(function));
            sites = Vec::from_iter(BTreeSet::from_iter(own.filter_map(|it| it.line.clone())));
        }
        rank(&mut sites, results);
        Some(sites)
    }
}

/// What a run with stalls at these sites has.
pub(super) fn describe(sites: &[String]) -> String {
    match sites.len() {
        ..=LISTED_MAX => format!("stalls only at {}", sites.join(", ")),
        count => format!("stalls only at {count} sites"),
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_runner::config::registry::Registry;

    use super::*;
    use crate::config::configure;
    use crate::shrink::bug::tests::bug;
    use crate::shrink::confirm::tests::bench;
    use crate::shrink::target::tests::target;

    /// What remains of the sites 0 to `count`, if only a stall at site 11 causes the bug.
    fn narrowed(count: u32) -> Option<Vec<String>> {
        let options = Options::from_command("splitbrain run --nemesis stall --seed 1").unwrap();
        let plan = configure(options, &Registry::default()).unwrap();
        let sites = Vec::from_iter((0..count).map(|it| it.to_string()));
        let setup = Setup::new(&plan, plan.faults.schedule.clone()).with_sites(&sites);
        let rate = |setup: &Setup| f64::from(setup.sites().unwrap().iter().any(|it| it == "11"));
        let narrowed = bench(rate, 1).narrow(&setup, &[bug(&target("log", "lost-write"))]);
        narrowed
            .unwrap()
            .map(|(_, setup)| setup.sites().unwrap().to_vec())
    }

    #[test]
    fn the_sites_are_divided_until_the_cause_remains() {
        assert_eq!(
            [13, 16].map(narrowed),
            [(); 2].map(|()| Some(vec!["11".to_owned()]))
        );
        assert_eq!(narrowed(8), None);
    }
}
