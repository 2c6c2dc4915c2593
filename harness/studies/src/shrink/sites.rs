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
    /// A candidate with as few of its sites as are needed, and its description; `None` if no half of them fails.
    pub(super) fn narrow(&mut self, setup: &Setup, bugs: &[Bug]) -> Result<Option<(String, Setup)>, Stop> {
        // The result must still be measured.
        let reserve = MEASURED * self.player.estimate(setup);
        let halves = self.halve(setup, setup.sites().unwrap_or_default(), bugs, reserve)?;
        Ok(halves
            .last()
            .map(|sites| (describe(sites), setup.with_sites(sites))))
    }

    /// Halves ranked sites while a half fails, and returns those halves. One failure is enough for each step, because fewer
    /// sites only make the race more frequent. Each failure ranks them again, so the first half usually has the cause.
    fn halve(
        &mut self,
        setup: &Setup,
        sites: &[String],
        bugs: &[Bug],
        reserve: Duration,
    ) -> Result<Vec<Vec<String>>, Stop> {
        let (mut halves, mut whole) = (Vec::new(), sites.to_vec());
        'halving: while whole.len() > 1 {
            let others = whole.split_off(whole.len().div_ceil(2));
            // Once a half has failed, one of its own is likely to, and is worth a second attempt.
            let attempts = if halves.is_empty() { 2 } else { 4 };
            for mut half in [whole, others].into_iter().cycle().take(attempts) {
                match self.fails_once(&setup.with_sites(&half), bugs, reserve) {
                    Ok(Some(results)) => {
                        rank(&mut half, &results);
                        halves.push(half.clone());
                        whole = half;
                        continue 'halving;
                    }
                    Ok(None) => {}
                    Err(Stop::Budget) => break,
                    Err(stop) => return Err(stop),
                }
            }
            break;
        }
        Ok(halves)
    }

    /// The results of one run, if it shows one of the bugs.
    fn fails_once(
        &mut self,
        setup: &Setup,
        bugs: &[Bug],
        reserve: Duration,
    ) -> Result<Option<Box<RunResults>>, Stop> {
        let options = self.player.options(setup, &self.name).map_err(Stop::Failed)?;
        let (mut step, mut failed) = (empty_step(&describe(setup.sites().unwrap_or_default())), None);
        let shown = self.run(setup, &options, reserve, &mut step);
        self.discard(None);
        if let Shown::Broken(results, directory) = shown? {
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
            let halves = self
                .bench
                .halve(&setup, &all, std::slice::from_ref(&self.bug), reserve)?;
            for sites in halves.iter().rev() {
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
