//! Weaker models than linearizability, judged from the versions that ops report, in O(n log n).
//!
//! A version is the place of a write in the system's own order of writes: of all, or of those of its key
//! ([`VersionScope`]). The checks hold the system to that order: they trust it no further than the history confirms.
//! What an op does not report can only keep a violation from being found; so where something that a model needs is
//! missing, a history without a violation is [`Verdict::Unknown`], not valid. Versions are compared and never
//! subtracted: they need not be dense. And none of these models is called broken while the history is linearizable,
//! which implies them all and is judged without versions, unless these are a part of what registers hold.

mod across;
mod finding;
mod floors;
mod legal;
mod model;
mod order;
mod prefix;
mod regular;
mod sessions;

use finding::{Known, missing};

pub use floors::{Floor, Floors};
pub use model::{Consistency, UnknownConsistency};

use std::cell::OnceCell;
use std::fmt;

use crate::counterexample::Counterexample;
use crate::history::{History, VersionScope};
use crate::linearizable::{Options, UnknownReason, Verdict, check_linearizable, is_linearizable};

/// Whether `history` satisfies `model`. Its versions are compared within each key only, as nothing says that they can be
/// compared over keys; [`Models`] takes what is known of them.
#[must_use]
pub fn check_consistency(history: &History, model: Consistency, options: &Options) -> Verdict {
    Models::new(history, VersionScope::default(), options).check(model)
}

/// The first of [`Consistency::ALL`] that `history` certainly satisfies, so none that it satisfies is stronger;
/// `None` if there is none.
#[must_use]
pub fn strongest_model(history: &History, options: &Options) -> Option<Consistency> {
    strongest_models(history, options).first().copied()
}

/// All models that `history` certainly satisfies, and that none of the others implies, in the order of
/// [`Consistency::ALL`]. Empty if there is none.
#[must_use]
pub fn strongest_models(history: &History, options: &Options) -> Vec<Consistency> {
    Models::new(history, VersionScope::default(), options).strongest()
}

/// A history that is held against several models. What they share is found out once.
pub struct Models<'a> {
    history: &'a History,
    versions: VersionScope,
    /// Found out when it is first asked for: values alone tell whether a history is linearizable.
    known: OnceCell<Known<'a>>,
    options: Options,
    legality: OnceCell<Option<Counterexample>>,
    /// Whether all keys are linearizable, or why nobody can tell.
    linearizable: OnceCell<Result<bool, UnknownReason>>,
}

impl<'a> Models<'a> {
    /// `history`, of a system that counts its versions so.
    #[must_use]
    pub fn new(history: &'a History, versions: VersionScope, options: &Options) -> Self {
        Self {
            history,
            versions,
            known: OnceCell::new(),
            options: options.clone(),
            legality: OnceCell::new(),
            linearizable: OnceCell::new(),
        }
    }

    /// Whether the history satisfies `model`.
    #[must_use]
    pub fn check(&self, model: Consistency) -> Verdict {
        if model == Consistency::Linearizable {
            let verdict = check_linearizable(self.history, &self.options).verdict;
            return match self.by_versions_in_values() {
                Some(found) if !verdict.is_invalid() => Verdict::Invalid(Box::new(found)),
                _ => verdict,
            };
        }
        let found = self.legality().cloned().or_else(|| self.beyond_legality(model));
        let verdict = match (found, missing(self.known(), model)) {
            (None, None) => return Verdict::Valid,
            (Some(counterexample), _) => Verdict::Invalid(Box::new(counterexample)),
            (None, Some(reason)) => Verdict::Unknown(reason),
        };
        // Whatever is linearizable keeps all other models, whatever its versions seem to say.
        match self.linearizable() {
            Ok(true) => Verdict::Valid,
            Err(reason) if verdict.is_invalid() => Verdict::Unknown(reason.clone()),
            Ok(false) | Err(_) => verdict,
        }
    }

    /// Whether the history certainly satisfies `model`, or certainly does not; `None` where nobody can tell. Explains
    /// nothing, and is faster for that.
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

    /// All models that the history certainly satisfies, and that none of the others implies, in the order of
    /// [`Consistency::ALL`]. Empty if there is none.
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
        self.linearizable
            .get_or_init(|| is_linearizable(self.history, &self.options).map_err(UnknownReason::Spent))
    }

    fn beyond_legality(&self, model: Consistency) -> Option<Counterexample> {
        let known = self.known();
        let found = by_versions(known, model);
        match known.versions {
            VersionScope::AllKeys => found,
            VersionScope::PerKey | VersionScope::None | VersionScope::InValues => {
                found.or_else(|| across::check(known, model))
            }
        }
    }

    /// What versions say against linearizability where they are a part of the values.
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

/// What versions that can be compared say against `model`.
fn by_versions(known: &Known<'_>, model: Consistency) -> Option<Counterexample> {
    match model {
        Consistency::Linearizable | Consistency::Legal => None,
        // A session's writes come before its later reads even where the clock shows no time between them.
        Consistency::Regular => regular::reads(known).or_else(|| sessions::read_your_writes(known)),
        Consistency::OrderedSequential => {
            order::writes(known).or_else(|| by_versions(known, Consistency::Sequential))
        }
        // Growing prefixes imply the guarantees where every write that was seen is known; else these see more.
        Consistency::Sequential => prefix::sessions(known).or_else(|| sessions::all(known)),
        Consistency::Prefix => prefix::reads(known).or_else(|| sessions::monotonic_reads(known)),
        Consistency::Session => sessions::all(known),
        Consistency::MonotonicPerNode => prefix::nodes(known),
        Consistency::MonotonicPerLeader => prefix::leaders(known),
        Consistency::MonotonicReads => sessions::monotonic_reads(known),
        Consistency::ReadYourWrites => sessions::read_your_writes(known),
        Consistency::MonotonicWrites => sessions::monotonic_writes(known),
        Consistency::WritesFollowReads => sessions::writes_follow_reads(known),
    }
}

/// Whether versions that count the writes of all keys say nothing against `model`.
#[cfg(test)]
pub(crate) fn is_kept_by_versions(history: &History, model: Consistency) -> bool {
    let known = Known::new(history, VersionScope::AllKeys);
    legal::check(&known).is_none() && by_versions(&known, model).is_none()
}
