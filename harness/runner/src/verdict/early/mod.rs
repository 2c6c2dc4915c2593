//! `--stop-on-violation`: a verdict while the run goes on.
//!
//! ```text
//! clients ─▶ recorder ─▶ what changed since ─▶ the judges of the end ─▶ the conductor ends the load
//! ```
//!
//! A thread of its own judges what was recorded so far, over and over, each time only what is new. It does so at a low priority, and
//! rests in proportion to the time that it took: the nodes need the processors. What it finds only ends the load; the run is judged
//! as a whole all the same. Which claims can be judged so early is told by [`claims`].

mod claims;
mod ops;
mod registers;

use std::fmt;
use std::future;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use splitbrain_reports::results::{Claim, ClaimVerdict};
use tokio::sync::watch;

use crate::config::test_file::Test;
use crate::config::unpromised_by;
use crate::failure::Result;
use crate::history::Pen;
use crate::history::seconds_between;
use crate::output;
use ops::Recorded;
use registers::Registers;

/// How long the thread rests at least: what breaks a claim is to be found within a second.
const REST_MIN: Duration = Duration::from_millis(200);
/// It rests so many times as long as it was at work: so it takes a fifth of one processor at most, however long the run.
const REST_FACTOR: u32 = 4;
/// How much the thread gives way to others, as `nice` counts.
const NICENESS: i32 = 5;

/// A claim that was seen broken while the run went on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Broken {
    /// Which, in a clause: `log is not linearizable`.
    what: String,
    /// When that was found.
    at_ns: u64,
}

/// Judges a run that goes on, if it is to end with its first violation.
#[derive(Debug)]
pub(crate) struct Early {
    found: watch::Receiver<Option<Broken>>,
    /// Dropped to end the thread.
    stop: Option<Sender<()>>,
}

impl Early {
    /// Begins, if `test` asks for it. To be called before the first op is recorded.
    ///
    /// # Errors
    /// [`Failure::Usage`](crate::failure::Failure::Usage) if a claim is no known model;
    /// [`Failure::Host`](crate::failure::Failure::Host) if there can be no other thread.
    pub(crate) fn start(test: &Test, pen: Pen) -> Result<Self> {
        let (finder, found) = watch::channel(None);
        let mut early = Self { found, stop: None };
        if !test.stop_on_violation {
            return Ok(early);
        }
        if unpromised_by(test)?.is_some() {
            output::note(&format!(
                "note: --stop-on-violation has no effect: more nodes will be Byzantine than {} tolerates, \
                 so no claim can be violated",
                test.system
            ));
            return Ok(early);
        }
        let Some(mut look) = look(test, pen.clone())? else {
            output::note(&format!(
                "note: --stop-on-violation has no effect: the claims of the workload {} can be checked only \
                 after the run",
                test.workload
            ));
            return Ok(early);
        };
        let (stop, stopped) = mpsc::channel();
        pen.listen(true);
        let thread = thread::Builder::new().name("early-verdict".to_owned());
        let watching = thread.spawn(move || {
            let broken = judge(&mut *look, &stopped);
            let broken = broken.map(|what| Broken {
                what,
                at_ns: pen.clock().now_ns(),
            });
            pen.listen(false);
            finder.send_replace(broken);
        });
        watching.map_err(|error| crate::failure::host("starting the checker", &error))?;
        early.stop = Some(stop);
        Ok(early)
    }

    /// Waits until a claim is broken: for ever, if none is.
    pub(crate) async fn violation(&self) {
        let mut found = self.found.clone();
        if found.wait_for(Option::is_some).await.is_err() {
            future::pending::<()>().await;
        }
    }

    /// Stops judging, since the load is over. Returns what ended it, if that was a violation.
    pub(crate) fn end(&mut self) -> Option<Broken> {
        self.stop = None;
        self.found.borrow().clone()
    }
}

