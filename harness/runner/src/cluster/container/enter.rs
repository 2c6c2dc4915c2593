//! How a supervisor enters the container of its node.

use std::ffi::CString;
use std::fs::{self, File, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsFd as _, BorrowedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown, symlink};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::errno::Errno;
use nix::libc;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{SigHandler, Signal, signal};
use nix::sys::stat::{Mode, umask};
use nix::unistd::{ForkResult, chdir, dup2_stderr, dup2_stdout, fork, pause, pivot_root};
use splitbrain_systems::NodePlan;

use super::user::User;
use super::{Runtime, dns, runtime_file, volumes};
use crate::cluster::readiness::Timing;
use crate::cluster::{fifo, sdk};
use crate::fetch::image::paths::resolve;

const VOIDSTAR: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/libvoidstar.so"));
/// Where a container has its SDK directory. `voidstar.c` names it too.
const SDK_DIR: &str = "/run/splitbrain";
const DEVICES: [&str; 6] = ["null", "zero", "full", "random", "urandom", "tty"];
/// Docker's default capabilities (capabilities(7)), without `CAP_MKNOD`. With others, root could undo the read-only mounts and the
/// network faults, or change the host's clock.
const CAPABILITIES: [libc::c_ulong; 13] = [0, 1, 3, 4, 5, 6, 7, 8, 10, 13, 18, 29, 31];
const NONE: Option<&str> = None;

/// Whether it is one of the devices that every container has.
pub(super) fn is_common_device(path: &Path) -> bool {
    DEVICES.iter().any(|name| path == Path::new("/dev").join(name))
}

/// The container that this process is in.
pub(in crate::cluster) struct Entered {
    runtime: Runtime,
    user: User,
    /// The pipes for standard output and standard error. A program that reopens `/dev/stdout` would truncate a file.
    pipes: [(File, File); 2],
    /// The path and the device number of each tmpfs that is empty at a start.
    tmpfs: Vec<(PathBuf, u64)>,
}

/// Moves this process into the container. It must have one thread and its own mount namespace. `state` stays where it is.
pub(in crate::cluster) fn enter(
    plan: &NodePlan,
    state: &Path,
    is_first: bool,
    is_upgraded: bool,
) -> io::Result<Entered> {
    let runtime: Runtime = serde_json::from_str(&fs::read_to_string(state.join(runtime_file(is_upgraded)))?)?;
    umask(Mode::from_bits_truncate(0o022));
    let (root, fds) = (Root(&runtime.root), state.join("fd"));
    fs::create_dir_all(&fds)?;
    let pipes = [fifo::create(&fds.join("1"))?, fifo::create(&fds.join("2"))?];
    // Servers that do not run as root listen on low ports under Docker too.
    let _ = fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
    let user = User::find(&runtime.user, root.0)?;
    root.mount_devices()?;
    let mut tmpfs = vec![root.scratch(Path::new("/dev/shm"))?];
    root.mount_sys(&state.join("sys"))?;
    root.write_network_files(plan.hostname())?;
    tmpfs.extend(root.mount_volumes(&runtime, &user, is_first)?);
    give_files(plan, &user, is_first)?;
    root.bind(&plan.data, &plan.data, false)?;
    root.bind(state, state, false)?;
    root.bind(&sdk::dir(state), SDK_DIR, false)?;
    let _ = fs::remove_file(state.join("libvoidstar.so"));
    fs::write(state.join("libvoidstar.so"), VOIDSTAR)?;
    // Below a read-only mount it cannot be added, and the SDKs write to their own files.
    let _ = root.bind(&state.join("libvoidstar.so"), "/usr/lib/libvoidstar.so", true);
    root.mount_point(&runtime.workdir, true)?;
    // `/proc/1/cwd` must not lead to the user's directory.
    chdir(root.0)?;
    start_init(&root.mount_point(Path::new("/proc"), true)?, &pipes)?;
    // Only the user of process 1 may open its descriptors, and an entrypoint may switch to any user.
    let _ = symlink("/dev/null", fds.join("0"));
    let _ = root.bind(&fds, "/proc/1/fd", false);
    for path in ["/proc/sys", "/proc/sysrq-trigger", "/proc/irq", "/proc/bus"] {
        let inside = root.0.join(&path[1..]);
        if inside.exists() {
            root.bind(&inside, path, true)?;
        }
    }
    pivot_root(".", ".")?;
    umount2(".", MntFlags::MNT_DETACH)?;
    chdir("/")?;
    for capability in (0..64).filter(|number| !CAPABILITIES.contains(number)) {
        // SAFETY: the call takes only integers.
        match Errno::result(unsafe { libc::prctl(libc::PR_CAPBSET_DROP, capability, 0, 0, 0) }) {
            Ok(_) | Err(Errno::EINVAL) => {}
            Err(errno) => return Err(errno.into()),
        }
    }
    Ok(Entered {
        runtime,
        user,
        pipes,
        tmpfs,
    })
}

