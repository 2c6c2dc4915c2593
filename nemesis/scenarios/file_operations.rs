//! The file operations that databases use, run by a separate process on a FUSE disk.

use std::ffi::CString;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{
    FileExt as _, FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, symlink,
};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::libc;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use splitbrain_nemesis::disk::{Model, Mount, Tail};

use crate::{Outcome, ensure};

const PAGE: usize = 4096;
/// Far more directory entries than the kernel requests at once.
const MANY: usize = 500;

/// One process uses a disk, the disk loses power, and another process checks what survived.
pub(crate) fn files() -> Outcome {
    let mount = Mount::new(Path::new("/run/disks/files"), Model::Strict)?;
    let disk = mount.disk();
    let data = disk.data();
    let run = |what: &str, user: Option<u32>| -> Outcome {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("disk").arg(what).arg(&data);
        if let Some(user) = user {
            command.uid(user).gid(user);
        }
        let status = command.status()?;
        ensure!(
            status.success(),
            "a program that should {what} files failed: {status}"
        );
        Ok(())
    };
    run("use", None)?;
    disk.cut_power();
    disk.lose_power(disk.model(), Tail::Lost, 1)?;
    run("find", None)?;
    // An ordinary user has no other users in the sandbox.
    if fs::read_to_string("/proc/self/uid_map")?
        .split_whitespace()
        .last()
        != Some("1")
    {
        const NOBODY: u32 = 65534;
        std::os::unix::fs::chown(&data, Some(NOBODY), None)?;
        run("own", Some(NOBODY))?;
    }
    let left = Path::new("/run/left");
    mount.end(left)?;
    ensure!(
        fs::metadata(left.join("first"))?.ino() == fs::metadata(left.join("second"))?.ino(),
        "a hard link was copied as a file"
    );
    ensure!(
        fs::read_link(left.join("link"))? == Path::new("first"),
        "a link was copied as something else"
    );
    Ok(())
}

/// Runs the operations that `what` names in the directory `data`.
pub(crate) fn program(what: &str, data: &str) -> Outcome {
    std::env::set_current_dir(data)?;
    match what {
        "use" => {
            name()?;
            listen()?;
            timestamps()?;
            fill()?;
            map()?;
            unsupported_operations()?;
            list()?;
            prepare()
        }
        "find" => find(),
        "own" => {
            fs::write("own", "")?;
            let owner = fs::metadata("own")?.uid();
            ensure!(
                owner == nix::unistd::getuid().as_raw(),
                "a file belongs to {owner}, not to who made it"
            );
            Ok(())
        }
        other => Err(format!("nobody can {other} files").into()),
    }
}

fn name() -> Outcome {
    fs::write("first", "content")?;
    fs::hard_link("first", "second")?;
    let (first, second) = (fs::metadata("first")?, fs::metadata("second")?);
    ensure!(
        first.ino() == second.ino() && first.nlink() == 2,
        "a hard link is another file"
    );
    fs::remove_file("first")?;
    ensure!(
        fs::metadata("second")?.nlink() == 1 && fs::read("second")? == b"content",
        "a file went with one of its names"
    );
    symlink("second", "link")?;
    ensure!(
        fs::read("link")? == b"content" && fs::symlink_metadata("link")?.is_symlink(),
        "a symbolic link leads nowhere"
    );
    // How most programs replace a file.
    fs::write("new", "newer")?;
    File::open("new")?.sync_all()?;
    fs::rename("new", "second")?;
    ensure!(
        fs::read("link")? == b"newer",
        "a rename has not replaced the file"
    );
    fs::remove_file("link")?;
    Ok(fs::remove_file("second")?)
}

