//! Reads the history of a run back and checks its claims: as a whole, in parts if it is long, or not at all if memory is short.

use std::time::{Duration, Instant};

use splitbrain_checker::history::{History, Op, Problem, ReadError, VersionScope};
use splitbrain_checker::lost_writes::{Lost, lost};
use splitbrain_checker::versions::Ordered;
use splitbrain_reports::results::OpCounts;

use super::record::Recorded;
use crate::check::anomaly_names::claims_the_newest;
use crate::check::availability::Served;
use crate::check::claims::{Checked, check_claims};
use crate::check::long::Long;
use crate::check::memory;
use crate::check::{JudgeOptions, RunHistory, results};
use crate::config::test_file::Test;
use crate::failure::Result;
use crate::history::seconds_between;
use crate::report::write::count_ops;
use crate::store::RunDirectory;
use crate::verdict::evidence;

/// What the history of a run shows.
pub(super) struct Examined {
    /// The history, or a sample of it.
    pub(super) run: RunHistory<'static>,
    pub(super) checked: Checked,
    pub(super) check_time: Duration,
    pub(super) load_seconds: f64,
    /// When the load ended, unless the run failed before that.
    pub(super) load_end_ns: Option<u64>,
    pub(super) counts: OpCounts,
    pub(super) served: Served,
    /// See [`evidence::count_quiet_ops`].
    pub(super) quiet_ops: [u64; 2],
    /// Acknowledged writes of registers that were lost, if they were counted.
    lost: Option<Lost>,
    /// Why not all of the history was checked.
    pub(super) shortage: Option<String>,
}

/// Examines the history. What goes wrong is added to `troubles`.
pub(super) fn examine(
    test: &Test,
    folder: &RunDirectory,
    recorded: &Recorded,
    troubles: &mut Vec<String>,
) -> Examined {
    let (after, tally, faults, file) = (
        &recorded.after,
        recorded.tally,
        recorded.log.faults(),
        folder.history(),
    );
    let load_seconds = after
        .load_start_ns
        .map_or(0.0, |start| seconds_between(start, after.load_end_ns));
    let (mut counts, mut quiet_ops) = (OpCounts::default(), [0; 2]);
    let mut served = Served::default();
    (served.unsent, served.has_standbys) = (after.unsent as usize, after.has_standbys);
    let mut count = |history: &History| {
        served.count(history, after.load_end_ns, &faults);
        count_ops(&mut counts, history, load_seconds, after.load_end_ns);
        let [before, later] = evidence::count_quiet_ops(history, &faults);
        quiet_ops = [quiet_ops[0] + before, quiet_ops[1] + later];
    };
    let empty = || {
        RunHistory::of_registers(History {
            nodes: test.all_nodes(),
            read_modes: test.read_mode_names(),
            ..History::default()
        })
    };
    let (mut lost, mut shortage, mut started) = (None, None, Instant::now());
    let load_end_ns = Some(after.load_end_ns).filter(|ns| *ns > 0);
    let limits =
        || JudgeOptions::of_run(test.check_time_limit).with_load_end(load_end_ns, after.final_state_ns);
    let (run, checked) = if let Some(long) = Long::for_run(test, &file, tally.invoked) {
        let outcome = long.check(&limits(), after.load_end_ns, &mut |part| {
            count(part);
            if test.ops().is_none() {
                let all: &mut Lost = lost.get_or_insert_default();
                let more = lost_writes(test, part).unwrap_or_default();
                (all.lost, all.first_ns) = (
                    all.lost + more.lost,
                    all.first_ns.into_iter().chain(more.first_ns).min(),
                );
            }
        });
        match outcome {
            Ok(outcome) => {
                shortage = match outcome.is_out_of_memory() {
                    true => Some(out_of_memory(folder)),
                    false => outcome.gap,
                };
                (outcome.run, Ok(outcome.checked))
            }
            Err(failure) => (empty(), Err(failure)),
        }
    } else {
        // An empty file of JSON lines is not a history.
        let run = match (tally.invoked > 0).then(|| RunHistory::read(test, &file)) {
            Some(Ok(run)) => run,
            Some(Err(error)) => {
                shortage = too_long(&error, folder);
                troubles.extend(
                    shortage
                        .is_none()
                        .then(|| format!("the history cannot be read back: {error}")),
                );
                empty()
            }
            None => empty(),
        };
        count(&run.history);
        started = Instant::now();
        let checked = match run.history.ops.is_empty() {
            true => Ok(Checked::empty(test)),
            false => check_claims(test, &run, &limits()),
        };
        (run, checked)
    };
    let mut checked = checked.unwrap_or_else(|failure| {
        troubles.push(format!("the history cannot be checked: {failure}"));
        Checked::empty(test)
    });
    for (mode, claim) in (0..test.read_modes.len()).zip(&mut checked.claims) {
        claim.read_latency_ms = results::latency_ms(after.latencies.reads(mode));
        if shortage.is_some() && run.history.ops.is_empty() {
            memory::SHORTAGE.clone_into(&mut claim.reason);
        }
    }
    if shortage.is_some() {
        counts = OpCounts {
            total: tally.invoked,
            ok: tally.ok,
            fail: tally.fail,
            info: tally.info + tally.open(),
            ..counts
        };
    }
    Examined {
        run,
        checked,
        check_time: started.elapsed(),
        load_seconds,
        load_end_ns,
        counts,
        served,
        quiet_ops,
        lost,
        shortage,
    }
}

/// The reason for the verdict, if `error` says that the history is too long to be read.
fn too_long(error: &ReadError, folder: &RunDirectory) -> Option<String> {
    if matches!(error.problem, Problem::FileTooLong) {
        return Some(format!(
            "the history is larger than the 2 GiB that can be checked; the history is kept in {}. Lower --time-limit or --rate",
            folder.history().display()
        ));
    }
    memory::is_shortage(error).then(|| out_of_memory(folder))
}

fn out_of_memory(folder: &RunDirectory) -> String {
    format!(
        "there is not enough memory to check the claims; the history is kept in {}. Run `splitbrain check` on the run directory with more memory, or lower --time-limit or --rate",
        folder.history().display()
    )
}

fn lost_writes(test: &Test, history: &History) -> Result<Lost> {
    let Ordered {
        history, versions, ..
    } = Ordered::new(history, test.versions()?, test.has_exact_versions());
    let is_witness = |op: &Op| claims_the_newest(&test.read_modes, op);
    Ok(lost(&history, versions.unwrap_or(VersionScope::None), is_witness))
}

impl Examined {
    /// Whether the run had clients, and their whole history was read.
    pub(super) fn covers_clients(&self, test: &Test) -> bool {
        !test.is_driverless() && self.shortage.is_none()
    }

    /// The acknowledged writes of registers that were lost.
    pub(super) fn lost_writes(&self, test: &Test) -> Result<Lost> {
        self.lost
            .clone()
            .map_or_else(|| lost_writes(test, &self.run.history), Ok)
    }
}