/// Lets the user have the data directory, and the files that the supervisor has just written.
fn give_files(plan: &NodePlan, user: &User, is_first: bool) -> io::Result<()> {
    let (uid, gid) = user.owner();
    let written = plan.files.iter().filter(|(.., once)| is_first || !once);
    let files = written.flat_map(|(path, ..)| {
        path.ancestors()
            .take_while(move |it| it.starts_with(&plan.data) && (is_first || it == path))
    });
    for path in files.chain(is_first.then_some(&*plan.data)) {
        lchown(path, Some(uid), Some(gid))?;
        // An entrypoint may switch to another user.
        let mode =
            fs::metadata(path)?.permissions().mode() | if path == plan.data && uid == 0 { 0o777 } else { 0 };
        fs::set_permissions(
            path,
            Permissions::from_mode(mode | if mode & 0o100 == 0 { 0o044 } else { 0o055 }),
        )?;
    }
    Ok(())
}

/// Creates the PID namespace of this process's children, and its first process, which mounts `proc` and then only reaps orphans.
fn start_init(proc: &Path, pipes: &[(File, File); 2]) -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWPID)?;
    let (mut result, mut report) = io::pipe()?;
    // SAFETY: this process has one thread, so the child may do anything.
    if let ForkResult::Parent { .. } = unsafe { fork() }? {
        drop(report);
        let mut error = String::new();
        result.read_to_string(&mut error)?;
        return if error.is_empty() {
            Ok(())
        } else {
            Err(io::Error::other(format!("mounting /proc: {error}")))
        };
    }
    let set_up = || {
        mount(
            Some("proc"),
            proc,
            Some("proc"),
            MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC,
            NONE,
        )?;
        // If `/proc/1/fd` cannot be replaced, root may still open these, provided that this process has no more capabilities.
        dup2_stdout(&pipes[0].1)?;
        dup2_stderr(&pipes[1].1)?;
        let (version_3, nothing) = ([0x2008_0522_u32, 0], [0_u32; 6]);
        // SAFETY: the arrays have the layouts of the header and of the two data structures of capset(2).
        Errno::result(unsafe { libc::syscall(libc::SYS_capset, version_3.as_ptr(), nothing.as_ptr()) })?;
        nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
        // SAFETY: ignoring a signal runs no code of this process.
        unsafe { signal(Signal::SIGCHLD, SigHandler::SigIgn) }
    };
    if let Err(errno) = set_up() {
        let _ = report.write_all(errno.desc().as_bytes());
    }
    drop(report);
    loop {
        pause();
    }
}

/// The root of a container, before this process has entered it.
struct Root<'a>(&'a Path);

