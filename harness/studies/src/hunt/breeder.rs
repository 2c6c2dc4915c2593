//! Where runs come from: drawn anew, changed a little, or crossed.

use splitbrain_nemesis::schedule::{Bursts, FaultKind, Feature, Intervals, Moment, Schedule, ScheduledFault};

use super::corpus::Corpus;
use super::crashes;
use super::episodes::{self, Episodes};
use super::field::Field;
use super::trial::Trial;
use crate::workload::{Random, Workload};

/// How long load lasts at least: a dozen faults or more.
const LOAD_MS: u64 = 9_000;
/// How long it lasts at most, however slowly the system starts.
const LOAD_MAX_MS: u64 = 30_000;
/// Load lasts so many times as long as a cluster takes to serve its first client. So most of the time is spent under load, and
/// clusters need not be reused.
const LOAD_TO_START: u64 = 10;
/// How long it lasts in the first runs, each of another workload: what breaks without much luck breaks at once.
const FIRST_MS: u64 = 5_000;
/// Every so many runs have crashes in a row under a flood of writes.
const CRASHES_EVERY: u64 = 4;
/// How long load lasts in these at least. A crash seldom hits, and only once the runs beside it have ended does the flood get the machine.
const CRASHES_MS: u64 = 20_000;
/// So long a start fits into the usual quiet between two bursts, in milliseconds.
const QUICK_START_MS: u64 = 400;
/// By how much faults are moved at most, in milliseconds.
const SHIFT_MS: u64 = 300;

/// Makes one run after the other.
pub(super) struct Breeder {
    random: Random,
    /// The workloads that are still to have their first run.
    first: Vec<&'static Workload>,
    /// How many runs were made.
    made: u64,
    /// How long each cluster took to serve its first client, in milliseconds, sorted.
    starts_ms: Vec<u64>,
}

impl Breeder {
    pub(super) fn new(seed: u64, field: &Field) -> Self {
        let mut first = field.workloads.clone();
        first.reverse();
        Self {
            random: Random::new(seed, "hunt"),
            first,
            made: 0,
            starts_ms: Vec::new(),
        }
    }

    /// How long a cluster usually takes to serve its first client. A busy machine only ever adds to it.
    pub(super) fn start_ms(&self) -> u64 {
        self.starts_ms.get(self.starts_ms.len() / 4).copied().unwrap_or(0)
    }

    fn load_ms(&self) -> u64 {
        (self.start_ms() * LOAD_TO_START).clamp(LOAD_MS, LOAD_MAX_MS)
    }

    /// Whether a workload has its first run next. These take turns with the others.
    fn is_first_next(&self) -> bool {
        !self.first.is_empty() && self.made.is_multiple_of(2)
    }

    /// How long load lasts in the next run at least.
    pub(super) fn next_ms(&self) -> u64 {
        match self.is_first_next() {
            true => FIRST_MS,
            false => self.load_ms(),
        }
    }

    /// Takes into account how long a cluster took to serve its first client.
    pub(super) fn served_after(&mut self, ms: f64) {
        // Far from where a float loses whole milliseconds.
        let ms = ms as u64;
        self.starts_ms
            .insert(self.starts_ms.partition_point(|other| *other < ms), ms);
    }

    /// The next run, where there is time for `left_ms` of load.
    pub(super) fn next(&mut self, field: &Field, corpus: &mut Corpus, left_ms: u64) -> Trial {
        let is_first = self.is_first_next();
        self.made += 1;
        if let Some(workload) = self.first.pop_if(|_| is_first) {
            return self.drawn(field, corpus, workload, FIRST_MS);
        }
        if self.made.is_multiple_of(CRASHES_EVERY)
            && let Some(trial) = self.crashing(field, left_ms)
        {
            return trial;
        }
        let bred = match self.random.below(10) {
            0..=3 => {
                let workload = field.workload(&mut self.random);
                self.chained(field, corpus, workload)
            }
            4..=6 => self.changed(field, corpus),
            7 => self.crossed(field, corpus),
            _ => None,
        };
        bred.unwrap_or_else(|| {
            let workload = field.workload(&mut self.random);
            self.drawn(field, corpus, workload, self.load_ms())
        })
    }

