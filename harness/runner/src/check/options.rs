//! The options of `check` that select a claim and its limits.

use clap::Args;
use splitbrain_check::{CheckOptions, Claim, Guarantee, Host, RunTimes};
use splitbrain_checker::call::Datum;
use splitbrain_checker::codec::edn_value;
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::model::BuiltIn;
use splitbrain_isolation::Level;

use super::memory;
use crate::config::defaults::CHECK_TIME_LIMIT_DEFAULT;
use crate::config::registry::Registry;
use crate::config::rerun::quoted;
use crate::config::{catalog, completion};
use crate::failure::{Failure, Result};
use crate::names;
use crate::units::Span;
use crate::workload::Model;

const HOST: Host = Host {
    available_memory: memory::at_most,
    quote: quoted,
};

/// The options for the history of a run. All its claims share this time limit.
#[must_use]
pub fn run_options(time_limit: Span) -> CheckOptions {
    CheckOptions::new(time_limit.0, HOST).for_run(RunTimes::default())
}

/// What a history is checked against, and within which limits.
#[derive(Args, Clone, Debug)]
pub struct HistoryOptions {
    /// Data model: register, cas-register, multi-register, kv, set, counter, queue, fifo-queue, stack, lock,
    /// fenced-lock or list-append; or a workload with its own invariant: bank, overdraft-bank, unique-ids, kafka,
    /// broadcast, set-full, sequential, long-fork, causal-reverse, adya-g2, leased-lock, lease-expiry, watch or echo;
    /// or FILE.py
    /// [default: inferred from the operations]
    #[arg(long)]
    model: Option<String>,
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
}

impl HistoryOptions {
    /// The claim that they select.
    ///
    /// # Errors
    /// If the model or the consistency model is unknown.
    pub fn claim(&self, registry: &Registry) -> Result<Claim> {
        Ok(Claim {
            model: self
                .model
                .as_deref()
                .map(|name| model(name, registry))
                .transpose()
                .map_err(|error| Failure::Usage(format!("invalid --model: {error}")))?,
            guarantee: self.consistency().map(guarantee).transpose()?,
            initial: self.initial.clone(),
        })
    }

    /// The limits, with a time limit that begins now.
    #[must_use]
    pub fn options(&self) -> CheckOptions {
        let mut options = CheckOptions::new(self.check_time_limit.0, HOST);
        (options.memory_limit, options.threads) = (self.memory_limit, self.threads.map(usize::from));
        options
    }

    /// The same, for this consistency model or isolation level.
    #[must_use]
    pub fn with_consistency(&self, name: &str) -> Self {
        Self {
            consistency: Some(name.to_owned()),
            ..self.clone()
        }
    }

    /// The name of the requested consistency model or isolation level.
    #[must_use]
    pub fn consistency(&self) -> Option<&str> {
        self.consistency.as_deref()
    }

    /// The isolation level asked for, if it is one.
    #[must_use]
    pub fn level(&self) -> Option<Level> {
        self.consistency.as_ref()?.parse().ok()
    }

    /// The data model asked for.
    #[must_use]
    pub fn model(&self) -> Option<&str> {
        self.model.as_deref()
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

/// The consistency model or isolation level of this name.
fn guarantee(name: &str) -> Result<Guarantee> {
    if let Ok(level) = name.parse() {
        return Ok(Guarantee::Level(level));
    }
    let stronger = match &*name.to_ascii_lowercase() {
        "causal-cerone" | "pram" => Some("causal"),
        "update-serializable" | "pl-3u" => Some("serializable"),
        "forward-consistent-view"
        | "pl-fcv"
        | "monotonic-snapshot-read"
        | "pl-msr"
        | "monotonic-view"
        | "pl-2l"
        | "update-atomic" => Some("snapshot-isolation"),
        _ => None,
    };
    if let Some(stronger) = stronger {
        return Err(Failure::Usage(format!(
            "Elle's model `{name}` is not supported; check `{stronger}`, which implies it"
        )));
    }
    let known = || {
        Consistency::all()
            .map(Consistency::name)
            .chain(Level::all().map(Level::name))
    };
    catalog::model(name)
        .map(Guarantee::Consistency)
        .map_err(|_| names::unknown("consistency model", name, known()))
}

/// A built-in model, a registered checker, or a user's program.
fn model(name: &str, registry: &Registry) -> std::result::Result<Model, String> {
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
fn value(text: &str) -> std::result::Result<Datum, String> {
    edn_value(text).ok_or_else(|| format!("`{text}` is not an EDN value; use 0, -1, nil, :a or '\"a\"'"))
}

/// A size in bytes: `512MiB`, `4GiB`, `1000000`.
fn bytes(text: &str) -> std::result::Result<usize, String> {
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
