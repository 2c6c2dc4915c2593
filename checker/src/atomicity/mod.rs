//! Δ-atomicity and k-atomicity, which measure how far a register history with unique values is from linearizable.
//!
//! The definitions follow Golab, Li and Shah, "Analyzing consistency properties for fun and profit" (PODC 2011),
//! section 3:
//!
//! - A history is *Δ-atomic* if it is atomic when every read is treated as beginning Δ earlier. The minimum Δ is the
//!   worst staleness of a read: [`DeltaAtomicity`].
//! - It is *k-atomic* if some order of its operations respects real time, and each read returns one of the last k
//!   written values: [`KAtomicity`].
//!
//! Both extend to cas. Only reads may be stale; updates, and failed cas operations that report the value they found,
//! must be current.

mod delta;
mod k;
mod order;
mod window;

use std::fmt;
use std::time::Instant;

use rayon::prelude::*;

use crate::history::{Action, History};
use crate::linearizable::Options;
use crate::lower::{KeyOps, split};
use crate::write_index::WriteIndex;

/// The minimum Δ over all keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeltaAtomicity {
    /// The minimum Δ in nanoseconds. It is 0 if and only if the history is linearizable.
    Least(u64),
    /// No Δ suffices, because the violation is not a stale read.
    Never,
    /// Some key has repeated values, or a failed cas that does not report what it found, and no other key is `Never`.
    NotApplicable,
}

/// The minimum k over all keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KAtomicity {
    /// The minimum k. It is 1 if and only if the history is linearizable.
    Least(u64),
    /// Only bounds are known, because no efficient algorithm is known for k above two (Golab, Hurwitz and Li, "On the
    /// k-atomicity-verification problem", ICDCS 2013). Real time proves `at_least`, and a known order proves
    /// `at_most`.
    Between {
        /// The lower bound.
        at_least: u64,
        /// The upper bound, if one is known.
        at_most: Option<u64>,
    },
    /// No k suffices, because the violation is not a stale read.
    Never,
    /// As [`DeltaAtomicity::NotApplicable`].
    NotApplicable,
}

/// How far a history is from atomic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Atomicity {
    /// The distance in time.
    pub delta: DeltaAtomicity,
    /// The distance in versions.
    pub k: KAtomicity,
}

/// Measures `history`. Δ takes O(n log n log t) for times up to t. The bounds on k take O(n log n), and a search
/// narrows them within the time limit of `options`.
#[must_use]
pub fn atomicity(history: &History, options: &Options) -> Atomicity {
    let deadline = options.time_limit.map(|limit| Instant::now() + limit);
    let write_index = WriteIndex::new(history);
    let keys = split(history);
    let keys: Vec<(Key<'_>, DeltaAtomicity, KAtomicity)> = keys
        .par_iter()
        .map(|ops| {
            let is_read = |position: u32| history.ops[position as usize].action == Action::Read;
            let stale = ops.ops.iter().map(|op| is_read(op.op)).collect();
            let key = Key { ops, stale };
            let (delta, k) = (delta::least(&key), k::bounds(&key, &write_index));
            (key, delta, k)
        })
        .collect();
    let delta =
        (keys.iter().map(|(_, delta, _)| *delta)).fold(DeltaAtomicity::Least(0), DeltaAtomicity::worse);
    let keys: Vec<(Key<'_>, KAtomicity)> = keys.into_iter().map(|(key, _, k)| (key, k)).collect();
    Atomicity {
        delta,
        k: k::least(&keys, deadline),
    }
}

/// The ops of one key.
struct Key<'a> {
    ops: &'a KeyOps,
    /// Which of them are reads, and may be stale.
    stale: Vec<bool>,
}

impl DeltaAtomicity {
    /// The minimum Δ in milliseconds, if there is one.
    #[must_use]
    pub fn ms(self) -> Option<f64> {
        match self {
            Self::Least(ns) => Some(ns as f64 / 1e6),
            Self::Never | Self::NotApplicable => None,
        }
    }

    /// The combined result of two keys.
    fn worse(self, other: Self) -> Self {
        match (self, other) {
            (Self::Never, _) | (_, Self::Never) => Self::Never,
            (Self::NotApplicable, _) | (_, Self::NotApplicable) => Self::NotApplicable,
            (Self::Least(a), Self::Least(b)) => Self::Least(a.max(b)),
        }
    }
}

impl KAtomicity {
    /// The lower and upper bound of k, which are equal if it is known exactly.
    #[must_use]
    pub fn bounds(self) -> Option<(u64, Option<u64>)> {
        match self {
            Self::Least(k) => Some((k, Some(k))),
            Self::Between { at_least, at_most } => Some((at_least, at_most)),
            Self::Never | Self::NotApplicable => None,
        }
    }

    fn of_bounds(at_least: u64, at_most: Option<u64>) -> Self {
        if at_most == Some(at_least) {
            Self::Least(at_least)
        } else {
            Self::Between { at_least, at_most }
        }
    }

    /// The combined result of two keys.
    fn worse(self, other: Self) -> Self {
        match (self, other) {
            (Self::Never, _) | (_, Self::Never) => Self::Never,
            (Self::NotApplicable, _) | (_, Self::NotApplicable) => Self::NotApplicable,
            _ => {
                let ((a, most), (b, other_most)) = (
                    self.bounds().expect("the result has bounds"),
                    other.bounds().expect("the result has bounds"),
                );
                let most = most.zip(other_most).map(|(a, b)| a.max(b));
                Self::of_bounds(a.max(b), most)
            }
        }
    }
}

impl fmt::Display for DeltaAtomicity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Least(ns) => write!(f, "{:.1} ms", *ns as f64 / 1e6),
            Self::Never => f.write_str("none"),
            Self::NotApplicable => f.write_str("?"),
        }
    }
}

impl fmt::Display for KAtomicity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Least(k) => write!(f, "{k}"),
            Self::Between {
                at_least,
                at_most: Some(at_most),
            } => write!(f, "{at_least}–{at_most}"),
            Self::Between {
                at_least,
                at_most: None,
            } => write!(f, "≥ {at_least}"),
            Self::Never => f.write_str("none"),
            Self::NotApplicable => f.write_str("?"),
        }
    }
}
