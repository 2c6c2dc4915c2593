//! `--stop-on-violation`: checks the claims while the run goes on.
//!
//! A thread checks what has been recorded, again and again. It has a low priority and pauses in proportion to the time that it took,
//! because the nodes need the processors. A violation only ends the load: the whole history is checked afterwards all the same. Only
//! claims that a later operation cannot repair are checked early.

use std::borrow::Cow;
use std::future;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use splitbrain_checker::codec::Format;
use splitbrain_checker::ongoing::Ongoing;
use splitbrain_clock::real;
use splitbrain_reports::results::JOINT;
use tokio::sync::watch;

use crate::check::RunHistory;
use crate::check::claim_checker::{ClaimChecker, Context};
use crate::check::claims::{context, groups};
use crate::check::run_options;
use crate::config::plan::Plan;
use crate::config::unpromised_by;
use crate::failure::Result;
use crate::history::Buffer;
use crate::history::Pen;
use crate::output;
use crate::recording::EarlyStop;
use crate::units::Span;

/// How long the thread rests at least: what breaks a claim is to be found within a second.
const REST_MIN: Duration = Duration::from_millis(200);
/// It rests so many times as long as it was at work: so it takes a fifth of one processor at most, however long the run.
const REST_FACTOR: u32 = 4;
/// It takes much less as long as that delays no result beyond a second, because a hunt has many runs per processor.
const USUAL_REST_FACTOR: u32 = 200;
const USUAL_REST_MAX: Duration = Duration::from_millis(800);
/// How much the thread gives way to others, as `nice` counts.
const NICENESS: i32 = 5;
/// The limits of one check. What is undecided within them is left to the end of the run.
const TIME_LIMIT: Span = Span(Duration::from_secs(1));
const MEMORY_LIMIT_BYTES: usize = 256 << 20;
/// The name of the history in error messages.
const NAME: &str = "the history so far";

/// Judges a run that goes on, if it is to end with its first violation.
#[derive(Debug)]
pub(crate) struct Early {
    found: watch::Receiver<Option<EarlyStop>>,
    /// Dropped to end the thread.
    stop: Option<Sender<()>>,
}

impl Early {
    /// Begins, if `plan` asks for it. To be called before the first op is recorded.
    ///
    /// # Errors
    /// [`Failure::Usage`](crate::failure::Failure::Usage) if a claim is no known model;
    /// [`Failure::Host`](crate::failure::Failure::Host) if there can be no other thread.
    pub(crate) fn start(plan: &Plan, pen: Pen) -> Result<Self> {
        let (finder, found) = watch::channel(None);
        let mut early = Self { found, stop: None };
        // Such a workload is never checked early, so its final operations are the only reader of the copy.
        if plan
            .workload_program()
            .is_some_and(|program| program.has_eventually)
        {
            pen.copy_to(Some(Buffer::new(&plan.header())));
        }
        if !plan.stops_on_violation() && !plan.stops_when_decided {
            return Ok(early);
        }
        if unpromised_by(plan)?.is_some() {
            output::note(&format!(
                "note: --stop-on-violation has no effect: more nodes will be Byzantine than {} tolerates, \
                 so no claim can be violated",
                plan.system
            ));
            return Ok(early);
        }
        if !plan
            .read_modes
            .iter()
            .any(|mode| plan.is_prefix_closed(&mode.claim))
        {
            output::note(&format!(
                "note: --stop-on-violation has no effect: the claims of the workload {} can be checked only \
                 after the run",
                plan.load.workload
            ));
            return Ok(early);
        }
        let (stop, stopped) = mpsc::channel();
        let mut prefix = Prefix::new(plan);
        pen.copy_to(Some(Buffer::new(&plan.header())));
        let thread = thread::Builder::new().name("early-verdict".to_owned());
        let watching = thread.spawn(move || {
            let broken = repeat(&mut || prefix.violation(&pen), &stopped);
            let broken = broken.map(|what| EarlyStop {
                what,
                at_ns: pen.clock().now_ns(),
            });
            pen.copy_to(None);
            finder.send_replace(broken);
        });
        watching.map_err(|error| crate::failure::host("starting the checker", &error))?;
        early.stop = Some(stop);
        Ok(early)
    }

    /// Whether a violation ends the load.
    pub(crate) fn is_active(&self) -> bool {
        self.stop.is_some()
    }

    /// Waits until a claim is broken: for ever, if none is.
    pub(crate) async fn violation(&self) {
        let mut found = self.found.clone();
        if found.wait_for(Option::is_some).await.is_err() {
            future::pending::<()>().await;
        }
    }

    /// Stops judging, since the load is over. Returns what ended it, if that was a violation.
    pub(crate) fn end(&mut self) -> Option<EarlyStop> {
        self.stop = None;
        self.found.borrow().clone()
    }
}

/// What has been recorded so far.
struct Prefix {
    plan: Plan,
    /// Of registers, only the keys that changed are checked again.
    registers: Ongoing,
    lines: Vec<u8>,
}

impl Prefix {
    fn new(plan: &Plan) -> Self {
        Self {
            plan: plan.clone(),
            registers: Ongoing::default(),
            lines: Vec::new(),
        }
    }

