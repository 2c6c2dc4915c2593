//! The built-in models, and checking a history of calls against one.

use std::fmt;
use std::str::FromStr;

use super::any_part::{Lower, lower};
use super::counter::Counter;
use super::kv::KeyValue;
use super::lists::ListAppend;
use super::lock::{FencedLock, Lock};
use super::lower::{BadCall, no_such};
use super::multi_register::MultiRegister;
use super::parts::{
    by_one_response, check_parts, decide_parts, find_orders, names_cause, verify_certificate, verify_parts,
};
use super::queue::{Any, First, Last, Queue};
use super::register::Register;
use super::report::{CallReport, CallsCounterexample};
use super::rules::{self, Rule, as_calls};
use super::set::Set;
use super::{certify, initial, suggest};
use crate::Verdict;
use crate::budget::LimitExceeded;
use crate::call::{Call, Calls, Datum, Marks};
use crate::certificate::{Certificate, Refusal};
use crate::history::Outcome;
use crate::linearizable::{Options, in_pool};
use crate::orders::ObjectOrders;

macro_rules! models {
    (
        $($(#[doc = $doc:literal])+ $variant:ident = $name:literal $(| $alias:literal)? => $model:ty,)+
        by rules:
        $($(#[doc = $rule_doc:literal])+ $ruled:ident = $rule_name:literal $(| $rule_alias:literal)? => $rule:path,)+
    ) => {
        /// A built-in model: a sequential object, or an invariant over the whole history.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum BuiltIn {
            $($(#[doc = $doc])+ $variant,)+
            $($(#[doc = $rule_doc])+ $ruled,)+
        }

        impl BuiltIn {
            /// All built-in models.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+ $(Self::$ruled,)+];

            /// Its name, as on the command line.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                    $(Self::$ruled => $rule_name,)+
                }
            }

            /// The rule of a model that is an invariant.
            pub(super) fn rule(self) -> Option<Rule> {
                match self {
                    $(Self::$variant => None,)+
                    $(Self::$ruled => Some($rule),)+
                }
            }

            fn named(name: &str) -> Option<Self> {
                match name {
                    $($name $(| $alias)? => Some(Self::$variant),)+
                    $($rule_name $(| $rule_alias)? => Some(Self::$ruled),)+
                    _ => None,
                }
            }

            /// How a model that is an object splits a history into parts.
            fn lower(self) -> Option<Lower> {
                match self {
                    $(Self::$variant => Some(lower::<$model>),)+
                    $(Self::$ruled)|+ => None,
                }
            }
        }
    };
}

models! {
    /// A register with read and write.
    Register = "register" => Register,
    /// A register with read, write and `cas [from to]`.
    CasRegister = "cas-register" => Register,
    /// Registers that transactions read and write together.
    MultiRegister = "multi-register" | "rw-register" => MultiRegister,
    /// Strings by key, with get, put and append.
    Kv = "kv" => KeyValue,
    /// A set with add, remove, contains and read.
    Set = "set" => Set,
    /// A counter with add, increment, decrement and read.
    Counter = "counter" => Counter,
    /// A queue that returns its elements in any order.
    Queue = "queue" => Queue<Any>,
    /// A queue that returns its elements in insertion order.
    FifoQueue = "fifo-queue" => Queue<First>,
    /// A stack with push and pop.
    Stack = "stack" => Queue<Last>,
    /// A lock with acquire and release.
    Lock = "lock" | "mutex" => Lock,
    /// A lock whose acquisitions return increasing fencing tokens.
    FencedLock = "fenced-lock" => FencedLock,
    /// Lists by key, with append and read.
    ListAppend = "list-append" => ListAppend,
    by rules:
    /// Transfers between accounts: every read of all accounts has the same total, and none is overdrawn.
    Bank = "bank" => rules::bank,
    /// A bank whose accounts may be overdrawn.
    OverdraftBank = "overdraft-bank" => rules::overdraft_bank,
    /// Generated IDs are unique.
    UniqueIds = "unique-ids" => rules::unique_ids,
    /// Logs to which messages are sent, and which consumers poll.
    Kafka = "kafka" => rules::kafka,
    /// Every broadcast message is in the final reads.
    Broadcast = "broadcast" => rules::eventual_set,
    /// All read transactions see the writes to different keys in one order.
    LongFork = "long-fork" => rules::long_fork,
    /// A read of a set that sees an element also sees all that were added before it.
    CausalReverse = "causal-reverse" | "comments" => rules::causal_reverse,
    /// Of two conflicting insertions, at most one succeeds.
    AdyaG2 = "adya-g2" => rules::adya,
    /// A lock with expiring leases, and a register that it guards.
    LeasedLock = "leased-lock" => rules::leased_lock,
    /// Writes to keys, and watchers that receive them.
    Watch = "watch" => rules::watch,
    /// Each response equals its request.
    Echo = "echo" => rules::echo,
    /// A set in which every element that was acknowledged or read is eventually in all reads.
    SetFull = "set-full" => rules::set_full,
    /// The subkeys of a key become visible in the order in which one client wrote them.
    Sequential = "sequential" => rules::sequential,
    /// Leases, which expire neither before their TTL nor long after it.
    LeaseExpiry = "lease-expiry" => rules::lease_expiry,
}

impl fmt::Display for BuiltIn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The error for a name that is not a [`BuiltIn`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown model `{0}`; known: {known}", known = BuiltIn::ALL.iter().map(|m| m.name()).collect::<Vec<_>>().join(", "))]
pub struct UnknownModel(String);

impl FromStr for BuiltIn {
    type Err = UnknownModel;

    fn from_str(name: &str) -> Result<Self, UnknownModel> {
        // elle-cli also prefixes a model with the library that checks it.
        let plain = match name.split_once('-') {
            Some(("elle" | "jepsen" | "knossos", plain)) => plain,
            _ => name,
        };
        Self::named(plain).ok_or_else(|| UnknownModel(name.to_owned()))
    }
}

/// Checks the rule of a model, without annotations.
fn by_rule(model: BuiltIn, calls: &Calls, options: &Options) -> Result<rules::RuleReport, BadCall> {
    rules::check_rule(calls, &Marks::default(), model, options)
}

/// Checks that `calls` are linearizable under `model`, one object at a time, within the limits of `options`. A model
/// that is an invariant ([`BuiltIn::has_rule`]) is checked by its rule; [`check_rule`](super::check_rule) gives more
/// detail.
///
/// # Errors
/// If a call does not belong to the model.
pub fn check_calls(calls: &Calls, model: BuiltIn, options: &Options) -> Result<CallReport, BadCall> {
    model.admits(calls)?;
    in_pool(options, || match model.lower() {
        Some(lower) => check_parts(lower, calls, options),
        None => by_rule(model, calls, options).map(as_calls),
    })
}

/// Like [`check_calls`], without a counterexample. Returns whether `calls` are linearizable, or the limit that was
/// reached. It stops at the first object that is not.
///
/// # Errors
/// If a call does not belong to the model.
pub fn decide_calls(
    calls: &Calls,
    model: BuiltIn,
    options: &Options,
) -> Result<Result<bool, LimitExceeded>, BadCall> {
    model.admits(calls)?;
    match model.lower() {
        Some(lower) => decide_parts(lower, calls, options),
        None => by_rule(model, calls, options).map(|report| match report.verdict {
            Verdict::Valid => Ok(true),
            Verdict::Invalid(_) => Ok(false),
            Verdict::Unknown(_) => Err(LimitExceeded::Inconclusive),
        }),
    }
}

impl BuiltIn {
    /// Infers the model from the function names and value types. Returns `None` if they are ambiguous.
    #[must_use]
    pub fn of_calls(calls: &Calls) -> Option<Self> {
        Self::suggested(calls).ok()
    }

    /// Like `of_calls`, with advice if no model can be inferred.
    ///
    /// # Errors
    /// A description of the operations and what to do, without a final full stop.
    pub fn suggested(calls: &Calls) -> Result<Self, String> {
        suggest::model(calls)
    }

    /// Whether this is an invariant over the whole history, which [`check_rule`](super::check_rule) checks, rather than
    /// a sequential object.
    #[must_use]
    pub fn has_rule(self) -> bool {
        self.rule().is_some()
    }

    /// Whether a call accesses the resource that a lock guards, which is not part of the tested system.
    #[must_use]
    pub fn is_guarded_access(self, call: &Call) -> bool {
        self == Self::LeasedLock && matches!(&*call.f, "read" | "write")
    }

    /// Whether a call only moved its own consumer.
    #[must_use]
    pub fn is_local(self, call: &Call) -> bool {
        self == Self::Kafka && call.outcome == Outcome::Ok && matches!(&*call.f, "assign" | "subscribe")
    }

    /// Whether a call that is not `ok` still ended as it should: a cas may find another value, and a consumer is told to crash.
    #[must_use]
    pub fn expects_outcome(self, call: &Call) -> bool {
        match self {
            Self::CasRegister => &*call.f == "cas" && call.outcome == Outcome::Fail && call.error.is_none(),
            Self::Kafka => &*call.f == "crash",
            _ => false,
        }
    }

    /// Whether [`check_eventual`](super::check_eventual) supports this model.
    #[must_use]
    pub fn is_eventual(self) -> bool {
        rules::eventual::<Calls>(self).is_some()
    }

    /// Checks that `initial` is a valid initial value for this model.
    ///
    /// # Errors
    /// The reason why it is not.
    pub fn admits_initial(self, initial: &Datum) -> Result<(), String> {
        match self {
            Self::Register | Self::CasRegister | Self::MultiRegister => Ok(()),
            Self::Counter if initial.as_int().is_some() => Ok(()),
            Self::Counter => Err(format!(
                "the initial value of a counter must be a 64-bit integer, not {initial}"
            )),
            Self::Bank | Self::OverdraftBank if initial.as_int().is_some() || rules::is_accounts(initial) => {
                Ok(())
            }
            Self::Bank | Self::OverdraftBank => Err(format!(
                "the initial value of a bank must be its accounts, such as '{{0 10, 1 10}}', or their \
                 total, not {initial}"
            )),
            _ => Err(format!(
                "the model `{self}` has no configurable initial value: only registers, counters and banks \
                 have one"
            )),
        }
    }

    /// For `calls` that are not linearizable, the initial value of their registers or counters that would make them so.
    /// `None` if the operations suggest no single value, if it does not help, or if time runs out.
    ///
    /// # Errors
    /// If a call does not belong to the model.
    pub fn missing_initial(self, calls: &Calls, options: &Options) -> Result<Option<Datum>, BadCall> {
        match (&calls.initial, self.lower()) {
            (None, Some(lower)) => initial::find(lower, calls, options),
            _ => Ok(None),
        }
    }

    /// Checks that a register history has only register operations, and no cas if the model is a plain register.
    pub(super) fn admits(self, calls: &Calls) -> Result<(), BadCall> {
        let cas = (0..).zip(&calls.calls).find(|(_, call)| &*call.f == "cas");
        match cas {
            Some((at, call)) if self == Self::Register => Err(BadCall {
                call: at,
                event: call.events.0,
                why: no_such(self, call, "read and write"),
            }),
            _ if matches!(self, Self::Register | Self::CasRegister) => suggest::refuse_collections(calls),
            _ => Ok(()),
        }
    }

    /// For each object, a linearization of its calls or the longest partial ones. The limits of `options` apply to all
    /// objects together. Calls without constraints are omitted.
    ///
    /// # Errors
    /// If a call does not belong to the model.
    pub fn find_orders(self, calls: &Calls, options: &Options) -> Result<Vec<ObjectOrders>, BadCall> {
        self.admits(calls)?;
        self.lower()
            .map_or(Ok(Vec::new()), |lower| find_orders(lower, calls, options))
    }

    /// Checks with [`super::validate()`] that these orders, one for each object, are linearizations of `calls`. The
    /// inner error describes the flaw.
    ///
    /// # Errors
    /// If a call does not belong to the model.
    pub fn verify_orders(self, calls: &Calls, orders: &[Vec<u32>]) -> Result<Result<(), String>, BadCall> {
        match self.lower() {
            Some(lower) => verify_parts(lower, calls, orders),
            None => Ok(Err(format!(
                "the model `{self}` is not an object, so it has no linearizations"
            ))),
        }
    }

    /// Whether the reason of a counterexample of `calls` names a cause, rather than only the call that no order explains.
    ///
    /// # Errors
    /// If a call does not belong to the model.
    pub fn names_cause(self, calls: &Calls, found: &CallsCounterexample) -> Result<bool, BadCall> {
        self.lower()
            .map_or(Ok(true), |lower| names_cause(lower, calls, found))
    }

    /// A certificate of `report` for `calls`. `None` if the verdict is inconclusive, or the model is an invariant.
    ///
    /// # Errors
    /// If a call does not belong to the model.
    pub fn certificate(self, calls: &Calls, report: &CallReport) -> Result<Option<Certificate>, BadCall> {
        let Some(lower) = self.lower() else {
            return Ok(None);
        };
        Ok(match &report.verdict {
            Verdict::Valid => {
                let labels = lower(calls)?.iter().map(|part| part.label()).collect();
                Some(certify::valid(labels, &report.orders))
            }
            Verdict::Invalid(found) => Some(match by_one_response(lower, calls, found)? {
                Some(proof) => Certificate::Invalid {
                    object: found.object.clone(),
                    proof,
                },
                None => certify::invalid(calls, found),
            }),
            Verdict::Unknown(_) => None,
        })
    }

    /// Checks that `certificate` proves its verdict for `calls`, without running the algorithms; see
    /// [`crate::certificate`]. The inner error is the refusal.
    ///
    /// # Errors
    /// If a call does not belong to the model.
    pub fn verify_certificate(
        self,
        calls: &Calls,
        certificate: &Certificate,
    ) -> Result<Result<(), Refusal>, BadCall> {
        self.admits(calls)?;
        match self.lower() {
            Some(lower) => verify_certificate(lower, calls, certificate),
            None => Ok(Err(Refusal::NoObject(self.name()))),
        }
    }

    /// For each object, whether a necessary condition refutes it, whether the validator confirms that, and whether the
    /// validator rejects any of its responses.
    #[cfg(test)]
    pub(crate) fn conditions(self, calls: &Calls) -> Vec<(Option<bool>, bool)> {
        let parts = self
            .lower()
            .and_then(|lower| lower(calls).ok())
            .unwrap_or_default();
        let of = |part: Box<dyn super::any_part::AnyPart>| {
            let is_confirmed = part.impossible().map(|found| part.is_impossible(found.culprit));
            (
                is_confirmed,
                (0..part.calls().len() as u32).any(|op| part.is_impossible(op)),
            )
        };
        parts.into_iter().map(of).collect()
    }

    /// The reasons that would be given if each call that returned were the culprit. None of them is true of a
    /// linearizable history.
    #[cfg(test)]
    pub(crate) fn reasons(self, calls: &Calls) -> Result<Vec<String>, BadCall> {
        let mut reasons = Vec::new();
        for part in self.lower().map_or(Ok(Vec::new()), |lower| lower(calls))? {
            let intervals = part.intervals();
            let all: Vec<u32> = (0..intervals.len() as u32).collect();
            let returned = all
                .iter()
                .filter(|at| intervals[**at as usize].1 != crate::lower::NEVER);
            reasons.extend(returned.filter_map(|culprit| part.why(calls, *culprit, &all)));
        }
        Ok(reasons)
    }
}
