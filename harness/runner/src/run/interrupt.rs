//! Signals. After the first, a run heals its faults, checks its history and reports. A later one ends the process.

use std::io;
use std::process;
use std::time::{Duration, Instant};

use splitbrain_drivers::secrets;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use crate::exit::Exit;

/// Signals within this time of the first are duplicates: timeout(1) signals its child, and then its process group.
const DUPLICATES: Duration = Duration::from_secs(1);

/// Listens for signals, within a runtime. The result changes to the exit code of the first signal. A later one ends the
/// process immediately, which heals too, because the kernel removes every node, interface and rule with the sandbox.
///
/// If there are secrets to erase, SIGHUP and SIGQUIT count as a first SIGTERM, unless they are ignored, as under nohup(1).
///
/// # Errors
/// If the signal handlers cannot be installed.
pub fn listen() -> io::Result<watch::Receiver<Option<Exit>>> {
    listen_in_run(false)
}

/// Like [`listen`]. If the end of the process `leaves_faults` in effect, SIGHUP and SIGQUIT count even without
/// secrets, and only SIGINT ends the process before it has healed.
pub(super) fn listen_in_run(leaves_faults: bool) -> io::Result<watch::Receiver<Option<Exit>>> {
    let needs_cleanup = leaves_faults || !secrets::known().is_empty();
    let status = || procfs::process::Process::myself()?.status();
    let unless_ignored = |kind: SignalKind| {
        let is_default = status().is_ok_and(|status| status.sigign & (1 << (kind.as_raw_value() - 1)) == 0);
        (needs_cleanup && is_default).then(|| signal(kind)).transpose()
    };
    let mut hangup = unless_ignored(SignalKind::hangup())?;
    let mut quit = unless_ignored(SignalKind::quit())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let (first, listener) = watch::channel(None);
    tokio::spawn(async move {
        let exit = tokio::select! {
            exit = next(&mut interrupt, &mut terminate) => exit,
            Some(()) = async { hangup.as_mut()?.recv().await } => Exit::Terminated,
            Some(()) = async { quit.as_mut()?.recv().await } => Exit::Terminated,
        };
        first.send_replace(Some(exit));
        let received = Instant::now();
        let exit = loop {
            let exit = next(&mut interrupt, &mut terminate).await;
            let is_duplicate = received.elapsed() < splitbrain_clock::real(DUPLICATES);
            if !is_duplicate && (exit == Exit::Interrupted || !leaves_faults) {
                break exit;
            }
        };
        if leaves_faults {
            crate::output::note(
                "faults may still be in effect; heal them with `splitbrain heal RUN --allow-external`",
            );
        }
        if !secrets::known().is_empty() {
            crate::output::note("the files of an interrupted run may still contain secrets; delete the run");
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