/// Tells the first claim that is broken by what was recorded, each time that it is asked.
type Look = Box<dyn FnMut() -> Option<String> + Send>;

/// What looks at a run of `test`; `None` if none of its claims can be judged early.
fn look(test: &Test, pen: Pen) -> Result<Option<Look>> {
    Ok(match test.ops() {
        None => {
            let mut registers = Registers::new(test)?;
            Some(Box::new(move || registers.broken(&pen)) as Look)
        }
        Some(ops) => {
            let recorded = Recorded::new(test, ops);
            recorded.map(|mut recorded| Box::new(move || recorded.broken(&pen)) as Look)
        }
    })
}

/// Looks again and again, until something is found or nobody wants to know.
fn judge(look: &mut dyn FnMut() -> Option<String>, stopped: &Receiver<()>) -> Option<String> {
    // If either fails, this thread only takes more processor time.
    let _ = rustix::process::nice(NICENESS);
    let alone = rayon::ThreadPoolBuilder::new()
        .num_threads(1)
        .use_current_thread();
    let _alone = alone.build();
    let mut rest = REST_MIN;
    while stopped.recv_timeout(rest) == Err(RecvTimeoutError::Timeout) {
        let before = processor_time();
        if let Some(found) = look() {
            return Some(found);
        }
        rest = REST_MIN.max(processor_time().saturating_sub(before) * REST_FACTOR);
    }
    None
}

/// How long this thread has been at work.
fn processor_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
}

impl Broken {
    /// When and why the load ended, which had begun at `load_start_ns`.
    pub(crate) fn told(&self, load_start_ns: u64) -> String {
        format!(
            "--stop-on-violation stopped the load after {:.1} s, because {self}",
            seconds_between(load_start_ns, self.at_ns)
        )
    }

    /// That all claims were found to hold in the end, if so.
    pub(crate) fn unconfirmed_by(&self, claims: &[Claim]) -> Option<String> {
        let is_contradicted = claims.iter().all(|claim| claim.verdict == ClaimVerdict::Valid);
        is_contradicted.then(|| {
            format!(
                "--stop-on-violation stopped the load because {self}, but the check of the whole run does \
                 not confirm that; this is a bug in Splitbrain: please report it with the run directory"
            )
        })
    }

    /// That nobody could tell in the end, if so: the time for it was up.
    pub(crate) fn undecided_by(&self, claims: &[Claim]) -> Option<String> {
        let has = |verdict| claims.iter().any(|claim| claim.verdict == verdict);
        let is_undecided = has(ClaimVerdict::Unknown) && !has(ClaimVerdict::Invalid);
        is_undecided.then(|| {
            format!(
                "--stop-on-violation stopped the load because {self}, but the check of the whole run timed \
                 out; raise --check-time-limit"
            )
        })
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::invariants::NUMBERING;

    #[test]
    fn what_the_judgement_of_the_whole_run_does_not_confirm_is_told() {
        let broken = Broken {
            what: "log is not linearizable".to_owned(),
            at_ns: 3_000_000_000,
        };
        assert_eq!(
            broken.told(500_000_000),
            "--stop-on-violation stopped the load after 2.5 s, because log is not linearizable"
        );
        let mut claim = NUMBERING.broken("raft", String::new(), Vec::new());
        assert_eq!(broken.unconfirmed_by(std::slice::from_ref(&claim)), None);
        assert_eq!(broken.undecided_by(std::slice::from_ref(&claim)), None);
        claim.verdict = ClaimVerdict::Unknown;
        assert_eq!(broken.unconfirmed_by(std::slice::from_ref(&claim)), None);
        let told = broken.undecided_by(std::slice::from_ref(&claim)).unwrap();
        assert!(told.contains("--check-time-limit"), "{told}");
        claim.verdict = ClaimVerdict::Valid;
        let told = broken.unconfirmed_by(&[claim]).unwrap();
        assert!(told.contains("this is a bug in Splitbrain"), "{told}");
    }
}