    /// The first claim that is violated by what was recorded since the last call, in a clause. Errors are left to the final check.
    fn violation(&mut self, pen: &Pen) -> Option<String> {
        let (events, lines) = pen.take_copied();
        if events.is_empty() && lines.is_empty() {
            return None;
        }
        events.iter().for_each(|event| self.registers.push(event));
        self.lines.extend(lines);
        let run = match self.plan.ops() {
            None => RunHistory::of_registers(self.registers.part()),
            Some(ops) => {
                let imported = ops
                    .model
                    .read(&mut &self.lines[..], Some(Format::ElleJson), NAME)
                    .ok()?;
                RunHistory::of_run(Cow::Owned(imported), &self.plan, ops, Path::new(NAME))
            }
        };
        let context = Context {
            is_complete: false,
            ..context(&self.plan).ok()?
        };
        first_violation(&self.plan, &*run.checker(context))
    }
}

fn first_violation(plan: &Plan, checker: &dyn ClaimChecker) -> Option<String> {
    let limits = || {
        let mut options = run_options(Span(real(TIME_LIMIT.0)));
        options.memory_limit = MEMORY_LIMIT_BYTES;
        options
    };
    for (claim, modes) in groups(checker, plan.read_modes.iter().map(|mode| mode.claim.as_str())) {
        if plan.is_prefix_closed(claim) && checker.is_violated(claim, &modes, &limits()) {
            let alone = modes
                .chunks(1)
                .find(|mode| checker.is_violated(claim, mode, &limits()));
            let names = alone
                .unwrap_or(&modes)
                .iter()
                .map(|mode| plan.read_modes[*mode].name.as_str());
            return Some(output::breaks(&names.collect::<Vec<_>>().join(JOINT), claim));
        }
    }
    let (claim, _) = checker
        .invariant_violations(&plan.system, false, &limits())
        .pop()?;
    Some(output::breaks(&claim.read_mode, &claim.claim))
}

/// Looks again and again, until something is found or nobody wants to know.
fn repeat(look: &mut dyn FnMut() -> Option<String>, stopped: &Receiver<()>) -> Option<String> {
    // If either fails, this thread only takes more processor time.
    let _ = rustix::process::nice(NICENESS);
    let alone = rayon::ThreadPoolBuilder::new()
        .num_threads(1)
        .use_current_thread();
    let _alone = alone.build();
    let mut rest = real(REST_MIN);
    while stopped.recv_timeout(rest) == Err(RecvTimeoutError::Timeout) {
        let before = processor_time();
        if let Some(found) = look() {
            return Some(found);
        }
        let work = real(processor_time().saturating_sub(before));
        rest = (work * USUAL_REST_FACTOR)
            .clamp(real(REST_MIN), real(USUAL_REST_MAX))
            .max(work * REST_FACTOR);
    }
    None
}

/// How long this thread has been at work.
fn processor_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
}

#[cfg(test)]
mod tests {
    use crate::config::registry::Registry;
    use splitbrain_checker::history::{Action, CompletionDetails, Key, Outcome, ProcessId, Value};

    use super::*;
    use crate::config::configure;
    use crate::config::options::Options;
    use crate::history::{Clock, Encoding, Event, Recorder, Response};
    use crate::workload::Request;
    use crate::workload::ops::Op;

    /// One mode reads a write in progress, and the other then reads the previous value.
    #[test]
    fn modes_that_violate_their_claim_only_together_are_found_together() {
        let options = Options::from_command("splitbrain run --read-mode log,lease").unwrap();
        let plan = configure(options, &Registry::default()).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        let recorder = Recorder::create(
            file.path(),
            &plan.header(),
            Encoding::Native(None),
            Clock::start(),
        )
        .unwrap();
        let (pen, mut prefix) = (recorder.pen(), Prefix::new(&plan));
        pen.copy_to(Some(Buffer::new(&plan.header())));
        let op = |action| Op::register(Request { key: Key(1), action });
        let (read, write) = (op(Action::Read), op(Action::Write { value: Value(7) }));
        let invocation = |process, op, read_mode| Event {
            process: ProcessId(process),
            op,
            node: 0,
            read_mode,
            response: None,
        };
        let read = |mode, seen| {
            let answer = CompletionDetails {
                observed: Some(seen),
                ..CompletionDetails::default()
            };
            let response = Response {
                outcome: Outcome::Ok,
                answer,
                value: Ok(().into()),
            };
            pen.record(&invocation(1, &read, mode)).unwrap();
            pen.record(&invocation(1, &read, mode).completed(&response))
                .unwrap();
        };
        pen.record(&invocation(0, &write, 0)).unwrap();
        read(0, Some(Value(7)));
        assert_eq!(prefix.violation(&pen), None);
        read(1, None);
        assert_eq!(prefix.violation(&pen).unwrap(), "log + lease is not linearizable");
        assert_eq!(prefix.violation(&pen), None);
        read(0, None);
        assert_eq!(prefix.violation(&pen).unwrap(), "log is not linearizable");
    }

    #[test]
    fn only_a_default_schedule_with_one_claim_is_decided_by_a_violation() {
        for (options, expected) in [
            ("--read-mode log --nemesis kill", true),
            ("--read-mode log,lease --nemesis kill", false),
            ("--read-mode log --nemesis kill --time-limit 5m", false),
            ("--read-mode log --nemesis kill --availability 0.5", false),
            ("--read-mode log --nemesis kill --workload set", false),
            ("--read-mode log --nemesis none", false),
        ] {
            let line = format!("splitbrain run {options}");
            let plan = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
            // A campaign starts its runs with this command, and needs all of their faults.
            assert_eq!(plan.stops_when_decided, expected, "{options}");
            assert!(!plan.command.contains("--stop-on-violation"), "{options}");
        }
    }
}
