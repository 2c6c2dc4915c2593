//! The server that a scenario's nodes run. It responds to pings. On request, it connects to another node,
//! allocates memory, ignores a signal, forges responses or exits.

use std::fs::{self, File, OpenOptions};
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{self, SigHandler, Signal};

use crate::Outcome;

/// The minimum number of threads of a node.
pub(crate) const THREADS: usize = 4;
pub(crate) const PORT: u16 = 7000;
/// The connection timeout. Connecting takes well under a millisecond unless the link is blocked, and the
/// first SYN retransmission takes a second.
pub(crate) const TIMEOUT: Duration = Duration::from_millis(250);

/// Whether the node is in Byzantine mode, and how many responses it has forged.
static IS_BYZANTINE: AtomicBool = AtomicBool::new(false);
static FORGED: AtomicU64 = AtomicU64::new(0);

pub(crate) fn serve(address: &str, clock: &str, data: Option<&str>) -> Outcome {
    let log = data.map(|data| Log::open(Path::new(data)).unwrap_or_else(|error| exit_on_log_error(&error)));
    let log = Arc::new(Mutex::new(log));
    let listener = TcpListener::bind((address.parse::<Ipv4Addr>()?, PORT))?;
    let _ = fs::remove_file(clock);
    let control = UnixListener::bind(clock)?;
    spawn_and_wait(move || serve_control_socket(&control));
    println!("listening");
    for _ in 1..THREADS {
        // Idle threads, which a pause must also stop.
        spawn_and_wait(|| {
            loop {
                thread::park();
            }
        });
    }
    for stream in listener.incoming() {
        let stream = stream?;
        let log = Arc::clone(&log);
        spawn_and_wait(move || {
            // A disconnected client must not affect the others.
            let _ = respond(&stream, &log);
        });
    }
    Ok(())
}

/// Starts a thread, and waits until it runs. A thread that was still starting under a memory limit would
/// abort the process.
fn spawn_and_wait(work: impl FnOnce() + Send + 'static) {
    let (begun, has_begun) = mpsc::channel();
    thread::spawn(move || {
        let _ = begun.send(());
        work();
    });
    let _ = has_begun.recv();
}

/// A clock that accepts the same commands as those of the bundled nodes.
struct Clock {
    since: Instant,
    micros: i64,
    rate: f64,
    floor: i64,
}

impl Clock {
    fn micros(&self, now: Instant) -> i64 {
        let passed = now.saturating_duration_since(self.since).as_micros();
        self.micros + (passed as f64 * self.rate) as i64
    }

    fn shown(&self, now: Instant) -> i64 {
        self.micros(now).max(self.floor)
    }

    fn execute(&mut self, command: &str) -> Option<()> {
        // Read the time only once, because any time between two readings would be lost.
        let now = Instant::now();
        (self.micros, self.floor, self.since) = (self.micros(now), self.shown(now), now);
        match command.split_once(' ') {
            Some(("jump", micros)) => self.micros += micros.parse::<i64>().ok()?,
            Some(("rate", rate)) => self.rate = rate.parse().ok()?,
            _ => {}
        }
        Some(())
    }
}

fn serve_control_socket(listener: &UnixListener) {
    let mut clock = Clock {
        since: Instant::now(),
        micros: 0,
        rate: 1.0,
        floor: 0,
    };
    for stream in listener.incoming().filter_map(Result::ok) {
        let mut command = String::new();
        if BufReader::new(&stream).read_line(&mut command).is_ok() {
            let response = match command.trim_end().strip_prefix("lie ") {
                Some(command) => set_byzantine_mode(command),
                None => {
                    clock.execute(command.trim_end());
                    clock.shown(Instant::now()).to_string()
                }
            };
            // The sender may have disconnected without waiting for the response.
            let _ = (&stream).write_all(format!("{response}\n").as_bytes());
        }
    }
}

/// Sets or queries Byzantine mode, with the protocol of the bundled nodes.
fn set_byzantine_mode(command: &str) -> String {
    match command {
        "on" => IS_BYZANTINE.store(true, Ordering::Relaxed),
        "off" => IS_BYZANTINE.store(false, Ordering::Relaxed),
        _ => {}
    }
    let mode = match IS_BYZANTINE.load(Ordering::Relaxed) {
        true => "lying",
        false => "honest",
    };
    format!("{mode} {}", FORGED.load(Ordering::Relaxed))
}

