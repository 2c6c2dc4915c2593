//! A run that can be made smaller: what it is, in numbers, and the same with less of something. Pure.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use splitbrain_nemesis::schedule::{EventKind, Schedule};

use super::timeline::Timeline;
use crate::config::options::Options;
use crate::config::plan::JudgedMode;
use crate::config::plan::Plan;
use crate::time_scale::{self, TimeScale};
use crate::units::Concurrency;
use crate::units::Span;
use crate::workload::Layout;

/// How an unreliable run increases the repetitions of its faults, and up to which number.
const REPETITION_FACTOR: NonZeroU32 = NonZeroU32::new(4).unwrap();
const REPETITIONS_MAX: u32 = 16;
/// A key that serves so many ops is never replaced by another.
const OPS_PER_KEY_WITHOUT_END: u64 = 1_000_000_000_000;

/// Runs that are longer than this stop at their first violation.
pub(super) const LONG_RUN: Span = Span::seconds(30);

/// A result repeats its faults this many times as often as the candidates, which may fail in only half of their runs.
const RESULT_REPEATS: NonZeroU32 = NonZeroU32::new(4).unwrap();
const REPEAT_MAX: NonZeroU32 = NonZeroU32::new(64).unwrap();

/// A run, as it would be started.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Setup {
    /// The plan of the run that is being shrunk.
    original: Plan,
    /// Its options, apart from the schedule and the time limit.
    options: Options,
    read_modes: Vec<JudgedMode>,
    schedule: Schedule,
    time_limit: Span,
}

impl Setup {
    /// A stored run with its faults one by one, instead of how they were drawn.
    pub(crate) fn new(test: &Plan, schedule: Schedule) -> Self {
        let mut options = test.options_for_schedule(None);
        // Most of a long run comes after its violation.
        if test.load.time_limit > LONG_RUN {
            options.stop_on_violation = Some(true);
        }
        Self {
            original: test.clone(),
            options,
            read_modes: test.read_modes.clone(),
            schedule: schedule.without_waits(),
            time_limit: test.load.time_limit,
        }
    }

    /// The plan of the run that is being shrunk, for what no setup changes.
    pub(crate) fn original(&self) -> &Plan {
        &self.original
    }

    /// Its options, if its schedule is in this file.
    pub(crate) fn options(&self, schedule: Option<PathBuf>) -> Options {
        Options {
            // A control defines its own faults.
            schedule: schedule.filter(|_| self.options.control.is_none()),
            time_limit: Some(self.time_limit),
            ..self.options.clone()
        }
    }

    pub(super) fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    /// The text of its schedule file.
    pub(crate) fn schedule_text(&self) -> String {
        crate::schedule_file::to_toml(&self.schedule, &[], self.original.first_node())
    }

    pub(super) fn read_modes(&self) -> &[JudgedMode] {
        &self.read_modes
    }

    pub(super) fn keys(&self) -> usize {
        self.options.keys.unwrap_or(self.original.load.mix.keys)
    }

    pub(super) fn has_default_load(&self) -> bool {
        self.original.has_default_load() && self.options.keys.is_none()
    }

    pub(super) fn rate(&self) -> Option<f64> {
        self.options.rate
    }

    pub(super) fn clients(&self) -> usize {
        match self.options.concurrency {
            Some(Concurrency::Threads(clients)) => clients,
            _ => self.original.load.concurrency,
        }
    }

    /// The value that it gives an option of the system.
    pub(super) fn setting(&self, name: &str) -> Option<&str> {
        self.options
            .option
            .iter()
            .find_map(|it| it.strip_prefix(name)?.strip_prefix('='))
    }

    pub(super) fn layout(&self) -> Layout {
        let in_groups = usize::from(self.original.spec().group_nodes(true));
        Layout {
            voters: self
                .options
                .nodes
                .map_or(self.original.layout().voters, usize::from),
            observers: self.options.observers.map_or(0, usize::from) + in_groups,
            on_observers: self.read_modes.iter().map(|mode| mode.on_observers).collect(),
        }
    }

    /// What tells it from any other.
    pub(super) fn fingerprint(&self) -> String {
        self.options(None).command() + &self.schedule_text()
    }

    /// Its faults and its time limit, without repetitions.
    pub(super) fn timeline(&self) -> Timeline {
        let schedule = self.schedule.once();
        let repeated_ms = self.schedule.end_ms() - schedule.end_ms();
        Timeline {
            schedule,
            time_limit: Span::millis(self.time_limit.as_millis().saturating_sub(repeated_ms)),
        }
    }

