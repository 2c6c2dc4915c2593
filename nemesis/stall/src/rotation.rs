//! The turns of a process's sites. Few sites follow a synchronization, but most races begin at one, because the program
//! has just released a lock or published a value. Those have their own cycle, which gets every second turn.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::cycle::Cycle;
use crate::pace::Admission;

/// The keys of the sites that follow a synchronization, and those of the others.
pub(crate) type Sites = [Arc<[u64]>; 2];

#[derive(Default)]
pub(crate) struct Rotation {
    cycles: [Cycle; 2],
    turn: usize,
}

impl Rotation {
    /// `seed` chooses where the cycles begin.
    pub(crate) fn new(sites: &Sites, seed: u64) -> Self {
        Self {
            cycles: sites.clone().map(|sites| Cycle::new(sites, seed)),
            turn: 0,
        }
    }

    pub(crate) fn is_of(&self, sites: &Sites) -> bool {
        self.cycles
            .iter()
            .zip(sites)
            .all(|(cycle, sites)| cycle.is_of(sites))
    }

    /// Prepares it for another process.
    pub(crate) fn release(self) -> Self {
        Self {
            cycles: self.cycles.map(Cycle::release),
            turn: self.turn,
        }
    }

    /// The sites to arm next, of which about one will be reached soon.
    pub(crate) fn next_batch(&mut self, now: Instant) -> Vec<u64> {
        if !self.cycles[1 - self.turn].is_empty() {
            self.turn = 1 - self.turn;
        }
        self.cycles[self.turn].next_batch(now)
    }

    /// How long a site has been armed; `None` if this rotation has not armed it, or another thread has reached it first.
    pub(crate) fn waited(&self, site: u64, now: Instant) -> Option<Duration> {
        self.cycles.iter().find_map(|it| it.waited(site, now))
    }

    /// Drops an armed site, because it is in the code of another process.
    pub(crate) fn forget(&mut self, site: u64) {
        self.cycles.iter_mut().for_each(|it| it.forget(site));
    }

    /// Queues a site that was reached.
    pub(crate) fn requeue(&mut self, site: u64, admission: Admission, now: Instant, time: Duration) {
        self.cycles
            .iter_mut()
            .for_each(|it| it.requeue(site, admission, now, time));
    }
}

#[cfg(test)]
mod tests {
    use nix::unistd::Pid;

    use super::*;
    use crate::pace::{Candidate, Pace};
    use crate::protocol::{Location, Order};

    const TIME: Duration = Duration::from_millis(100);

    /// The stalls at each site in two minutes. Sites 0 to 19 run every millisecond from `hot_ms` on, and 20 to 59 in a
    /// periodic task.
    fn stalls(after_synchronization: u64, hot_ms: u64, period_ms: u64) -> [u32; 60] {
        let sites = [0..after_synchronization, after_synchronization..2_000].map(Iterator::collect);
        let (mut rotation, mut stalls) = (Rotation::new(&sites, 7), [0; 60]);
        let mut pace = Pace::new(Order {
            sites: Vec::new(),
            time: TIME,
            seed: 0,
        });
        let (process, background, start) = (Pid::from_raw(1), Pid::from_raw(2), Instant::now());
        let mut task = 0..0;
        for ms in 0..120_000 {
            let now = start + Duration::from_millis(ms);
            pace.expire(now);
            if pace.is_open(now) {
                rotation.next_batch(now);
            }
            if task.is_empty() && ms % period_ms == 0 {
                task = 20..60;
            }
            let is_held = pace.threads().any(|it| it == background);
            let mut is_stalled = |thread, site: u64| {
                rotation.waited(site, now).is_some_and(|waited| {
                    let at = Location::Thread(String::new());
                    let admission = pace.admit(
                        Candidate {
                            process,
                            thread,
                            at,
                            waited,
                            follows_synchronization: site < after_synchronization,
                        },
                        now,
                    );
                    stalls[site as usize] += u32::from(admission.is_stalled);
                    rotation.requeue(site, admission, now, TIME);
                    admission.is_stalled
                })
            };
            let _ = is_held || task.any(|site| is_stalled(background, site));
            (0..20)
                .filter(|_| ms >= hot_ms)
                .for_each(|site| _ = is_stalled(process, site));
        }
        stalls
    }

    #[test]
    fn a_periodic_site_is_stalled_about_as_often_as_a_hot_one_or_as_it_runs() {
        for period_ms in [70, 300, 1_000, 3_000] {
            let stalls = stalls(0, 0, period_ms);
            let (hot, periodic) = stalls.split_at(20);
            let possible = (120_000 / period_ms as u32).min(*hot.iter().max().unwrap());
            assert!(
                hot.iter().all(|it| *it > 100) && periodic.iter().all(|it| *it * 3 >= possible),
                "{period_ms}: {stalls:?}"
            );
        }
    }

    #[test]
    fn the_last_sites_of_a_task_are_stalled_if_one_execution_has_no_room_for_all() {
        let stalls = stalls(0, 0, 10_000);
        assert!(stalls.iter().all(|it| *it >= 2), "{stalls:?}");
    }

    #[test]
    fn the_sites_after_a_synchronization_get_half_of_the_stalls() {
        let stalls = stalls(2, 0, u64::MAX);
        let [after, others] = [&stalls[..2], &stalls[2..20]].map(|it| it.iter().sum::<u32>());
        assert!(after.abs_diff(others) < others / 10, "{stalls:?}");
    }

    #[test]
    fn code_that_becomes_hot_late_soon_gets_frequent_stalls() {
        let stalls = stalls(0, 110_000, u64::MAX);
        assert!(stalls[..20].iter().all(|it| *it > 10), "{stalls:?}");
    }
}
