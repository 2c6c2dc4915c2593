//! Decides which of the threads that reach a breakpoint are stalled.
//!
//! A process has one stall at a time: a stalled thread of a Go or Tokio program occupies one of few workers. A gap after each
//! stall lets the program catch up. Code that runs rarely cannot wait for its turn, so it may interrupt a short stall or a
//! gap, a few times in a row. It never interrupts a full stall, whose race may need that very code to complete.
//!
//! Most races need only one other request during the stall, so most stalls at hot sites are short. The others need a background
//! task or a crash, so half of the time belongs to full stalls.

use std::time::{Duration, Instant, SystemTime};

use nix::unistd::Pid;

use crate::protocol::{Location, Order, Stall};

/// A short stall lasts this part of a full one, and is this many times as frequent.
const SHORT_DIVISOR: u32 = 10;
/// A gap lasts this part of a stall.
const GAP_DIVISOR: u32 = 4;
/// A site is rare if it was armed for this many times the duration of a full stall, without getting one.
const RARE_STALLS: u32 = 5;
/// How many stalls at rare sites can follow each other without a gap.
const STREAK_MAX: u32 = 8;
/// A node can have one stall at a time for this many processes.
const PROCESSES_PER_STALL: usize = 8;

/// A thread that could be stalled.
pub(crate) struct Candidate {
    pub(crate) process: Pid,
    pub(crate) thread: Pid,
    pub(crate) at: Location,
    /// How long its site was armed.
    pub(crate) waited: Duration,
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
    /// The number of processes that can be stalled.
    pub(crate) processes: usize,
    active: Vec<Active>,
    gap_end: Option<Instant>,
    streak: u32,
    /// How many short stalls precede the next full one.
    short_left: u32,
    stalls: Vec<Stall>,
}

impl Pace {
    pub(crate) fn new(order: Order) -> Self {
        Self {
            order,
            processes: 1,
            active: Vec::new(),
            gap_end: None,
            streak: 0,
            short_left: 0,
            stalls: Vec::new(),
        }
    }

    pub(crate) fn threads(&self) -> impl Iterator<Item = Pid> {
        self.active.iter().map(|it| it.thread)
    }

    fn has_room(&self, process: Pid) -> bool {
        self.active.len() < self.processes.div_ceil(PROCESSES_PER_STALL)
            && self.active.iter().all(|it| it.process != process)
    }

    /// Whether any thread of this process would be stalled now.
    pub(crate) fn is_open(&self, process: Pid, now: Instant) -> bool {
        self.has_room(process) && self.gap_end.is_none_or(|end| end <= now)
    }

    /// Stalls the thread if it has its turn.
    pub(crate) fn admit(&mut self, candidate: Candidate, now: Instant) -> Admission {
        let Candidate {
            process,
            thread,
            at,
            waited,
        } = candidate;
        let is_rare = waited >= self.order.time * RARE_STALLS;
        if self.is_open(process, now) {
            self.streak = 0;
        } else if is_rare && self.streak < STREAK_MAX && self.make_room(process, now) {
            self.streak += 1;
        } else {
            return Admission {
                is_stalled: false,
                is_rare,
            };
        }
        let time = if is_rare {
            self.order.time
        } else {
            self.next_time()
        };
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

    /// The duration of the next stall at a hot site. There are few named sites, so each of those gets full stalls.
    fn next_time(&mut self) -> Duration {
        let is_full = self.short_left == 0 || !self.order.sites.is_empty();
        self.short_left = if is_full {
            SHORT_DIVISOR
        } else {
            self.short_left - 1
        };
        self.order.time / if is_full { 1 } else { SHORT_DIVISOR }
    }

    /// Ends a short stall if that is necessary, and returns whether there is room.
    fn make_room(&mut self, process: Pid, now: Instant) -> bool {
        let is_short = |it: &&Active| it.time < self.order.time;
        let own = self.active.iter().find(|it| it.process == process);
        let yielding = own.or_else(|| self.active.iter().find(is_short));
        if let Some(thread) = yielding
            .filter(|it| is_short(it) && !self.has_room(process))
            .map(|it| it.thread)
        {
            self.end(now, |_, other| other == thread);
        }
        self.has_room(process)
    }

    /// Ends the stalls that `selects` chooses by their processes and threads.
    pub(crate) fn end(&mut self, now: Instant, selects: impl Fn(Pid, Pid) -> bool) {
        for ended in self.active.extract_if(.., |it| selects(it.process, it.thread)) {
            self.stalls[ended.index].duration = now - ended.since;
            self.gap_end = Some(now + ended.time / GAP_DIVISOR);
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

    const HOT_MS: u64 = 1;
    const RARE_MS: u64 = 3_000;

    /// The durations of the stalls, if threads of one process reach sites at these times, which were armed for so long.
    fn durations_ms(hits: impl IntoIterator<Item = (u64, u64)>) -> Vec<u128> {
        let (ms, start) = (Duration::from_millis, Instant::now());
        let mut pace = Pace::new(Order {
            sites: Vec::new(),
            time: ms(100),
            seed: 0,
        });
        let hits = Vec::from_iter(hits);
        for now_ms in 0..5_000 {
            pace.expire(start + ms(now_ms));
            for (_, waited_ms) in hits.iter().filter(|(at_ms, _)| *at_ms == now_ms) {
                let candidate = Candidate {
                    process: Pid::from_raw(1),
                    thread: Pid::from_raw(now_ms as i32),
                    at: Location::Thread(String::new()),
                    waited: ms(*waited_ms),
                };
                pace.admit(candidate, start + ms(now_ms));
            }
        }
        pace.stalls.iter().map(|it| it.duration.as_millis()).collect()
    }

    #[test]
    fn hot_sites_get_full_and_short_stalls_with_gaps() {
        let expected = [&[100][..], &[10; 10], &[100]].concat();
        assert_eq!(durations_ms((0..300).map(|ms| (ms, HOT_MS))), expected);
    }

    #[test]
    fn a_rare_site_interrupts_a_short_stall_but_not_a_full_one() {
        let hits = [
            (0, HOT_MS),
            (30, RARE_MS),
            (130, HOT_MS),
            (135, RARE_MS),
            (160, RARE_MS),
        ];
        assert_eq!(durations_ms(hits), [100, 5, 100]);
    }

    #[test]
    fn a_series_of_rare_sites_ends_with_a_gap() {
        let hits = (0..=STREAK_MAX + 1).map(|turn| (u64::from(turn) * 100, RARE_MS));
        assert_eq!(durations_ms(hits).len(), 1 + STREAK_MAX as usize);
    }
}
