//! Control commands that skew the node's clock, as oscillator drift, an operator or a time server would, and that
//! enable Byzantine mode, as on a compromised node.
//!
//! The node listens on a Unix socket, which network partitions do not affect. Each line is one command. The response is
//! a line with the clock's time in microseconds after the command:
//!
//! ```text
//! show            nothing changes
//! jump MICROS     the clock is set ahead, or back where negative
//! rate FACTOR     it runs at this rate from now on
//! ```
//!
//! The response to a `lie` command is the resulting mode and the number of forged messages: `lying 120`, `honest 120`.
//!
//! ```text
//! lie on          the node sends a different message to each peer
//! lie off         it sends its real messages
//! lie show        nothing changes
//! ```
//!
//! An invalid command has no effect, and its response begins with `error`.

use std::io;
use std::path::Path;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::sleep;

use crate::byzantine::ByzantineMode;
use crate::clock::ShellClock;

/// The delay after a failed accept, for example when no file descriptor is left.
const ACCEPT_RETRY: Duration = Duration::from_millis(50);

/// Listens at `path`, replacing any socket left by an earlier incarnation.
pub(crate) fn listen(path: &Path) -> io::Result<UnixListener> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    UnixListener::bind(path)
}

/// Executes commands until the task is dropped.
pub(crate) async fn accept_commands(listener: UnixListener, clock: ShellClock, byzantine: ByzantineMode) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(tokio::spawn(serve_commands(
                stream,
                clock.clone(),
                byzantine.clone(),
            ))),
            // The client notices the failure, because it gets no response.
            Err(_) => sleep(ACCEPT_RETRY).await,
        }
    }
}

async fn serve_commands(stream: UnixStream, clock: ShellClock, byzantine: ByzantineMode) {
    let (commands, mut responses) = stream.into_split();
    let mut lines = BufReader::new(commands).lines();
    while let Ok(Some(command)) = lines.next_line().await {
        let done = match command.strip_prefix("lie ") {
            Some(command) => set_byzantine(command, &byzantine),
            None => execute(&command, &clock).map(|()| clock.now().0.to_string()),
        };
        let response = match done {
            Ok(output) => format!("{output}\n"),
            Err(problem) => format!("error: {problem}\n"),
        };
        if responses.write_all(response.as_bytes()).await.is_err() {
            return;
        }
    }
}

fn set_byzantine(command: &str, byzantine: &ByzantineMode) -> Result<String, String> {
    match command {
        "on" => byzantine.set(true),
        "off" => byzantine.set(false),
        "show" => {}
        _ => return Err(format!("`lie {command}` is not a command")),
    }
    tracing::info!(order = command, "received a Byzantine mode command");
    Ok(byzantine.status())
}

fn execute(command: &str, clock: &ShellClock) -> Result<(), String> {
    match command.split_once(' ').unwrap_or((command, "")) {
        ("show", "") => {}
        ("jump", micros) => {
            let micros = micros
                .parse()
                .map_err(|_| format!("`{micros}` is not a number of microseconds"))?;
            clock.jump(micros);
            tracing::info!(micros, "the clock was set");
        }
        ("rate", rate) => {
            let parsed = rate.parse()?;
            clock.set_rate(parsed);
            tracing::info!(rate, "the clock rate was set");
        }
        _ => return Err(format!("`{command}` is not a command")),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use splitbrain_consensus::Time;

    use super::*;
    use crate::clock::ClockRate;

    async fn send_command(stream: &mut BufReader<UnixStream>, command: &str) -> String {
        stream.get_mut().write_all(command.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_line(&mut response).await.unwrap();
        response.trim_end().to_owned()
    }

    #[tokio::test]
    async fn commands_adjust_the_clock_and_return_its_time() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("clock");
        let clock = ShellClock::start(ClockRate::default());
        drop(listen(&path).unwrap());
        // Replaces the socket left by the earlier incarnation.
        let byzantine = ByzantineMode::default();
        let commands = tokio::spawn(accept_commands(listen(&path).unwrap(), clock.clone(), byzantine));
        let mut stream = BufReader::new(UnixStream::connect(&path).await.unwrap());
        let hour: u64 = 3_600_000_000;
        let shown: u64 = send_command(&mut stream, &format!("jump {hour}\n"))
            .await
            .parse()
            .unwrap();
        assert!(shown >= hour && clock.now() >= Time(hour));
        let again: u64 = send_command(&mut stream, "jump -1800000000\n")
            .await
            .parse()
            .unwrap();
        assert!(again >= shown, "it never runs backward");
        assert_eq!(
            send_command(&mut stream, "show\n").await,
            again.to_string(),
            "it stands still"
        );
        for wrong in ["jump\n", "jump x\n", "rate 0\n", "show me\n", "\n"] {
            assert!(
                send_command(&mut stream, wrong).await.starts_with("error: "),
                "{wrong:?}"
            );
        }
        let output = [("on", "lying 0"), ("show", "lying 0"), ("off", "honest 0")];
        for (command, response) in output {
            assert_eq!(
                send_command(&mut stream, &format!("lie {command}\n")).await,
                response
            );
        }
        assert!(
            send_command(&mut stream, "lie better\n")
                .await
                .starts_with("error: ")
        );
        commands.abort();
    }
}