fn respond(mut stream: &TcpStream, log: &Mutex<Option<Log>>) -> std::io::Result<()> {
    let mut taken: Vec<u8> = Vec::new();
    for line in BufReader::new(stream).lines() {
        let line = line?;
        let reply = match line.split_once(' ') {
            Some(("reach", address)) => match address.parse() {
                Ok(address) => send_request(address, "ping").map_or("no".to_owned(), |_| "yes".to_owned()),
                Err(_) => "malformed".to_owned(),
            },
            Some(("log", request)) => match log.lock().ok().as_deref_mut() {
                Some(Some(log)) => log
                    .respond(request)
                    .unwrap_or_else(|error| exit_on_log_error(&error)),
                _ => "no log".to_owned(),
            },
            Some(("ignore", signal)) => {
                ignore(signal);
                "ignored".to_owned()
            }
            Some(("take", bytes)) => {
                taken.resize(taken.len() + bytes.parse::<usize>().unwrap_or(0), 0);
                format!("{} bytes", taken.len())
            }
            Some(("print", text)) => {
                println!("{text}");
                "printed".to_owned()
            }
            Some(("die", code)) => {
                eprintln!("told to die with {code}");
                std::process::exit(code.parse().unwrap_or(1));
            }
            _ if IS_BYZANTINE.load(Ordering::Relaxed) => {
                FORGED.fetch_add(1, Ordering::Relaxed);
                "nobody is here".to_owned()
            }
            _ => format!("pong {}", std::process::id()),
        };
        stream.write_all(format!("{reply}\n").as_bytes())?;
    }
    Ok(())
}

/// The node's log, which repeats a single byte so that corruption is detectable.
struct Log {
    file: File,
}

const LETTER: u8 = b'L';
/// The initial length of the log, in bytes.
pub(crate) const LOG_BYTES: usize = 4000;

impl Log {
    fn open(data: &Path) -> std::io::Result<Self> {
        let path = data.join("log");
        match fs::read(&path) {
            // A torn write may have corrupted the last byte.
            Ok(found)
                if found
                    .split_last()
                    .is_some_and(|(_, all)| all.iter().all(|at| *at == LETTER)) => {}
            Ok(_) => return Err(std::io::Error::other("the log is corrupt")),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                fs::write(&path, [LETTER; LOG_BYTES])?;
                File::open(&path)?.sync_all()?;
                File::open(data)?.sync_all()?;
            }
            Err(error) => return Err(error),
        }
        let file = OpenOptions::new().append(true).open(path)?;
        Ok(Self { file })
    }

    fn respond(&mut self, request: &str) -> std::io::Result<String> {
        match request.split_once(' ') {
            Some(("append", letters)) => {
                let letters = letters.parse().map_err(std::io::Error::other)?;
                self.file.write_all(&vec![LETTER; letters])?;
            }
            _ if request == "sync" => self.file.sync_data()?,
            _ => {}
        }
        Ok(self.file.metadata()?.len().to_string())
    }
}

/// Logs the error and exits, as a node should when its disk fails.
fn exit_on_log_error(error: &std::io::Error) -> ! {
    eprintln!("stopped, since the log fails: {error}");
    std::process::exit(4)
}

/// Ignores a signal from now on.
fn ignore(signal: &str) {
    if let Ok(signal) = signal.parse::<Signal>() {
        // SAFETY: this installs no handler function, and replaces none.
        let _ = unsafe { signal::signal(signal, SigHandler::SigIgn) };
    }
}

/// Sends a request to the node at `address`, and returns its response, or `None` on a timeout or an error.
pub(crate) fn send_request(address: Ipv4Addr, request: &str) -> Option<String> {
    let mut stream = TcpStream::connect_timeout(&SocketAddr::from((address, PORT)), TIMEOUT).ok()?;
    // A `reach` request can take a whole connection timeout at the node.
    stream.set_read_timeout(Some(2 * TIMEOUT)).ok()?;
    stream.write_all(format!("{request}\n").as_bytes()).ok()?;
    let mut reply = String::new();
    BufReader::new(stream).read_line(&mut reply).ok()?;
    reply.ends_with('\n').then(|| reply.trim_end().to_owned())
}
