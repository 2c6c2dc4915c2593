//! Signals: the first one heals, drains, judges and reports; the second one stops hard.

use std::io;
use std::process;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use crate::exit::Exit;

/// Listens for signals. Must be called within a runtime; what it returns turns to the exit code of the first
/// signal. A second one ends the process on the spot: this heals too, since the kernel drops every node,
/// interface and rule with the sandbox.
///
/// # Errors
/// If signals cannot be listened for.
pub fn listen() -> io::Result<watch::Receiver<Option<Exit>>> {
    listen_in_run(false)
}

/// Like [`listen`]. If the end of the process `leaves_faults` in effect, SIGHUP counts as a first
/// SIGTERM, unless it is ignored, as under nohup(1).
pub(super) fn listen_in_run(leaves_faults: bool) -> io::Result<watch::Receiver<Option<Exit>>> {
    let status = || procfs::process::Process::myself()?.status();
    let is_wanted = leaves_faults && status().is_ok_and(|status| status.sigign & 1 == 0);
    let mut hangup = is_wanted.then(|| signal(SignalKind::hangup())).transpose()?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let (first, listener) = watch::channel(None);
    tokio::spawn(async move {
        let exit = tokio::select! {
            exit = next(&mut interrupt, &mut terminate) => exit,
            Some(()) = async { hangup.as_mut()?.recv().await } => Exit::Terminated,
        };
        first.send_replace(Some(exit));
        let exit = next(&mut interrupt, &mut terminate).await;
        if leaves_faults {
            crate::output::note(
                "faults may still be in effect; heal them with `splitbrain heal RUN --allow-external`",
            );
        }
        process::exit(exit.code().into());
    });
    Ok(listener)
}

async fn next(interrupt: &mut Signal, terminate: &mut Signal) -> Exit {
    tokio::select! {
        _ = interrupt.recv() => Exit::Interrupted,
        _ = terminate.recv() => Exit::Terminated,
    }
}
