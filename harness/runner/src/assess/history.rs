//! Reads the history of a run and checks its claims: as a whole, in parts if it is long, or not at all if memory is short.

use std::io::BufRead as _;
use std::time::{Duration, Instant};

use splitbrain_check::{CheckOptions, Operations, RunTimes};
use splitbrain_checker::history::{Problem, ReadError};
use splitbrain_checker::lost_writes::{FaultTimes, Restart};
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::results::{FaultRecord, OpCounts};

use super::rules::served::count_quiet_ops;
use super::survivors::Survivors;
use crate::check::availability::Served;
use crate::check::claims::{Checked, check_claims};
use crate::check::long::Long;
use crate::check::{RunHistory, memory, run_history, run_options, sessions};
use crate::config::plan::{JudgedMode, Plan};
use crate::failure::Result;
use crate::history::{Tally, seconds_between};
use crate::recording::{Facts, ModelCheck};
use crate::report::write::count_ops;
use crate::store::RunDirectory;

/// What the history of a run shows.
#[derive(Default)]
pub(super) struct Examined {
    /// The history, or a sample of it.
    pub(super) run: RunHistory<'static>,
    pub(super) checked: Checked,
    pub(super) check_time: Duration,
    pub(super) load_seconds: f64,
    /// When the load ended, or its last invocation if the run did not get that far. `None` if it never began.
    pub(super) load_end_ns: Option<u64>,
    pub(super) counts: OpCounts,
    pub(super) served: Served,
    /// See [`count_quiet_ops`].
    pub(super) quiet_ops: [u64; 2],
    /// The number of events in the file.
    pub(super) events: u64,
    /// Why not all of the history was checked.
    pub(super) shortage: Option<String>,
    /// The missed writes that survived, if a claim may be violated.
    pub(super) survivors: Survivors,
    last_invocation_ns: u64,
}

/// Examines the history. Problems with its file are added to `errors`.
pub(super) fn examine(
    plan: &Plan,
    directory: &RunDirectory,
    facts: &Facts,
    errors: &mut Vec<String>,
) -> Result<Examined> {
    let mut examined = Examined {
        run: RunHistory::without_values(
            Operations {
                nodes: plan.all_nodes(),
                read_modes: plan.read_mode_names(),
                ..Operations::default()
            },
            Vec::new(),
        ),
        checked: Checked::empty(plan),
        events: count_events(plan, directory),
        ..Examined::default()
    };
    (examined.served.unsent, examined.served.has_standbys) = (facts.load.unsent as usize, facts.has_standbys);
    if examined.events > 0 {
        errors.extend(examined.check(plan, directory, facts).err());
    }
    examined.complete(plan, facts);
    Ok(examined)
}

/// The number of complete events in the history of a run. It is 0 if the file cannot be read.
pub(super) fn count_events(plan: &Plan, directory: &RunDirectory) -> u64 {
    let Ok((mut input, _)) = run_history::open(&directory.history()) else {
        return 0;
    };
    let mut lines = 0;
    while let Ok(bytes @ [_, ..]) = input.fill_buf() {
        let length = bytes.len();
        lines += memchr::memchr_iter(b'\n', bytes).count() as u64;
        input.consume(length);
    }
    // Only a history of registers has a header.
    lines.saturating_sub(plan.workload().is_ok_and(|it| it.ops.is_none()).into())
}

/// Checks the history with the model program of `plan`. It is `None` if the history is empty or unreadable, which [`examine`] reports.
pub(crate) fn check_with_program(plan: &Plan, directory: &RunDirectory, facts: &Facts) -> Option<ModelCheck> {
    let run = RunHistory::read(plan, &directory.history()).ok()?;
    let checked = (!run.operations.ops.is_empty()).then(|| check_claims(plan, &run, &limits(plan, facts)))?;
    Some(
        checked
            .map(|it| (it.claims, it.counterexample))
            .map_err(|failure| failure.to_string()),
    )
}

fn limits(plan: &Plan, facts: &Facts) -> CheckOptions {
    run_options(plan.check_time_limit).for_run(times(facts))
}

fn times(facts: &Facts) -> RunTimes {
    RunTimes {
        load_end_ns: facts.load_end_ns,
        final_state_ns: facts.final_reads.as_ref().and_then(|it| it.final_state_ns),
        reading_again_ns: facts.reading_again_ns,
        faults: fault_times(facts),
    }
}

fn fault_times(facts: &Facts) -> FaultTimes {
    use FaultKind::{Clock, Drift, Pause, SlowCpu, SlowDisk, Stall};
    let restart = |fault: &FaultRecord| {
        let kind = fault.kind.parse().ok();
        let keeps_processes = |kind: FaultKind| {
            kind.strikes_the_network() || matches!(kind, Clock | Drift | Pause | SlowCpu | SlowDisk | Stall)
        };
        (!kind.is_some_and(keeps_processes)).then(|| Restart {
            // The other types, such as actions, may affect any node.
            nodes: kind.is_some_and(FaultKind::restarts).then(|| fault.nodes.clone()),
            period_ns: fault.felt_ns(),
        })
    };
    // The times of exits are not recorded.
    let has_exits = !(facts.crashes.is_empty() && facts.teardown.exits.is_empty());
    let exits = has_exits.then_some(Restart {
        nodes: None,
        period_ns: 0..u64::MAX,
    });
    let ends = facts.faults.values().map(|it| it.felt_ns().end);
    FaultTimes {
        healed_ns: ends.max().unwrap_or(0),
        restarts: facts.faults.values().filter_map(restart).chain(exits).collect(),
    }
}

