//! Workloads and models that a user's program defines (docs/guides/your-own-workload.md).
//!
//! The program runs only if it was named by the file of a run that is about to start, or by `check --model`. The workload
//! of a stored run has no command, so opening a run never executes code from it.

mod explanation;
mod finals;
pub(crate) mod generator;
mod json;
mod model;
mod process;
mod rules;
mod search;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock, PoisonError};

use splitbrain_check::custom::Details;
use splitbrain_checker::call::Call;
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::BadCall;
use splitbrain_systems::{Task, python_workload};

use self::finals::Finals;
use self::generator::Generator;
use self::model::Session;
use self::process::{Launch, Process};
use crate::failure::{Failure, Result};
use crate::workload::checker::{Checker, Verdict};
use crate::workload::ops::{self, Effect, OWN_RULE};
use crate::workload::{Mix, Model, OpGenerator, Ops, Workload};

/// The default rate. The search asks the program about every step, so it is slower than with a built-in model.
const RATE: f64 = 200.0;
const NOT_STARTED: &str = "the model of this run is a program, which is never started from a stored run; \
    if you trust it, check the run with --model FILE";

/// The program of a workload.
pub(crate) struct Program {
    name: &'static str,
    /// `None` if it must not be started.
    launch: Option<Launch>,
    /// The names of the read-only operations.
    pub(crate) reads: BTreeSet<String>,
    /// The same according to the running model. For `check --model`, they are unknown until it starts.
    described_reads: OnceLock<BTreeSet<String>>,
    /// Whether it has only a sequential model.
    is_prefix_closed: bool,
    /// Whether it has rules that must hold eventually.
    pub(crate) has_eventually: bool,
    finals: Finals,
    /// The running model, which keeps its transitions for later checks of the same run, or its first error.
    session: Mutex<Option<std::result::Result<Session, BadCall>>>,
}

impl Program {
    fn new(name: &str, launch: Option<Launch>, reads: BTreeSet<String>) -> Self {
        Self {
            name: name.to_owned().leak(),
            launch,
            reads,
            described_reads: OnceLock::new(),
            is_prefix_closed: false,
            has_eventually: false,
            finals: Finals::default(),
            session: Mutex::new(None),
        }
    }

    /// The program of a run that is about to start. It is run once, to describe itself.
    pub(crate) fn load(name: &str, task: Task, directory: PathBuf) -> Result<&'static Self> {
        let launch = Launch {
            task,
            directory: Some(directory),
        };
        let description = Process::start(&launch)
            .map_err(Failure::Usage)?
            .description
            .clone();
        if !description.runnable {
            return Err(Failure::Usage(format!(
                "{} has only a model; to run it, define `generate(random)` and `Client`",
                launch.task.name
            )));
        }
        if description.has_eventually && !description.has_final && !description.stepwise_final {
            return Err(Failure::Usage(format!(
                "{} defines `eventually` but no `final`; define `final()` with the reads that its rules need",
                launch.task.name
            )));
        }
        Ok(Box::leak(Box::new(Self {
            is_prefix_closed: description.sequential && !description.has_check && !description.has_eventually,
            has_eventually: description.has_eventually,
            ..Self::new(name, Some(launch), description.reads)
        })))
    }

    pub(crate) fn workload(&'static self) -> &'static Workload {
        let operations = Ops {
            generator: |_, _| Box::new(Generator::new(Err(NOT_STARTED.to_owned()), 0, None)),
            model: Model::Custom(self),
            claim: OWN_RULE,
            effect: |_| Effect::Both,
            has_mix: false,
            rate: RATE,
            initial: None,
            greeting: |_| None,
        };
        Box::leak(Box::new(Workload {
            mix: || Mix {
                readers_percent: 0,
                ..ops::mix()
            },
            ..Workload::new(
                self.name,
                "the workload of a system file",
                Box::leak(Box::new(operations)),
            )
        }))
    }

    pub(crate) fn generator(&'static self, seed: u64) -> Box<dyn OpGenerator> {
        let process = self
            .launch
            .as_ref()
            .map_or(Err(NOT_STARTED.to_owned()), Process::start);
        Box::new(Generator::new(process, seed, Some(&self.finals)))
    }

    /// Whether a rule that must eventually hold does not hold yet.
    pub(crate) fn is_lagging(&self, calls: &[Call], limits: &Options) -> std::result::Result<bool, BadCall> {
        Ok(self.has_eventually
            && self.with_session(|session| session.is_lagging(calls, limits))? == Some(true))
    }

    /// If it [is lagging](Self::is_lagging), the generator begins the final operations again. The final check reports an error.
    pub(crate) fn repeats_final(&self, calls: &[Call], limits: &Options) -> bool {
        let repeats = self.is_lagging(calls, limits) == Ok(true);
        let mut progress = self.finals.progress();
        progress.is_pending |= repeats;
        progress.repetitions += u32::from(repeats);
        repeats
    }

    /// Uses the running model. `None` if the program must not be started.
    fn with_session<T>(
        &self,
        action: impl FnOnce(&mut Session) -> std::result::Result<T, BadCall>,
    ) -> std::result::Result<Option<T>, BadCall> {
        let Some(launch) = &self.launch else {
            return Ok(None);
        };
        let mut session = self.session.lock().unwrap_or_else(PoisonError::into_inner);
        let running = session.get_or_insert_with(|| Session::start(launch));
        let running = running.as_mut().map_err(|error| error.clone())?;
        self.described_reads.get_or_init(|| running.reads().clone());
        // A run reports the first error of its model. `check` continues with its next file.
        action(running)
            .map(Some)
            .inspect_err(|error| *session = launch.is_of_run().then(|| Err(error.clone())))
    }
}

