//! The released forms of [`RunResults`] and [`FaultRecord`].

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::sentences::{upgrade, upgrade_fault};
use crate::assertions::{Assertion, SATISFIED};
use crate::messages::MessageStats;
use crate::results::{
    Claim, Condition, Counterexample, EndedNode, FaultRecord, LatencyMs, OpCounts, RunResults, RunVerdict,
    StableLatencyMs, SystemError,
};

/// Defines a struct with some of the fields of `$full`, and the conversions between the two. The elements of `$list` are
/// converted too.
macro_rules! released {
    ($(#[$attribute:meta])* $name:ident of $full:ident by $upgrade:ident { $($field:ident: $type:ty,)* } $($list:ident: $list_type:ty)?) => {
        #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
        $(#[$attribute])*
        pub struct $name {
            $(
                #[doc = concat!("See [`", stringify!($full), "::", stringify!($field), "`].")]
                pub $field: $type,
            )*
            $(
                #[doc = concat!("See [`", stringify!($full), "::", stringify!($list), "`].")]
                pub $list: $list_type,
            )?
        }

        impl From<$full> for $name {
            fn from(full: $full) -> Self {
                Self {
                    $($field: full.$field,)*
                    $($list: full.$list.into_iter().map(Into::into).collect(),)?
                }
            }
        }

        impl From<$name> for $full {
            fn from(released: $name) -> Self {
                $upgrade(Self {
                    $($field: released.$field,)*
                    $($list: released.$list.into_iter().map(Into::into).collect(),)?
                    ..Self::default()
                })
            }
        }
    };
}

released! {
    /// The fields of a [`FaultRecord`] that release ee5fc29 had.
    #[serde(from = "FaultRecord", into = "FaultRecord")]
    Fault of FaultRecord by upgrade_fault {
        id: u32,
        kind: String,
        variant: String,
        nodes: Vec<String>,
        start_asked_ns: Option<u64>,
        start_ns: u64,
        stop_asked_ns: Option<u64>,
        stop_ns: Option<u64>,
        proven: bool,
        evidence: Vec<String>,
        trigger: Option<String>,
    }
}

released! {
    /// The fields of [`RunResults`] that release ee5fc29 had.
    #[serde(from = "RunResults", into = "RunResults")]
    Results of RunResults by upgrade {
        verdict: RunVerdict,
        reason: String,
        seed: u64,
        command: String,
        system: String,
        system_version: Option<String>,
        era: String,
        mutant: Option<String>,
        nodes: Vec<String>,
        observers: usize,
        spares: usize,
        first_ok_ms: Option<f64>,
        teardown_ms: Option<f64>,
        load_seconds: f64,
        ops: OpCounts,
        latency_ms: LatencyMs,
        claims: Vec<Claim>,
        faults_scheduled: usize,
        failovers: Option<u64>,
        failover_ms: Option<f64>,
        availability: Option<f64>,
        messages: Option<MessageStats>,
        stable_latency_ms: Option<StableLatencyMs>,
        assertions: Vec<Assertion>,
        evidence: Vec<Condition>,
        system_error: Option<SystemError>,
        counterexample: Option<Counterexample>,
        ended: Vec<EndedNode>,
        notes: Vec<String>,
        check_ms: f64,
    }
    faults: Vec<Fault>
}

impl Fault {
    /// See [`FaultRecord::in_force_ns`].
    pub fn in_force_ns(&self) -> Range<u64> {
        FaultRecord::from(self.clone()).in_force_ns()
    }

    /// See [`FaultRecord::felt_ns`].
    pub fn felt_ns(&self) -> Range<u64> {
        FaultRecord::from(self.clone()).felt_ns()
    }
}

impl Results {
    /// See [`RunResults::history_claims`].
    pub fn history_claims(&self) -> impl Iterator<Item = &Claim> {
        self.claims.iter().filter(|claim| claim.claim != SATISFIED)
    }

    /// See [`RunResults::is_only_suite`].
    pub fn is_only_suite(&self) -> bool {
        RunResults::from(self.clone()).is_only_suite()
    }

    /// See [`RunResults::system_with_version`].
    pub fn system_with_version(&self) -> String {
        RunResults::from(self.clone()).system_with_version()
    }

    /// See [`RunResults::error_of_system`].
    pub fn error_of_system(&self) -> Option<SystemError> {
        RunResults::from(self.clone()).error_of_system()
    }

    /// See [`RunResults::is_of_ended_system`].
    pub fn is_of_ended_system(&self) -> bool {
        RunResults::from(self.clone()).is_of_ended_system()
    }

    /// See [`RunResults::failovers_in_words`].
    pub fn failovers_in_words(&self) -> Option<String> {
        RunResults::from(self.clone()).failovers_in_words()
    }

    /// See [`RunResults::maelstrom_figures`].
    pub fn maelstrom_figures(&self) -> Vec<String> {
        RunResults::from(self.clone()).maelstrom_figures()
    }

    /// See [`RunResults::has_staleness`].
    pub fn has_staleness(&self) -> bool {
        RunResults::from(self.clone()).has_staleness()
    }
}
