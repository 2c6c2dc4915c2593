//! Schedules: which fault strikes when. Pure data, drawn from a seed.
//!
//! A schedule opens with a quiet head and closes with a quiet tail, so that ops before and after all faults exist.
//! Between them partitions, kills and pauses take their rounds together (`rounds.rs`), so that they do not hide each other.
//! Each other kind of fault has a timeline of its own, on which faults and gaps alternate: two faults of
//! one kind never overlap, faults of different kinds may, as many as a [`Mixture`] allows. Every fault stops before the
//! tail begins.

mod bursts;
mod control;
mod custom;
mod generate;
mod kinds;
mod links;
mod mixture;
mod moment;
mod repeat;
mod room;
mod rounds;
mod trigger;
mod variants;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use bursts::Bursts;
pub use control::{ANY_ACTION, ActionName, HoldVariant, UpgradeVariant, action_name};
pub use custom::CustomFault;
pub use generate::Intervals;
pub use kinds::{FaultKind, FaultKindError};
pub use links::{DelayVariant, LinksVariant};
pub use mixture::Mixture;
pub use moment::{Moment, Moments, NoMoments};
pub use trigger::{EventKind, FileOp, Selector, Trigger};
pub use variants::{
    ClockVariant, DRIFT, DRIFT_PPM, DriftVariant, FaultVariant, FileCorruption, LossVariant,
    MembershipVariant, Naming, TraitorVariant,
};

use crate::facility::Facility;
use crate::grudge::Grudge;
use crate::node::Node;
use crate::rng;

/// One fault of a schedule. Times are milliseconds since the start of the load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduledFault {
    /// Its number, from 0, in the order of the starts.
    pub id: u32,
    /// What strikes.
    #[serde(flatten)]
    pub variant: FaultVariant,
    /// When it starts.
    pub start_ms: u64,
    /// When it stops.
    pub stop_ms: u64,
    /// The moment that it waits for from its start on, if any. Where that does not come before half of its time is over,
    /// it strikes all the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when: Option<Moment>,
    /// The event at which it is injected. The schedule is paused from `start_ms` until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Box<Trigger>>,
    /// The event at which it is healed. The schedule is paused from `stop_ms` until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Box<Trigger>>,
    /// Whether no other fault strikes the nodes that it cuts off, for as long as it does: what they say then is what a client
    /// that is cut off with them hears.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub alone: bool,
    /// Whom it strikes, where a schedule names them. Else its variant and its seed choose at the moment of the strike.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<Node>,
    /// Decides what is left to chance at the moment of the strike: which nodes.
    pub seed: u64,
}

impl ScheduledFault {
    /// A fault that chooses its nodes by its variant, and waits for nothing.
    #[must_use]
    pub fn new(variant: FaultVariant, start_ms: u64, stop_ms: u64, seed: u64) -> Self {
        Self {
            id: 0,
            variant,
            start_ms,
            stop_ms,
            when: None,
            at: None,
            until: None,
            alone: false,
            nodes: Vec::new(),
            seed,
        }
    }

    /// Its triggers.
    pub fn triggers(&self) -> impl Iterator<Item = &Trigger> {
        self.at.iter().chain(&self.until).map(AsRef::as_ref)
    }

    /// How long it is to be in force; 0 where it stops before it starts.
    #[must_use]
    pub fn duration(&self) -> Duration {
        Duration::from_millis(self.stop_ms.saturating_sub(self.start_ms))
    }

    /// Whether it takes the leader away from the other nodes for its whole duration.
    #[must_use]
    pub fn removes_leader(&self) -> bool {
        let variant = self.variant;
        variant.aims_at_leader() && (variant.kind() == FaultKind::Partition || variant.stops_all_the_while())
    }

    /// Whether it removes the leader without closing its connections, so that the other nodes notice only by a timeout.
    #[must_use]
    pub fn silences_leader(&self) -> bool {
        self.removes_leader() && matches!(self.variant.kind(), FaultKind::Partition | FaultKind::Pause)
    }

    /// When it starts at the latest: where it waits for a moment, when half of its time is over.
    fn latest_start_ms(&self) -> u64 {
        match self.when {
            None => self.start_ms,
            Some(_) => self.start_ms.midpoint(self.stop_ms),
        }
    }

    /// Who dropped packets from whom all the while, for a partition or a cut of `nodes` that struck `struck`; empty for
    /// other kinds, and for cuts that part no nodes, or not all the while. What is left to chance follows from
    /// the seed, except who led, and who was isolated because the draw would have parted no two members of the moment: these
    /// are the ones struck.
    #[must_use]
    pub fn grudge(&self, nodes: &[Node], struck: &[Node]) -> Grudge {
        let drawn = self.drawn_grudge(nodes, struck);
        let is_as_drawn = !self.nodes.is_empty() || struck.is_empty() || drawn.struck(nodes) == struck;
        match is_as_drawn || drawn.is_empty() {
            true => drawn,
            false => Grudge::isolating(struck, nodes),
        }
    }

