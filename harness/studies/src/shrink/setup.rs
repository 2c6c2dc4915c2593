//! A run that can be made smaller: what it is, in numbers, and the same with less of something. Pure.

use std::num::NonZeroU32;
use std::time::Duration;

use splitbrain_nemesis::schedule::{EventKind, Schedule};

use super::timeline::Timeline;
use crate::rerun;
use crate::test_file::Test;
use crate::time_scale::{self, TimeScale};
use crate::units::Span;

/// A key that serves so many ops is never replaced by another.
const OPS_PER_KEY_WITHOUT_END: u64 = 1_000_000_000_000;

/// Runs that are longer than this stop at their first violation.
pub(super) const LONG_RUN: Span = Span::seconds(30);

/// A result repeats its faults this many times as often as the candidates, which may fail in only half of their runs.
const RESULT_REPEATS: NonZeroU32 = NonZeroU32::new(4).unwrap();
const REPEAT_MAX: NonZeroU32 = NonZeroU32::new(64).unwrap();

/// A run, as it would be started.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Setup {
    test: Test,
}

impl Setup {
    /// A stored run with its faults one by one, instead of how they were drawn.
    pub(super) fn new(test: &Test, schedule: Schedule) -> Self {
        let mut test = test.clone();
        test.forget_how_faults_were_drawn();
        test.schedule_file = None;
        // Most of a long run comes after its violation.
        test.stop_on_violation |= test.time_limit > LONG_RUN;
        (test.nemesis, test.schedule) = (schedule.kinds(), schedule);
        Self { test }
    }

    /// The whole configuration. Its schedule is in no file yet.
    pub(super) fn test(&self) -> &Test {
        &self.test
    }

    /// What tells it from any other.
    pub(super) fn fingerprint(&self) -> String {
        let faults = crate::schedule_file::to_toml(&self.test.schedule, &[], self.test.first_node());
        rerun::command(&self.test, self.test.has_all_read_modes) + &faults
    }

    /// Its faults and its time limit, without repetitions.
    pub(super) fn timeline(&self) -> Timeline {
        let schedule = self.test.schedule.once();
        let repeated_ms = self.test.schedule.end_ms() - schedule.end_ms();
        Timeline {
            schedule,
            time_limit: Span::millis(self.test.time_limit.as_millis().saturating_sub(repeated_ms)),
        }
    }

    /// Other faults, repeated as often as these.
    pub(super) fn with_timeline(&self, timeline: Timeline) -> Self {
        let mut setup = self.clone();
        setup.test.nemesis = timeline.schedule.kinds();
        (setup.test.schedule, setup.test.time_limit) = (timeline.schedule, timeline.time_limit);
        match self.test.schedule.repeat {
            // Without faults, the bug needs as much time to appear.
            Some(_) if setup.test.schedule.events.is_empty() && !self.has_triggers() => {
                setup.test.time_limit = self.test.time_limit;
                setup
            }
            Some(times) => setup.repeated(times),
            None => setup,
        }
    }

    /// Its faults `times` in a row, or until the first violation.
    pub(super) fn repeated(&self, times: NonZeroU32) -> Self {
        let (mut setup, once) = (self.clone(), self.timeline());
        setup.test.schedule = once.schedule.repeated(times);
        let added_ms = setup.test.schedule.end_ms() - once.schedule.end_ms();
        setup.test.time_limit = Span::millis(once.time_limit.as_millis() + added_ms);
        // The same run can then pass once the bug is fixed.
        setup.test.schedule.waits_for_load = true;
        setup.test.stop_on_violation = true;
        setup
    }

    pub(super) fn is_repeated(&self) -> bool {
        self.test.schedule.repeat.is_some()
    }

    pub(super) fn has_triggers(&self) -> bool {
        self.test.schedule.triggers().next().is_some()
    }

    /// The run that is confirmed and stored for this candidate.
    pub(super) fn as_result(&self) -> Self {
        match self.test.schedule.repeat.filter(|_| self.has_triggers()) {
            Some(times) => self.repeated(times.saturating_mul(RESULT_REPEATS).min(REPEAT_MAX).max(times)),
            None => self.clone(),
        }
    }

