//! Repeats the units that showed a bug, without the faults of that bug.
//!
//! A run reports one violation per claim, and a crashed node shows nothing more. In a test with several types of fault, a
//! frequent bug would therefore hide the bugs of the other types for as long as it is open.

use std::collections::BTreeSet;
use std::time::Duration;

use super::bug::Bug;
use super::event::Event;
use super::ledger::Ledger;
use super::reproducer::Reproducer;
use super::tonight::Tonight;
use crate::bugs::{Faults, Occurrence};
use crate::campaign::planning::partition::Partition;
use crate::campaign::planning::plan::Unit;
use crate::executor::Batches;
use crate::failure::Result;
use crate::output;
use crate::store::compaction::{self, Keep};

/// The store of the repetitions, beside those of the bugs.
const STORE: &str = "masked";

/// A test without the faults of its bugs. If no fault would remain, one test for each type of fault instead.
pub(super) fn unmasked(test: &Reproducer, bugs: &[&Bug]) -> Vec<Reproducer> {
    without(
        test,
        &bugs.iter().flat_map(|bug| bug.identity.faults.clone()).collect(),
    )
}

fn without(test: &Reproducer, faults: &Faults) -> Vec<Reproducer> {
    let only = |kept| test.without(&faults.iter().filter(|it| *it != kept).cloned().collect());
    match test.without(faults) {
        Some(test) => vec![test],
        None => faults.iter().filter_map(only).collect(),
    }
}

/// A unit that needs a repetition.
pub(super) struct Masked<'a> {
    place: usize,
    pub(super) unit: &'a Unit,
    tests: Vec<Reproducer>,
}

impl Masked<'_> {
    pub(super) fn time(&self, of: fn(&Reproducer) -> Duration) -> Duration {
        self.tests.iter().map(of).sum()
    }
}

impl<'a> Tonight<'a> {
    /// The units of a shard that still need a repetition.
    pub(super) fn masked(&self, ledger: &Ledger, partition: Partition) -> Result<Vec<Masked<'a>>> {
        let events = Event::all(self.directory)?.into_iter();
        let done = BTreeSet::from_iter(events.filter_map(|event| match event {
            Event::Unmasked(unit) => Some(unit),
            _ => None,
        }));
        let units = self.plan.units.iter().enumerate();
        let units = units
            .filter(|(place, unit)| partition.has(*place) && !unit.is_search && !done.contains(&unit.id));
        let masked = units.filter_map(|(place, unit)| {
            let bugs = Vec::from_iter(
                ledger
                    .bugs
                    .iter()
                    .filter(|bug| bug.tonight.units.contains(&unit.id)),
            );
            let tests = unmasked(&Reproducer::of_unit(unit), &bugs);
            (!tests.is_empty()).then_some(Masked { place, unit, tests })
        });
        Ok(masked.collect())
    }

    pub(super) fn unmask(&mut self, executor: &mut Batches, masked: &Masked<'_>, keep: Keep) -> Result<()> {
        let Some(_claimed) = self.directory.claim(masked.place)? else {
            return Ok(());
        };
        // Each further test has fewer types of fault, so this ends.
        let mut tests = masked.tests.clone();
        while let Some(test) = tests.pop() {
            if test.duration() > executor.left() {
                return self.leave_masked(masked.unit);
            }
            match self.repeat(executor, masked.unit, &test)? {
                Some(faults) => tests.extend(without(&test, &faults)),
                None => return Ok(()),
            }
        }
        Event::Unmasked(masked.unit.id.clone()).store(self.directory)?;
        compaction::collect(&self.store_of(STORE), keep).map(drop)
    }

    /// Runs one test for a unit, and returns the faults of the bugs that it showed, unless a signal interrupted it.
    fn repeat(&mut self, executor: &mut Batches, unit: &Unit, test: &Reproducer) -> Result<Option<Faults>> {
        let target = &test.target;
        output::note(&format!("repeating unit {} with fewer types of fault", unit.id));
        let child = self.execute(executor, self.command(test, target, STORE)?, target)?;
        let mut faults = Faults::new();
        match child.stored() {
            Some(run) => {
                self.add_extra_run((unit.product(), target), &run.results, &run.directory, |_| false)?;
                let build = self.builds.of(target);
                for found in Occurrence::all(&run.results) {
                    let mut bugs = self.known.bugs.iter().filter(|bug| bug.system == unit.product());
                    let known = bugs.find(|bug| bug.identity.explains(&found, &build));
                    faults.extend(known.map_or(found.suspects, |bug| bug.identity.faults.clone()));
                }
            }
            None => {
                let summary = format!(
                    "a test cannot run without the faults of its bugs: {}",
                    child.stderr()
                );
                self.add_warning(STORE, output::shortened(&summary), &self.directory.store(unit))?;
            }
        }
        Ok((!child.was_interrupted).then_some(faults))
    }

    /// Reports a unit for whose repetition no time is left.
    pub(super) fn leave_masked(&self, unit: &Unit) -> Result<()> {
        let summary = "the budget was too small to repeat every failed test without the faults of its bugs, which may \
                       hide others; raise the budget, or add tests with one type of fault";
        self.add_warning("budget", summary.to_owned(), &self.directory.store(unit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::synthetic;

    #[test]
    fn a_test_keeps_the_other_faults_or_else_is_split_by_type() {
        let mut test = Reproducer::of_unit(&synthetic::plan("2026-01-01", 2).units[0]);
        test.arguments = vec!["--nemesis=kill:one,pause,loss".to_owned()];
        let remaining = |faults: &str| {
            let tests = without(&test, &faults.split_whitespace().map(str::to_owned).collect());
            Vec::from_iter(tests.iter().map(|it| it.arguments[0].replace("--nemesis=", "")))
        };
        assert_eq!(remaining("kill"), ["pause,loss"]);
        assert_eq!(remaining("kill loss pause"), ["kill:one", "loss", "pause"]);
        assert!(remaining("").is_empty());
    }
}
