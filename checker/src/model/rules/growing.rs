//! Checking numbers that must increase from call to call, such as lock tokens and revisions.

use crate::budget::{Budget, Spent};
use crate::call::Call;
use crate::sort::SortByInts;

/// The number that a call received.
pub(super) struct Given {
    pub(super) number: i64,
    pub(super) at: u32,
    start_ns: u64,
    end_ns: u64,
}

impl Given {
    /// What this call was given, if it returned.
    pub(super) fn to(at: u32, call: &Call, number: i64) -> Self {
        Self {
            number,
            start_ns: call.invoked_ns,
            end_ns: call.end_ns().unwrap_or(u64::MAX),
            at,
        }
    }
}

/// Every call whose number is not greater than that of a call which completed before it began, paired with the greatest
/// such call.
pub(super) fn went_back(given: &[Given], budget: &Budget) -> Result<Vec<(u32, u32)>, Spent> {
    budget.spend(given.len() * 2 * size_of::<&Given>())?;
    let (mut by_start, mut by_end): (Vec<&Given>, Vec<&Given>) =
        (given.iter().collect(), given.iter().collect());
    by_start.sort_by_ints(|call| call.start_ns);
    by_end.sort_by_ints(|call| call.end_ns);
    let (mut ended, mut greatest) = (by_end.into_iter().peekable(), None::<&Given>);
    let mut found = Vec::new();
    for call in by_start {
        while let Some(before) = ended.next_if(|before| before.end_ns < call.start_ns) {
            greatest = match greatest {
                Some(known) if known.number >= before.number => greatest,
                _ => Some(before),
            };
        }
        if let Some(before) = greatest.filter(|before| before.number >= call.number) {
            found.push((before.at, call.at));
        }
    }
    Ok(found)
}
