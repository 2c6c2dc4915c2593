//! Tests each method of making data durable, from a separate process, on a disk that then loses power.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use nix::errno::Errno;
use nix::libc;
use splitbrain_nemesis::disk::{Model, Mount, Tail};

use crate::{Outcome, ensure};

const PAGE: usize = 4096;

/// Each way of writing a page, and whether the page must survive.
const WRITE_METHODS: [(&str, bool); 13] = [
    ("write", false),
    ("write direct", false),
    ("mmap", false),
    ("write fsync", true),
    ("write fdatasync", true),
    ("write o-sync", true),
    ("write o-dsync", true),
    ("write direct o-dsync", true),
    ("write sync", true),
    ("write syncfs", true),
    ("mmap msync", true),
    ("mmap syncfs", true),
    ("mmap settle", true),
];

pub(crate) fn syncs() -> Outcome {
    let mount = Mount::new(Path::new("/run/disks/syncs"), Model::Journaled)?;
    let disk = mount.disk();
    let run = |how: &str| {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["sync-by", how]).arg(disk.data());
        disk.spawn(command.stdout(Stdio::piped()))
    };
    for (how, is_durable) in WRITE_METHODS {
        let mut child = run(how)?;
        let mut line = String::new();
        BufReader::new(child.stdout.take().ok_or("there is no output")?).read_line(&mut line)?;
        ensure!(line == "done\n", "{how}: the program failed");
        if how.ends_with("settle") {
            disk.settle()?;
        }
        // In this order, the kernel writes dirty mapped pages back after power has failed.
        disk.cut_power();
        child.kill()?;
        child.wait()?;
        let lost = disk.lose_power(Model::Journaled, Tail::Lost, 1)?;
        let expected = if is_durable { "check-new" } else { "check-old" };
        ensure!(
            run(expected)?.wait()?.success(),
            "{how}: {expected} failed after {lost:?}"
        );
    }
    ensure!(disk.missed_syncs().is_none(), "syncfs was not intercepted");
    Ok(())
}

/// Overwrites a page of zeros in the way that the words of `how` name, and waits to be killed; or checks the page.
pub(crate) fn program(how: &str, data: &str) -> Outcome {
    #[repr(align(4096))]
    struct Aligned([u8; PAGE]);
    let has = |word: &str| how.split(' ').any(|found| found == word);
    let path = Path::new(data).join("page");
    if how.starts_with("check") {
        // A restarted program must not inherit an error from the writes that were lost.
        File::open(&path)?.sync_all()?;
        ensure!(
            fs::read(&path)? == [u8::from(has("check-new")); PAGE],
            "the page is wrong"
        );
        return Ok(());
    }
    fs::write(&path, [0; PAGE])?;
    File::open(&path)?.sync_all()?;
    let flags = [
        ("direct", libc::O_DIRECT),
        ("o-sync", libc::O_SYNC),
        ("o-dsync", libc::O_DSYNC),
    ];
    let flags = flags
        .iter()
        .filter(|(word, _)| has(word))
        .map(|(_, flag)| flag)
        .sum();
    let mut file = File::options()
        .read(true)
        .write(true)
        .custom_flags(flags)
        .open(&path)?;
    if has("mmap") {
        // SAFETY: the whole page is within the file, which nothing truncates, and is used through this pointer alone.
        unsafe {
            let access = libc::PROT_READ | libc::PROT_WRITE;
            let at = libc::mmap(
                std::ptr::null_mut(),
                PAGE,
                access,
                libc::MAP_SHARED,
                file.as_raw_fd(),
                0,
            );
            if at == libc::MAP_FAILED {
                return Err(std::io::Error::last_os_error().into());
            }
            at.cast::<u8>().write_bytes(1, PAGE);
            if has("msync") {
                Errno::result(libc::msync(at, PAGE, libc::MS_SYNC))?;
            }
        }
    } else {
        file.write_all(&Aligned([1; PAGE]).0)?;
    }
    match how.rsplit(' ').next() {
        Some("fsync") => file.sync_all()?,
        Some("fdatasync") => file.sync_data()?,
        Some("sync") => nix::unistd::sync(),
        Some("syncfs") => nix::unistd::syncfs(&file)?,
        _ => {}
    }
    println!("done");
    loop {
        std::thread::park();
    }
}