/// The times on which the check of a run's history depends.
///
/// # Errors
/// If its record cannot be read.
pub fn run_times(directory: &RunDirectory) -> Result<RunTimes> {
    Ok(times(&Facts::read(directory)?))
}

fn unchecked(error: impl std::fmt::Display) -> String {
    format!("the history cannot be checked: {error}")
}

impl Examined {
    fn check(
        &mut self,
        plan: &Plan,
        directory: &RunDirectory,
        facts: &Facts,
    ) -> std::result::Result<(), String> {
        let (file, faults) = (
            directory.history(),
            Vec::from_iter(facts.faults.values().cloned()),
        );
        let load_end_ns = facts.load_end_ns.unwrap_or(u64::MAX);
        if let Some(long) = Long::for_run(plan, &file, self.events.div_ceil(2)) {
            let started = Instant::now();
            let outcome = long.check(&limits(plan, facts), &mut |part| {
                self.count(&part.operations, load_end_ns, &faults);
                // Other read modes may miss writes in any number, which would not fit into memory.
                self.survivors
                    .add(plan, part, &times(facts), JudgedMode::is_linearizable);
            });
            let outcome = outcome.map_err(unchecked)?;
            self.shortage = match outcome.is_out_of_memory() {
                true => Some(out_of_memory(directory)),
                false => outcome.gap,
            };
            (self.run, self.checked, self.check_time) = (outcome.run, outcome.checked, started.elapsed());
            return Ok(());
        }
        let run = match RunHistory::read(plan, &file) {
            Ok(run) => run,
            Err(error) => {
                let shortage = too_long(&error, directory);
                self.shortage =
                    Some(shortage.ok_or_else(|| format!("the history cannot be read back: {error}"))?);
                return Ok(());
            }
        };
        self.count(&run.operations, load_end_ns, &faults);
        self.run = run;
        let started = Instant::now();
        self.checked = match facts.model_check.clone() {
            Some(recorded) => recorded
                .map(|(claims, counterexample)| Checked {
                    claims,
                    counterexample,
                    outcomes: Vec::new(),
                })
                .map_err(unchecked)?,
            None => check_claims(plan, &self.run, &limits(plan, facts)).map_err(unchecked)?,
        };
        self.check_time = started.elapsed();
        if self.checked.counterexample.is_some() {
            self.survivors.add(plan, &self.run, &times(facts), |_| true);
        }
        Ok(())
    }

    fn count(&mut self, part: &Operations, load_end_ns: u64, faults: &[FaultRecord]) {
        self.served.count(part, load_end_ns, faults);
        // `complete` divides by the duration of the load, which may not be known yet.
        count_ops(&mut self.counts, part, 1.0, load_end_ns);
        let [before, after] = count_quiet_ops(part, faults);
        self.quiet_ops = [self.quiet_ops[0] + before, self.quiet_ops[1] + after];
        self.last_invocation_ns = part
            .ops
            .iter()
            .map(|op| op.invoked_ns)
            .fold(self.last_invocation_ns, u64::max);
    }

    fn complete(&mut self, plan: &Plan, facts: &Facts) {
        if let Some(start_ns) = facts.load_start_ns {
            let end_ns = facts.load_end_ns.unwrap_or(self.last_invocation_ns.max(start_ns));
            (self.load_end_ns, self.load_seconds) = (Some(end_ns), seconds_between(start_ns, end_ns));
        }
        self.counts.ok_per_second = match self.load_seconds > 0.0 {
            true => self.counts.ok_per_second / self.load_seconds,
            false => 0.0,
        };
        let claims = &mut self.checked.claims;
        for (claim, latency) in claims.iter_mut().zip(&facts.load.read_latencies) {
            claim.read_latency_ms = latency.clone();
        }
        sessions::qualify(claims, plan);
        if self.shortage.is_none() {
            return;
        }
        if self.run.operations.ops.is_empty() {
            claims
                .iter_mut()
                .for_each(|claim| memory::SHORTAGE.clone_into(&mut claim.reason));
        }
        if let Some(Tally {
            invoked, ok, fail, ..
        }) = facts.tally
        {
            let counts = &mut self.counts;
            (counts.total, counts.ok, counts.fail, counts.info) = (invoked, ok, fail, invoked - ok - fail);
        }
    }

    /// Whether the run had clients, and their whole history was read.
    pub(super) fn covers_clients(&self, plan: &Plan) -> bool {
        !plan.is_driverless() && self.shortage.is_none()
    }
}

/// The reason for the verdict, if `error` says that the history is too long to be read.
fn too_long(error: &ReadError, directory: &RunDirectory) -> Option<String> {
    if matches!(error.problem, Problem::FileTooLong) {
        return Some(format!(
            "the history is larger than the 2 GiB that can be checked; the history is kept in {}. Lower --time-limit or --rate",
            directory.history().display()
        ));
    }
    memory::is_shortage(error).then(|| out_of_memory(directory))
}

fn out_of_memory(directory: &RunDirectory) -> String {
    format!(
        "there is not enough memory to check the claims; the history is kept in {}. Run `splitbrain check` on the run directory with more memory, or lower --time-limit or --rate",
        directory.history().display()
    )
}