/// The workload of this name without its program, for planning runs and for reading stored ones.
pub(crate) fn declared(name: &str, reads: &BTreeSet<String>) -> &'static Workload {
    static KNOWN: Mutex<Vec<(&Program, &Workload)>> = Mutex::new(Vec::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, workload)) = known.iter().find(|(it, _)| it.name == name && it.reads == *reads) {
        return workload;
    }
    let program: &Program = Box::leak(Box::new(Program::new(name, None, reads.clone())));
    let workload = program.workload();
    known.push((program, workload));
    workload
}

/// The model that `--model` names, if that is a Python file or the path of a program.
pub(crate) fn model_at(path: &str) -> Option<Model> {
    let file = Path::new(path);
    let task = match file.extension() {
        Some(extension) if extension.eq_ignore_ascii_case("py") => python_workload(file),
        _ if path.contains('/') => Task {
            name: path.to_owned(),
            words: vec![path.to_owned()],
            ..Task::default()
        },
        _ => return None,
    };
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let program = Program::new(
        &name,
        Some(Launch {
            task,
            directory: None,
        }),
        BTreeSet::new(),
    );
    Some(Model::Custom(Box::leak(Box::new(program))))
}

/// Whether `f` is one of the `reads`. A Python model may spell a name in another case than the history.
fn is_read(reads: &BTreeSet<String>, f: &str) -> bool {
    reads.iter().any(|read| read.eq_ignore_ascii_case(f))
}

/// The effect of the operation `f`. Without any declared reads, every operation may be one.
fn effect(reads: &BTreeSet<String>, f: &str) -> Effect {
    match is_read(reads, f) {
        true => Effect::Reads,
        false if reads.is_empty() => Effect::Both,
        false => Effect::Writes,
    }
}

impl Checker for Program {
    fn name(&self) -> &'static str {
        self.name
    }

    fn rule(&self) -> &'static str {
        "every result must be possible in the workload's model"
    }

    fn is_prefix_closed(&self) -> bool {
        self.is_prefix_closed
    }

    fn keeps_case(&self) -> bool {
        true
    }

    fn effect(&self, call: &Call) -> Option<Effect> {
        Some(effect(self.described_reads.get().unwrap_or(&self.reads), &call.f))
    }

    fn check(&self, calls: &[Call], limits: &Options) -> std::result::Result<Verdict, BadCall> {
        Ok(self.check_in_detail(calls, limits)?.0)
    }

    fn check_in_detail(
        &self,
        calls: &[Call],
        limits: &Options,
    ) -> std::result::Result<(Verdict, Details), BadCall> {
        let finals = self.finals.progress().clone();
        let checked = self.with_session(|session| session.check(calls, &finals, limits))?;
        Ok(checked.unwrap_or_else(|| (Verdict::Unknown(NOT_STARTED.to_owned()), Details::default())))
    }

    fn has_dependent_result(&self, calls: &[Call], limits: &Options) -> bool {
        self.with_session(|session| session.has_dependent_result(calls, limits)) == Ok(Some(true))
    }
}
