//! Certificates, which prove a verdict without trusting the algorithms that found it.
//!
//! A certificate is plain data. [`verify_registers`] and [`crate::model::BuiltIn::verify_certificate`] check it against
//! the history. They share only the history with the algorithms, and for calls also the sequential specification
//! ([`crate::model::Model`]) and its interpretation of the calls. The four arguments below justify them. A
//! *linearization* is an order of all completed operations and some indeterminate ones, which respects real time and in
//! which each operation returns what the object would (Herlihy and Wing, "Linearizability", TOPLAS 1990, section 2).
//!
//! # Valid: the linearization itself
//!
//! The certificate has one order of operations for each object, which [`crate::model::validate()`] replays once. By
//! locality (theorem 1), objects are checked separately.
//!
//! # Invalid, by a cycle
//!
//! The certificate has steps of the form "`a` precedes `b` in every linearization". Each follows from the history and
//! earlier steps, and some of them form a cycle. The whole history is used. These are the rules ([`Relation`]) for one
//! register, where `w` is the *only* operation that may have written `v`, and `r` saw `v`:
//! - real time: `a` completed before `b` was invoked; session order is the same within one process;
//! - write-read: `w` precedes `r`, because `v` must have been written;
//! - read-write: if `w` precedes `x`, which writes another value, then `r` precedes `x`. Otherwise `x` would be between
//!   `w` and `r`, and nothing could restore `v`. Nil precedes all writes and is never written, so a read of nil
//!   precedes every `x`;
//! - write-write: if `x`, which writes another value, precedes `r`, then it precedes `w`, for the same reason.
//!
//! Steps can use only operations that are in every linearization: the completed ones, and indeterminate ones that are
//! the only writer of a value that such an operation saw. A cas from a value to itself counts as a read. If all values
//! are unique, every violation has such a cycle, which follows the two-cycles of Gibbons and Korach's zones ("Testing
//! shared memories", SIAM J. Comput. 1997).
//!
//! # Invalid, by one response
//!
//! An operation that is in every linearization saw a value that no operation may have written, or a failed cas reports
//! that it found the expected value.
//!
//! For the other models, a completed operation saw a register value or a collection element that cannot have been
//! there: no operation invoked by then writes it, or each one that does completed before a write of another value was
//! invoked, which in turn completed before the operation was invoked. Or it read a counter outside the bounds that the
//! additions allow, counted from the start or from the last read that completed before it began. The state of a lock
//! and the last piece of a string count as register values. Or its fencing token is smaller than that of an operation
//! that completed before it began, or equal although it issued the token.
//!
//! # Invalid, by a sub-history
//!
//! The certificate has a few operations of one object, for which an exhaustive search finds no linearization. The
//! validator also checks that any linearization of the whole history would induce one of them. Let `t` be their last
//! completion time:
//! 1. *Until `t`.* Take the shortest prefix of a linearization that contains everything completed by `t`. Its last
//!    operation completed by `t`, so all of it was invoked by `t`. The operations invoked by `t` therefore have a
//!    linearization in which those that completed later are indeterminate, and all others can be omitted.
//! 2. *Weakening.* Treating an operation as indeterminate, or a cas as a write of its new value, only removes
//!    constraints, so a linearization remains valid.
//! 3. *Pure operations* change no state, so omitting them changes no other result.
//! 4. *Values of a register.* Omit operations that write values which no kept operation sees or expects. The kept ones
//!    return the same results: when one saw `u`, the last preceding write wrote `u` and so was kept, and when one saw
//!    nil, no write preceded it. This fails for a failed compare that reports only what the register did *not* hold. If
//!    one is kept, this rule omits no write.
//! 5. *Groups of a model* ([`crate::model::Model::group`]) can be omitted as a whole, by definition.
//!
//! 6. *Hidden writes of a register.* Suppose that a write of `v` completes before the invocation of a kept write `a`
//!    that certainly took effect, and that `a` completes before the invocation of every kept operation that sees or
//!    expects `v`, or reports only what was *not* held. The write can then be omitted, together with those of rule 4.
//!    It cannot be the last write before such an operation, because `a` is between them.
//!
//! 7. *Elements of lists.* An append adds an element at the end, and nothing removes one. A list is therefore the
//!    sequence of its appends in linearization order, and removing some elements leaves the others in the same order.
//!    Remove every element that an omitted operation appends from all kept reads and appends. These remain consistent
//!    with the lists. The omitted operations then append nothing, and rule 3 applies. (An element that a kept operation
//!    also appends is removed too.)
//!
//! 8. *Elements of sets.* The membership of an element depends only on the operations on that element. Remove every
//!    element that an omitted operation adds or removes from all kept results, and make kept operations on it no-ops.
//!    The others remain consistent with the set.
//!
//! 9. *Interchangeable operations.* Take identical indeterminate operations, such as dequeues with unknown results, of
//!    which at most `n` can take effect among the kept operations ([`crate::model::Model::effects_max`]). All but the
//!    first `n` to be invoked can be omitted. In a linearization, the first to be invoked can replace the first that
//!    took effect, the second the second, and so on, because none is invoked later than the one that it replaces.
//!
//! 10. *Pieces of strings.* If each string that was read splits uniquely into the written pieces, a string is a list of
//!     pieces, and rule 7 applies to appends. An omitted put affects only the gets between it and the next put. These
//!     begin with its piece, and become no-ops.
//!
//! The validator therefore requires each operation invoked by `t` to be kept, pure, or omitted by rule 4, 5, 6 or 9: it
//! writes a value that no kept operation sees, none of its group is kept, it is hidden, or enough interchangeable ones
//! are kept. For lists, sets and such strings it has no requirement, and searches the kept operations as rules 7, 8 and
//! 10 transform them.

