//! When each test command runs. The rules for templates are those of Antithesis's Test Composer.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};

use splitbrain_consensus::NodeId;
use splitbrain_nemesis::node::Node;
use splitbrain_reports::assertions::Status;
use splitbrain_systems::Phase;

use super::commands::Executor;
use super::ledger::{COMMAND, FORBIDDEN_LOG, Ledger};
use super::selection::{Role, TestCommand, other_templates, pick, select};
use super::{Context, Step};
use crate::cluster::sdk;
use crate::cluster::supervisor::{self, REPEAT_DELAY};
use crate::output::plural;
use crate::recording::Event;
use crate::workload::Random;

const TICK: Duration = Duration::from_millis(20);
/// The least time between two starts of the checks that run during the faults.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
const PARALLEL_DRIVERS_MAX: usize = 3;
/// If no driver has completed, the end of a run waits for one this long, or as long as the load lasted.
const FIRST_COMPLETION_WAIT: Duration = Duration::from_secs(10);

/// Why a suite stops before its last step.
enum Stop {
    Ordered,
    Error(String),
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::Error(error.to_string())
    }
}

type Result<T = ()> = std::result::Result<T, Stop>;

struct Steps<'a> {
    context: &'a Context,
    executor: Executor<'a>,
    /// The commands of this run.
    commands: Vec<TestCommand>,
    random: Random,
    /// How long the load lasted.
    load_time: Duration,
}

/// Takes the steps as they are ordered.
pub(super) fn run(context: &Context) -> Ledger {
    let declared = context.cluster.tests().iter();
    let mut steps = Steps {
        context,
        executor: Executor::new(context),
        commands: declared
            .map(|(phase, task)| TestCommand {
                role: Role::Declared(*phase),
                task: task.clone(),
            })
            .collect(),
        random: Random::new(context.settings.seed, "suite"),
        load_time: Duration::ZERO,
    };
    let taken = steps.take_all();
    let mut executor = steps.executor;
    let ended = executor.cancel(|_| true).and_then(|()| executor.poll(true));
    if let Err(Stop::Error(error)) = taken.and(ended.map_err(Stop::from)) {
        executor.ledger.outcome.error = Some(context.signals.error.get_or_init(|| error).clone());
    }
    // After an error, the nemesis may still be at work.
    while context.signals.ordered.load(Ordering::SeqCst) < Step::End as u8 {
        thread::sleep(TICK);
    }
    executor.resolve_suspects();
    let mut ledger = executor.ledger;
    for (count, noun, what) in [
        (
            executor.interrupted,
            "test command",
            "did not count, because a fault hit the node",
        ),
        (
            executor.watcher.quiet_periods,
            "quiet period",
            "suspended the faults",
        ),
    ] {
        ledger
            .outcome
            .notes
            .extend((count > 0).then(|| format!("{} {what}", plural(count, noun))));
    }
    ledger
}