    /// Only these read modes; with `fewer_clients` only as many clients as had them.
    pub(super) fn with_read_modes(&self, names: &[&str], fewer_clients: bool) -> Self {
        let mut setup = self.clone();
        let before = setup.test.read_modes.len();
        setup
            .test
            .read_modes
            .retain(|mode| names.contains(&mode.name.as_str()));
        let now = setup.test.read_modes.len();
        if now < before {
            setup.test.has_all_read_modes = false;
        }
        if fewer_clients {
            setup.test.concurrency = part(self.test.concurrency, now, before);
        }
        setup
    }

    /// At most so many keys at once.
    pub(super) fn with_keys(&self, keys: u64) -> Self {
        let mut setup = self.clone();
        setup.test.mix.keys = usize::try_from(keys)
            .unwrap_or(usize::MAX)
            .min(self.test.mix.keys);
        setup
    }

    /// One key, all along.
    pub(super) fn with_one_key(&self) -> Self {
        let mut setup = self.with_keys(1);
        setup.test.mix.ops_per_key = OPS_PER_KEY_WITHOUT_END;
        setup
    }

    /// Whether there is one key all along.
    pub(super) fn has_one_key(&self) -> bool {
        self.test.mix.keys == 1 && self.test.mix.ops_per_key >= OPS_PER_KEY_WITHOUT_END
    }

    /// Requests as they arrive, so many a second.
    pub(super) fn with_rate(&self, rate: f64) -> Self {
        let mut setup = self.clone();
        setup.test.rate = Some(rate);
        setup
    }

    pub(super) fn without_option(&self, name: &str) -> Self {
        let mut setup = self.clone();
        setup.test.options.remove(name);
        setup
    }

    /// So many client threads.
    pub(super) fn with_clients(&self, clients: u64) -> Self {
        let mut setup = self.clone();
        setup.test.concurrency = usize::try_from(clients).unwrap_or(usize::MAX);
        setup
    }

    /// The least number of client threads that leaves each node one of each read mode.
    pub(super) fn clients_min(&self) -> u64 {
        self.test.layout().pairs() as u64
    }

    /// So many voters and observers, for as many clients. None if some fault cannot strike these nodes, or a read mode would
    /// have none to ask.
    pub(super) fn with_nodes(&self, voters: usize, observers: usize) -> Option<Self> {
        if self.test.requested_observers() < self.test.observers && observers != self.test.observers {
            // They are the groups of the file.
            return None;
        }
        if voters != self.voters()
            && self
                .test
                .schedule
                .events
                .iter()
                .any(|fault| fault.variant.scope().is_some())
        {
            // The nodes of the other groups would get other names.
            return None;
        }
        let mut setup = self.clone();
        let count = u16::try_from(voters + observers).ok()?;
        setup.test.nodes = crate::test_file::node_names(count.into(), self.test.first_node());
        setup.test.observers = observers;
        let asks_nobody = observers == 0 && self.test.read_modes.iter().any(|mode| mode.on_observers);
        let is_possible = setup.test.schedule.validate(usize::from(count)).is_ok();
        (is_possible && !asks_nobody).then_some(setup)
    }

    /// The voters.
    pub(super) fn voters(&self) -> usize {
        self.test.layout().voters
    }

    /// A duration that is chosen for a fast system, in milliseconds, as it applies to this one.
    pub(super) fn stretched_ms(&self, ms: u64) -> u64 {
        let stretch = TimeScale::of(&self.test).map_or(1.0, |scale| scale.stretch());
        time_scale::stretched_ms(ms, stretch)
    }

    /// How long the load probably lasts in real time, if every other trigger waits for a failover.
    pub(super) fn expected(&self) -> Duration {
        let waits = self
            .test
            .schedule
            .triggers()
            .filter(|it| it.event != EventKind::Now)
            .count();
        let failover_time = TimeScale::of(&self.test)
            .ok()
            .and_then(|scale| scale.failover_time);
        let load = self.test.time_limit.0 + failover_time.unwrap_or_default() * waits as u32 / 2;
        self.test.speed.to_real(load)
    }

    /// The time limit.
    pub(super) fn time_limit(&self) -> Span {
        self.test.time_limit
    }
}