    /// Who is to drop packets from whom, by variant, names and seed, and by who leads.
    pub(crate) fn drawn_grudge(&self, nodes: &[Node], primaries: &[Node]) -> Grudge {
        match self.variant {
            FaultVariant::Partition(shape) if self.nodes.is_empty() => {
                shape.grudge(nodes, primaries, &mut rng::from_seed(self.seed))
            }
            FaultVariant::Partition(shape) => shape.grudge_against(&self.nodes, nodes),
            FaultVariant::Cut(shape) => shape.grudge(&self.nodes, nodes, &mut rng::from_seed(self.seed)),
            _ => Grudge::default(),
        }
    }
}

impl ScheduledFault {
    /// Checks it alone, for a cluster of so many `members`, and spares beside them.
    fn validate(&self, members: usize, spares: usize) -> Result<(), ScheduleError> {
        let Self {
            id,
            variant,
            start_ms,
            stop_ms,
            ..
        } = *self;
        if stop_ms <= start_ms {
            return Err(ScheduleError::StopBeforeStart {
                id,
                start_ms,
                stop_ms,
            });
        }
        let count = members + spares;
        if let Some(node) = self.nodes.iter().find(|node| usize::from(node.0) > count) {
            return Err(ScheduleError::UnknownNode {
                id,
                node: *node,
                nodes: count,
            });
        }
        let kind = variant.kind();
        if self.alone && !kind.parts_nodes() {
            return Err(ScheduleError::CutsNobodyOff { id, variant });
        }
        let leaving = self.nodes.iter().filter(|node| node.index() < members);
        if kind == FaultKind::Membership && leaving.collect::<BTreeSet<_>>().len() == members {
            return Err(ScheduleError::NobodyStays { id, variant });
        }
        match (variant.takes_names(), self.nodes.is_empty()) {
            (Naming::Must, true) if self.at.as_ref().is_some_and(|at| at.target.is_some()) => Ok(()),
            (Naming::Must, true) => Err(ScheduleError::NamesNobody { id, variant }),
            (Naming::MustNot, false) => Err(ScheduleError::TakesNoNames { id, variant }),
            (Naming::Must, false) => Ok(()),
            _ if kind == FaultKind::Action => Ok(()),
            _ if !kind.variants(members).contains(&variant) => {
                Err(ScheduleError::TooFewNodes { kind, nodes: members })
            }
            _ => Ok(()),
        }
    }
}

/// The faults of a run, by start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// The faults.
    pub events: Vec<ScheduledFault>,
    /// Whether all of them come later if the first is due before clients have been served.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub waits_for_load: bool,
    /// How long a fault that [removes the leader](ScheduledFault::removes_leader) may be held for the run's first failover, in
    /// milliseconds since its start. Without a limit, faults stop as scheduled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover_wait_ms: Option<u64>,
    /// Set if `events` consists of this many [repetitions](Self::repeated) of the same faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeat: Option<NonZeroU32>,
}

/// Why there is no such schedule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScheduleError {
    /// The load ends too early for a fault with quiet before and after it.
    #[error(
        "a time limit of {time_limit_ms} ms is too short for one fault: at least {needed_ms} ms are needed \
         ({head_ms} quiet, {fault_ms} of fault, {tail_ms} quiet)"
    )]
    TooShort {
        /// What was asked for.
        time_limit_ms: u64,
        /// What would do.
        needed_ms: u64,
        /// The quiet head.
        head_ms: u64,
        /// The shortest fault.
        fault_ms: u64,
        /// The quiet tail.
        tail_ms: u64,
    },
    /// An interval is empty or of no length.
    #[error("the interval of {what} is invalid: {low} to {high} ms")]
    Interval {
        /// Which one.
        what: &'static str,
        /// Its least value.
        low: u64,
        /// Its greatest value.
        high: u64,
    },
    /// So many faults may be in force at once: none.
    #[error("an overlap of 0 allows no fault at all; at least 1 is needed")]
    NoOverlap,
    /// A kind that would never be drawn.
    #[error("the weight of {0} is 0; omit the fault type instead")]
    NoWeight(FaultKind),
    /// A weight of a kind that is not asked for.
    #[error("a weight is given for {0}, which is not among the requested faults")]
    WeightOfNoFault(FaultKind),
    /// No variant of the kind exists for so few nodes.
    #[error("{kind} is impossible in a cluster of {nodes} nodes")]
    TooFewNodes {
        /// The kind.
        kind: FaultKind,
        /// The size of the cluster.
        nodes: usize,
    },
    /// A variant that was asked for does not exist for so few nodes.
    #[error("{variant} is impossible in a cluster of {nodes} nodes; use more nodes, or omit it")]
    NoVariant {
        /// The variant.
        variant: FaultVariant,
        /// The size of the cluster.
        nodes: usize,
    },
    /// A fault stops before it starts.
    #[error("fault {id} stops at {stop_ms} ms, not after its start at {start_ms} ms")]
    StopBeforeStart {
        /// The fault.
        id: u32,
        /// Its start.
        start_ms: u64,
        /// Its stop.
        stop_ms: u64,
    },
    /// Two faults of one kind overlap.
    #[error("faults {first} and {second} overlap, and both are of type {kind}")]
    Overlap {
        /// The kind.
        kind: FaultKind,
        /// The one that starts first.
        first: u32,
        /// The one that starts before it has stopped.
        second: u32,
    },
    /// Two faults have one number.
    #[error("there are two faults with the number {0}")]
    DuplicateId(u32),
    /// A fault strikes a node that is not there.
    #[error("fault {id} names {node}, but the nodes are n1 to n{nodes}")]
    UnknownNode {
        /// The fault.
        id: u32,
        /// Whom it names.
        node: Node,
        /// How many nodes there are.
        nodes: usize,
    },
    /// A fault names nodes, but whom it strikes follows from its variant.
    #[error("fault {id} ({variant}) names nodes, but its targets are determined by its variant and seed")]
    TakesNoNames {
        /// The fault.
        id: u32,
        /// What it is.
        variant: FaultVariant,
    },
    /// All members are to leave.
    #[error("fault {id} ({variant}) names every member of the cluster, so that none would be left")]
    NobodyStays {
        /// The fault.
        id: u32,
        /// What it is.
        variant: FaultVariant,
    },
    /// A fault is to leave those alone whom it cuts off, and cuts off nobody.
    #[error("fault {id} ({variant}) does not partition off any node that could be isolated; omit `alone`")]
    CutsNobodyOff {
        /// The fault.
        id: u32,
        /// What it is.
        variant: FaultVariant,
    },
    /// A fault strikes named nodes, and names none.
    #[error("fault {id} ({variant}) names no nodes")]
    NamesNobody {
        /// The fault.
        id: u32,
        /// What it is.
        variant: FaultVariant,
    },
}