    /// A run that has nothing of earlier ones but what these taught.
    fn drawn(&mut self, field: &Field, corpus: &Corpus, workload: &Workload, load_ms: u64) -> Trial {
        let restart_ms = self.start_ms().saturating_sub(QUICK_START_MS);
        let random = &mut self.random;
        let kinds = field.swarm(&corpus.worth, random);
        let (nodes, observers) = field.cluster(&kinds, random);
        let load = field.load(workload, &kinds, observers, random);
        let seed = random.below(u64::from(u32::MAX));
        let as_run = || {
            let intervals = Intervals::for_time_limit(load_ms);
            Schedule::generate(seed, &kinds, load_ms, &intervals, nodes.into()).ok()
        };
        // One in four has the long faults of `run`, which take turns.
        let schedule = (random.below(4) == 0).then(as_run).flatten();
        Trial {
            nodes,
            observers,
            load,
            load_ms,
            schedule: schedule.unwrap_or_else(|| {
                bursts(&kinds, corpus, |bursts| {
                    Bursts {
                        restart_ms,
                        ..*bursts
                    }
                    .draw(seed, load_ms, nodes.into())
                })
            }),
            seed,
        }
    }

    /// A run of episodes; `None` if there can be none.
    fn chained(&mut self, field: &Field, corpus: &Corpus, workload: &Workload) -> Option<Trial> {
        // The waits for events take the rest of the usual time.
        let (load_ms, restart_ms) = (
            self.load_ms() * 2 / 3,
            self.start_ms().saturating_sub(QUICK_START_MS),
        );
        let random = &mut self.random;
        let mut kinds = field.swarm(&corpus.worth, random);
        // Holds take effect within a packet, and crashes within a file operation.
        for kind in [FaultKind::Hold, FaultKind::Power, FaultKind::Kill] {
            if field.has_kind(kind) && !kinds.contains(&kind) && random.below(4) > 0 {
                kinds.push(kind);
            }
        }
        let (nodes, observers) = field.cluster(&kinds, random);
        let schedule = Episodes::new(field, (&kinds, nodes.into()), restart_ms, &corpus.worth, random)?
            .draw(load_ms, nodes.into());
        let load = field.load(workload, &kinds, observers, random);
        Some(Trial {
            nodes,
            observers,
            load,
            load_ms,
            schedule,
            seed: random.below(u64::from(u32::MAX)),
        })
    }

    /// Crashes in a row under a flood of writes, in each way in turn; `None` if nothing may crash.
    fn crashing(&mut self, field: &Field, left_ms: u64) -> Option<Trial> {
        let mut ways = crashes::WAYS.to_vec();
        ways.retain(|way| field.has_kind(way.kind()));
        let way = ways[(self.made / CRASHES_EVERY).checked_rem(ways.len() as u64)? as usize];
        let (nodes, start_ms) = (field.sizes[0], self.start_ms());
        let load_ms = self.load_ms().max(CRASHES_MS.min(left_ms));
        let random = &mut self.random;
        Some(Trial {
            nodes,
            observers: 0,
            load: field.flood(way.kind(), random),
            load_ms,
            schedule: crashes::draw(way, nodes.into(), start_ms, load_ms, random),
            seed: random.below(u64::from(u32::MAX)),
        })
    }

    /// One that showed something new, with a few changes.
    fn changed(&mut self, field: &Field, corpus: &mut Corpus) -> Option<Trial> {
        let mut trial = corpus.choose(|trial| field.has(trial), &mut self.random)?;
        let kinds = trial.schedule.kinds();
        self.stretch(&mut trial, &kinds, corpus);
        for _ in 0..=self.random.below(3) {
            self.change(&mut trial, &kinds, corpus);
        }
        let random = &mut self.random;
        if random.below(5) == 0 {
            let workload = field.workload(random);
            trial.load = field.load(workload, &kinds, trial.observers, random);
        }
        trial.seed = random.below(u64::from(u32::MAX));
        Some(fitted(trial))
    }

    /// The beginning of one with the end of another.
    fn crossed(&mut self, field: &Field, corpus: &mut Corpus) -> Option<Trial> {
        let mut first = corpus.choose(|trial| field.has(trial), &mut self.random)?;
        let second = corpus.choose(|trial| field.has(trial), &mut self.random)?;
        // Its cluster and its read modes were chosen for its kinds of fault.
        let kinds = first.schedule.kinds();
        self.stretch(&mut first, &kinds, corpus);
        let at_ms = self.random.below(first.load_ms);
        first.schedule.events.retain(|fault| fault.start_ms < at_ms);
        let end = second.schedule.events.into_iter();
        let end = end.filter(|fault| fault.start_ms >= at_ms && kinds.contains(&fault.variant.kind()));
        first.schedule.events.extend(end);
        first.seed = self.random.below(u64::from(u32::MAX));
        Some(fitted(first))
    }

