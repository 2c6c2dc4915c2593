//! Runs one step of a fault on several nodes at once.

use std::{panic, thread};

use super::FaultError;

/// Calls `work` for each item on its own thread, and returns the results in the order of the items. A single item is handled on the
/// calling thread.
pub(super) fn for_each<I: Sync, T: Send>(
    items: &[I],
    work: impl Fn(&I) -> Result<T, FaultError> + Sync,
) -> Vec<Result<T, FaultError>> {
    if let [only] = items {
        return vec![work(only)];
    }
    thread::scope(|scope| {
        let spawn = |item| {
            let work = &work;
            thread::Builder::new().spawn_scoped(scope, move || work(item))
        };
        let workers: Vec<_> = items.iter().map(spawn).collect();
        let results = workers.into_iter().map(|worker| {
            let joined = worker.map_err(FaultError::Thread)?.join();
            joined.unwrap_or_else(|panic| panic::resume_unwind(panic))
        });
        results.collect()
    })
}