impl Schedule {
    /// Puts the faults in the order of their starts, and numbers them.
    fn number(&mut self) {
        self.events
            .sort_by_key(|fault| (fault.start_ms, fault.variant.kind()));
        for (id, fault) in (0..).zip(&mut self.events) {
            fault.id = id;
        }
    }

    /// The kinds of its faults, each once, in order.
    #[must_use]
    pub fn kinds(&self) -> Vec<FaultKind> {
        let kinds: BTreeSet<FaultKind> = self.events.iter().map(|fault| fault.variant.kind()).collect();
        kinds.into_iter().collect()
    }

    /// The triggers of all its faults.
    pub fn triggers(&self) -> impl Iterator<Item = &Trigger> {
        self.events.iter().flat_map(ScheduledFault::triggers)
    }

    /// What its triggers need of the host, each once, with an event that needs it.
    #[must_use]
    pub fn trigger_needs(&self) -> Vec<(EventKind, Facility)> {
        let first = |is: fn(EventKind) -> bool, facility| {
            Some((self.triggers().find(|trigger| is(trigger.event))?.event, facility))
        };
        let needs = [
            first(EventKind::is_file, Facility::Disks),
            first(EventKind::is_message, Facility::Queues),
        ];
        needs.into_iter().flatten().collect()
    }

    /// Whether its faults or triggers need this of the host.
    #[must_use]
    pub fn needs(&self, facility: Facility) -> bool {
        self.kinds().iter().any(|kind| kind.needs().contains(&facility))
            || self.trigger_needs().iter().any(|(_, needed)| *needed == facility)
    }

    /// How many nodes its faults need that do not belong to the cluster at first.
    #[must_use]
    pub fn spares(&self) -> usize {
        self.kinds().into_iter().map(FaultKind::spares).max().unwrap_or(0)
    }

    /// Checks a schedule that may have been written by hand, for a cluster of `count` nodes. It may name its
    /// [`Schedule::spares`], which come after these.
    ///
    /// # Errors
    /// If a fault stops before it starts, two of a kind overlap, two share a number, a variant does not exist
    /// for so few nodes, or a fault names nodes that it cannot strike.
    pub fn validate(&self, count: usize) -> Result<(), ScheduleError> {
        let mut last_of_kind: BTreeMap<FaultKind, &ScheduledFault> = BTreeMap::new();
        let mut by_start: Vec<&ScheduledFault> = self.events.iter().collect();
        by_start.sort_by_key(|fault| (fault.start_ms, fault.id));
        let (mut ids, spares) = (BTreeSet::new(), self.spares());
        for fault in by_start {
            let kind = fault.variant.kind();
            if !ids.insert(fault.id) {
                return Err(ScheduleError::DuplicateId(fault.id));
            }
            fault.validate(count, spares)?;
            let latest = last_of_kind.get(&kind).copied();
            if latest.is_none_or(|latest: &ScheduledFault| latest.stop_ms <= fault.stop_ms) {
                last_of_kind.insert(kind, fault);
            }
            if let Some(earlier) = latest
                && fault.start_ms < earlier.stop_ms
                && !kind.may_overlap(fault.at.is_some())
            {
                return Err(ScheduleError::Overlap {
                    kind,
                    first: earlier.id,
                    second: fault.id,
                });
            }
        }
        Ok(())
    }
}