    /// Other faults, repeated as often as these.
    pub(super) fn with_timeline(&self, timeline: Timeline) -> Self {
        let mut setup = self.clone();
        (setup.schedule, setup.time_limit) = (timeline.schedule, timeline.time_limit);
        match self.schedule.repeat {
            // Without faults, the bug needs as much time to appear.
            Some(_) if setup.schedule.events.is_empty() && !self.has_triggers() => {
                setup.time_limit = self.time_limit;
                setup
            }
            Some(times) => setup.repeated(times),
            None => setup,
        }
    }

    /// The same load without faults, if it has faults that an option does not define.
    pub(super) fn without_faults(&self) -> Option<Self> {
        let has_faults = !self.schedule.events.is_empty() && self.options.control.is_none();
        has_faults.then(|| self.with_timeline(self.timeline().only(&[])))
    }

    /// The same with more repetitions of its faults, which makes a run that sometimes passes more reliable.
    pub(super) fn more_repeated(&self) -> Option<Self> {
        let times = self
            .schedule
            .repeat
            .unwrap_or(NonZeroU32::MIN)
            .saturating_mul(REPETITION_FACTOR);
        self.without_faults()
            .filter(|_| times.get() <= REPETITIONS_MAX)
            .map(|_| self.repeated(times))
    }

    /// Its faults `times` in a row, or until the first violation.
    pub(super) fn repeated(&self, times: NonZeroU32) -> Self {
        let (mut setup, once) = (self.clone(), self.timeline());
        setup.schedule = once.schedule.repeated(times);
        let added_ms = setup.schedule.end_ms() - once.schedule.end_ms();
        setup.time_limit = Span::millis(once.time_limit.as_millis() + added_ms);
        // The same run can then pass once the bug is fixed.
        setup.schedule.waits_for_load = true;
        setup.options.stop_on_violation = Some(true);
        setup
    }

    pub(crate) fn is_repeated(&self) -> bool {
        self.schedule.repeat.is_some()
    }

    pub(super) fn has_triggers(&self) -> bool {
        self.schedule.triggers().next().is_some()
    }

    /// The run that is confirmed and stored for this candidate.
    pub(super) fn as_result(&self) -> Self {
        match self.schedule.repeat.filter(|_| self.has_triggers()) {
            Some(times) => self.repeated(times.saturating_mul(RESULT_REPEATS).min(REPEAT_MAX).max(times)),
            None => self.clone(),
        }
    }

    /// Only these read modes; with `fewer_clients` only as many clients as had them.
    pub(super) fn with_read_modes(&self, names: &[&str], fewer_clients: bool) -> Self {
        let mut setup = self.clone();
        let before = setup.read_modes.len();
        setup
            .read_modes
            .retain(|mode| names.contains(&mode.name.as_str()));
        let now = setup.read_modes.len();
        if now < before {
            setup.options.read_mode = setup.read_modes.iter().map(|mode| mode.name.clone()).collect();
        }
        if fewer_clients {
            setup = setup.with_clients(part(self.clients(), now, before) as u64);
        }
        setup
    }

    /// At most so many keys at once.
    pub(super) fn with_keys(&self, keys: u64) -> Self {
        let mut setup = self.clone();
        let keys = usize::try_from(keys).unwrap_or(usize::MAX);
        if keys < self.keys() {
            setup.options.keys = Some(keys);
        }
        setup
    }

    /// One key, all along.
    pub(super) fn with_one_key(&self) -> Self {
        let mut setup = self.with_keys(1);
        setup.options.ops_per_key = Some(OPS_PER_KEY_WITHOUT_END);
        setup
    }

    /// Whether there is one key all along.
    pub(super) fn has_one_key(&self) -> bool {
        self.keys() == 1 && self.options.ops_per_key >= Some(OPS_PER_KEY_WITHOUT_END)
    }

    /// Requests as they arrive, so many a second.
    pub(super) fn with_rate(&self, rate: f64) -> Self {
        let mut setup = self.clone();
        setup.options.rate = Some(rate);
        setup
    }

    pub(super) fn without_option(&self, name: &str) -> Self {
        let mut setup = self.clone();
        setup
            .options
            .option
            .retain(|it| it.split('=').next() != Some(name));
        setup
    }

