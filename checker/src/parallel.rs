//! A parallel map that compiles rayon's iterators once, instead of for each closure and item type.

use std::sync::{Mutex, PoisonError};

use rayon::prelude::*;

/// Applies `act` to each item on the current thread pool. The results are in the order of the items.
pub(crate) fn map<T: Send, R: Send>(items: Vec<T>, act: impl Fn(T) -> R + Sync) -> Vec<R> {
    let slot = |item| Mutex::new((Some(item), None));
    let slots: Vec<Mutex<(Option<T>, Option<R>)>> = items.into_iter().map(slot).collect();
    for_each(slots.len(), &|at| {
        let mut slot = slots[at].lock().unwrap_or_else(PoisonError::into_inner);
        slot.1 = slot.0.take().map(&act);
    });
    let result = |slot: Mutex<(_, Option<R>)>| slot.into_inner().ok().and_then(|(_, result)| result);
    let results = slots.into_iter().map(result);
    results
        .map(|result| result.expect("rayon resumes any panic"))
        .collect()
}

#[inline(never)]
fn for_each(count: usize, act: &(dyn Fn(usize) + Sync)) {
    (0..count).into_par_iter().for_each(act);
}
