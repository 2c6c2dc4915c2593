//! The readiness checks of a supervised process. None blocks for long, so that the supervisor still notices a crash.

use std::fs::File;
use std::io::{self, Read, Seek as _, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use splitbrain_clock::real;
use splitbrain_drivers::tls;
use splitbrain_systems::{NodePlan, Task};

const CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// The [`Timing`] of a command that is no health check.
const COMMAND_INTERVAL: Duration = Duration::from_millis(500);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(15);
/// Files give a huge number of retries to mean no limit.
const RETRIES_AWAITED_MAX: u32 = 30;

/// Makes the command that runs these words on the node, in the environment of a task.
pub(super) type CommandOf<'a> = &'a dyn Fn(&Task, &[String]) -> io::Result<std::process::Command>;

/// The first readiness check of a process that does not succeed yet. Without `output`, the log is not checked.
pub(super) fn failing_check(
    plan: &NodePlan,
    task: &Task,
    output: Option<&mut Output>,
    probe: &mut Probe,
    command_of: CommandOf<'_>,
) -> io::Result<Option<String>> {
    let ready = &task.ready;
    if let Some(port) = ready.port {
        let connect = |ip| TcpStream::connect_timeout(&SocketAddr::new(ip, port), real(CHECK_TIMEOUT));
        let Ok(stream) = connect(plan.ip).or_else(|_| connect(IpAddr::V4(Ipv4Addr::LOCALHOST))) else {
            return Ok(Some(format!("nothing listens on port {port}")));
        };
        if let Some(path) = &ready.get {
            match http_status(stream, path) {
                Ok(status) if status.starts_with('2') => {}
                Ok(status) => return Ok(Some(format!("GET {path} returns {status}"))),
                Err(error) => return Ok(Some(format!("GET {path} fails: {error}"))),
            }
        }
    }
    if let Some((text, output)) = ready.log.as_ref().zip(output)
        && !output.contains(text)
    {
        return Ok(Some(format!("its output does not contain `{text}`")));
    }
    let is_ready = ready.command.is_empty() || probe.has_succeeded(task, command_of)?;
    Ok((!is_ready).then(|| format!("`{}` does not succeed", ready.command.join(" "))))
}

pub(crate) fn cannot_start(program: &str, error: &io::Error) -> io::Error {
    io::Error::other(format!(
        "cannot start `{program}`: {error}; install it, or correct the command in the system file"
    ))
}

/// `target` is a path, or one after `https://` and any host name.
fn http_status(stream: TcpStream, target: &str) -> io::Result<String> {
    stream.set_read_timeout(Some(real(CHECK_TIMEOUT)))?;
    let addr = stream.peer_addr()?;
    match target.strip_prefix("https://") {
        Some(rest) => get(
            tls::unverified(stream)?,
            addr,
            rest.find('/').map_or("/", |at| &rest[at..]),
        ),
        None => get(stream, addr, target),
    }
}

fn get(mut stream: impl Read + Write, addr: SocketAddr, path: &str) -> io::Result<String> {
    let request = format!("GET {path} HTTP/1.1\r\nHost: {addr}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut line = *b"HTTP/1.1 200";
    stream.read_exact(&mut line)?;
    Ok(String::from_utf8_lossy(&line[9..]).into_owned())
}

/// When a readiness command runs.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Timing {
    /// The time before the first run, and between those within the start period.
    pub(super) delay: Duration,
    /// The time from the end of one later run to the next.
    pub(super) interval: Duration,
    /// When a run is killed, and fails.
    pub(super) timeout: Duration,
    /// How long failures do not count.
    pub(super) start_period: Duration,
    /// How many failures make the process unhealthy, if that ends the start of the cluster.
    pub(super) retries: Option<u32>,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            delay: Duration::ZERO,
            interval: COMMAND_INTERVAL,
            timeout: COMMAND_TIMEOUT,
            start_period: Duration::ZERO,
            retries: None,
        }
    }
}

impl Timing {
    /// How much the start timeout is extended for it.
    pub(super) fn allowance(&self) -> Duration {
        match self.delay.is_zero() {
            true => Duration::ZERO,
            false => {
                self.start_period
                    + self.delay.max(self.interval) * self.retries.unwrap_or(1).min(RETRIES_AWAITED_MAX)
            }
        }
    }
}

/// The runs of a readiness command since the start of its process.
pub(super) struct Probe {
    timing: Timing,
    began: Instant,
    /// The current run, if any. `due` is its timeout, or else the time of the next.
    child: Option<Child>,
    due: Instant,
    failures: u32,
}

impl Probe {
    pub(super) fn new(timing: Timing) -> Self {
        let began = Instant::now();
        Self {
            timing,
            began,
            child: None,
            due: began + timing.delay,
            failures: 0,
        }
    }

    /// The number of failures, if it is as high as the timing allows.
    pub(super) fn unhealthy_after(&self) -> Option<u32> {
        self.timing.retries.filter(|retries| self.failures >= *retries)
    }

    fn has_succeeded(&mut self, task: &Task, command_of: CommandOf<'_>) -> io::Result<bool> {
        let now = Instant::now();
        match self.child.as_mut().map(Child::try_wait).transpose()? {
            Some(Some(status)) if status.success() => return Ok(true),
            Some(Some(_)) => {
                let period_end = self.began + self.timing.start_period;
                self.failures += u32::from(self.due - real(self.timing.timeout) >= period_end);
                let pause = if now < period_end {
                    self.timing.delay
                } else {
                    self.timing.interval
                };
                (self.child, self.due) = (None, now + pause);
            }
            _ if now < self.due => {}
            Some(None) => self.child.iter_mut().try_for_each(Child::kill)?,
            None => {
                let mut command = command_of(task, &task.ready.command)?;
                let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
                self.child = Some(child.map_err(|error| cannot_start(&task.ready.command[0], &error))?);
                self.due = now + real(self.timing.timeout);
            }
        }
        Ok(false)
    }
}

/// The node's log files, from some point on.
pub(super) struct Output {
    /// Each file, and the end of what was read from it.
    files: Vec<(File, Vec<u8>)>,
    has_matched: bool,
}

impl Output {
    pub(super) fn open() -> Self {
        let open = |fd: u8| {
            let file = File::open(PathBuf::from(format!("/proc/self/fd/{fd}"))).ok()?;
            Some((file, Vec::new()))
        };
        Self {
            files: [1, 2].into_iter().filter_map(open).collect(),
            has_matched: false,
        }
    }

    /// Ignores what was written until now.
    pub(super) fn skip(&mut self) {
        for (file, tail) in &mut self.files {
            let _ = file.seek(io::SeekFrom::End(0));
            tail.clear();
        }
        self.has_matched = false;
    }

    fn contains(&mut self, text: &str) -> bool {
        for (file, tail) in &mut self.files {
            let _ = file.read_to_end(tail);
            self.has_matched |= String::from_utf8_lossy(tail).contains(text);
            tail.drain(..tail.len().saturating_sub(text.len()));
        }
        self.has_matched
    }
}
