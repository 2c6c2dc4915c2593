//! The tracer. Each process tree with a clock of its own has a thread, so a node that blocks its tracer, for example on a
//! stalled disk, delays no other node, nor the process that serves that disk.

mod filter;
mod inject;
mod launch;
mod patch;
mod tracee;

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::thread::{self, Scope};

use nix::Result;
use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;
use nix::unistd::{getpgid, getpgrp};

use self::inject::NewProgram;
use self::launch::HostVdso;
pub(crate) use self::launch::{launch, probe};
use self::patch::Patcher;
use self::tracee::{NO_CALL, Registers, Stop, Tracee};
use crate::page::{BASE, IMAGE, IMAGE_SIZE, Page};
use crate::{BYPASSES, clock};

/// The kernel's code for a call that is restarted unless a signal handler runs.
const ERESTARTNOHAND: i64 = 514;
/// Symbols of the sanitizers, which trace their own process or reserve the address of the vDSO.
const SANITIZERS: [&str; 5] = [
    "__asan_init",
    "__tsan_init",
    "__msan_init",
    "__lsan_init",
    "liblsan.so",
];
/// How much of an executable is searched for them. Its dynamic symbols come first.
const SEARCHED_BYTES: u64 = 1 << 18;

/// What all threads of the tracer share.
struct Context {
    directory: PathBuf,
    host: HostVdso,
    /// The address of `timed_entry`.
    entry: u64,
    /// The tracer's own executable, which contains the names of the sanitizers.
    executable: Option<FileId>,
}

type FileId = (u64, u64);

fn file_id(path: &str) -> Option<FileId> {
    fs::metadata(path).ok().map(|file| (file.dev(), file.ino()))
}

impl Context {
    fn new(directory: &Path, host: HostVdso) -> Self {
        let entry = IMAGE[std::mem::offset_of!(libc::Elf64_Ehdr, e_entry)..].first_chunk();
        Self {
            directory: directory.to_owned(),
            host,
            entry: BASE + u64::from_le_bytes(*entry.expect("the image has an ELF header")),
            executable: file_id("/proc/self/exe"),
        }
    }

    /// Returns when no traced process is left.
    fn trace_all(&self) {
        if let Ok(shared) = clock::open(&clock::path(&self.directory, None)) {
            thread::scope(|scope| Tracer::new(self, scope, shared, true).run());
        }
    }

    /// Records that a program does not follow its clock.
    fn report(&self, tracee: Tracee, problem: &str) {
        let Ok(program) = fs::read_link(format!("/proc/{}/exe", tracee.0)) else {
            return;
        };
        let line = format!(
            "{} {problem}\n",
            program
                .file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .escape_debug()
        );
        let file = File::options()
            .create(true)
            .append(true)
            .open(self.directory.join(BYPASSES));
        if let Err(error) = file.and_then(|mut file| file.write_all(line.as_bytes())) {
            eprintln!("splitbrain: cannot record that {}: {error}", line.trim_end());
        }
    }
}

/// One thread of the tracer.
struct Tracer<'scope, 'env> {
    context: &'env Context,
    scope: &'scope Scope<'scope, 'env>,
    clock: File,
    /// Whether `clock` is the shared one.
    is_shared: bool,
    patcher: Patcher,
    has_sanitizer: HashMap<FileId, bool>,
}

impl<'scope, 'env> Tracer<'scope, 'env> {
    fn new(context: &'env Context, scope: &'scope Scope<'scope, 'env>, clock: File, is_shared: bool) -> Self {
        Self {
            context,
            scope,
            clock,
            is_shared,
            patcher: Patcher::default(),
            has_sanitizer: HashMap::new(),
        }
    }

    fn run(mut self) {
        loop {
            match tracee::wait() {
                Ok((tracee, stop)) => self.handle(tracee, stop),
                Err(Errno::EINTR) => {}
                Err(_) => return,
            }
        }
    }

    fn handle(&mut self, tracee: Tracee, stop: Stop) {
        let handled = match stop {
            Stop::Exited => return self.patcher.forget(tracee),
            Stop::Exec => self.exec(tracee),
            Stop::Seccomp => self.redirect(tracee),
            Stop::Signal(signal) => self.deliver(tracee, signal),
            Stop::Paused => tracee.listen(),
            Stop::Call | Stop::Other => tracee.resume(0),
        };
        // ESRCH means that it was killed meanwhile.
        if let Err(errno) = handled
            && errno != Errno::ESRCH
        {
            let problem = match errno {
                Errno::ENOEXEC => "is a 32-bit program".to_owned(),
                _ => format!("cannot be traced: {}", errno.desc()),
            };
            self.context.report(tracee, &problem);
            let _ = resume_or_pause(tracee);
        }
    }

