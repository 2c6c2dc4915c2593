//! Writes results to stdout, and progress to stderr. No other module does.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use crate::exit::Exit;
use crate::output::{self, Console, Live, LiveLine};

const TICK: Duration = Duration::from_millis(200);

/// Writes text to stdout, with control characters escaped, and without colors if they are disabled.
///
/// A broken pipe, as after `head`, is ignored. Any other error ends the program, because its result would otherwise be lost
/// silently.
pub(crate) fn print(text: &str) {
    let text = output::for_terminal(text);
    let mut out = anstream::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            output::note(&format!("error: the result cannot be written: {error}"));
            std::process::exit(Exit::Host.code().into());
        }
        _ => {}
    }
}

/// The console on standard error.
pub(crate) struct Stderr;

impl Console for Stderr {
    fn note(&self, text: &str) {
        let _ = writeln!(anstream::stderr().lock(), "{}", output::for_stderr(text));
    }

    fn live_line(&self, kind: Live) -> Option<Box<dyn LiveLine>> {
        if !io::stderr().is_terminal() {
            return None;
        }
        let (template, total) = match kind {
            Live::Run | Live::Spinner => ("{spinner} {wide_msg}", 0),
            Live::Units(total) => ("{bar:30} {pos}/{len} {wide_msg}", total),
            Live::Seeds(total) => ("{bar:24} {pos}/{len} seeds, {msg}, {eta} left", total),
        };
        let style = ProgressStyle::with_template(template).expect("the templates are valid");
        let bar = ProgressBar::new(total).with_style(style);
        if matches!(kind, Live::Spinner | Live::Units(_)) {
            bar.enable_steady_tick(TICK);
        }
        Some(Box::new(Bar(bar)))
    }
}

struct Bar(ProgressBar);

impl LiveLine for Bar {
    fn set_text(&self, text: String) {
        self.0.set_message(text);
        self.0.tick();
    }

    fn set_done(&self, count: u64) {
        self.0.set_position(count);
    }

    fn suspend(&self, print: &dyn Fn()) {
        self.0.suspend(print);
    }

    fn finish(&self) {
        self.0.finish_and_clear();
    }
}
