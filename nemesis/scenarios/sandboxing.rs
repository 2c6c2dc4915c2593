//! Scenarios about the sandbox itself.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{SigSet, Signal, raise};
use splitbrain_nemesis::sandbox::{self, SandboxError};

use crate::{Outcome, ensure};

/// A program that already has threads is refused.
pub(crate) fn threads() -> Outcome {
    let (hold, release) = std::sync::mpsc::channel::<()>();
    let other = thread::spawn(move || release.recv());
    let entered = sandbox::enter(&[]);
    drop(hold);
    let _ = other.join();
    match entered {
        Err(SandboxError::Threads(2)) => Ok(()),
        other => Err(format!("expected to be refused, but got {other:?}").into()),
    }
}

pub(crate) fn die(signal: &str) -> Outcome {
    raise(signal.parse::<Signal>()?)?;
    Err("the signal was survived".into())
}

/// Prints each signal that it receives, until SIGTERM.
pub(crate) fn signals() -> Outcome {
    let set: SigSet = [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP, Signal::SIGWINCH]
        .into_iter()
        .collect();
    set.thread_block()?;
    println!("ready");
    loop {
        let signal = set.wait()?;
        println!("{signal}");
        if signal == Signal::SIGTERM {
            return Ok(());
        }
    }
}

/// Checks the processes, network, mounts, user and signal mask inside the sandbox.
pub(crate) fn environment() -> Outcome {
    ensure!(
        fs::read_link("/proc/self")?.to_string_lossy() == std::process::id().to_string(),
        "/proc is another's"
    );
    ensure!(fs::metadata("/proc/1").is_ok(), "there is no first process");
    let processes = fs::read_dir("/proc")?
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<u32>().ok())
        .count();
    ensure!(
        processes == 2,
        "{processes} processes are seen, not the first one and this one"
    );
    let links = fs::read_to_string("/proc/self/net/dev")?;
    ensure!(
        links
            .lines()
            .skip(2)
            .all(|line| line.trim_start().starts_with("lo:")),
        "there are links: {links}"
    );
    ensure!(
        std::net::UdpSocket::bind("127.0.0.1:0")?
            .send_to(b"x", "127.0.0.1:9")
            .is_ok(),
        "lo is down"
    );
    ensure!(fs::read_dir("/run")?.count() == 0, "/run is not empty");
    fs::write("/run/mark", "")?;
    ensure!(nix::unistd::geteuid().is_root(), "not root inside");
    let mounts = fs::read_to_string("/proc/self/mountinfo")?;
    ensure!(!mounts.contains(" shared:"), "a mount is shared with the host");
    ensure!(
        SigSet::thread_get_mask()? == SigSet::empty(),
        "the signal mask was not restored"
    );
    Ok(())
}

/// Checks that the host's shared memory is hidden, and leaves some of its own behind. `name` is both the
/// POSIX name and the System V key. It also writes to the directory in `SPLITBRAIN_TEST_KEPT`, which must
/// stay shared with the host.
pub(crate) fn shared_memory(name: &str) -> Outcome {
    let kept = PathBuf::from(std::env::var("SPLITBRAIN_TEST_KEPT")?);
    let found = fs::read_dir("/dev/shm")?.map(|entry| Ok(entry?.path()));
    let found: Vec<PathBuf> = found.collect::<std::io::Result<_>>()?;
    ensure!(found == [kept.clone()], "in /dev/shm there is {found:?}");
    for kind in ["shm", "sem", "msg"] {
        let found = fs::read_to_string(format!("/proc/sysvipc/{kind}"))?;
        ensure!(found.lines().count() == 1, "System V has {found}");
    }
    fs::write(Path::new("/dev/shm").join(name), "left behind")?;
    // SAFETY: shmget(2) takes no pointers, and only creates a segment.
    let made = unsafe { libc::shmget(name.parse()?, 4096, libc::IPC_CREAT | libc::IPC_EXCL | 0o600) };
    Errno::result(made)?;
    Ok(fs::write(kept.join("result"), "kept")?)
}

/// The sandbox's init process reaps orphans.
pub(crate) fn orphans() -> Outcome {
    // The shell exits at once, so its child is reparented to init.
    let status = Command::new("sh").args(["-c", "sleep 0.05 & exit 0"]).status()?;
    ensure!(status.success(), "the shell failed");
    let deadline = Instant::now() + Duration::from_secs(5);
    loop {
        let names: Vec<String> = fs::read_dir("/proc")?
            .filter_map(|entry| fs::read_to_string(entry.ok()?.path().join("comm")).ok())
            .collect();
        if !names.iter().any(|name| name.trim() == "sleep") {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "an orphan was not reaped: {names:?}");
        thread::sleep(Duration::from_millis(5));
    }
}
