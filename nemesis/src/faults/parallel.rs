//! Doing the same to several nodes at once.

use std::io;
use std::sync::Mutex;

use super::FaultError;
use crate::threads;

/// Calls `work` for each item, each on a thread of its own, and waits for all. Results are in the order of the
/// items. One item is done on the calling thread.
pub(super) fn for_each<I: Sync, T: Send>(
    items: &[I],
    work: impl Fn(&I) -> Result<T, FaultError> + Sync,
) -> Vec<Result<T, FaultError>> {
    if let [only] = items {
        return vec![work(only)];
    }
    let slots: Vec<_> = items.iter().map(|_| Mutex::new(None)).collect();
    let started = threads::run_each(items.len(), &|index| {
        let result = work(&items[index]);
        *slots[index].lock().expect("only this thread uses the slot") = Some(result);
    });
    results(started, slots)
}

/// Separate from [`for_each`], so that it is compiled once per result type instead of once per closure.
fn results<T>(
    started: Vec<io::Result<()>>,
    slots: Vec<Mutex<Option<Result<T, FaultError>>>>,
) -> Vec<Result<T, FaultError>> {
    let pairs = started.into_iter().zip(slots);
    pairs
        .map(|(started, slot)| {
            started.map_err(FaultError::Thread)?;
            slot.into_inner()
                .ok()
                .flatten()
                .expect("the thread did not panic")
        })
        .collect()
}