fn listen() -> Outcome {
    let listener = UnixListener::bind("socket")?;
    ensure!(
        fs::symlink_metadata("socket")?.file_type().is_socket(),
        "a socket is something else"
    );
    UnixStream::connect("socket")?.write_all(b"heard")?;
    let mut received = String::new();
    listener.accept()?.0.read_to_string(&mut received)?;
    ensure!(received == "heard", "a socket has passed on {received:?}");
    mkfifo("pipe", Mode::S_IRUSR | Mode::S_IWUSR)?;
    let mut pipe = OpenOptions::new().read(true).write(true).open("pipe")?;
    pipe.write_all(b"x")?;
    ensure!(
        pipe.read(&mut [0; 8])? == 1 && fs::metadata("pipe")?.file_type().is_fifo(),
        "a pipe is something else"
    );
    Ok(())
}

fn timestamps() -> Outcome {
    const SLACK: Duration = Duration::from_secs(2);
    let before = SystemTime::now() - SLACK;
    fs::write("timed", "x")?;
    let metadata = fs::metadata("timed")?;
    for (what, time) in [("written", metadata.modified()?), ("read", metadata.accessed()?)] {
        let is_true = time >= before && time <= SystemTime::now() + SLACK;
        ensure!(is_true, "a file was {what} at {time:?}");
    }
    let long_ago = SystemTime::UNIX_EPOCH + Duration::new(1_000_000_000, 123_456_789);
    File::options()
        .write(true)
        .open("timed")?
        .set_modified(long_ago)?;
    ensure!(
        fs::metadata("timed")?.modified()? == long_ago,
        "a time that was set is not kept"
    );
    fs::write("timed", "y")?;
    ensure!(
        fs::metadata("timed")?.modified()? >= before,
        "a write is not noted"
    );
    fs::set_permissions("timed", Permissions::from_mode(0o600))?;
    ensure!(
        fs::metadata("timed")?.mode() & 0o777 == 0o600,
        "permissions are not kept"
    );
    Ok(())
}

/// Preallocation, holes, direct I/O and locks.
fn fill() -> Outcome {
    let file = File::options()
        .read(true)
        .write(true)
        .create_new(true)
        .open("filled")?;
    let length = || fs::metadata("filled").map(|metadata| metadata.len());
    fallocate(&file, FallocateFlags::empty(), 0, 2 * PAGE as i64)?;
    ensure!(
        length()? == 2 * PAGE as u64,
        "the room set aside has {} bytes",
        length()?
    );
    file.write_all_at(&[7; PAGE], 0)?;
    let hole = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
    fallocate(&file, hole, 0, 16)?;
    let mut start = [0; 17];
    file.read_exact_at(&mut start, 0)?;
    ensure!(start[..16] == [0; 16] && start[16] == 7, "a hole has {start:?}");
    let collapse = fallocate(&file, FallocateFlags::FALLOC_FL_COLLAPSE_RANGE, 0, PAGE as i64);
    ensure!(
        collapse == Err(Errno::EOPNOTSUPP),
        "collapsing came to {collapse:?}"
    );

    #[repr(align(4096))]
    struct Aligned([u8; PAGE]);
    let mut page = Aligned([9; PAGE]);
    let direct = File::options()
        .read(true)
        .write(true)
        .custom_flags(libc::O_DIRECT)
        .open("filled")?;
    direct.write_all_at(&page.0, PAGE as u64)?;
    page.0 = [0; PAGE];
    direct.read_exact_at(&mut page.0, PAGE as u64)?;
    ensure!(page.0 == [9; PAGE], "what was written directly reads otherwise");

    file.try_lock()?;
    let other = File::open("filled")?;
    ensure!(other.try_lock().is_err(), "a locked file can be locked");
    file.unlock()?;
    Ok(other.try_lock()?)
}

