//! What the hunts have tested, and how often.

use std::collections::BTreeMap;

use super::results::{Night, State, Unit};

/// The runs of the hunts of one system.
pub(super) struct Coverage<'a> {
    pub(super) subject: &'a str,
    pub(super) runs: Counted,
    pub(super) tables: [(&'static str, BTreeMap<&'a str, Counted>); 3],
}

/// A number of runs: in the latest nightly run, and in all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counted {
    pub(super) latest: u64,
    pub(super) all: u64,
}

impl Counted {
    fn add(&mut self, is_latest: bool) {
        self.latest += u64::from(is_latest);
        self.all += 1;
    }
}

/// The coverage of each hunted system. A run without a verdict has tested nothing.
pub(super) fn of(nights: &[Night]) -> Vec<Coverage<'_>> {
    let mut systems = BTreeMap::new();
    for (at, night) in nights.iter().enumerate() {
        let hunts = night.units.iter().filter(|it| it.is_hunt && !it.planted);
        for run in hunts
            .flat_map(|it| &it.runs)
            .filter(|it| matches!(it.state, State::Pass | State::Violation))
        {
            let coverage = systems.entry(&run.subject).or_insert_with(|| Coverage {
                subject: &run.subject,
                runs: Counted::default(),
                tables: ["Fault", "Workload", "Read mode"].map(|title| (title, BTreeMap::new())),
            });
            coverage.add(run, at + 1 == nights.len());
        }
    }
    systems.into_values().collect()
}

impl<'a> Coverage<'a> {
    fn add(&mut self, run: &'a Unit, is_latest: bool) {
        self.runs.add(is_latest);
        let modes = run.modes.iter().map(|(mode, _)| mode.as_str()).collect();
        let names: [Vec<&str>; 3] = [run.faults.split('+').collect(), vec![&run.workload], modes];
        for ((_, table), names) in self.tables.iter_mut().zip(names) {
            for name in names {
                table.entry(name).or_default().add(is_latest);
            }
        }
    }
}
