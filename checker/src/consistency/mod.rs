//! Consistency models weaker than linearizability, checked in O(n log n) from the versions that operations report.
//!
//! A version is the position of a write in the system's own order of all writes, or of those of its key
//! ([`VersionScope`]). The checks verify the history against that order. Missing information can only hide a violation,
//! so a history that lacks something a model needs is [`Verdict::Unknown`], not valid, if no violation is found.
//! Versions are only compared, so they need not be consecutive. None of these models is reported as violated if the
//! history is linearizable, because that implies them all. Linearizability is checked without versions, unless they are
//! part of the register values. `session` may take one further pass for each session.

mod across;
pub(crate) mod causality;
mod final_state;
mod finding;
mod floors;
mod legal;
mod model;
mod order;
mod prefix;
mod regular;
mod sessions;

use finding::{Known, missing};

pub use final_state::FinalState;
pub use floors::{Floor, Floors};
pub use model::{Consistency, UnknownConsistency};

use std::cell::OnceCell;
use std::fmt;
use std::time::Instant;

use crate::budget::{Budget, Undecided};
use crate::counterexample::Counterexample;
use crate::history::{History, VersionScope};
use crate::linearizable::{Options, UnknownReason, Verdict, check_linearizable, is_linearizable};

/// Checks `history` against `model`. Versions are compared only within each key; use [`Models`] to specify another
/// scope.
#[must_use]
pub fn check_consistency(history: &History, model: Consistency, options: &Options) -> Verdict {
    Models::new(history, VersionScope::default(), options).check(model)
}

/// The first of [`Consistency::ALL`] that `history` certainly satisfies, or `None` if there is none. No stronger model
/// is known to hold.
#[must_use]
pub fn strongest_model(history: &History, options: &Options) -> Option<Consistency> {
    strongest_models(history, options).first().copied()
}

/// The strongest models that `history` certainly satisfies, in the order of [`Consistency::ALL`]. None of them implies
/// another.
#[must_use]
pub fn strongest_models(history: &History, options: &Options) -> Vec<Consistency> {
    Models::new(history, VersionScope::default(), options).strongest()
}

/// Checks one history against several models, and caches the work that they share.
pub struct Models<'a> {
    history: &'a History,
    versions: VersionScope,
    /// Computed lazily, because linearizability needs only the values.
    known: OnceCell<Known<'a>>,
    options: Options,
    legality: OnceCell<Option<Counterexample>>,
    /// Whether all keys are linearizable, or why that is unknown.
    linearizable: OnceCell<Result<bool, UnknownReason>>,
    regular_order: OnceCell<bool>,
}

impl<'a> Models<'a> {
    /// Prepares to check `history`, whose versions have the scope `versions`.
    #[must_use]
    pub fn new(history: &'a History, versions: VersionScope, options: &Options) -> Self {
        Self {
            history,
            versions,
            known: OnceCell::new(),
            options: options.clone(),
            legality: OnceCell::new(),
            linearizable: OnceCell::new(),
            regular_order: OnceCell::new(),
        }
    }

    /// Checks the history against `model`.
    #[must_use]
    pub fn check(&self, model: Consistency) -> Verdict {
        if model == Consistency::Linearizable {
            let verdict = check_linearizable(self.history, &self.options).verdict;
            return match self.by_versions_in_values() {
                Some(found) if !verdict.is_invalid() => Verdict::Invalid(Box::new(found)),
                _ => verdict,
            };
        }
        let found = self
            .legality()
            .cloned()
            .map_or_else(|| self.beyond_legality(model), |it| Ok(Some(it)));
        let verdict = match (found, missing(self.known(), model)) {
            (Ok(None), None) => return Verdict::Valid,
            (Ok(Some(counterexample)), _) => Verdict::Invalid(Box::new(counterexample)),
            (Err(reason), _) | (Ok(None), Some(reason)) => Verdict::Unknown(reason),
        };
        // A linearizable history satisfies all other models, regardless of its versions.
        match self.linearizable() {
            Ok(true) => Verdict::Valid,
            Err(reason) if verdict.is_invalid() => Verdict::Unknown(reason.clone()),
            // After a search has reached a limit, a second one with more concurrent reads would only double the time.
            Ok(false)
                if !verdict.is_invalid()
                    && Consistency::Regular.implies(model)
                    && self.has_regular_order() =>
            {
                Verdict::Valid
            }
            Ok(false) | Err(_) => verdict,
        }
    }

