//! Removes from a simulated run everything that its failure does not need.
//!
//! A simulated run is deterministic. But removing an event changes the timing of all others, so a failure that needs
//! two events within a millisecond can disappear by chance. Each candidate is therefore also replayed with a fixed
//! number of other delay seeds. It is accepted if it fails with any of them, and is stored with that seed.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use splitbrain_consensus::NodeId;
use splitbrain_consensus::sim::{ScriptedFault, TimedFault};

use super::report::anomaly;
use super::scenario::{Replayer, Scenario, Simplifications};
use super::seeds::{RunResult, SeedFailure};
use crate::ddmin::ddmin;

/// The virtual time for one candidate over all its delay seeds, in microseconds.
const CANDIDATE_BUDGET_US: u64 = 60_000_000;
/// The maximum number of other delay seeds for one candidate.
const DELAY_SEEDS_MAX: u64 = 500;
/// The total virtual time for all candidates.
const BUDGET_US: u64 = 20_000_000_000;
/// The lengths of the suffixes of a run that are tried alone, in microseconds.
const SUFFIXES_US: [u64; 4] = [200_000, 500_000, 1_000_000, 2_000_000];
/// A suffix begins this long after the start, when the cluster has a leader.
const SETTLED_US: u64 = 300_000;
/// The maximum number of rounds of all reductions.
const ROUNDS_MAX: u32 = 6;
/// The run continues for this long after its last remaining event.
const MARGIN_US: u64 = 50_000;
/// The minimum length to which a fault, or a pause between two events, is shortened.
const PAUSE_MIN_US: u64 = 1_000;
/// Pauses are shortened only if at most this many events remain. At most this many faults are shortened.
const EVENTS_MAX: usize = 40;

/// The failures that count as a reproduction.
enum Target {
    /// With a mutant, any failure that the same run does not have without the mutant.
    Mutant,
    /// A failure with this name.
    SameAnomaly(String),
}

/// The budget of virtual time is exhausted.
struct BudgetExceeded;

/// A smaller run that still fails.
pub(super) struct Reduced {
    pub(super) scenario: Scenario,
    pub(super) run_result: RunResult,
    /// Whether no known reduction applies.
    pub(super) is_minimal: bool,
}

struct Reducer<'a> {
    replayer: &'a Replayer<'a>,
    target: Target,
    best: Scenario,
    run_result: RunResult,
    left_us: u64,
    on_better: &'a dyn Fn(&Scenario),
}

/// Minimizes the run of a failing seed, and calls `on_better` with each improvement. Returns `None` if the recorded
/// scenario does not reproduce the failure.
pub(super) fn reduce(
    replayer: &Replayer<'_>,
    scenario: Scenario,
    failure: &SeedFailure,
    seed: u64,
    on_better: &dyn Fn(&Scenario),
) -> Option<Reduced> {
    let mut clean = replayer.campaign.clone();
    let has_mutant = clean.mutant.take().is_some();
    let target = match has_mutant && matches!(clean.run(seed).failure, Ok(None)) {
        true => Target::Mutant,
        false => Target::SameAnomaly(name(failure)),
    };
    let run_result = reproduces(replayer, &target, &scenario)?;
    let mut reducer = Reducer {
        replayer,
        target,
        best: scenario,
        run_result,
        left_us: BUDGET_US,
        on_better,
    };
    on_better(&reducer.best);
    let is_minimal = reducer.reduce().unwrap_or(false);
    Some(Reduced {
        scenario: reducer.best,
        run_result: reducer.run_result,
        is_minimal,
    })
}

/// The name that identifies a failure.
fn name(failure: &SeedFailure) -> String {
    match failure {
        SeedFailure::Protocol(_) => anomaly(failure),
        SeedFailure::Claim(example) => format!("{} {}", example.read_mode, anomaly(failure)),
    }
}

/// Replays a scenario, and returns the result if it has the target failure.
fn reproduces(replayer: &Replayer<'_>, target: &Target, scenario: &Scenario) -> Option<RunResult> {
    let run_result = replayer.replay(scenario);
    let Ok(Some(failure)) = &run_result.failure else {
        return None;
    };
    let is_target = match target {
        Target::Mutant => matches!(replayer.replay_with(scenario, None).failure, Ok(None)),
        Target::SameAnomaly(target) => name(failure) == *target,
    };
    is_target.then_some(run_result)
}

