//! The built-in fault variants that [`FaultVariant`] has no case for.
//!
//! Its `Custom` case carries a handle to each of them. Only this module converts between the two.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::faults::{build_added, minority_corruption, stalled_clock};
use crate::node::NodeSet;
use crate::schedule::corruption::Corruption;
use crate::schedule::{CustomFault, FaultKind, FaultVariant, Scope, action_name};

/// A built-in variant that is represented by a handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddedVariant {
    MinorityCorruption(Corruption),
    LeaderStalls,
    /// A kill after which one node of this set restarts without its data.
    Wipe(NodeSet),
    /// Another variant, restricted to a scope.
    Scoped {
        variant: FaultVariant,
        scope: Scope,
        name: &'static str,
    },
}

impl AddedVariant {
    pub(crate) fn kind(self) -> FaultKind {
        match self {
            Self::MinorityCorruption(_) => FaultKind::CorruptFile,
            Self::LeaderStalls => FaultKind::Clock,
            Self::Wipe(_) => FaultKind::Kill,
            Self::Scoped { variant, .. } => variant.kind(),
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::MinorityCorruption(corruption) => corruption.name,
            Self::LeaderStalls => "leader-stalls",
            Self::Wipe(NodeSet::Primaries) => "wipe-leader",
            Self::Wipe(_) => "wipe",
            Self::Scoped { name, .. } => name,
        }
    }

    /// Handles are compared by `name`.
    fn new_handle(self, name: &'static str) -> CustomFault {
        match self {
            Self::MinorityCorruption(_) => CustomFault {
                name,
                summary: "a node of a fixed minority is restarted with corrupted files",
                targets: &[NodeSet::One],
                stops_nodes: false,
                skews_clocks: false,
                needs: &[],
                build: minority_corruption::build,
            },
            Self::LeaderStalls => CustomFault {
                name,
                summary: "the leader's clock almost stops",
                targets: &[NodeSet::Primaries],
                stops_nodes: false,
                skews_clocks: true,
                needs: &[],
                build: stalled_clock,
            },
            // The methods of `FaultVariant` take their properties from the variant that they are based on.
            Self::Wipe(_) | Self::Scoped { .. } => CustomFault {
                name,
                summary: self.kind().summary(),
                targets: &[NodeSet::One],
                stops_nodes: false,
                skews_clocks: false,
                needs: &[],
                build: build_added,
            },
        }
    }
}

fn handles() -> MutexGuard<'static, Vec<(AddedVariant, &'static CustomFault)>> {
    static HANDLES: Mutex<Vec<(AddedVariant, &CustomFault)>> = Mutex::new(Vec::new());
    HANDLES.lock().unwrap_or_else(PoisonError::into_inner)
}

impl From<AddedVariant> for FaultVariant {
    fn from(variant: AddedVariant) -> Self {
        // The type of a scoped variant is looked up among the handles, so the lock must not be held yet.
        let name = action_name(&format!("{}:{}", variant.kind(), variant.name()));
        let (new, mut handles) = (variant.new_handle(name), handles());
        let known = handles.iter().position(|(known, _)| *known == variant);
        let index = known.unwrap_or_else(|| {
            handles.push((variant, Box::leak(Box::new(new))));
            handles.len() - 1
        });
        let handle = handles[index].1;
        Self::Custom(handle, handle.targets[0])
    }
}

impl FaultVariant {
    /// `clock:leader-stalls`. No generated schedule has it, because it exceeds every bound on clock drift.
    #[must_use]
    pub fn leader_stalls() -> Self {
        AddedVariant::LeaderStalls.into()
    }

    /// The built-in variant for which this is a handle, if it is one.
    pub(crate) fn added(self) -> Option<AddedVariant> {
        let Self::Custom(fault, _) = self else { return None };
        Some(
            handles()
                .iter()
                .find(|(_, handle)| std::ptr::eq(*handle, fault))?
                .0,
        )
    }
}