mod cycle;
mod make;
mod register;
mod registers;
pub(crate) mod response;
pub(crate) mod search;
pub(crate) mod sub_history;
mod witness;

pub use make::{NoCertificate, certify};
pub use registers::verify_registers;
pub use witness::{BadWitness, Witness};

use serde::{Deserialize, Serialize};

use crate::counterexample::Weakening;
use crate::model::OrderError;

/// A proof of a verdict. Operations are identified by their index in the recorded history
/// ([`crate::history::OpIndex`]), or among its calls.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Certificate {
    /// The history is linearizable.
    Valid {
        /// One order for each object: registers by ascending key, others in order of their first call.
        linearizations: Vec<Linearization>,
    },
    /// The history is not linearizable.
    Invalid {
        /// The object, or `None` if the history has a single unnamed one.
        object: Option<String>,
        /// The proof.
        proof: Proof,
    },
}

/// An order of the operations of one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Linearization {
    /// The object, or `None` if the history has a single unnamed one.
    pub object: Option<String>,
    /// The operations in the order in which they take effect. Indeterminate ones that are not listed have no effect.
    pub order: Vec<u32>,
}

/// A proof that an object is not linearizable. The module documentation has the rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Proof {
    /// An operation saw a value that no operation may have written.
    UnwrittenValue {
        /// The operation.
        op: u32,
        /// Indeterminate operations that took effect, which may include this one.
        happened: Vec<Happened>,
    },
    /// A cas failed, but reports that it found the expected value.
    ImpossibleAnswer {
        /// The cas.
        op: u32,
    },
    /// Some operations would have to precede themselves.
    Cycle(Cycle),
    /// Some operations have no linearization, regardless of the others.
    SubHistory {
        /// The operations.
        ops: Vec<Counted>,
    },
}

/// A cycle of ordering constraints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cycle {
    /// Indeterminate operations that took effect.
    pub happened: Vec<Happened>,
    /// The constraints. Each depends only on earlier ones.
    pub steps: Vec<Step>,
    /// The indices in `steps` of a path from an operation back to itself.
    pub cycle: Vec<u32>,
}

/// A claim that an indeterminate operation took effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Happened {
    /// The operation, which is the only one that may have written its value.
    pub op: u32,
    /// An operation that saw the value, and that completed or took effect by an earlier claim.
    pub seen_by: u32,
}

/// A claim that one operation precedes another in every linearization.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// The earlier operation.
    pub before: u32,
    /// The later operation.
    pub after: u32,
    /// The rule that applies.
    pub relation: Relation,
    /// The earlier steps that the rule depends on, as a path.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub because: Vec<u32>,
}

/// A rule by which one operation precedes another. The module documentation has the details.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, strum::IntoStaticStr,
)]
#[strum(serialize_all = "kebab-case")]
#[serde(rename_all = "kebab-case")]
pub enum Relation {
    /// It completed before the same process invoked the other.
    Session,
    /// It completed before the other was invoked.
    RealTime,
    /// It is the only write of the value that the other saw.
    WriteRead,
    /// It saw a value whose only write precedes the other, which overwrites it.
    ReadWrite,
    /// It is a write, and precedes an operation that saw a value which only the other writes.
    WriteWrite,
}