/// Writes through a shared memory mapping.
fn map() -> Outcome {
    let file = File::options()
        .read(true)
        .write(true)
        .create_new(true)
        .open("mapped")?;
    file.set_len(PAGE as u64)?;
    // SAFETY: the whole page is within the file, which nothing truncates, and is accessed only through this
    // pointer until it is unmapped.
    unsafe {
        let flags = libc::PROT_READ | libc::PROT_WRITE;
        let at = libc::mmap(
            std::ptr::null_mut(),
            PAGE,
            flags,
            libc::MAP_SHARED,
            file.as_raw_fd(),
            0,
        );
        if at == libc::MAP_FAILED {
            return Err(std::io::Error::last_os_error().into());
        }
        at.cast::<u8>().write(b'M');
        Errno::result(libc::msync(at, PAGE, libc::MS_SYNC))?;
        // This one is never synced.
        at.cast::<u8>().add(1).write(b'M');
        Errno::result(libc::munmap(at, PAGE))?;
    }
    let mut start = [0; 2];
    file.read_exact_at(&mut start, 0)?;
    ensure!(&start == b"MM", "what was written to memory reads as {start:?}");
    Ok(File::open(".")?.sync_all()?)
}

/// Unsupported operations fail with the usual error codes, so that programs can fall back.
fn unsupported_operations() -> Outcome {
    let unnamed = File::options()
        .write(true)
        .custom_flags(libc::O_TMPFILE)
        .open(".");
    let unnamed = unnamed.map(|_| ()).map_err(|error| error.raw_os_error());
    ensure!(
        unnamed == Err(Some(libc::EOPNOTSUPP)),
        "a file without a name came to {unnamed:?}"
    );
    let (path, name) = (CString::new("filled")?, CString::new("user.x")?);
    // SAFETY: both strings are NUL-terminated, and the value is one byte long.
    let attribute = unsafe { libc::setxattr(path.as_ptr(), name.as_ptr(), c"x".as_ptr().cast(), 1, 0) };
    ensure!(
        Errno::result(attribute) == Err(Errno::EOPNOTSUPP),
        "an extended attribute came to {attribute}"
    );
    let long = "x".repeat(300);
    let too_long = File::create(&long).map_err(|error| error.raw_os_error());
    ensure!(
        too_long.is_err_and(|error| error == Some(libc::ENAMETOOLONG)),
        "a name of {} bytes was taken",
        long.len()
    );
    Ok(())
}

/// Removing entries while listing a directory skips none.
fn list() -> Outcome {
    fs::create_dir("many")?;
    for number in 0..MANY {
        fs::write(format!("many/file-{number}"), "")?;
    }
    let mut removed = 0;
    for entry in fs::read_dir("many")? {
        fs::remove_file(entry?.path())?;
        removed += 1;
    }
    ensure!(removed == MANY, "of {MANY} files {removed} were listed");
    Ok(fs::remove_dir("many")?)
}

/// Creates links, only some of which are synced.
fn prepare() -> Outcome {
    fs::write("first", "kept")?;
    File::open("first")?.sync_all()?;
    fs::hard_link("first", "second")?;
    symlink("first", "link")?;
    File::open(".")?.sync_all()?;
    fs::hard_link("first", "third")?;
    Ok(symlink("first", "other-link")?)
}

fn find() -> Outcome {
    let mut names: Vec<_> = fs::read_dir(".")?
        .map(|entry| Ok(entry?.file_name()))
        .collect::<std::io::Result<_>>()?;
    names.sort();
    let names: Vec<_> = names
        .iter()
        .map(|name| String::from_utf8_lossy(name.as_bytes()))
        .collect();
    let expected = [
        "filled", "first", "link", "mapped", "pipe", "second", "socket", "timed",
    ];
    ensure!(names == expected, "after a power failure there are {names:?}");
    ensure!(
        fs::metadata("first")?.nlink() == 2 && fs::read("link")? == b"kept",
        "a file has lost a name, or what was synced"
    );
    let mapped = fs::read("mapped")?;
    ensure!(
        mapped[..2] == [b'M', 0],
        "of memory that was synced in part there is {:?}",
        &mapped[..2]
    );
    Ok(())
}