impl Steps<'_> {
    fn take_all(&mut self) -> Result {
        for pattern in &self.context.settings.forbidden_logs {
            self.executor.ledger.entry(FORBIDDEN_LOG, pattern.as_str());
        }
        let steps = [
            (Step::SetUp, Self::set_up as fn(&mut Self) -> Result),
            (Step::First, Self::first),
            (Step::Load, Self::load),
            (Step::Last, Self::last),
        ];
        for (step, take) in steps {
            while !self.is_ordered(step) {
                self.tick()?;
            }
            // The run may have ended since the last tick.
            self.tick()?;
            take(self)?;
            self.publish_violation();
            self.context.signals.completed.store(step as u8, Ordering::SeqCst);
        }
        self.executor.ledger.outcome.is_complete = true;
        loop {
            self.tick()?;
        }
    }

    /// The first violation is recorded at once, because the run may be killed before the suite ends.
    fn publish_violation(&self) {
        let (ledger, context) = (&self.executor.ledger, self.context);
        if ledger.has_violation && !context.signals.has_violation.swap(true, Ordering::SeqCst) {
            context.journal.record(Event::Suite(ledger.outcome.clone()));
        }
    }

    fn is_ordered(&self, step: Step) -> bool {
        self.context.signals.ordered.load(Ordering::SeqCst) >= step as u8
    }

    fn tick(&mut self) -> Result {
        thread::sleep(TICK);
        self.executor.poll(false)?;
        self.publish_violation();
        if self.is_ordered(Step::End) {
            Err(Stop::Ordered)
        } else {
            Ok(())
        }
    }

    fn with_role(&self, is: impl Fn(Role) -> bool) -> Vec<TestCommand> {
        self.commands
            .iter()
            .filter(|command| is(command.role))
            .cloned()
            .collect()
    }

    fn count_running(&self, is: &dyn Fn(&TestCommand) -> bool) -> usize {
        self.executor
            .running
            .iter()
            .filter(|running| is(&running.command))
            .count()
    }

    fn set_up(&mut self) -> Result {
        let (settings, began) = (&self.context.settings, Instant::now());
        while settings.awaits_signal && !self.executor.ledger.has_setup_signal {
            if began.elapsed() >= settings.start_timeout {
                return Err(Stop::Error(format!(
                    "no program sent the setup signal of Antithesis within {} s. Raise `start-timeout`, or turn `setup-signal` off; if this is no \
                     Antithesis suite, name a driver in `client`",
                    settings.start_timeout.as_secs()
                )));
            }
            self.tick()?;
        }
        let files: Vec<(Option<u16>, PathBuf)> = match &settings.templates {
            Some((_, true)) => {
                let of_node = |node: Node| {
                    supervisor::template_files(NodeId(node.0))
                        .into_iter()
                        .map(move |file| (Some(node.0), file))
                };
                self.context
                    .cluster
                    .all_nodes()
                    .into_iter()
                    .flat_map(of_node)
                    .collect()
            }
            Some((dir, false)) => sdk::template_files(dir)
                .into_iter()
                .map(|file| (None, file))
                .collect(),
            None => Vec::new(),
        };
        let (mut found, mut ignored) = (Vec::new(), Vec::new());
        for (node, file) in files {
            match TestCommand::of_file(node, &file) {
                Some(command) => found.push(command),
                None => ignored.push(file.file_name().unwrap_or_default().display().to_string()),
            }
        }
        if !ignored.is_empty() {
            let note = format!(
                "these files of the test templates have no command prefix, and did not run: {:.300}",
                ignored.join(", ")
            );
            self.executor.ledger.outcome.notes.push(note);
        }
        if let Some((dir, _)) = settings.templates.as_ref().filter(|_| found.is_empty()) {
            return Err(Stop::Error(format!(
                "{} has no test command; add one such as main/parallel_driver_write, or correct `test-templates`",
                dir.display()
            )));
        }
        for command in self.commands.iter().chain(&found) {
            self.executor.ledger.entry(COMMAND, &command.task.name);
        }
        let selected = select(found.clone(), &mut self.random);
        self.executor
            .ledger
            .outcome
            .notes
            .extend(other_templates(&found, &selected));
        self.commands.extend(selected);
        let precedes =
            |command: &TestCommand| matches!(command.role, Role::First | Role::Declared(Phase::Before));
        self.executor.ledger.outcome.only_precedes_faults =
            !self.commands.is_empty() && self.commands.iter().all(precedes);
        Ok(())
    }

    fn first(&mut self) -> Result {
        for command in self.with_role(|role| matches!(role, Role::First | Role::Declared(Phase::Before))) {
            self.run_alone(&command)?;
        }
        Ok(())
    }

    /// Runs a command to its end. One with `retry` is repeated until it succeeds, or until the start timeout.
    fn run_alone(&mut self, command: &TestCommand) -> Result {
        let (name, began) = (&command.task.name, Instant::now());
        let before = (
            self.executor.ledger.entry(COMMAND, name).passes,
            self.executor.interrupted,
        );
        loop {
            let may_fail = command.task.repeats && began.elapsed() < self.context.settings.start_timeout;
            if !self.executor.start(command, may_fail)? {
                self.executor.interrupted += 1;
            }
            let has_ended = self.drain()?;
            if self.executor.interrupted > before.1 {
                self.executor
                    .ledger
                    .doubt(format!("the node of `{name}` was down"));
            } else if has_ended && may_fail && self.executor.ledger.entry(COMMAND, name).passes == before.0 {
                thread::sleep(REPEAT_DELAY);
                continue;
            }
            return Ok(());
        }
    }

    /// Waits for the running commands. Returns `false` if one had to be killed after the timeout.
    fn drain(&mut self) -> Result<bool> {
        let (timeout, began) = (self.context.settings.test_timeout, Instant::now());
        while !self.executor.running.is_empty() && began.elapsed() < timeout {
            self.tick()?;
        }
        let late = self
            .executor
            .running
            .first()
            .map(|running| running.command.task.name.clone());
        if let Some(name) = &late {
            self.executor.ledger.doubt(format!(
                "`{name}` did not finish within the `test-timeout` of {} s",
                timeout.as_secs_f64()
            ));
            self.executor.cancel(|_| true)?;
            self.executor.running.clear();
        }
        self.executor.resolve_suspects();
        Ok(late.is_none())
    }

    fn load(&mut self) -> Result {
        let (mut drivers, began) = (self.with_role(Role::is_driver), Instant::now());
        let (anytime, checks) = (
            self.with_role(|role| role == Role::Anytime),
            self.with_role(|role| role == Role::Declared(Phase::During)),
        );
        let (mut next, mut checked, mut has_overlapped) = (None, None::<Instant>, false);
        while !self.is_ordered(Step::Last) {
            // A serial driver stays the next one until the others have ended, or it would hardly ever run.
            next = next.or_else(|| pick(&drivers, &mut self.random).cloned());
            let running = self.count_running(&|other| other.role.is_driver());
            let all_parallel = running == self.count_running(&|other| other.role == Role::ParallelDriver);
            let may_join = all_parallel && running < PARALLEL_DRIVERS_MAX;
            if let Some(driver) =
                next.take_if(|driver| running == 0 || driver.role == Role::ParallelDriver && may_join)
                && self.executor.start(&driver, false)?
                && driver.role == Role::SingletonDriver
            {
                drivers.clear();
            }
            if checked.is_none_or(|at| at.elapsed() >= CHECK_INTERVAL) {
                checked = Some(Instant::now());
                for check in checks.iter().chain(pick(&anytime, &mut self.random)) {
                    if self.count_running(&|other| {
                        (&other.task.words, other.task.node) == (&check.task.words, check.task.node)
                    }) == 0
                    {
                        self.executor.start(check, false)?;
                    }
                }
            }
            has_overlapped |= !self.executor.running.is_empty() && self.context.journal.has_active_fault();
            self.tick()?;
        }
        self.load_time = began.elapsed();
        let has_load = self.commands.iter().any(|command| command.role.is_load());
        self.executor.ledger.outcome.overlapped_faults = has_load.then_some(has_overlapped);
        Ok(())
    }

    /// Whether a command with such a role has completed.
    fn has_completed(&mut self, is_meant: fn(Role) -> bool) -> bool {
        let ledger = &mut self.executor.ledger;
        let mut meant = self.commands.iter().filter(|command| is_meant(command.role));
        meant.any(|command| ledger.entry(COMMAND, &command.task.name).status != Status::Unreached)
    }

    /// Delays the cancellation of the drivers until one has completed, because a slow driver is no evidence before that.
    fn await_first_completion(&mut self) -> Result {
        let limit = FIRST_COMPLETION_WAIT
            .max(self.load_time)
            .min(self.context.settings.test_timeout);
        let began = Instant::now();
        while !self.has_completed(Role::is_template_load)
            && self.count_running(&|command| command.role.is_template_load()) > 0
            && !self.executor.ledger.has_violation
            && began.elapsed() < limit
        {
            self.tick()?;
        }
        Ok(())
    }

    fn check_that_it_tested(&mut self) {
        let cluster = &self.context.cluster;
        let has = |is: fn(Role) -> bool| self.commands.iter().any(|command| is(command.role));
        let (has_load, has_template) = (
            has(Role::is_template_load),
            has(|role| !matches!(role, Role::Declared(_))),
        );
        let doubt = if has_load && !self.has_completed(Role::is_template_load) {
            Some(match self.executor.interrupted {
                0 => {
                    "no driver or `anytime_` command completed; make them finish sooner, or raise --time-limit"
                }
                _ => "no driver completed, because faults hit its node",
            })
        } else if has_template && cluster.with_clients().is_empty() && !self.has_completed(Role::is_load) {
            Some(
                "the test template has no driver or `anytime_` command, so it put no load on the system; add one",
            )
        } else {
            None
        };
        let ledger = &mut self.executor.ledger;
        if let Some(doubt) = doubt {
            ledger.doubt(doubt.to_owned());
        }
        let mut targets = cluster.network().nodes().iter();
        if targets.all(|node| supervisor::has_completed(NodeId(node.0))) {
            ledger.doubt("every service that is subject to faults has exited".to_owned());
        }
    }

    /// Runs all final checks. Antithesis runs each on its own copy of the system, and lets it be destructive, so only the first
    /// one is certain to find the state that it expects.
    fn last(&mut self) -> Result {
        let mut checks = self.with_role(|role| matches!(role, Role::Eventually | Role::Finally));
        // The main stream has been advanced by a number of drivers that depends on timing.
        let first = Random::new(self.context.settings.seed, "final checks").below(checks.len().max(1) as u64);
        checks.rotate_left(first as usize);
        if !checks.is_empty() && checks.iter().all(|check| check.role == Role::Eventually) {
            self.await_first_completion()?;
            self.executor
                .cancel(|command| !matches!(command.role, Role::Declared(_)))?;
        }
        let all_completed = self.drain()? && self.executor.interrupted == 0;
        self.check_that_it_tested();
        for command in self.with_role(|role| role == Role::Declared(Phase::After)) {
            self.run_alone(&command)?;
        }
        let lacks_premise = |check: &TestCommand| check.role == Role::Finally && !all_completed;
        checks.sort_by_key(lacks_premise);
        for (index, check) in checks.iter().enumerate() {
            self.executor.ledger.excuse = match index {
                _ if lacks_premise(check) => Some("not all earlier commands completed".to_owned()),
                0 => None,
                _ => Some(format!(
                    "`{}` ran before and may have changed the system; other seeds run the final checks in another order",
                    checks[0].task.name
                )),
            };
            self.run_alone(check)?;
        }
        for command in self.with_role(|role| matches!(role, Role::Declared(_))) {
            if self.executor.ledger.entry(COMMAND, &command.task.name).status == Status::Unreached {
                self.executor
                    .ledger
                    .doubt(format!("`{}` never completed", command.task.name));
            }
        }
        Ok(())
    }
}
