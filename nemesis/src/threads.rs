//! Runs closures on temporary threads. The closures are type-erased, so that the code for spawning is compiled once.

use std::{io, thread};

/// Runs `work` on a new thread and waits for it. The outer error means that the thread could not be started, and the
/// inner one that it panicked.
pub(crate) fn run<T: Send>(
    builder: thread::Builder,
    work: impl FnOnce() -> T + Send,
) -> io::Result<thread::Result<T>> {
    let (mut work, mut result) = (Some(work), None);
    let joined = run_task(builder, &mut || result = work.take().map(|work| work()))?;
    Ok(joined.map(|()| result.expect("the thread did not panic")))
}

/// The same, but a panic continues on the calling thread.
pub(crate) fn run_or_unwind<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    Ok(run(thread::Builder::new(), work)?.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
}

fn run_task(builder: thread::Builder, task: &mut (dyn FnMut() + Send)) -> io::Result<thread::Result<()>> {
    thread::scope(|scope| Ok(builder.spawn_scoped(scope, task)?.join()))
}

/// Calls `work` with each index in `0..count` concurrently, and waits for all calls. Returns, for each index, whether
/// its thread could be started. A panic continues on the calling thread.
pub(crate) fn run_each(count: usize, work: &(dyn Fn(usize) + Sync)) -> Vec<io::Result<()>> {
    thread::scope(|scope| {
        let spawn = |index| thread::Builder::new().spawn_scoped(scope, move || work(index));
        let workers: Vec<_> = (0..count).map(spawn).collect();
        let join = |worker: thread::ScopedJoinHandle<'_, ()>| {
            worker
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        };
        workers.into_iter().map(|worker| worker.map(join)).collect()
    })
}