    /// So many client threads.
    pub(super) fn with_clients(&self, clients: u64) -> Self {
        let mut setup = self.clone();
        setup.options.concurrency = Some(Concurrency::Threads(
            usize::try_from(clients).unwrap_or(usize::MAX),
        ));
        setup
    }

    /// The least number of client threads that leaves each node one of each read mode.
    pub(super) fn clients_min(&self) -> u64 {
        self.layout().pairs() as u64
    }

    /// So many voters and observers, for as many clients. None if some fault cannot strike these nodes, or a read mode would
    /// have none to ask.
    pub(super) fn with_nodes(&self, voters: usize, observers: usize) -> Option<Self> {
        let in_groups = self.original.spec().group_nodes(true);
        if in_groups > 0 && observers != self.layout().observers {
            // They are the groups of the file.
            return None;
        }
        if voters != self.voters()
            && self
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
        setup.options.nodes = Some(voters as u16);
        setup.options.observers = Some(observers as u16 - in_groups).filter(|count| *count > 0);
        let asks_nobody = observers == 0 && self.read_modes.iter().any(|mode| mode.on_observers);
        let is_possible = setup.schedule.validate(usize::from(count)).is_ok();
        (is_possible && !asks_nobody).then_some(setup)
    }

    /// The voters.
    pub(super) fn voters(&self) -> usize {
        self.layout().voters
    }

    /// A duration that is chosen for a fast system, in milliseconds, as it applies to this one.
    pub(super) fn stretched_ms(&self, ms: u64) -> u64 {
        let stretch = TimeScale::of(&self.original).map_or(1.0, |scale| scale.stretch());
        time_scale::stretched_ms(ms, stretch)
    }

    /// How long the load probably lasts in real time, if every other trigger waits for a failover.
    pub(crate) fn expected(&self) -> Duration {
        let waits = self
            .schedule
            .triggers()
            .filter(|it| it.event != EventKind::Now)
            .count();
        let failover_time = TimeScale::of(&self.original)
            .ok()
            .and_then(|scale| scale.failover_time);
        let load = self.time_limit.0 + failover_time.unwrap_or_default() * waits as u32 / 2;
        self.original.speed.to_real(load)
    }

    /// The time limit.
    pub(super) fn time_limit(&self) -> Span {
        self.time_limit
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
    use crate::options::Options;
    use splitbrain_runner::config::registry::Registry;

    fn setup(line: &str) -> Setup {
        let test = configure(Options::from_command(line).unwrap(), &Registry::default()).unwrap();
        let schedule = test.faults.schedule.clone();
        Setup::new(&test, schedule)
    }

    /// The setup as `run` understands its command.
    fn as_run(setup: &Setup) -> Plan {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("faults.toml");
        std::fs::write(&path, setup.schedule_text()).unwrap();
        let command = setup
            .options((!setup.schedule.events.is_empty()).then_some(path))
            .command();
        configure(Options::from_command(&command).unwrap(), &Registry::default()).unwrap()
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
            (started.faults.schedule.events.len(), started.stops_on_violation()),
            (6, true)
        );
        assert_eq!(started.faults.schedule.clone().without_waits(), result.schedule);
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
            assert_eq!(
                (&run.faults.schedule.clone().without_waits(), run.layout()),
                (&setup.schedule, setup.layout())
            );
            assert_eq!((run.load.mix.keys, run.load.rate), (setup.keys(), setup.rate()));
            assert_eq!((run.load.concurrency, run.seed), (setup.clients(), 9));
            assert_eq!(
                (&run.read_modes, run.load.time_limit),
                (&setup.read_modes, setup.time_limit)
            );
        }
        assert_ne!(whole.fingerprint(), small.fingerprint());
        // Without any fault there is no file to read them from.
        let quiet = small.with_timeline(small.timeline().only(&[]));
        assert_eq!(as_run(&quiet).faults.schedule, Schedule::default());
    }

    #[test]
    fn clients_go_with_their_read_modes() {
        let whole = setup("splitbrain run --nemesis partition:halves --seed 9");
        assert_eq!(whole.clients(), 60);
        let one = whole.with_read_modes(&["log"], true);
        assert_eq!((one.clients(), one.clients_min()), (10, 5));
        assert_eq!(one.with_nodes(3, 0).unwrap().clients(), 10);
        assert_eq!(whole.with_read_modes(&["log"], false).clients(), 60);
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
        assert_eq!(as_run(&without).cluster.nodes, ["n1", "n2", "n3"]);
    }
}
