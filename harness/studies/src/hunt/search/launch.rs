//! Choosing the next run of a hunt, fitting it to the budget, and starting it.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use super::{Search, TRIED};
use crate::config::Speed;
use crate::failure::{Failure, Result};
use crate::hunt::generator::DEFAULT_RUN;
use crate::hunt::strategy::{BURSTS, Method, Strategy};
use crate::hunt::trial::Trial;
use crate::hunt::{crash_points, throttle};
use crate::options::Options;
use crate::trials;
use crate::trials::Priority;
use crate::workload::Random;

/// About how long a run takes beyond its load. No run starts that would exceed the budget.
const BEYOND_LOAD: Duration = Duration::from_secs(3);
/// A run is planned for at most this part of the budget, unless that is shorter than the second time.
const SHARES: u32 = 4;
const SHARE_MIN: Duration = Duration::from_secs(30);
/// A system that fails over more slowly has no election that a delay of the scheduler would decide.
const QUICK_FAILOVER: Duration = Duration::from_millis(500);

impl Search<'_> {
    /// Starts another run, if it would end within the budget. If it `is_background`, it gets only the CPU time that the
    /// others leave.
    pub(super) fn begin(&mut self, is_background: bool) -> Result<bool> {
        // A stalled run is repeated even after the end of the budget. Its failed recovery counts only at speed 1.
        let (times, stalled) = (self.pacing.times(), self.stalls.next());
        let speed = if stalled.is_some() {
            self.status
                .print("note: a cluster did not recover; repeating its run alone, even beyond the budget");
            1
        } else {
            self.governor.speed()
        };
        let takes =
            Duration::from_millis(self.generator.shortest_ms() + times.start_ms) / speed + BEYOND_LOAD;
        if takes > self.load_time_left() && stalled.is_none() {
            if self.first.is_some() {
                return Ok(false);
            }
            let seconds = takes.as_secs();
            self.status.print(&format!(
                "note: a run takes about {seconds} s, which is more than --budget; running one anyway"
            ));
        }
        // In the system's time, like all times of a trial.
        let left = self
            .load_time_left()
            .saturating_sub(BEYOND_LOAD)
            .saturating_mul(speed);
        let probe = stalled.or_else(|| {
            self.pacing
                .probe(&self.field, self.record.seed, left + BEYOND_LOAD)
        });
        let share = match self.record.only_crash_points {
            true => left,
            false => left.min(SHARE_MIN.max(self.budget / SHARES).saturating_mul(speed)),
        };
        let fixed = probe
            .or_else(|| self.groups_run(left))
            .or_else(|| self.default_run(is_background));
        let fixed = fixed.map(|trial| [trial.clone(), trial]);
        let Some([trial, mut fitted]) = fixed.or_else(|| self.strategy_run(share)) else {
            return Ok(false);
        };
        if speed > 1 {
            self.governor
                .thin_load(&mut fitted, self.pacing.failover_time().map(|time| time.0));
        }
        // A lower rate could hide what made the first run stall.
        if !self.stalls.is_exclusive() {
            let applied = throttle::apply(&mut fitted, &self.field);
            self.rate_limit = applied.into_iter().chain(self.rate_limit).reduce(f64::min);
        }
        self.allow_full_load();
        self.top_speed = self.top_speed.max(speed);
        self.started += 1;
        self.first.get_or_insert(trial.seed);
        let store = self.directory.join(TRIED);
        fs::create_dir_all(&store).map_err(|error| Failure::not_writable(&store, &error))?;
        let first_node = self.field.system.spec().first_node();
        // With its defaults, `run` measures the failover time itself. A stated time would also change the faults of a repetition.
        let failover_time = match trial.strategy == DEFAULT_RUN {
            true => self.stated_failover_time,
            false => self.pacing.failover_time(),
        };
        // A known assertion or forbidden line would end every run before it has tested anything else.
        let found = self.findings.iter().flat_map(|it| &it.bugs);
        let stops = !found.chain(&self.known_bugs).any(|it| it.symptom.is_assertion());
        let options = Options {
            stop_on_violation: Some(stops),
            speed: Some(Speed::Times(speed)),
            failover_time,
            store: Some(store),
            ..Options::default()
        };
        let options = options.or(fitted.options(&self.shared, &self.faults(&trial), first_node)?);
        let is_quick = self
            .pacing
            .failover_time()
            .is_some_and(|time| time.0 <= QUICK_FAILOVER);
        let has_urgent_runs = (self.field.has_leases() || is_quick && !self.only_surveys)
            && !self.record.only_crash_points
            && !self.stalls.is_exclusive();
        let yields = has_urgent_runs && !trial.is_urgent && self.admission.jobs.is_none();
        let priority = match (is_background, yields) {
            (true, _) => Priority::Idle,
            (false, true) => Priority::Low,
            (false, false) => Priority::Normal,
        };
        self.background.extend(is_background.then_some(trial.seed));
        self.trials
            .start([trial, fitted], trials::Trial::run(&options)?, priority)?;
        Ok(true)
    }

    /// The run of the first strategy that is due and possible, as it was generated and as it was fitted to the time `left`.
    /// The workloads that a pass requires come first.
    fn strategy_run(&mut self, left: Duration) -> Option<[Trial; 2]> {
        let (times, has_begun) = (self.pacing.times(), self.generator.has_begun());
        let untested = self.generator.next_untested(&self.field);
        if has_begun && untested.is_some_and(|it| self.field.untested.requires(it)) {
            return self.generate(BURSTS, left);
        }
        let share = |it: Strategy| match it.method {
            // Its first run is short, and shows whether the system works at all.
            Method::Bursts if !has_begun => u32::MAX,
            _ => it.share(&self.field, times),
        };
        for (account, strategy) in self.shares.due(share) {
            let trials = self.generate(strategy, left);
            self.shares
                .take_turn(account, trials.as_ref().map(|[trial, _]| trial.seed));
            if trials.is_some() {
                return trials;
            }
        }
        (!self.record.only_crash_points).then(|| self.generate(BURSTS, left))?
    }

    fn generate(&mut self, strategy: Strategy, left: Duration) -> Option<[Trial; 2]> {
        if matches!(strategy.method, Method::CrashPoints) {
            return self.crash_point_trial(left).map(|trial| [trial.clone(), trial]);
        }
        let system = (&self.field, self.pacing.times());
        let mut trial = self.generator.next(
            strategy,
            system,
            &self.corpus.combinations,
            left.as_millis() as u64,
        )?;
        self.field.corruptions.apply(&mut trial.schedule);
        let fitted = self.pacing.fit(&trial, left);
        Some([trial, fitted])
    }

    /// A run that covers the groups of the cluster. Unless the user has requested scopes, it follows the first short run.
    fn groups_run(&mut self, left: Duration) -> Option<Trial> {
        let is_due = self.generator.has_begun() && !self.pacing.is_probing();
        let groups = self
            .groups
            .as_mut()
            .filter(|groups| is_due || groups.is_exclusive())?;
        let random = &mut Random::new(self.record.seed.wrapping_add(self.started), "groups");
        groups.next(&self.field, self.pacing.times(), left.as_millis() as u64, random)
    }

    /// The run with the defaults of `run`, which finds the most common bugs. It follows the first short run and the
    /// measurement of a failover. It is long, so it must not keep other runs from testing what the user has requested.
    fn default_run(&mut self, is_background: bool) -> Option<Trial> {
        let may_wait = self.trials.running() == 0 && self.trials.elapsed() < self.budget / 2;
        let yields = is_background || may_wait && self.field.untested.has_requests();
        let is_due = self.generator.has_begun() && !self.pacing.is_probing() && !yields;
        (is_due && std::mem::take(&mut self.needs_default_run)).then_some(())?;
        self.generator.default_run(&self.field, &self.field.registry)
    }

    /// A run for crash points. They need the system's time scale, and are not stretched afterwards.
    fn crash_point_trial(&mut self, left: Duration) -> Option<Trial> {
        if self.only_surveys && !self.crash_points.points().is_empty() {
            return None;
        }
        let left_ms = left.as_millis() as u64;
        let times = crash_points::affordable(self.pacing.times(), left_ms);
        let needs_ms = crash_points::run_ms(times)
            + if self.record.only_crash_points || self.only_surveys {
                0
            } else {
                crash_points::outages_ms(&self.field, times)
            };
        let fits = self.started == 0 || needs_ms <= left_ms;
        if !fits
            && self.record.only_crash_points
            && self.trials.running() == 0
            && self.crash_points.has_more()
        {
            self.status.print(&format!(
                "note: the next run needs about {} s, but {} s are left; raise --budget",
                needs_ms / 1_000,
                left.as_secs()
            ));
        }
        (fits && !self.pacing.is_probing()).then(|| self.crash_points.next(&self.field, (times, left_ms)))?
    }

    /// Where the faults of a run are written.
    pub(super) fn faults(&self, trial: &Trial) -> PathBuf {
        self.directory
            .join(TRIED)
            .join(format!("faults-{}.toml", trial.seed))
    }
}