/// The share `now / before` of a number, at least 1.
fn part(number: usize, now: usize, before: usize) -> usize {
    (number * now).div_ceil(before.max(1)).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;
    use crate::options::TestOptions;

    fn setup(line: &str) -> Setup {
        let test = configure(TestOptions::from_command(line).unwrap()).unwrap();
        let schedule = test.schedule.clone();
        Setup::new(&test, schedule)
    }

    /// The setup as `run` understands its command.
    fn as_run(setup: &Setup) -> Test {
        let folder = tempfile::tempdir().unwrap();
        let mut test = setup.test().clone();
        if !test.schedule.events.is_empty() {
            let path = folder.path().join("faults.toml");
            std::fs::write(
                &path,
                crate::schedule_file::to_toml(&test.schedule, &[], test.first_node()),
            )
            .unwrap();
            test.schedule_file = Some(path);
        }
        let command = rerun::command(&test, test.has_all_read_modes);
        configure(TestOptions::from_command(&command).unwrap()).unwrap()
    }

    #[test]
    fn a_repeated_run_is_reduced_one_repetition_at_a_time() {
        let whole = setup("splitbrain run --nemesis partition,kill --seed 9");
        let repeated = whole.repeated(NonZeroU32::new(3).unwrap());
        assert_eq!(repeated.timeline(), whole.timeline());
        let result = repeated
            .with_timeline(repeated.timeline().only(&[0, 1]))
            .as_result();
        let started = as_run(&result);
        assert_eq!(
            (started.schedule.events.len(), started.stop_on_violation),
            (6, true)
        );
        assert_eq!(started.schedule, result.test().schedule);
    }

    #[test]
    fn what_is_started_is_what_was_set_up() {
        let whole = setup("splitbrain run --nemesis partition,kill --timing targeted --seed 9");
        let small = whole
            .with_timeline(whole.timeline().only(&[1]))
            .with_read_modes(&["log"], true)
            .with_one_key()
            .with_rate(50.0)
            .with_nodes(3, 0)
            .unwrap()
            .with_clients(4);
        assert!(small.has_one_key() && !whole.has_one_key());
        for setup in [&whole, &small] {
            let run = as_run(setup);
            let test = setup.test();
            assert_eq!(run.schedule, test.schedule);
            assert_eq!(run.nemesis, test.nemesis);
            assert_eq!((&run.nodes, run.observers), (&test.nodes, test.observers));
            assert_eq!((&run.mix, run.rate), (&test.mix, test.rate));
            assert_eq!((run.concurrency, run.seed), (test.concurrency, test.seed));
            assert_eq!(
                (&run.read_modes, run.time_limit),
                (&test.read_modes, test.time_limit)
            );
        }
        assert_ne!(whole.fingerprint(), small.fingerprint());
        // Without any fault there is no file to read them from.
        let quiet = small.with_timeline(small.timeline().only(&[]));
        assert_eq!(as_run(&quiet).schedule, Schedule::default());
    }

    #[test]
    fn clients_go_with_their_read_modes() {
        let whole = setup("splitbrain run --nemesis partition:halves --seed 9");
        assert_eq!(whole.test().concurrency, 60);
        let one = whole.with_read_modes(&["log"], true);
        assert_eq!((one.test().concurrency, one.clients_min()), (10, 5));
        assert_eq!(one.with_nodes(3, 0).unwrap().test().concurrency, 10);
        assert_eq!(whole.with_read_modes(&["log"], false).test().concurrency, 60);
    }

    #[test]
    fn a_cluster_that_a_fault_cannot_strike_is_none() {
        let whole = setup("splitbrain run --nemesis partition --seed 9");
        assert!(whole.with_nodes(1, 0).is_none());
        let watched = setup("splitbrain run --system zab --observers 1 --seed 9");
        assert!(
            watched.with_nodes(3, 0).is_none(),
            "nobody is left for observer-local"
        );
        assert!(watched.with_nodes(3, 1).is_some());
        let without = watched
            .with_read_modes(&["quorum"], true)
            .with_nodes(3, 0)
            .unwrap();
        assert_eq!(without.test().nodes, ["n1", "n2", "n3"]);
    }
}
