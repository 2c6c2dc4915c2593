//! Leaving out of a simulated run what its failure does not need.
//!
//! A simulated run fails or does not, every time. But what is left out changes when all else happens, and a failure that needs
//! two things within a millisecond is then missed for no good reason. So each smaller run is also played with other delays, a
//! fixed number of them: it is taken if it fails with any, and is kept with those.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use splitbrain_consensus::NodeId;
use splitbrain_consensus::sim::{Blow, Struck};

use super::report::anomaly;
use super::scene::{Calm, Scene, Stage};
use super::seeds::{Played, SeedFailure};
use crate::ddmin::ddmin;

/// How much virtual time is played of one smaller run, microseconds, with all its delays.
const TRIED_US: u64 = 60_000_000;
/// With so many other delays it is tried at most.
const CHANCES_MAX: u64 = 500;
/// How much virtual time may be played in all.
const BUDGET_US: u64 = 20_000_000_000;
/// How much of the end of a run is tried alone, microseconds.
const ENDS_US: [u64; 4] = [200_000, 500_000, 1_000_000, 2_000_000];
/// So long after the start such an end begins: the cluster has a leader by then.
const SETTLED_US: u64 = 300_000;
/// How often all is gone through.
const ROUNDS_MAX: u32 = 6;
/// The run goes on for so long after what is left of it.
const MARGIN_US: u64 = 50_000;
/// No pause between two things, and no fault, is made shorter than this.
const PAUSE_MIN_US: u64 = 1_000;
/// Pauses and faults are made shorter where no more things are left than these.
const MOMENTS_MAX: usize = 40;

/// Which failures are the one that is looked for.
enum Sought {
    /// A bug is planted: any failure that the same run without it does not have.
    Planted,
    /// This one.
    Alike(String),
}

/// Nothing more is tried.
struct Spent;

/// A smaller run that still fails.
pub(super) struct Reduced {
    pub(super) scene: Scene,
    pub(super) played: Played,
    /// Whether nothing that is known to make it smaller is left.
    pub(super) is_minimal: bool,
}

struct Reducer<'a> {
    stage: &'a Stage<'a>,
    sought: Sought,
    best: Scene,
    played: Played,
    left_us: u64,
    on_better: &'a dyn Fn(&Scene),
}

/// Makes the run of a seed smaller, which failed, and shows each smaller one `on_better`. None if what was written down of it does not
/// fail again.
pub(super) fn reduce(
    stage: &Stage<'_>,
    scene: Scene,
    failure: &SeedFailure,
    seed: u64,
    on_better: &dyn Fn(&Scene),
) -> Option<Reduced> {
    let mut clean = stage.campaign.clone();
    let is_planted = clean.mutant.take().is_some();
    let sought = match is_planted && matches!(clean.run(seed).failure, Ok(None)) {
        true => Sought::Planted,
        false => Sought::Alike(name(failure)),
    };
    let played = shows(stage, &sought, &scene)?;
    let mut reducer = Reducer {
        stage,
        sought,
        best: scene,
        played,
        left_us: BUDGET_US,
        on_better,
    };
    on_better(&reducer.best);
    let is_minimal = reducer.reduce().unwrap_or(false);
    Some(Reduced {
        scene: reducer.best,
        played: reducer.played,
        is_minimal,
    })
}

/// What a failure is known by.
fn name(failure: &SeedFailure) -> String {
    match failure {
        SeedFailure::Protocol(_) => anomaly(failure),
        SeedFailure::Claim(example) => format!("{} {}", example.read_mode, anomaly(failure)),
    }
}

/// Plays a scene; its run, if it fails as is sought.
fn shows(stage: &Stage<'_>, sought: &Sought, scene: &Scene) -> Option<Played> {
    let played = stage.play(scene);
    let Ok(Some(failure)) = &played.failure else {
        return None;
    };
    let is_it = match sought {
        Sought::Planted => matches!(stage.play_with(scene, None).failure, Ok(None)),
        Sought::Alike(sought) => name(failure) == *sought,
    };
    is_it.then_some(played)
}

