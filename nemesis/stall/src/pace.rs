//! Decides which of the threads that reach a breakpoint are stalled.
//!
//! A node with few threads has one stall at a time: a stalled thread of a Go or Tokio program occupies one of few workers. A
//! gap after each stall lets the program catch up. Code that runs rarely cannot wait for its turn, so it may interrupt a short
//! stall or a gap, a few times in a row. It never interrupts a full stall, whose race may need that very code to complete.
//!
//! Most races need only one other request during the stall, so most stalls are short. The others need a background task or a
//! crash. Full stalls are therefore spent on the sites that are most likely to matter, or that have few opportunities.

use std::time::{Duration, Instant, SystemTime};

use nix::unistd::Pid;

use crate::mix;
use crate::protocol::{Location, Order, Stall};

/// A short stall lasts this part of a full one.
const SHORT_DIVISOR: u32 = 10;
/// One of so many stalls is full, at an ordinary site and at one that follows a synchronization.
const STALLS_PER_FULL: [u32; 2] = [20, 4];
/// A site that was armed for longer than the time of this many full stalls has fewer stalls than the others, so a
/// proportionally larger part of them is full.
const ROUND_STALLS: u32 = 20;
/// A gap lasts this part of a stall.
const GAP_DIVISOR: u32 = 4;
/// A site is rare if it was armed for this many times the duration of a full stall, without getting one.
const RARE_STALLS: u32 = 5;
/// Stalls at rare sites can follow each other without a gap for the time of this many full ones.
const STREAK_MAX: u32 = 8;
/// A node can have one stall at a time for this many threads.
const THREADS_PER_STALL: usize = 8;
/// With more, one of the stalled threads would nearly always hold a lock that the others need.
const STALLS_MAX: usize = 4;

/// A thread that could be stalled.
pub(crate) struct Candidate {
    pub(crate) process: Pid,
    pub(crate) thread: Pid,
    pub(crate) at: Location,
    /// How long its site was armed.
    pub(crate) waited: Duration,
    pub(crate) follows_synchronization: bool,
}

/// What happens to a candidate.
#[derive(Clone, Copy, Default)]
pub(crate) struct Admission {
    pub(crate) is_stalled: bool,
    pub(crate) is_rare: bool,
}

struct Active {
    process: Pid,
    thread: Pid,
    since: Instant,
    time: Duration,
    /// Its index in `stalls`.
    index: usize,
}

pub(crate) struct Pace {
    pub(crate) order: Order,
    /// The number of threads among which the node divides its work.
    pub(crate) workers: usize,
    active: Vec<Active>,
    gap_end: Option<Instant>,
    /// The time of the stalls since the last gap.
    streak: Duration,
    stalls: Vec<Stall>,
}

impl Pace {
    pub(crate) fn new(order: Order) -> Self {
        Self {
            order,
            workers: 1,
            active: Vec::new(),
            gap_end: None,
            streak: Duration::ZERO,
            stalls: Vec::new(),
        }
    }

    pub(crate) fn threads(&self) -> impl Iterator<Item = Pid> {
        self.active.iter().map(|it| it.thread)
    }

    fn has_room(&self) -> bool {
        self.active.len() < (self.workers / THREADS_PER_STALL).clamp(1, STALLS_MAX)
    }

    /// Whether any thread would be stalled now.
    pub(crate) fn is_open(&self, now: Instant) -> bool {
        self.has_room() && self.gap_end.is_none_or(|end| end <= now)
    }

    /// Stalls the thread if it has its turn.
    pub(crate) fn admit(&mut self, candidate: Candidate, now: Instant) -> Admission {
        let Candidate {
            process,
            thread,
            at,
            waited,
            follows_synchronization,
        } = candidate;
        let is_rare = waited >= self.order.time * RARE_STALLS;
        if self.is_open(now) {
            self.streak = Duration::ZERO;
        } else if !(is_rare && self.streak < self.order.time * STREAK_MAX && self.make_room(now)) {
            return Admission {
                is_stalled: false,
                is_rare,
            };
        }
        let round = self.order.time * ROUND_STALLS;
        let time_per_full = round * STALLS_PER_FULL[usize::from(follows_synchronization)];
        let chance = waited.max(round).div_duration_f64(time_per_full);
        let draw = mix((self.order.seed, self.stalls.len())) as f64 / u64::MAX as f64;
        // There are few named sites, so each of those gets only full stalls.
        let is_full = !self.order.sites.is_empty() || draw < chance;
        let time = self.order.time / if is_full { 1 } else { SHORT_DIVISOR };
        self.streak += time;
        self.active.push(Active {
            process,
            thread,
            since: now,
            time,
            index: self.stalls.len(),
        });
        self.stalls.push(Stall {
            start: SystemTime::now(),
            duration: Duration::ZERO,
            at,
        });
        Admission {
            is_stalled: true,
            is_rare,
        }
    }

