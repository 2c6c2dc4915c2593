//! The validator of proofs by one response, for models other than integer registers. The argument is in [`super`].

use crate::lower::NEVER;
use crate::necessary::{Access, Accesses};
use crate::sort::SortByInts;

/// Whether the op at `culprit` returned a response that no linearization explains.
pub(crate) fn is_impossible(intervals: &[(u64, u64)], accesses: Accesses<'_>, culprit: u32) -> bool {
    let (start, end) = intervals[culprit as usize];
    // What was invoked after the culprit returned comes after it.
    let (mut writes, mut adds, mut reads) = (Vec::new(), Vec::new(), Vec::new());
    let mut greatest = None;
    for (op, times) in (0..).zip(intervals).filter(|(_, times)| times.0 <= end) {
        accesses(op, &mut |access| match access {
            Access::Writes(cell, value) => writes.push((cell, value, *times)),
            Access::Adds(amount) => adds.push((i128::from(amount), *times)),
            Access::Counts(sum) if times.1 < start => reads.push((i128::from(sum), *times)),
            Access::Token(token, _) if times.1 < start => greatest = greatest.max(Some(token)),
            Access::Counts(_) | Access::Sees(..) | Access::Token(..) => {}
        });
    }
    writes.sort_by_ints(|write| write.0);
    let is_gone = |cell: u64, value: u32| {
        let of_cell = &writes
            [writes.partition_point(|write| write.0 < cell)..writes.partition_point(|write| write.0 <= cell)];
        let last_end = of_cell
            .iter()
            .filter(|write| write.1 == value)
            .map(|write| write.2.1)
            .max();
        let overwrites = |(_, _, times): &(u64, u32, (u64, u64))| last_end < Some(times.0) && times.1 < start;
        (last_end.is_none() && value != 0) || of_cell.iter().any(overwrites)
    };
    let is_outside = |sum: i128, before: Option<&(i128, (u64, u64))>| {
        let (mut low, mut high) = before.map_or((0, 0), |(sum, _)| (*sum, *sum));
        for (amount, (from, to)) in &adds {
            if before.is_none_or(|(_, read)| read.1 < *from) && *to < start {
                (low, high) = (low + amount, high + amount);
            } else if before.is_none_or(|(_, read)| *to >= read.0) {
                (low, high) = (low + amount.min(&0), high + amount.max(&0));
            }
        }
        !(low..=high).contains(&sum)
    };
    let may_wrap = adds.iter().map(|(amount, _)| amount.abs()).sum::<i128>() > i64::MAX.into();
    let last_read = reads.iter().max_by_key(|(_, times)| times.1);
    let mut found = false;
    accesses(culprit, &mut |access| {
        found |= match access {
            Access::Sees(cell, value) => is_gone(cell, value),
            Access::Counts(sum) => {
                !may_wrap && (is_outside(sum.into(), None) || is_outside(sum.into(), last_read))
            }
            Access::Token(token, is_new) => greatest > Some(token) || (is_new && greatest == Some(token)),
            Access::Writes(..) | Access::Adds(_) => false,
        };
    });
    found && end != NEVER
}
