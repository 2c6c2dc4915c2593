//! Named pipes for the output of programs. One that reopens `/dev/stdout` would truncate a file, but appends to a pipe.

use std::fs::{self, File, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use nix::libc::O_NONBLOCK;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

/// The capacity of a pipe.
const PIPE_BYTES: usize = 1 << 16;
/// How often one call of [`drain`] reads, so that a fast writer cannot occupy the caller.
const READS_MAX: usize = 64;

/// Creates a pipe that any user may open. Returns its reading end, which does not block, and its writing end.
pub(super) fn create(path: &Path) -> io::Result<(File, File)> {
    let _ = fs::remove_file(path);
    mkfifo(path, Mode::empty())?;
    fs::set_permissions(path, Permissions::from_mode(0o666))?;
    Ok((open(path)?, File::options().write(true).open(path)?))
}

/// Opens a reading end that does not block.
pub(super) fn open(path: &Path) -> io::Result<File> {
    File::options().read(true).custom_flags(O_NONBLOCK).open(path)
}

/// Appends the content of a pipe to a log. Returns whether more may come.
pub(super) fn drain(mut pipe: &File, mut log: &File) -> bool {
    // Two processes may do so at once, and must keep the order.
    let _ = log.lock();
    let (mut buffer, mut is_open) = (vec![0; PIPE_BYTES], true);
    for _ in 0..READS_MAX {
        let read = pipe.read(&mut buffer);
        is_open = !matches!(read, Ok(0));
        let Ok(length @ 1..) = read else { break };
        let _ = log.write_all(&buffer[..length]);
    }
    let _ = log.unlock();
    is_open
}
