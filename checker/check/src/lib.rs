//! Checks a history against a claim. [`check`] selects among the algorithms of `splitbrain-checker` and
//! `splitbrain-isolation`, or calls a [`custom::Checker`]. Runs, the simulator and the `check` command all use it.
//!
//! This crate is internal to Splitbrain: its API can change in any release. It opens no files and prints nothing.

pub mod abbreviate;
mod calls;
mod claim;
pub mod counterexample;
pub mod custom;
mod effect;
mod error;
pub mod evidence;
pub mod explanation;
mod flat;
mod ignored;

pub mod isolation;
mod model;
mod naming;
mod operation;
mod options;
mod outcome;
mod prepare;
mod registers;
mod rules;
mod selected;
mod stored;
mod streamed;
mod weak_models;

use std::path::Path;

use splitbrain_checker::call::Calls;
use splitbrain_checker::codec::{Imported, Transactions};
use splitbrain_checker::history::History;

pub use calls::{in_both_orders, needs_session_order};
pub use claim::{Claim, EVENTUAL, Guarantee, OWN_RULE};
pub use effect::Effect;
pub use error::{Error, Result};
pub use model::Model;
pub use naming::Naming;
pub use operation::{OpKind, Operation, Operations, RegisterValues};
pub use options::{CheckOptions, Host, RunTimes};
pub use outcome::{Certified, Left, Outcome};
pub use prepare::{as_registers, native_model, prepare};
pub use registers::{Registers, held_over};
pub use selected::{Selected, Workload};
pub use stored::{Answered, Counterexample, CounterexampleOp, CycleStep, FaultInForce, ViolatedRule};
pub use streamed::Streamed;

/// A history in one of its representations. None is copied to select an algorithm.
#[derive(Clone, Copy)]
pub enum Input<'a> {
    /// Registers of integers, with their versions.
    Registers(Registers<'a>),
    /// Operations of any model.
    Calls {
        /// The history that they were taken from.
        source: &'a Imported,
        /// Its calls.
        calls: &'a Calls,
        /// Its name in error messages.
        file: &'a Path,
    },
    /// The calls of some read modes of a run.
    Selected(Selected<'a>),
    /// The same for a run that is too long to load.
    Streamed(Streamed<'a>),
    /// Registers from the fast reader of EDN, which can be checked only for linearizability.
    FlatRegisters {
        /// The operations.
        history: &'a History,
        /// Whether the file has keys.
        has_keys: bool,
    },
    /// Transactions from the fast reader.
    FlatTransactions {
        /// The transactions.
        txns: &'a Transactions,
        /// Whether the file is too long to be read as calls.
        is_too_long: bool,
    },
}

/// Checks a history against a claim, within the limits of `options`. It is valid only if it [could have failed](evidence).
///
/// # Errors
/// If the claim does not apply to the history, or an operation does not belong to the model. A flat or streamed history may
/// give [`Error::NeedsCalls`].
pub fn check(history: Input<'_>, claim: &Claim, options: &CheckOptions) -> Result<Outcome> {
    let mut outcome = match history {
        Input::Registers(_) if let Some(level) = claim.level() => {
            return Err(isolation::refusal(Path::new("the history"), level, "registers"));
        }
        Input::Registers(registers) if !options.explains => {
            registers::decide(registers, claim.consistency(), options)
        }
        Input::Registers(registers) => match &options.run {
            Some(run) => registers::check_run(registers, claim.consistency(), run, options),
            None => {
                let mut outcome = registers::check_file(registers, claim.consistency(), options);
                outcome.require(|| evidence::of_registers(registers.history, options));
                outcome
            }
        },
        Input::Calls { source, calls, file } => {
            let mut outcome = calls::check(source, calls, file, claim, options)?;
            if let Some(model) = outcome.model {
                outcome.require(|| evidence::of_calls(calls, model, options));
            }
            outcome
        }
        // These name their anomalies by their workload.
        Input::Selected(selected) => {
            let mut outcome = selected.check(claim, options)?;
            if options.explains {
                outcome.require(|| evidence::of_calls(selected.calls, selected.workload.model, options));
            }
            return Ok(outcome.with_inline_warnings());
        }
        Input::Streamed(streamed) => return streamed.check(claim, options),
        Input::FlatRegisters { history, has_keys } => {
            flat::check_registers(history, has_keys, claim, options).ok_or(Error::NeedsCalls)?
        }
        Input::FlatTransactions { txns, is_too_long } => {
            flat::check_txns(txns, is_too_long, claim, options).ok_or(Error::NeedsCalls)?
        }
    };
    outcome.anomaly = outcome.class().map(str::to_owned);
    Ok(outcome)
}

/// A count with its noun: `1 op`, `2 ops`.
#[must_use]
pub fn plural(count: u64, one: &str) -> String {
    let s = if count == 1 { "" } else { "s" };
    format!("{count} {one}{s}")
}
