//! What a history is judged by, and what that may cost: the part of the options of `check` that judging knows.

use std::time::{Duration, Instant};

use clap::Args;
use splitbrain_checker::call::Datum;
use splitbrain_checker::codec::edn_value;
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::BuiltIn;
use splitbrain_isolation::Level;

use super::memory;
use crate::config::completion;
use crate::config::defaults::CHECK_TIME_LIMIT_DEFAULT;
use crate::config::registry::Registry;
use crate::units::Span;
use crate::workload::Model;
use crate::workload::ops::{EVENTUAL, OWN_RULE};

/// What a search may take where nothing else is said.
const MEMORY_LIMIT: usize = 4 << 30;

/// What a history is judged by, within which limits.
#[derive(Args, Clone, Debug)]
pub struct JudgeOptions {
    /// Data model: register, cas-register, multi-register, kv, set, counter, queue, fifo-queue, stack, lock,
    /// fenced-lock or list-append; or a workload with its own invariant: bank, overdraft-bank, unique-ids, kafka,
    /// broadcast, set-full, sequential, long-fork, causal-reverse, adya-g2, leased-lock, lease-expiry, watch or echo;
    /// or FILE.py
    /// [default: inferred from the operations]
    #[arg(long = "model", value_name = "MODEL")]
    model_name: Option<String>,
    #[arg(skip)]
    model: Option<Model>,
    /// Initial value of registers or counters, in EDN [default: nil; counters: 0]. For a bank, the balances, such
    /// as '{0 10, 1 10}', or their total [default: inferred from the reads]
    #[arg(long, value_name = "VALUE", value_parser = value, allow_negative_numbers = true)]
    initial: Option<Datum>,
    /// Consistency models or isolation levels to check, separated by commas (see `list models`) [default:
    /// linearizable; for a run directory, the claim of each read mode]
    #[arg(long, aliases = ["consistency-models"], value_name = "MODEL", env = "SPLITBRAIN_CONSISTENCY", hide_env = true, add = completion::consistency())]
    consistency: Option<String>,
    /// Check only the reads of this read mode [default: each mode separately]
    #[arg(long, value_name = "MODE")]
    read_mode: Option<String>,
    /// Checker timeout for each file, after which its verdict is unknown
    #[arg(long, visible_alias = "time-limit", value_name = "TIME", env = "SPLITBRAIN_CHECK_TIME_LIMIT", hide_env = true, default_value_t = CHECK_TIME_LIMIT_DEFAULT)]
    check_time_limit: Span,
    /// Checker memory limit, such as 512MiB, above which the verdict is unknown
    #[arg(long, value_name = "SIZE", default_value = "4GiB", value_parser = bytes)]
    memory_limit: usize,
    /// Number of checker threads [default: one per core]
    #[arg(long = "jobs", value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    threads: Option<u16>,
    /// Whether a certificate of the verdict is wanted as well.
    #[arg(skip)]
    certifies: bool,
    /// When the time of what is being judged is over.
    #[arg(skip)]
    until: Option<Instant>,
    /// Whether a run of ours is judged, whose objects began as its workload says.
    #[arg(skip)]
    is_of_run: bool,
    /// When the load of the run ended, if that is known.
    #[arg(skip)]
    load_end_ns: Option<u64>,
    /// From when the reads of registers show their final state, because the run has waited for it.
    #[arg(skip)]
    pub(crate) final_state_ns: Option<u64>,
}

impl JudgeOptions {
    /// What judges a run within this time, all its claims together.
    #[must_use]
    pub fn of_run(check_time_limit: Span) -> Self {
        Self {
            model_name: None,
            model: None,
            initial: None,
            consistency: None,
            read_mode: None,
            check_time_limit,
            memory_limit: MEMORY_LIMIT,
            threads: None,
            certifies: false,
            until: None,
            is_of_run: true,
            load_end_ns: None,
            final_state_ns: None,
        }
        .for_part(1)
    }

    /// The same, for a run whose load ended at this time, and whose registers had converged by `final_state_ns`.
    pub(crate) fn with_load_end(self, load_end_ns: Option<u64>, final_state_ns: Option<u64>) -> Self {
        Self {
            load_end_ns,
            final_state_ns,
            ..self
        }
    }

    /// Whether an operation that was invoked at this time is part of the load, as opposed to a final read.
    pub(super) fn is_of_load(&self, invoked_ns: u64) -> bool {
        self.load_end_ns.is_none_or(|end_ns| invoked_ns <= end_ns)
    }

    /// The same limits, for calls of `model` by a claim of a run.
    pub(super) fn by_claim(&self, model: Model, claim: &str) -> Self {
        // Neither is a name for `--consistency`: the one is meant without it, and so is the other.
        let is_usual = [OWN_RULE, Consistency::Linearizable.name()].contains(&claim);
        Self {
            model: Some(model),
            consistency: (!is_usual).then(|| claim.to_owned()),
            read_mode: None,
            is_of_run: true,
            ..self.clone()
        }
    }

    /// The same, for this consistency model or isolation level.
    #[must_use]
    pub fn with_consistency(&self, name: &str) -> Self {
        Self {
            consistency: Some(name.to_owned()),
            ..self.clone()
        }
    }

    /// The same, with a certificate of the verdict where that `is_wanted`.
    #[must_use]
    pub fn with_certificate(&self, is_wanted: bool) -> Self {
        Self {
            certifies: is_wanted,
            ..self.clone()
        }
    }