impl Reducer<'_> {
    /// Applies the reductions until none succeeds. Returns whether it reached that fixed point.
    fn reduce(&mut self) -> Result<bool, BudgetExceeded> {
        for _ in 0..ROUNDS_MAX {
            let before = self.best.clone();
            self.truncate()?;
            self.suffix()?;
            // Most runs need few clients, and replay much faster without the others.
            self.clients()?;
            self.simplify()?;
            self.faults()?;
            self.ops()?;
            self.nodes()?;
            self.pauses()?;
            self.lengths()?;
            if self.best == before {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Accepts a candidate if it fails, with the delays of the best run or with others.
    fn fails(&mut self, candidate: &Scenario) -> Result<bool, BudgetExceeded> {
        let candidate = &Scenario {
            chance: self.best.chance,
            ..candidate.clone()
        };
        if *candidate == self.best {
            return Ok(true);
        }
        let length_us = candidate.heal_us + MARGIN_US;
        let delay_seeds = (CANDIDATE_BUDGET_US / length_us).clamp(1, DELAY_SEEDS_MAX);
        if self.left_us < length_us * (delay_seeds + 1) {
            return Err(BudgetExceeded);
        }
        let found = match reproduces(self.replayer, &self.target, candidate) {
            Some(run_result) => Some((0, candidate.clone(), run_result)),
            None => self.with_other_delays(candidate, delay_seeds),
        };
        let tried = found.as_ref().map_or(delay_seeds, |(number, ..)| *number) + 1;
        self.left_us -= length_us * tried;
        Ok(match found {
            Some((_, scenario, run_result)) => {
                (self.best, self.run_result) = (scenario, run_result);
                (self.on_better)(&self.best);
                true
            }
            None => false,
        })
    }

    /// Replays a candidate with the delay seeds from 1 on, and returns the lowest with which it fails.
    fn with_other_delays(
        &self,
        candidate: &Scenario,
        delay_seeds: u64,
    ) -> Option<(u64, Scenario, RunResult)> {
        let (next, end) = (AtomicU64::new(1), AtomicU64::new(delay_seeds + 1));
        let (replayer, target) = (self.replayer, &self.target);
        let work = || {
            let mut found = None;
            loop {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                if found.is_some() || seed >= end.load(Ordering::Relaxed) {
                    return found;
                }
                let scenario = Scenario {
                    chance: Some(seed),
                    ..candidate.clone()
                };
                if let Some(run_result) = reproduces(replayer, target, &scenario) {
                    // All lower seeds have been started and the lowest one wins, so thread timing does not matter.
                    end.fetch_min(seed, Ordering::Relaxed);
                    found = Some((seed, scenario, run_result));
                }
            }
        };
        let workers = replayer.campaign.workers();
        thread::scope(|scope| {
            let workers: Vec<_> = (0..workers).map(|_| scope.spawn(work)).collect();
            let found = workers
                .into_iter()
                .filter_map(|worker| worker.join().expect("a panic of a simulation is caught"));
            found.min_by_key(|(seed, ..)| *seed)
        })
    }

    /// Removes the events after the failure, and heals all faults soon after the remaining ones.
    fn truncate(&mut self) -> Result<(), BudgetExceeded> {
        let failed_us = match &self.run_result.failure {
            Ok(Some(SeedFailure::Claim(example))) => {
                let ends = example.ops.iter().map(|op| op.end_ns.unwrap_or(op.start_ns));
                ends.max()
                    .map_or(self.run_result.outcome.at_us, |end_ns| end_ns.div_ceil(1_000))
            }
            _ => self.run_result.outcome.at_us,
        };
        let mut until = self.best.until(failed_us);
        self.fails(&until)?;
        until = self.best.clone();
        let faults = until.faults.iter().map(|fault| fault.at_us + fault.lasts_us);
        let last_us = faults
            .chain(
                until
                    .requests
                    .iter()
                    .filter(|request| !request.ends)
                    .map(|request| request.at_us),
            )
            .max()
            .unwrap_or(0);
        for heal_us in [last_us + MARGIN_US, failed_us + MARGIN_US] {
            if heal_us < until.heal_us {
                let earlier = Scenario {
                    heal_us,
                    ..until.clone()
                };
                if self.fails(&earlier)? {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Keeps only a suffix, which may also fail on a newly started cluster.
    fn suffix(&mut self) -> Result<(), BudgetExceeded> {
        let failed_us = self.run_result.outcome.at_us.min(self.best.heal_us);
        for end_us in SUFFIXES_US {
            let from_us = failed_us.saturating_sub(end_us);
            if from_us <= 2 * SETTLED_US {
                break;
            }
            let end = self
                .best
                .since(from_us)
                .shifted_earlier(from_us, from_us - SETTLED_US);
            if self.fails(&end)? {
                break;
            }
        }
        Ok(())
    }

    /// Makes the network, the disks and the clocks ideal.
    fn simplify(&mut self) -> Result<(), BudgetExceeded> {
        let calm = |network, disks, clocks| Simplifications {
            network,
            disks,
            clocks,
        };
        let all = [
            calm(true, true, true),
            calm(true, false, false),
            calm(false, true, false),
            calm(false, false, true),
        ];
        for less in all {
            let was = self.best.calm;
            let calm = calm(
                was.network || less.network,
                was.disks || less.disks,
                was.clocks || less.clocks,
            );
            let candidate = Scenario {
                calm,
                ..self.best.clone()
            };
            self.fails(&candidate)?;
        }
        Ok(())
    }

    /// Removes faults.
    fn faults(&mut self) -> Result<(), BudgetExceeded> {
        let original = self.best.clone();
        ddmin(original.faults.len(), |places| {
            let faults = places.iter().map(|at| original.faults[*at].clone()).collect();
            self.fails(&Scenario {
                faults,
                ..original.clone()
            })
        })?;
        Ok(())
    }

    /// Removes clients.
    fn clients(&mut self) -> Result<(), BudgetExceeded> {
        let original = self.best.clone();
        let clients: Vec<usize> = original.clients().into_iter().collect();
        ddmin(clients.len(), |places| {
            let mut less = original.clone();
            less.requests
                .retain(|request| places.iter().any(|at| clients[*at] == request.client));
            self.fails(&less)
        })?;
        Ok(())
    }

    /// Removes requests.
    fn ops(&mut self) -> Result<(), BudgetExceeded> {
        let original = self.best.clone();
        ddmin(original.requests.len(), |places| {
            let requests = places.iter().map(|at| original.requests[*at].clone()).collect();
            self.fails(&Scenario {
                requests,
                ..original.clone()
            })
        })?;
        Ok(())
    }

    /// Removes observers one at a time, and voters in pairs, so that their number stays odd.
    fn nodes(&mut self) -> Result<(), BudgetExceeded> {
        // The number of tolerated Byzantine nodes depends on the cluster size.
        let is_byzantine = |fault: &TimedFault| matches!(fault.fault, ScriptedFault::Lie(_));
        if self.best.faults.iter().any(is_byzantine) {
            return Ok(());
        }
        'fewer: loop {
            let scenario = self.best.clone();
            for observer in (scenario.nodes + 1..=scenario.nodes + scenario.observers).map(NodeId) {
                if self.fails(&scenario.without_node(observer))? {
                    continue 'fewer;
                }
            }
            // Remove the higher one first, so that the lower one keeps its number.
            for higher in (2..=scenario.nodes).rev().filter(|_| scenario.nodes > 2) {
                for lower in (1..higher).rev() {
                    let less = scenario.without_node(NodeId(higher)).without_node(NodeId(lower));
                    if self.fails(&less)? {
                        continue 'fewer;
                    }
                }
            }
            return Ok(());
        }
    }

    /// Shortens the pauses between events.
    fn pauses(&mut self) -> Result<(), BudgetExceeded> {
        let count = self.best.event_times().len();
        for place in (0..count).filter(|_| count <= EVENTS_MAX) {
            loop {
                let event_times = self.best.event_times();
                let Some(event_us) = event_times.get(place) else {
                    break;
                };
                let before_us = place.checked_sub(1).map_or(0, |before| event_times[before]);
                let less_us = (event_us - before_us) / 2;
                if less_us < PAUSE_MIN_US || !self.fails(&self.best.shifted_earlier(*event_us, less_us))? {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Shortens the faults.
    fn lengths(&mut self) -> Result<(), BudgetExceeded> {
        for place in 0..self.best.faults.len().min(EVENTS_MAX) {
            loop {
                let mut shorter = self.best.clone();
                let lasts_us = &mut shorter.faults[place].lasts_us;
                *lasts_us /= 2;
                if *lasts_us < PAUSE_MIN_US || !self.fails(&shorter)? {
                    break;
                }
            }
        }
        Ok(())
    }
}