impl Reducer<'_> {
    /// Leaves out what can be, until nothing can; whether that is so.
    fn reduce(&mut self) -> Result<bool, Spent> {
        for _ in 0..ROUNDS_MAX {
            let before = self.best.clone();
            self.cut_off()?;
            self.end()?;
            // Most runs need few clients, and are played far faster without the others.
            self.clients()?;
            self.calm()?;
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

    /// Takes a smaller run if it fails, with the delays of the best or with others.
    fn fails(&mut self, candidate: &Scene) -> Result<bool, Spent> {
        let candidate = &Scene {
            chance: self.best.chance,
            ..candidate.clone()
        };
        if *candidate == self.best {
            return Ok(true);
        }
        let length_us = candidate.heal_us + MARGIN_US;
        let chances = (TRIED_US / length_us).clamp(1, CHANCES_MAX);
        if self.left_us < length_us * (chances + 1) {
            return Err(Spent);
        }
        let found = match shows(self.stage, &self.sought, candidate) {
            Some(played) => Some((0, candidate.clone(), played)),
            None => self.with_other_delays(candidate, chances),
        };
        let tried = found.as_ref().map_or(chances, |(number, ..)| *number) + 1;
        self.left_us -= length_us * tried;
        Ok(match found {
            Some((_, scene, played)) => {
                (self.best, self.played) = (scene, played);
                (self.on_better)(&self.best);
                true
            }
            None => false,
        })
    }

    /// Plays it with the delays of the seeds from 1 on; the first with which it fails.
    fn with_other_delays(&self, candidate: &Scene, chances: u64) -> Option<(u64, Scene, Played)> {
        let (next, end) = (AtomicU64::new(1), AtomicU64::new(chances + 1));
        let (stage, sought) = (self.stage, &self.sought);
        let work = || {
            let mut found = None;
            loop {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                if found.is_some() || seed >= end.load(Ordering::Relaxed) {
                    return found;
                }
                let scene = Scene {
                    chance: Some(seed),
                    ..candidate.clone()
                };
                if let Some(played) = shows(stage, sought, &scene) {
                    // Lower ones are all under way, and the lowest counts: so it does not matter who is faster.
                    end.fetch_min(seed, Ordering::Relaxed);
                    found = Some((seed, scene, played));
                }
            }
        };
        let workers = stage.campaign.workers();
        thread::scope(|scope| {
            let workers: Vec<_> = (0..workers).map(|_| scope.spawn(work)).collect();
            let found = workers
                .into_iter()
                .filter_map(|worker| worker.join().expect("a panic of a simulation is caught"));
            found.min_by_key(|(seed, ..)| *seed)
        })
    }

    /// Nothing after the failure, and everything heals soon after the rest.
    fn cut_off(&mut self) -> Result<(), Spent> {
        let failed_us = match &self.played.failure {
            Ok(Some(SeedFailure::Claim(example))) => {
                let ends = example.ops.iter().map(|op| op.end_ns.unwrap_or(op.start_ns));
                ends.max()
                    .map_or(self.played.outcome.at_us, |end_ns| end_ns.div_ceil(1_000))
            }
            _ => self.played.outcome.at_us,
        };
        let mut until = self.best.until(failed_us);
        self.fails(&until)?;
        until = self.best.clone();
        let faults = until.faults.iter().map(|fault| fault.at_us + fault.lasts_us);
        let last_us = faults
            .chain(until.asks.iter().filter(|ask| !ask.ends).map(|ask| ask.at_us))
            .max()
            .unwrap_or(0);
        for heal_us in [last_us + MARGIN_US, failed_us + MARGIN_US] {
            if heal_us < until.heal_us {
                let sooner = Scene {
                    heal_us,
                    ..until.clone()
                };
                if self.fails(&sooner)? {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Only the end, by which a cluster that has just begun may fail as well.
    fn end(&mut self) -> Result<(), Spent> {
        let failed_us = self.played.outcome.at_us.min(self.best.heal_us);
        for end_us in ENDS_US {
            let from_us = failed_us.saturating_sub(end_us);
            if from_us <= 2 * SETTLED_US {
                break;
            }
            let end = self.best.since(from_us).sooner(from_us, from_us - SETTLED_US);
            if self.fails(&end)? {
                break;
            }
        }
        Ok(())
    }

    /// A network, disks and clocks as they should be.
    fn calm(&mut self) -> Result<(), Spent> {
        let calm = |network, disks, clocks| Calm {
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
            let candidate = Scene {
                calm,
                ..self.best.clone()
            };
            self.fails(&candidate)?;
        }
        Ok(())
    }

    /// Fewer faults.
    fn faults(&mut self) -> Result<(), Spent> {
        let whole = self.best.clone();
        ddmin(whole.faults.len(), |places| {
            let faults = places.iter().map(|at| whole.faults[*at].clone()).collect();
            self.fails(&Scene {
                faults,
                ..whole.clone()
            })
        })?;
        Ok(())
    }

    /// Fewer clients.
    fn clients(&mut self) -> Result<(), Spent> {
        let whole = self.best.clone();
        let clients: Vec<usize> = whole.clients().into_iter().collect();
        ddmin(clients.len(), |places| {
            let mut less = whole.clone();
            less.asks
                .retain(|ask| places.iter().any(|at| clients[*at] == ask.client));
            self.fails(&less)
        })?;
        Ok(())
    }

    /// Of what the clients ask only what is needed.
    fn ops(&mut self) -> Result<(), Spent> {
        let whole = self.best.clone();
        ddmin(whole.asks.len(), |places| {
            let asks = places.iter().map(|at| whole.asks[*at].clone()).collect();
            self.fails(&Scene {
                asks,
                ..whole.clone()
            })
        })?;
        Ok(())
    }

    /// Fewer nodes: observers one by one, and voters by two, so that their number stays odd.
    fn nodes(&mut self) -> Result<(), Spent> {
        // How many liars are borne hangs on how many nodes there are.
        let is_lie = |fault: &Struck| matches!(fault.blow, Blow::Lie(_));
        if self.best.faults.iter().any(is_lie) {
            return Ok(());
        }
        'fewer: loop {
            let scene = self.best.clone();
            for observer in (scene.nodes + 1..=scene.nodes + scene.observers).map(NodeId) {
                if self.fails(&scene.without_node(observer))? {
                    continue 'fewer;
                }
            }
            // The higher one first: those below it keep their numbers.
            for higher in (2..=scene.nodes).rev().filter(|_| scene.nodes > 2) {
                for lower in (1..higher).rev() {
                    let less = scene.without_node(NodeId(higher)).without_node(NodeId(lower));
                    if self.fails(&less)? {
                        continue 'fewer;
                    }
                }
            }
            return Ok(());
        }
    }

    /// Less time in which nothing happens.
    fn pauses(&mut self) -> Result<(), Spent> {
        let count = self.best.moments().len();
        for place in (0..count).filter(|_| count <= MOMENTS_MAX) {
            loop {
                let moments = self.best.moments();
                let Some(moment_us) = moments.get(place) else {
                    break;
                };
                let before_us = place.checked_sub(1).map_or(0, |before| moments[before]);
                let less_us = (moment_us - before_us) / 2;
                if less_us < PAUSE_MIN_US || !self.fails(&self.best.sooner(*moment_us, less_us))? {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Each fault as short as may be.
    fn lengths(&mut self) -> Result<(), Spent> {
        for place in 0..self.best.faults.len().min(MOMENTS_MAX) {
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
