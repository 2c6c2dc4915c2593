//! The order in which some sites of a process are armed. They take turns, so hot code cannot crowd out rare code.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::pace::Admission;

/// The most sites in one batch. It bounds how many an idle process accumulates.
const BATCH_MAX: usize = 64;
/// The other rare sites wait for one that has missed its stall for at most the time of this many full stalls.
const OWED_STALLS_MAX: u32 = 100;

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
    /// The sites that had a stall, with the time of their last turn.
    hot: VecDeque<(Instant, u64)>,
    rare: VecDeque<(Instant, u64)>,
    /// The rare sites that have missed a stall, and when each is likely to have been reached again. Until then, no other
    /// gets a second one.
    owed: HashMap<u64, Instant>,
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
        self.owed.clear();
        self
    }

    /// The sites to arm next, of which about one will be reached soon.
    pub(crate) fn next_batch(&mut self, now: Instant) -> Vec<u64> {
        let inherited = self.inherited.len().saturating_sub(BATCH_MAX);
        let mut batch = Vec::from_iter(self.inherited.drain(inherited..).map(|site| (site, None)));
        if let Some((site, waited)) = self.passed.pop_front() {
            batch.push((site, Some(waited)));
        } else if self.tried < self.sites.len() {
            batch.extend(self.next_untried().map(|site| (site, None)));
        } else {
            batch.extend(self.next_stalled(now).map(|site| (site, Some(Duration::ZERO))));
        }
        self.armed.extend(
            batch
                .iter()
                .map(|&(site, waited)| (site, Armed { since: now, waited })),
        );
        batch.into_iter().map(|(site, _)| site).collect()
    }

    /// The next hot site, and the rare ones whose last turn was earlier.
    fn next_stalled(&mut self, now: Instant) -> impl Iterator<Item = u64> {
        self.owed.retain(|_, until| *until > now);
        let hot = self.hot.pop_front();
        let is_due = |rare: &(Instant, u64)| self.owed.is_empty() && hot.is_none_or(|hot| *rare < hot);
        let due = self
            .rare
            .iter()
            .take(BATCH_MAX)
            .take_while(|it| is_due(it))
            .count();
        self.rare.drain(..due).chain(hot).map(|(_, site)| site)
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
        self.owed.remove(&site);
        match (admission.is_stalled, admission.is_rare) {
            (true, true) => self.rare.push_back((armed.since, site)),
            (true, false) => self.hot.push_back((armed.since, site)),
            (false, is_rare) => {
                self.passed.push_back((site, waited));
                let again = is_rare.then(|| now + (now - armed.since).min(time * OWED_STALLS_MAX));
                self.owed.extend(again.map(|again| (site, again)));
            }
        }
    }
}