    /// Ends a short stall if that is necessary, and returns whether there is room.
    fn make_room(&mut self, now: Instant) -> bool {
        let short = self.active.iter().find(|it| it.time < self.order.time);
        if let Some(thread) = short.filter(|_| !self.has_room()).map(|it| it.thread) {
            self.end(now, |_, other| other == thread);
        }
        self.has_room()
    }

    /// Ends the stalls that `selects` chooses by their processes and threads.
    pub(crate) fn end(&mut self, now: Instant, selects: impl Fn(Pid, Pid) -> bool) {
        for ended in self.active.extract_if(.., |it| selects(it.process, it.thread)) {
            self.stalls[ended.index].duration = now - ended.since;
            self.gap_end = self.gap_end.max(Some(now + ended.time / GAP_DIVISOR));
        }
    }

    /// Ends the stalls whose time is over, and returns when the next one is.
    pub(crate) fn expire(&mut self, now: Instant) -> Option<Instant> {
        loop {
            let (end, thread) = self
                .active
                .iter()
                .map(|it| (it.since + it.time, it.thread))
                .min()?;
            if end > now {
                return Some(end);
            }
            self.end(now, |_, other| other == thread);
        }
    }

    /// Ends all stalls, and returns them.
    pub(crate) fn finish(mut self) -> Vec<Stall> {
        self.end(Instant::now(), |_, _| true);
        self.stalls
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How long a site was armed, and whether it follows a synchronization.
    type Site = (u64, bool);
    const HOT: Site = (1, false);
    const RARE_AFTER_LOCK: Site = (8_000, true);

    /// The durations of the stalls, if threads of one process reach sites at these times, in ascending order.
    fn durations_ms(hits: impl IntoIterator<Item = (u64, Site)>) -> Vec<u128> {
        durations_among(1, hits)
    }

    fn durations_among(workers: usize, hits: impl IntoIterator<Item = (u64, Site)>) -> Vec<u128> {
        let (ms, start) = (Duration::from_millis, Instant::now());
        let mut pace = Pace::new(Order {
            sites: Vec::new(),
            time: ms(100),
            seed: 0,
        });
        pace.workers = workers;
        let expire = |pace: &mut Pace, now| {
            while let Some(end) = pace.expire(start).filter(|end| *end <= now) {
                pace.expire(end);
            }
        };
        for (at_ms, (waited_ms, follows_synchronization)) in hits {
            let candidate = Candidate {
                process: Pid::from_raw(1),
                thread: Pid::from_raw(at_ms as i32),
                at: Location::Thread(String::new()),
                waited: ms(waited_ms),
                follows_synchronization,
            };
            expire(&mut pace, start + ms(at_ms));
            pace.admit(candidate, start + ms(at_ms));
        }
        expire(&mut pace, start + Duration::from_hours(1));
        pace.stalls.iter().map(|it| it.duration.as_millis()).collect()
    }

    #[test]
    fn rare_sites_and_those_after_a_synchronization_get_more_full_stalls() {
        for (site, expected) in [
            (HOT, 30..70),
            ((1, true), 200..300),
            ((10_000, false), 200..300),
            (RARE_AFTER_LOCK, 1_000..1_001),
        ] {
            let durations = durations_ms((0..1_000).map(|turn| (turn * 200, site)));
            let full = durations.iter().filter(|it| **it == 100).count();
            assert!(expected.contains(&full), "{site:?}: {full}");
        }
    }

    #[test]
    fn a_rare_site_interrupts_a_short_stall_but_not_a_full_one() {
        assert_eq!(durations_ms([(0, HOT)]), [10]);
        assert_eq!(
            durations_ms([(0, HOT), (5, RARE_AFTER_LOCK), (30, RARE_AFTER_LOCK)]),
            [5, 100]
        );
    }

    #[test]
    fn only_rare_sites_are_stalled_in_a_gap_and_not_indefinitely() {
        assert_eq!(durations_ms([(0, RARE_AFTER_LOCK), (110, HOT)]), [100]);
        let hits = (0..=STREAK_MAX).map(|turn| (u64::from(turn) * 100, RARE_AFTER_LOCK));
        assert_eq!(durations_ms(hits).len(), STREAK_MAX as usize);
    }

    #[test]
    fn a_node_with_many_threads_has_a_few_stalls_at_once() {
        let count = |workers| durations_among(workers, (0..10).map(|ms| (ms, RARE_AFTER_LOCK))).len();
        assert_eq!([1, 15, 24, 1_000].map(count), [1, 1, 3, STALLS_MAX]);
    }
}
