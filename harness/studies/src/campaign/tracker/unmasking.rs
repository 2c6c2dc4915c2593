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
use crate::bugs::Faults;
use crate::campaign::partition::Partition;
use crate::campaign::plan::Unit;
use crate::executor::Batches;
use crate::failure::Result;
use crate::output;
use crate::store::compaction::{self, Keep};

/// The store of the repetitions, beside those of the bugs.
const STORE: &str = "masked";

/// A test without the faults of its bugs. If no fault would remain, one test for each type of fault instead.
pub(super) fn unmasked(test: &Reproducer, bugs: &[&Bug]) -> Vec<Reproducer> {
    let faults: Faults = bugs.iter().flat_map(|bug| bug.identity.faults.clone()).collect();
    let only = |kept| test.without(&faults.iter().filter(|it| *it != kept).cloned().collect());
    match test.without(&faults) {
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
        for test in &masked.tests {
            if self.repeat(executor, masked.unit, test)? {
                return Ok(());
            }
        }
        Event::Unmasked(masked.unit.id.clone()).store(self.directory)?;
        compaction::collect(&self.store_of(STORE), keep).map(drop)
    }

    /// Runs one test for a unit, and returns whether a signal interrupted it.
    fn repeat(&mut self, executor: &mut Batches, unit: &Unit, test: &Reproducer) -> Result<bool> {
        let target = &test.target;
        output::note(&format!("repeating unit {} with fewer types of fault", unit.id));
        let child = self.execute(executor, self.command(test, target, STORE)?, target)?;
        match child.stored() {
            Some(run) => {
                self.add_extra_run((unit.product(), target), &run.results, &run.directory, |_| false)?;
            }
            None => {
                let summary = format!(
                    "a test cannot run without the faults of its bugs: {}",
                    child.stderr()
                );
                self.add_warning(STORE, output::shortened(&summary), &self.directory.store(unit))?;
            }
        }
        Ok(child.was_interrupted)
    }

    /// Reports a unit for whose repetition no time is left.
    pub(super) fn leave_masked(&self, unit: &Unit) -> Result<()> {
        let summary = "the budget was too small to repeat every failed test without the faults of its bugs, which may \
                       hide others; raise the budget, or add tests with one type of fault";
        self.add_warning("budget", summary.to_owned(), &self.directory.store(unit))
    }
}
