//! Numbers the members of sets, each of which is checked as a register of its own.

use rustc_hash::FxHashMap;
use splitbrain_checker::call::{Calls, Datum};

use crate::micro_ops::{MicroOp, MicroOpKind, micro_ops};
use crate::numbers::Numbers;

/// A member: its set and its element.
type Member<'a> = (&'a Datum, &'a Datum);

/// The sets of a history, with every element that is added to them.
#[derive(Default)]
pub(crate) struct Sets<'a> {
    /// The elements of each set, with the numbers of their registers.
    by_set: FxHashMap<&'a Datum, Vec<(&'a Datum, u32)>>,
    numbers: FxHashMap<Member<'a>, u32>,
}

impl<'a> Sets<'a> {
    /// Finds all sets and numbers their members. Also returns the members in that order.
    pub(crate) fn of(calls: &'a Calls, numbers: &mut Numbers<'a>) -> (Self, Vec<Member<'a>>) {
        let mut sets = Self::default();
        let mut members = Vec::new();
        for call in &calls.calls {
            // An invalid call is reported later, when it is parsed.
            let _ = micro_ops(
                call,
                |MicroOp {
                     kind,
                     key: set,
                     value: element,
                     ..
                 }| {
                    if kind == MicroOpKind::Add && !sets.numbers.contains_key(&(set, element)) {
                        let number = numbers.reserve();
                        sets.numbers.insert((set, element), number);
                        sets.by_set.entry(set).or_default().push((element, number));
                        members.push((set, element));
                    }
                    Ok(())
                },
            );
        }
        (sets, members)
    }

    /// Whether this key is a set.
    pub(crate) fn has(&self, key: &Datum) -> bool {
        !self.by_set.is_empty() && self.by_set.contains_key(key)
    }

    /// The elements of a set, each with the number of its register.
    pub(crate) fn members(&self, set: &Datum) -> &[(&'a Datum, u32)] {
        self.by_set.get(set).map_or(&[], Vec::as_slice)
    }

    /// The register of a member.
    pub(crate) fn number(&self, set: &'a Datum, element: &'a Datum) -> Option<u32> {
        self.numbers.get(&(set, element)).copied()
    }
}