    /// Lets it last as long as others do now, with another burst in the time that it gains.
    fn stretch(&mut self, trial: &mut Trial, kinds: &[FaultKind], corpus: &Corpus) {
        let ended_ms = std::mem::replace(&mut trial.load_ms, self.load_ms());
        if ended_ms < trial.load_ms {
            let seed = self.random.below(u64::MAX);
            let burst = bursts(kinds, corpus, |bursts| {
                bursts.one(ended_ms, seed, trial.nodes.into())
            });
            trial.schedule.events.extend(burst);
        }
    }

    /// Changes the faults in one way.
    fn change(&mut self, trial: &mut Trial, kinds: &[FaultKind], corpus: &Corpus) {
        let random = &mut self.random;
        let events = &mut trial.schedule.events;
        if events.is_empty() {
            return;
        }
        let place = random.below(events.len() as u64) as usize;
        let length_ms = |fault: &ScheduledFault| fault.stop_ms.saturating_sub(fault.start_ms);
        match random.below(7) {
            // The same at other nodes.
            0 => events
                .iter_mut()
                .for_each(|fault| fault.seed = random.below(u64::MAX)),
            // All from one on a little earlier or later.
            1 => {
                let (later, by_ms) = (random.below(2) == 0, random.below(SHIFT_MS));
                for fault in &mut events[place..] {
                    let length_ms = length_ms(fault);
                    fault.start_ms = match later {
                        true => fault.start_ms + by_ms,
                        false => fault.start_ms.saturating_sub(by_ms),
                    };
                    fault.stop_ms = fault.start_ms + length_ms;
                }
            }
            // Half as long to twice as long.
            2 => {
                let fault = &mut events[place];
                let length_ms = length_ms(fault);
                fault.stop_ms =
                    fault.start_ms + (length_ms / 2 + random.below(length_ms + length_ms / 2 + 1)).max(10);
            }
            3 => drop(events.remove(place)),
            // Another burst, where the fault begins.
            4 => {
                let (start_ms, seed) = (events[place].start_ms, random.below(u64::MAX));
                events.extend(bursts(kinds, corpus, |bursts| {
                    bursts.one(start_ms, seed, trial.nodes.into())
                }));
            }
            // What happened around it happens again later.
            5 => {
                let from_ms = events[place].start_ms;
                let by_ms = 500 + random.below(2_000);
                let again = events
                    .iter()
                    .filter(|fault| (from_ms..from_ms + by_ms).contains(&fault.start_ms));
                let again: Vec<ScheduledFault> = again
                    .map(|fault| ScheduledFault {
                        start_ms: fault.start_ms + by_ms,
                        stop_ms: fault.stop_ms + by_ms,
                        ..fault.clone()
                    })
                    .collect();
                events.extend(again);
            }
            _ => {
                let ScheduledFault { at, when, .. } = &mut events[place];
                match at {
                    Some(trigger) => trigger.count = Some(episodes::count(trigger.event, random)),
                    None => {
                        *when = Moment::ALL
                            .get(random.below(Moment::ALL.len() as u64 + 1) as usize)
                            .copied();
                    }
                }
            }
        }
    }
}

/// Draws bursts by what faults were worth so far.
fn bursts<T>(kinds: &[FaultKind], corpus: &Corpus, draw: impl FnOnce(&Bursts<'_>) -> T) -> T {
    let weigh = |feature: Feature| corpus.worth.weight(feature) * usual_weight(feature);
    draw(&Bursts {
        kinds,
        weigh: &weigh,
        restart_ms: 0,
    })
}

/// How often a feature comes at first: mostly faults of about the length of an election, soon after one another.
fn usual_weight(feature: Feature) -> u32 {
    match feature {
        Feature::Length(80..=320) | Feature::Quiet(100..=200) => 3,
        Feature::Length(40 | 640) | Feature::Quiet(400) => 2,
        _ => 1,
    }
}

/// The same with faults that can be played.
fn fitted(mut trial: Trial) -> Trial {
    let events = std::mem::take(&mut trial.schedule.events);
    trial.schedule = Schedule::fitted(events, trial.load_ms, trial.nodes.into());
    trial
}