impl Root<'_> {
    /// Where a path of the container is now. A missing directory or file is created.
    fn mount_point(&self, target: &Path, is_dir: bool) -> io::Result<PathBuf> {
        let path = self.0.join(resolve(self.0, target)?);
        let created = match (path.exists(), is_dir) {
            (true, _) => Ok(()),
            (false, true) => fs::create_dir_all(&path),
            (false, false) => fs::create_dir_all(path.parent().unwrap_or(&path))
                .and_then(|()| File::create(&path).map(drop)),
        };
        created
            .map(|()| path)
            .map_err(|error| io::Error::other(format!("creating {}: {error}", target.display())))
    }

    fn bind(&self, source: &Path, target: impl AsRef<Path>, is_read_only: bool) -> io::Result<()> {
        let target = target.as_ref();
        let point = self.mount_point(target, source.is_dir())?;
        let bound = mount(
            Some(source),
            &point,
            NONE,
            MsFlags::MS_BIND | MsFlags::MS_REC,
            NONE,
        )
        .map_err(io::Error::from);
        let bound = bound.and_then(|()| {
            if is_read_only {
                make_read_only(&point)
            } else {
                Ok(())
            }
        });
        bound.map_err(|error| {
            io::Error::other(format!(
                "mounting {} at {}: {error}",
                source.display(),
                target.display()
            ))
        })
    }

    fn tmpfs(&self, target: &Path, options: &str) -> io::Result<PathBuf> {
        let point = self.mount_point(target, true)?;
        mount(
            Some("tmpfs"),
            &point,
            Some("tmpfs"),
            MsFlags::MS_NOSUID,
            Some(options),
        )?;
        Ok(point)
    }

    /// Mounts a tmpfs to which every user can write. Returns its path and its device number.
    fn scratch(&self, target: &Path) -> io::Result<(PathBuf, u64)> {
        let point = self.tmpfs(target, "mode=1777")?;
        Ok((target.to_owned(), fs::metadata(point)?.dev()))
    }

    fn mount_devices(&self) -> io::Result<()> {
        let dev = self.tmpfs(Path::new("/dev"), "mode=755")?;
        for device in DEVICES
            .map(|name| Path::new("/dev").join(name))
            .iter()
            .filter(|path| path.exists())
        {
            self.bind(device, device, false)?;
        }
        for (name, target) in [("fd", ""), ("stdin", "/0"), ("stdout", "/1"), ("stderr", "/2")] {
            symlink(format!("/proc/self/fd{target}"), dev.join(name))?;
        }
        // Few servers need terminals.
        let terminals = self.mount_point(Path::new("/dev/pts"), true)?;
        if mount(
            Some("devpts"),
            &terminals,
            Some("devpts"),
            MsFlags::MS_NOSUID,
            Some("newinstance,ptmxmode=0666"),
        )
        .is_ok()
        {
            symlink("pts/ptmx", dev.join("ptmx"))?;
        }
        Ok(())
    }

    /// Mounts the host's `/sys`, in which programs find their resource limits, with the node's own network interfaces.
    fn mount_sys(&self, own: &Path) -> io::Result<()> {
        self.bind(Path::new("/sys"), "/sys", true)?;
        fs::create_dir_all(own)?;
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC | MsFlags::MS_RDONLY;
        // A user namespace may not mount sysfs if the host hides a part of its own, as container runtimes do.
        if mount(Some("sysfs"), own, Some("sysfs"), flags, NONE).is_err() {
            describe_interfaces(&own.join("class/net"))?;
        }
        for dir in ["class/net", "devices/virtual/net"] {
            let target = Path::new("/sys").join(dir);
            if own.join(dir).exists() && target.exists() {
                self.bind(&own.join(dir), target, true)?;
            }
        }
        Ok(())
    }

    fn write_network_files(&self, hostname: &str) -> io::Result<()> {
        let hosts =
            fs::read_to_string(crate::cluster::host_names::NODES)? + "127.0.0.1 localhost\n::1 localhost\n";
        for (name, text) in [
            ("hosts", &*hosts),
            ("hostname", &format!("{hostname}\n")),
            (
                "resolv.conf",
                &format!("nameserver {}\noptions ndots:0\n", dns::ADDRESS),
            ),
        ] {
            let path = self.mount_point(Path::new("/etc"), true)?.join(name);
            let _ = fs::remove_file(&path);
            fs::write(&path, text)?;
            fs::set_permissions(path, Permissions::from_mode(0o644))?;
        }
        Ok(())
    }

    /// Returns the tmpfs mounts among them.
    fn mount_volumes(
        &self,
        runtime: &Runtime,
        user: &User,
        is_first: bool,
    ) -> io::Result<Vec<(PathBuf, u64)>> {
        // Before any mount hides what the image has.
        let is_new =
            |mount: &&super::Mount| is_first || mount.source.as_ref().is_some_and(|volume| !volume.exists());
        for mount in runtime
            .mounts
            .iter()
            .filter(|mount| mount.is_volume)
            .filter(is_new)
        {
            let in_image = self.0.join(resolve(self.0, &mount.target)?);
            mount
                .source
                .iter()
                .try_for_each(|volume| volumes::create(mount, volume, &in_image, user.owner()))?;
        }
        let mut tmpfs = Vec::new();
        for mount in &runtime.mounts {
            match &mount.source {
                Some(source) => self.bind(
                    source,
                    &mount.target,
                    mount.is_read_only && !is_common_device(source),
                )?,
                None => tmpfs.push(self.scratch(&mount.target)?),
            }
        }
        Ok(tmpfs)
    }
}