    /// Whether the history satisfies `model`, or `None` if that is unknown. For linearizability, this is faster than
    /// `check`, because it builds no counterexample.
    #[must_use]
    pub fn holds(&self, model: Consistency) -> Option<bool> {
        if model == Consistency::Linearizable {
            return match self.linearizable() {
                Ok(true) | Err(_) if self.by_versions_in_values().is_some() => Some(false),
                decided => decided.as_ref().ok().copied(),
            };
        }
        match self.check(model) {
            Verdict::Valid => Some(true),
            Verdict::Invalid(_) => Some(false),
            Verdict::Unknown(_) => None,
        }
    }

    /// The strongest models that the history certainly satisfies, in the order of [`Consistency::ALL`]. None of them
    /// implies another.
    #[must_use]
    pub fn strongest(&self) -> Vec<Consistency> {
        let mut held: Vec<Consistency> = Vec::new();
        for model in Consistency::ALL {
            let is_implied = held.iter().any(|stronger| stronger.implies(model));
            if !is_implied && self.holds(model) == Some(true) {
                held.push(model);
            }
        }
        held
    }

    fn known(&self) -> &Known<'a> {
        self.known.get_or_init(|| Known::new(self.history, self.versions))
    }

    fn legality(&self) -> Option<&Counterexample> {
        self.legality.get_or_init(|| legal::check(self.known())).as_ref()
    }

    fn linearizable(&self) -> &Result<bool, UnknownReason> {
        self.linearizable.get_or_init(|| {
            is_linearizable(self.history, &self.options).map_err(UnknownReason::LimitExceeded)
        })
    }

    /// Whether some order of the writes is known to make the history regular.
    fn has_regular_order(&self) -> bool {
        let find = || is_linearizable(&regular::with_late_reads(self.known()), &self.options);
        *self.regular_order.get_or_init(|| matches!(find(), Ok(true)))
    }

    fn beyond_legality(&self, model: Consistency) -> Result<Option<Counterexample>, UnknownReason> {
        let found = self.by_write_order(model);
        // Sequential consistency implies `session`, and is faster to check.
        if found.is_some()
            || model != Consistency::Session
            || self.by_write_order(Consistency::Sequential).is_none()
        {
            return Ok(found);
        }
        let deadline = self
            .options
            .time_limit
            .and_then(|limit| Instant::now().checked_add(limit));
        sessions::across_keys(self.known(), &Budget::new(deadline, usize::MAX)).map_err(|exceeded| {
            UnknownReason::LimitExceeded(Undecided {
                exceeded,
                objects: 1,
                of: 1,
                furthest: None,
            })
        })
    }

    fn by_write_order(&self, model: Consistency) -> Option<Counterexample> {
        let known = self.known();
        let found = by_versions(known, model);
        match known.versions {
            VersionScope::AllKeys => found,
            VersionScope::PerKey | VersionScope::None | VersionScope::InValues => {
                found.or_else(|| across::check(known, model))
            }
        }
    }

    /// A violation of linearizability by versions that are part of the values.
    fn by_versions_in_values(&self) -> Option<Counterexample> {
        let counts = self.versions == VersionScope::InValues;
        counts.then(|| self.legality().cloned().or_else(|| order::all(self.known())))?
    }
}

impl fmt::Debug for Models<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Models")
            .field("ops", &self.history.ops.len())
            .finish_non_exhaustive()
    }
}

/// A violation of `model` by comparable versions.
fn by_versions(known: &Known<'_>, model: Consistency) -> Option<Counterexample> {
    match model {
        Consistency::Linearizable | Consistency::Legal | Consistency::Eventual => None,
        // A session's writes precede its later reads, even if their timestamps are equal.
        Consistency::Regular => regular::reads(known).or_else(|| sessions::read_your_writes(known)),
        Consistency::OrderedSequential => {
            order::writes(known).or_else(|| by_versions(known, Consistency::Sequential))
        }
        // Growing prefixes imply the session guarantees only if every observed write is known, so check both.
        Consistency::Sequential => prefix::sessions(known).or_else(|| sessions::all(known)),
        Consistency::Prefix => prefix::reads(known).or_else(|| sessions::monotonic_reads(known)),
        Consistency::Session | Consistency::SessionPerKey => sessions::all(known),
        Consistency::MonotonicPerNode => prefix::nodes(known),
        Consistency::MonotonicPerLeader => prefix::leaders(known),
        Consistency::MonotonicReads => sessions::monotonic_reads(known),
        Consistency::ReadYourWrites => sessions::read_your_writes(known),
        Consistency::MonotonicWrites => sessions::monotonic_writes(known),
        Consistency::WritesFollowReads => sessions::writes_follow_reads(known),
    }
}

/// Whether versions that span all keys show no violation of `model`.
#[cfg(test)]
pub(crate) fn is_kept_by_versions(history: &History, model: Consistency) -> bool {
    let known = Known::new(history, VersionScope::AllKeys);
    legal::check(&known).is_none() && by_versions(&known, model).is_none()
}
