//! The order in which some sites of a process are armed. They take turns, so hot code cannot crowd out rare code.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::pace::Admission;

/// The most sites in one batch. It bounds how many an idle process accumulates.
const BATCH_MAX: usize = 64;
/// One rare site is armed again after each period of this many full stalls. If all were at once, the first sites of a periodic
/// task would get all its stalls, and leave no time for hot code.
const STALLS_PER_RARE_TURN: u32 = 4;
/// How many of those turns can be made up for at once.
const LATE_TURNS_MAX: u32 = 8;
/// The other rare sites wait for one that has missed its stall for at most the time of this many full stalls.
const OWED_STALLS_MAX: u32 = 32;

struct Armed {
    since: Instant,
    /// How long it had been armed before, without getting a stall. `None` if it has never been reached.
    waited: Option<Duration>,
}

#[derive(Default)]
pub(crate) struct Cycle {
    /// The keys of all sites, shuffled. The processes of a program share them, and begin at different positions.
    sites: Arc<[u64]>,
    first: usize,
    /// How many of them have been armed, and how many of those have been reached.
    tried: usize,
    reached: usize,
    armed: HashMap<u64, Armed>,
    /// The sites that were armed in an earlier process, and never reached.
    inherited: Vec<u64>,
    /// The sites that were reached without getting a stall, and how long they have been armed.
    passed: VecDeque<(u64, Duration)>,
    /// The sites that had a stall.
    hot: VecDeque<u64>,
    rare: VecDeque<u64>,
    next_rare_turn: Option<Instant>,
    /// The site of the last such turn.
    last_rare: Option<u64>,
    /// When each rare site that has missed a stall is likely to have been reached again. No other gets a second before.
    owed_until: Option<Instant>,
}

impl Cycle {
    pub(crate) fn new(sites: Arc<[u64]>, seed: u64) -> Self {
        Self {
            first: seed as usize % sites.len().max(1),
            sites,
            ..Self::default()
        }
    }

    pub(crate) fn is_of(&self, sites: &Arc<[u64]>) -> bool {
        Arc::ptr_eq(&self.sites, sites)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.sites.is_empty()
    }

    /// Prepares it for another process. If each restart began a new cycle, the same few sites would get all stalls.
    pub(crate) fn release(mut self) -> Self {
        for (site, armed) in self.armed.drain() {
            match armed.waited {
                Some(waited) => self.passed.push_back((site, waited + armed.since.elapsed())),
                None => self.inherited.push(site),
            }
        }
        self.owed_until = None;
        self
    }

    /// The sites to arm next, of which about one will be reached soon. `time` is the duration of a full stall.
    pub(crate) fn next_batch(&mut self, now: Instant, time: Duration) -> Vec<u64> {
        let inherited = self.inherited.len().saturating_sub(BATCH_MAX);
        let mut batch = Vec::from_iter(self.inherited.drain(inherited..).map(|site| (site, None)));
        batch.extend(self.next_rare(now, time).map(|site| (site, Some(Duration::ZERO))));
        match self.next_known() {
            Some((site, waited)) => batch.push((site, Some(waited))),
            None => batch.extend(self.next_untried().map(|site| (site, None))),
        }
        self.armed.extend(
            batch
                .iter()
                .map(|&(site, waited)| (site, Armed { since: now, waited })),
        );
        batch.into_iter().map(|(site, _)| site).collect()
    }

    fn next_rare(&mut self, now: Instant, time: Duration) -> Option<u64> {
        let is_due = self.next_rare_turn.max(self.owed_until) <= Some(now);
        let site = self.rare.pop_front_if(|_| is_due)?;
        let period = time * STALLS_PER_RARE_TURN;
        let due = self.next_rare_turn.max(now.checked_sub(period * LATE_TURNS_MAX));
        self.next_rare_turn = Some(due.unwrap_or(now) + period);
        self.last_rare = Some(site);
        Some(site)
    }

    fn next_known(&mut self) -> Option<(u64, Duration)> {
        let has_tried_all = self.tried == self.sites.len();
        let hot = || Some((self.hot.pop_front_if(|_| has_tried_all)?, Duration::ZERO));
        self.passed.pop_front().or_else(hot)
    }

    fn next_untried(&mut self) -> impl Iterator<Item = u64> {
        let count = ((self.tried + 1) / (self.reached + 1))
            .clamp(1, BATCH_MAX)
            .min(self.sites.len() - self.tried);
        let positions = (self.first + self.tried..).take(count);
        self.tried += count;
        positions.map(|position| self.sites[position % self.sites.len()])
    }

    /// How long a site has been armed since its last stall.
    pub(crate) fn waited(&self, site: u64, now: Instant) -> Option<Duration> {
        let armed = self.armed.get(&site)?;
        Some(armed.waited.unwrap_or_default() + now.duration_since(armed.since))
    }

    pub(crate) fn forget(&mut self, site: u64) {
        self.armed.remove(&site);
    }

    /// Queues a site that was reached, if this cycle has armed it.
    pub(crate) fn requeue(&mut self, site: u64, admission: Admission, now: Instant, time: Duration) {
        let (Some(waited), Some(armed)) = (self.waited(site, now), self.armed.remove(&site)) else {
            return;
        };
        self.reached += usize::from(armed.waited.is_none());
        // Code that has become hot, as on a new leader, must not leave the rare sites at their slow pace.
        if self
            .last_rare
            .take_if(|it| *it == site && waited < time)
            .is_some()
        {
            self.next_rare_turn = None;
        }
        match (admission.is_stalled, admission.is_rare) {
            (true, true) => self.rare.push_back(site),
            (true, false) => self.hot.push_back(site),
            (false, is_rare) => {
                self.passed.push_back((site, waited));
                let again = is_rare.then(|| now + (now - armed.since).min(time * OWED_STALLS_MAX));
                self.owed_until = self.owed_until.max(again);
            }
        }
    }
}
