//! Screens a set to which distinct integers are added.
//!
//! It is linearizable if and only if its reads form a chain by inclusion, and each read has every element that was known to be in the
//! set before the read began, or before the addition of one of its elements began. At most two elements show a violation of either.

use std::collections::HashMap;

use serde_json::Value;
use splitbrain_checker::history::Outcome;

use super::lines::{Entry, Line};
use super::screen::{Kept, NO_FINAL_READ, Screen, Suspects, slot};

/// The stage of an element that no read has returned.
const UNREAD: u32 = u32::MAX;

#[derive(Clone, Copy)]
struct Element {
    invoked_ns: u64,
    /// From this time on, a read must have it.
    known_ns: u64,
    /// The size of the smallest read that has it.
    stage: u32,
    /// Of its addition. `None` if there is none.
    outcome: Option<Outcome>,
    is_in_read: bool,
    is_in_final_read: bool,
}

impl Default for Element {
    fn default() -> Self {
        Self {
            invoked_ns: 0,
            known_ns: u64::MAX,
            stage: UNREAD,
            outcome: None,
            is_in_read: false,
            is_in_final_read: false,
        }
    }
}

pub(super) struct Set {
    elements: Vec<Element>,
    /// Otherwise only the final reads must be complete.
    is_linearizable: bool,
    /// The start of each process's last final read, and how many elements of indeterminate additions it has.
    finals: HashMap<u64, (u64, usize)>,
    last_add_ns: u64,
}

impl Set {
    pub(super) fn new(is_linearizable: bool) -> Self {
        Self {
            elements: Vec::new(),
            is_linearizable,
            finals: HashMap::new(),
            last_add_ns: 0,
        }
    }

    fn read(&mut self, start: &Line, end: &Line, suspects: &mut Suspects) -> Option<()> {
        let values = elements(end)?;
        let size = u32::try_from(values.len()).ok()?;
        // Of the elements in the read, the one that was added last and the one that reads returned last.
        let (mut newest, mut highest) = ((0, 0), (0, 0));
        let mut indeterminate = 0;
        for value in values {
            let element = usize::try_from(value)
                .ok()
                .and_then(|at| self.elements.get_mut(at));
            let Some(element) = element
                .filter(|it| !it.is_in_read && matches!(it.outcome, Some(Outcome::Ok | Outcome::Info)))
            else {
                suspects.add("unexpected", &[value]);
                continue;
            };
            element.is_in_read = true;
            element.is_in_final_read |= start.is_final;
            indeterminate += usize::from(element.outcome == Some(Outcome::Info));
            newest = newest.max((element.invoked_ns, value));
            highest = highest.max((element.stage, value));
        }
        self.finals.extend(
            start
                .is_final
                .then_some((start.process, (start.time_ns, indeterminate))),
        );
        for (value, element) in (0..).zip(&mut self.elements) {
            if std::mem::take(&mut element.is_in_read) {
                element.stage = element.stage.min(size);
                if self.is_linearizable {
                    element.known_ns = element.known_ns.min(end.time_ns);
                }
            } else if start.is_final
                && element.outcome == Some(Outcome::Ok)
                && element.known_ns < start.time_ns
            {
                suspects.add(
                    if element.stage == UNREAD {
                        "never-read"
                    } else {
                        "lost"
                    },
                    &[value],
                );
            } else if self.is_linearizable {
                if element.known_ns < start.time_ns {
                    suspects.add("stale", &[value]);
                } else if element.known_ns < newest.0 {
                    suspects.add("reordered", &[value, newest.1]);
                } else if element.stage < highest.0 {
                    suspects.add("forked", &[value, highest.1]);
                }
            }
        }
        Some(())
    }
}

fn elements(read: &Line) -> Option<Vec<i64>> {
    let list = read.value().strip_prefix('[')?.strip_suffix(']')?;
    list.split_terminator(',')
        .map(|element| element.parse().ok())
        .collect()
}

impl Screen for Set {
    fn invoke(&mut self, entry: &Entry) -> Option<()> {
        if entry.start.f() == "read" {
            return Some(());
        }
        let element = slot(&mut self.elements, entry.start.value().parse().ok()?)?;
        element.invoked_ns = entry.start.time_ns;
        element.outcome.replace(Outcome::Info).is_none().then_some(())
    }

    fn end(&mut self, entry: &Entry, suspects: &mut Suspects) -> Option<()> {
        if entry.start.f() == "read" {
            return entry
                .ok()
                .map_or(Some(()), |end| self.read(&entry.start, end, suspects));
        }
        let value = entry.start.value().parse().ok()?;
        let element = slot(&mut self.elements, value)?;
        element.outcome = Some(entry.outcome());
        if entry.outcome() != Outcome::Fail {
            self.last_add_ns = self.last_add_ns.max(entry.ok().unwrap_or(&entry.start).time_ns);
        }
        if let Some(end) = entry.ok() {
            element.known_ns = element.known_ns.min(end.time_ns);
        } else if entry.outcome() == Outcome::Fail && element.stage != UNREAD {
            suspects.add("unexpected", &[value]);
        }
        Some(())
    }

    fn finish(&mut self, suspects: &mut Suspects) -> Option<()> {
        if self.is_linearizable {
            return Some(());
        }
        let has_arrived =
            |element: &&Element| element.is_in_final_read && element.outcome == Some(Outcome::Info);
        let arrived = self.elements.iter().filter(has_arrived).count();
        let is_behind = |(start_ns, count): &(u64, usize)| *start_ns > self.last_add_ns && *count < arrived;
        if self.finals.is_empty() {
            suspects.doubt = Some(NO_FINAL_READ);
        } else if self.finals.values().any(is_behind) {
            suspects.doubt = Some(
                "the final reads disagree about an indeterminate addition, so the replicas have not been shown to converge",
            );
        }
        Some(())
    }

    fn excerpt(&self, entry: &Entry, suspects: &Suspects) -> Kept {
        if entry.start.f() != "read" {
            return Kept::whole_if(
                entry
                    .start
                    .value()
                    .parse()
                    .is_ok_and(|value| suspects.contains(value)),
            );
        }
        entry.ok().and_then(elements).map_or(Kept::Nothing, |all| {
            let kept: Value = all
                .into_iter()
                .filter(|value| suspects.contains(*value))
                .collect();
            Kept::Projected(kept.to_string())
        })
    }
}