    /// Whether a certificate of the verdict is wanted.
    #[must_use]
    pub fn certifies(&self) -> bool {
        self.certifies
    }

    /// Whether a run of ours is judged.
    pub(super) fn is_of_run(&self) -> bool {
        self.is_of_run
    }

    /// What is judged by, by its name, if anybody said.
    #[must_use]
    pub fn consistency(&self) -> Option<&str> {
        self.consistency.as_deref()
    }

    /// The isolation level asked for, if it is one.
    #[must_use]
    pub fn level(&self) -> Option<Level> {
        self.consistency.as_ref()?.parse().ok()
    }

    /// Whether more is asked for than an isolation level or the verdict itself.
    #[must_use]
    pub fn asks_for_more(&self) -> bool {
        self.model.is_some() || self.initial.is_some() || self.read_mode.is_some() || self.is_eventual()
    }

    /// Whether what was acknowledged need only be there in the end.
    #[must_use]
    pub fn is_eventual(&self) -> bool {
        self.consistency.as_deref() == Some(EVENTUAL)
    }

    /// The same, with one of so many parts of the time that is left.
    #[must_use]
    pub fn for_part(&self, parts: u32) -> Self {
        Self {
            until: Instant::now().checked_add(self.time_left() / parts),
            ..self.clone()
        }
    }

    /// The same, without one of so many parts of the time that is left.
    pub(super) fn but_for_part(&self, parts: u32) -> Self {
        let left = self.time_left();
        Self {
            until: Instant::now().checked_add(left - left / parts),
            ..self.clone()
        }
    }

    /// Whether nothing is asked for that a run says of itself.
    #[must_use]
    pub fn leaves_all_to_the_run(&self) -> bool {
        self.model.is_none() && self.consistency.is_none() && self.initial.is_none() && !self.certifies
    }

    fn time_left(&self) -> Duration {
        match self.until {
            Some(until) => until.saturating_duration_since(Instant::now()),
            None => self.check_time_limit.0,
        }
    }

    /// What the rest of the check may cost.
    #[must_use]
    pub fn limits(&self) -> Options {
        Options {
            threads: self.threads.map(usize::from),
            time_limit: Some(self.time_left()),
            memory_limit_bytes: memory::at_most(self.memory_limit),
            ..Options::default()
        }
    }

    /// The limits of one check that does not share its time with others.
    pub(super) fn undivided(&self) -> Options {
        Options {
            time_limit: Some(self.check_time_limit.0),
            memory_limit_bytes: memory::at_most(self.memory_limit),
            ..Options::default()
        }
    }

    /// The same with the whole time limit, from now on.
    pub(super) fn renewed(&self) -> Self {
        Self {
            until: None,
            ..self.clone()
        }
        .for_part(1)
    }

    /// The same, with this memory limit in bytes.
    #[must_use]
    pub fn with_memory_limit(self, memory_limit: usize) -> Self {
        Self { memory_limit, ..self }
    }

    /// Finds the model that `--model` names, which may be one of the registry.
    ///
    /// # Errors
    /// [`Failure::Usage`](crate::failure::Failure::Usage) if there is none.
    pub fn find_model(&mut self, registry: &Registry) -> crate::failure::Result<()> {
        let found = self
            .model_name
            .as_deref()
            .map(|name| model(name, registry))
            .transpose();
        self.model =
            found.map_err(|error| crate::failure::Failure::Usage(format!("invalid --model: {error}")))?;
        Ok(())
    }

    /// The data model asked for.
    #[must_use]
    pub fn model(&self) -> Option<Model> {
        self.model
    }

    /// What registers are said to have held at first, or from where counters are said to count.
    #[must_use]
    pub fn initial(&self) -> Option<&Datum> {
        self.initial.as_ref()
    }

    /// The read mode asked for, which only native histories have.
    #[must_use]
    pub fn read_mode(&self) -> Option<&str> {
        self.read_mode.as_deref()
    }
}

/// A built-in model, a registered checker, or a user's program.
fn model(name: &str, registry: &Registry) -> Result<Model, String> {
    if let Some(model) = crate::user_workload::model_at(name) {
        return Ok(model);
    }
    let checkers = registry.checkers();
    if let Some(checker) = checkers.iter().find(|checker| checker.name() == name) {
        return Ok(Model::Custom(*checker));
    }
    name.parse::<BuiltIn>().map(Model::from).map_err(|error| {
        checkers.iter().fold(error.to_string(), |known, checker| {
            format!("{known}, {}", checker.name())
        })
    })
}

/// A value in EDN.
fn value(text: &str) -> Result<Datum, String> {
    edn_value(text).ok_or_else(|| format!("`{text}` is not an EDN value; use 0, -1, nil, :a or '\"a\"'"))
}

/// A size in bytes: `512MiB`, `4GiB`, `1000000`.
fn bytes(text: &str) -> Result<usize, String> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit: usize = match &text[digits.len()..] {
        "" | "B" => 1,
        "KiB" | "K" => 1 << 10,
        "MiB" | "M" => 1 << 20,
        "GiB" | "G" => 1 << 30,
        unit => return Err(format!("unknown unit `{unit}`; known: KiB, MiB, GiB")),
    };
    let number: usize = (digits.trim().parse())
        .map_err(|_| format!("`{text}` is not a size; use a value such as 512MiB or 4GiB"))?;
    number
        .checked_mul(unit)
        .ok_or_else(|| format!("`{text}` is more than this machine can address"))
}