impl Relation {
    /// Its name, as in certificates.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// An operation of a sub-history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Counted {
    /// The index of the operation.
    pub op: u32,
    /// How it is weakened, if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weakened: Option<Weakening>,
}

/// Why a certificate is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// Its objects differ from those of the history.
    #[error("the history has {expected} where the certificate has {found}")]
    Objects {
        /// The object in the history.
        expected: String,
        /// The object in the certificate.
        found: String,
    },
    /// An order is not a linearization.
    #[error("the order given for {object} is not a linearization: {error}")]
    NoLinearization {
        /// The object.
        object: String,
        /// What is wrong with it.
        error: OrderError,
    },
    /// An operation does not belong to the object, or puts no constraint on it.
    #[error("op {0} is not one of the relevant ops on that object")]
    NoSuchOp(u32),
    /// A claim does not follow from the history.
    #[error("{0}")]
    DoesNotFollow(String),
    /// The sub-history is linearizable, so it proves nothing.
    #[error("the {0} ops of the certificate are linearizable as given, so they prove nothing")]
    Linearizable(usize),
    /// An omitted operation may affect the result.
    #[error("op {0} is omitted, but the remaining ops may only be explainable with it")]
    LeftOut(u32),
    /// This type of proof applies only to registers.
    #[error("a proof by {0} applies to registers, but the history is checked with another model")]
    NotForModel(&'static str),
    /// The model is an invariant of the whole history, not a sequential object.
    #[error("the model `{0}` is a rule over the whole history, which no order or sub-history can prove")]
    NoObject(&'static str),
    /// Validation would exceed its limits.
    #[error("validating the certificate would take too long: {0}")]
    Undecided(String),
}

impl Refusal {
    /// Whether validation stopped at a limit, without finding the certificate wrong.
    #[must_use]
    pub fn is_undecided(&self) -> bool {
        matches!(self, Self::Undecided(_))
    }

    /// The refusal of an order for `object`.
    pub(crate) fn of_order(object: Option<&str>, error: OrderError) -> Self {
        let object = object.unwrap_or("the object").to_owned();
        match error {
            OrderError::TooManyStates(_) => Self::Undecided(format!("{object}: {error}")),
            error => Self::NoLinearization { object, error },
        }
    }

    /// The refusal of an object that the history does not have.
    pub(crate) fn of_object(object: Option<&str>) -> Self {
        Self::Objects {
            expected: "no object with that name".to_owned(),
            found: Self::object(object),
        }
    }

    fn object(name: Option<&str>) -> String {
        name.map_or("one unnamed object".to_owned(), |name| {
            format!("the object {name}")
        })
    }

    /// Checks that both have the same objects, and reports the first difference.
    pub(crate) fn of_objects<'a>(
        expected: impl Iterator<Item = Option<&'a str>>,
        found: &'a [Linearization],
    ) -> Result<(), Self> {
        let mut found = found.iter().map(|one| one.object.as_deref());
        let name = |object: Option<Option<&str>>| match object {
            None => "no further object".to_owned(),
            Some(object) => Self::object(object),
        };
        for expected in expected.map(Some).chain([None]) {
            let found = found.next();
            if found != expected {
                return Err(Self::Objects {
                    expected: name(expected),
                    found: name(found),
                });
            }
        }
        Ok(())
    }
}

impl Proof {
    /// The same proof with its operations renumbered.
    pub(crate) fn rename(self, name: impl Fn(u32) -> u32) -> Self {
        let rename = |happened: Vec<Happened>| -> Vec<Happened> {
            let one = |h: Happened| Happened {
                op: name(h.op),
                seen_by: name(h.seen_by),
            };
            happened.into_iter().map(one).collect()
        };
        match self {
            Self::UnwrittenValue { op, happened } => Self::UnwrittenValue {
                op: name(op),
                happened: rename(happened),
            },
            Self::ImpossibleAnswer { op } => Self::ImpossibleAnswer { op: name(op) },
            Self::Cycle(cycle) => Self::Cycle(Cycle {
                happened: rename(cycle.happened),
                steps: (cycle.steps.into_iter())
                    .map(|step| Step {
                        before: name(step.before),
                        after: name(step.after),
                        ..step
                    })
                    .collect(),
                cycle: cycle.cycle,
            }),
            Self::SubHistory { ops } => Self::SubHistory {
                ops: ops.into_iter().map(|c| Counted { op: name(c.op), ..c }).collect(),
            },
        }
    }
}