    fn exec(&mut self, tracee: Tracee) -> Result<()> {
        self.patcher.forget(tracee);
        let program = NewProgram::new(tracee, self.context.host)?;
        let executable = file_id(&format!("/proc/{}/exe", tracee.0));
        if executable != self.context.executable
            && executable.is_some_and(|id| {
                *self
                    .has_sanitizer
                    .entry(id)
                    .or_insert_with(|| has_sanitizer(tracee))
            })
        {
            self.context.report(
                tracee,
                "is built with a sanitizer, which does not work under ptrace",
            );
        }
        let own_clock = self.own_clock(tracee);
        let mapped = program.map(
            own_clock
                .as_ref()
                .filter(|clock| !Page::exempts_first(clock))
                .unwrap_or(&self.clock),
        );
        let Some(clock) = own_clock.filter(|_| mapped.is_ok()) else {
            tracee.set_registers(program.start)?;
            return mapped.and_then(|()| resume_or_pause(tracee));
        };
        // It waits in pause(2) while it has no tracer.
        program.prepare_call(libc::SYS_pause, [0; 6])?;
        ptrace::detach(tracee.0, None)?;
        let (context, scope) = (self.context, self.scope);
        let spawned = thread::Builder::new().spawn_scoped(scope, move || {
            Tracer::new(context, scope, clock, false).adopt(tracee, program.start);
        });
        spawned.map(drop).map_err(|_| Errno::EAGAIN)
    }

    /// The clock of the process's network namespace, if it begins a process tree there.
    fn own_clock(&self, tracee: Tracee) -> Option<File> {
        if !self.is_shared || getpgid(Some(tracee.0)).ok()? == getpgrp() {
            return None;
        }
        let (_, namespace) = file_id(&format!("/proc/{}/ns/net", tracee.0))?;
        clock::open(&clock::path(&self.context.directory, Some(namespace))).ok()
    }

    /// Takes over a process from another thread, starts it with these registers, and traces it.
    fn adopt(mut self, tracee: Tracee, start: Registers) {
        match tracee
            .seize()
            .and_then(|()| ptrace::interrupt(tracee.0))
            .and_then(|()| tracee.next_stop())
        {
            Ok(stop) => {
                let _ = tracee.set_registers(start);
                self.handle(tracee, stop);
            }
            // If it was only killed, it has no executable, and nothing is reported.
            Err(errno) => self
                .context
                .report(tracee, &format!("cannot be traced: {}", errno.desc())),
        }
        self.run();
    }

    /// Skips a timed call, and continues in the vDSO instead.
    fn redirect(&mut self, tracee: Tracee) -> Result<()> {
        let registers = tracee.registers()?;
        if registers.orig_rax == libc::SYS_io_uring_setup as u64 {
            // Programs fall back to the calls that are intercepted, as they do in Docker.
            let rax = (-i64::from(libc::ENOSYS)).cast_unsigned();
            tracee.set_registers(Registers {
                orig_rax: NO_CALL,
                rax,
                ..registers
            })?;
        } else if inject::has_clock(tracee) {
            // The call works without a patch, for example if the process is short of memory.
            if self.patcher.count(tracee, registers, self.context.entry) == Err(Errno::ESRCH) {
                return Err(Errno::ESRCH);
            }
            let (rax, rcx, rip) = (registers.orig_rax, registers.rip, self.context.entry);
            tracee.set_registers(Registers {
                orig_rax: NO_CALL,
                rax,
                rcx,
                rip,
                ..registers
            })?;
        }
        tracee.resume(0)
    }

    fn deliver(&self, tracee: Tracee, signal: i32) -> Result<()> {
        match signal {
            libc::SIGTRAP if self.patcher.undo_trap(tracee)? => return tracee.resume(0),
            libc::SIGCHLD | libc::SIGPIPE | libc::SIGURG | libc::SIGWINCH => restart_call(tracee)?,
            _ => {}
        }
        tracee.resume(signal)
    }
}

/// Resumes a thread that has made calls for the tracer. It stops again at once if its process was paused meanwhile.
fn resume_or_pause(tracee: Tracee) -> Result<()> {
    ptrace::interrupt(tracee.0)?;
    tracee.resume(0)
}

/// Under ptrace, even an ignored signal makes some calls fail with `EINTR`, such as epoll_wait(2). This restarts the call
/// unless the signal has a handler.
fn restart_call(tracee: Tracee) -> Result<()> {
    let registers = tracee.registers()?;
    // An interrupted close(2) has released its descriptor.
    if [NO_CALL, libc::SYS_close as u64].contains(&registers.orig_rax)
        || tracee::result(registers.rax) != Err(Errno::EINTR)
    {
        return Ok(());
    }
    let timeout = match registers.orig_rax.cast_signed() {
        libc::SYS_epoll_pwait2 | libc::SYS_semtimedop => registers.r10,
        libc::SYS_rt_sigtimedwait => registers.rdx,
        libc::SYS_io_getevents => registers.r8,
        _ => 0,
    };
    // After a timeout, the vDSO computes the remaining time again. Otherwise the whole wait would be repeated.
    if timeout != 0 && (BASE..BASE + IMAGE_SIZE).contains(&registers.rip) {
        tracee.write_bytes(timeout, &[0; 16])?;
    }
    tracee.set_registers(Registers {
        rax: (-ERESTARTNOHAND).cast_unsigned(),
        ..registers
    })
}

fn has_sanitizer(tracee: Tracee) -> bool {
    let mut start = Vec::new();
    let _ = File::open(format!("/proc/{}/exe", tracee.0))
        .and_then(|file| file.take(SEARCHED_BYTES).read_to_end(&mut start));
    SANITIZERS
        .iter()
        .any(|symbol| memchr::memmem::find(&start, format!("\0{symbol}").as_bytes()).is_some())
}