/// Writes the most used attributes of this namespace's network interfaces into a directory, as sysfs has them.
fn describe_interfaces(dir: &Path) -> io::Result<()> {
    for interface in nix::ifaddrs::getifaddrs()? {
        let Some(link) = interface.address.as_ref().and_then(|it| it.as_link_addr()) else {
            continue;
        };
        let is_loopback = link.hatype() == libc::ARPHRD_LOOPBACK;
        let dir = dir.join(&interface.interface_name);
        fs::create_dir_all(&dir)?;
        for (name, value) in [
            (
                "address",
                link.addr()
                    .unwrap_or_default()
                    .map(|byte| format!("{byte:02x}"))
                    .join(":"),
            ),
            ("ifindex", link.ifindex().to_string()),
            ("type", link.hatype().to_string()),
            ("mtu", if is_loopback { "65536" } else { "1500" }.to_owned()),
            ("operstate", if is_loopback { "unknown" } else { "up" }.to_owned()),
        ] {
            fs::write(dir.join(name), value + "\n")?;
        }
    }
    Ok(())
}

/// Makes a mount and all mounts below it read-only, including their devices.
fn make_read_only(point: &Path) -> io::Result<()> {
    let path = CString::new(point.as_os_str().as_bytes())?;
    let attributes = [libc::MOUNT_ATTR_RDONLY | libc::MOUNT_ATTR_NODEV, 0, 0, 0];
    let (at, flags, size) = (libc::AT_FDCWD, libc::AT_RECURSIVE, size_of_val(&attributes));
    // SAFETY: the array has the layout of `struct mount_attr`, and both pointers outlive the call.
    Errno::result(unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            at,
            path.as_ptr(),
            flags,
            attributes.as_ptr(),
            size,
        )
    })?;
    Ok(())
}

/// Removes the files below a directory that are on this device. Other mounts may be in it, or cover it.
fn empty(dir: &Path, device: u64) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let Some(about) = entry.metadata().ok().filter(|it| it.dev() == device) else {
            continue;
        };
        if about.is_dir() {
            empty(&entry.path(), device);
            let _ = fs::remove_dir(entry.path());
        } else {
            let _ = fs::remove_file(entry.path());
        }
    }
}

impl Entered {
    /// Empties the container's tmpfs mounts, as a restart does.
    pub(in crate::cluster) fn empty_tmpfs(&self) {
        for (dir, device) in &self.tmpfs {
            empty(dir, *device);
        }
        let _ = fs::create_dir_all(&self.runtime.workdir);
    }

    pub(in crate::cluster) fn stop_signal(&self) -> i32 {
        self.runtime.stop_signal
    }

    /// The timing of the readiness command of the process with this index.
    pub(in crate::cluster) fn health(&self, index: usize) -> Timing {
        self.runtime.health[index]
    }

    /// Gives a command the container's user, directory, output and environment.
    pub(in crate::cluster) fn configure(&self, command: &mut Command) -> io::Result<()> {
        command
            .env_clear()
            .env("HOME", &self.user.home)
            .envs(self.runtime.env.iter().cloned());
        command.current_dir(&self.runtime.workdir);
        command
            .stdout(self.pipes[0].1.try_clone()?)
            .stderr(self.pipes[1].1.try_clone()?);
        let user = self.user.clone();
        // SAFETY: the supervisor has one thread, so its child may do anything before exec.
        unsafe { command.pre_exec(move || user.assume()) };
        Ok(())
    }

    /// The pipes with the container's output.
    pub(in crate::cluster) fn pipes(&self) -> [BorrowedFd<'_>; 2] {
        self.pipes.each_ref().map(|(reader, _)| reader.as_fd())
    }

    /// Copies that output to the node's logs, without waiting.
    pub(in crate::cluster) fn relay_output(&self) {
        // A read of the size of a pipe empties it.
        let mut buffer = [0; 1 << 16];
        let logs: [&mut dyn io::Write; 2] = [&mut io::stdout(), &mut io::stderr()];
        for ((reader, _), log) in self.pipes.iter().zip(logs) {
            if let Ok(length) = (&*reader).read(&mut buffer) {
                let _ = log.write_all(&buffer[..length]).and_then(|()| log.flush());
            }
        }
    }
}
