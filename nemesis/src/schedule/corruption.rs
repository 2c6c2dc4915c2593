//! The variants of `corrupt-file` that let a node run on corrupted files.
//!
//! [`FaultVariant`] is a released exhaustive enum, so each of them is stored as a [`CustomFault`] with the name
//! `corrupt-file:VARIANT[:PATTERN]`. Schedules, reports and stored runs show it as an ordinary variant.

use std::sync::{Mutex, PoisonError};

use super::{CustomFault, FaultVariant};
use crate::faults::minority_corruption;
use crate::node::NodeSet;

const PREFIX: &str = "corrupt-file:";
/// The smallest cluster that has a minority.
pub(super) const NODES_MIN: usize = 3;

/// How files are corrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    /// One bit of one file is flipped.
    BitFlip,
    /// One file loses its end.
    Truncation,
    /// The files get their earlier contents back.
    Rollback,
}

impl Method {
    const ALL: [Self; 3] = [Self::BitFlip, Self::Truncation, Self::Rollback];

    fn name(self) -> &'static str {
        match self {
            Self::BitFlip => "minority-bit-flip",
            Self::Truncation => "minority-truncated",
            Self::Rollback => "minority-rollback",
        }
    }
}

/// The method and the file pattern in the name of a variant.
pub(crate) fn parse(name: &str) -> Option<(Method, &str)> {
    let (method, pattern) = name.split_once(':').unwrap_or((name, "*"));
    let method = Method::ALL.into_iter().find(|it| it.name() == method)?;
    Some((method, pattern))
}

/// The variants without a pattern.
pub(super) fn variants() -> impl Iterator<Item = FaultVariant> {
    Method::ALL.into_iter().filter_map(|method| named(method.name()))
}

/// The variant of this name. It is interned, because variants are `Copy`.
pub(super) fn named(name: &str) -> Option<FaultVariant> {
    static FAULTS: Mutex<Vec<&'static CustomFault>> = Mutex::new(Vec::new());
    parse(name)?;
    let mut faults = FAULTS.lock().unwrap_or_else(PoisonError::into_inner);
    let known = faults.iter().find(|fault| variant_name(fault) == Some(name));
    let fault = known.copied().unwrap_or_else(|| {
        let fault: &'static CustomFault = Box::leak(Box::new(CustomFault {
            name: format!("{PREFIX}{name}").leak(),
            summary: "a node of a fixed minority is restarted with corrupted files",
            targets: &[NodeSet::One],
            stops_nodes: false,
            skews_clocks: false,
            needs: &[],
            build: minority_corruption::build,
        }));
        faults.push(fault);
        fault
    });
    Some(FaultVariant::Custom(fault, NodeSet::One))
}

/// The name of the variant that `fault` represents, if it is one of these.
pub(super) fn variant_name(fault: &CustomFault) -> Option<&'static str> {
    fault.name.strip_prefix(PREFIX)
}

impl FaultVariant {
    /// Whether it corrupts files on a fixed minority of the nodes, which may keep running with them.
    #[must_use]
    pub fn corrupts_minority(self) -> bool {
        matches!(self, Self::Custom(fault, _) if variant_name(fault).is_some())
    }

    /// The pattern of the files that it [corrupts](Self::corrupts_minority).
    #[must_use]
    pub fn file_pattern(self) -> Option<&'static str> {
        let (_, pattern) = parse(self.name()).filter(|_| self.corrupts_minority())?;
        Some(pattern)
    }

    /// Whether it exists in a cluster of `count` nodes, with any file pattern.
    pub(super) fn exists(self, count: usize) -> bool {
        match self.corrupts_minority() {
            true => count >= NODES_MIN,
            false => self.kind().variants(count).contains(&self),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json, to_value};

    use super::*;
    use crate::schedule::{FaultKind, Intervals, Schedule};

    #[test]
    fn a_variant_is_stored_with_its_pattern() {
        let stored = json!({"kind": "corrupt-file", "variant": "minority-bit-flip:wal/a:b*"});
        let variant: FaultVariant = from_value(stored.clone()).unwrap();
        assert_eq!(variant.file_pattern(), Some("wal/a:b*"));
        assert_eq!(to_value(variant).unwrap(), stored);
        assert!(variant.needs().is_empty() && variant.exists(3) && !variant.exists(2));
        assert_eq!(named("leader-bit-flip:*"), None);
    }

    #[test]
    fn the_variants_are_generated_only_on_request() {
        let intervals = Intervals::for_time_limit(60_000);
        let schedule = Schedule::generate(1, &[FaultKind::CorruptFile], 60_000, &intervals, 5).unwrap();
        assert!(schedule.events.len() > 5);
        assert!(!schedule.events.iter().any(|it| it.variant.corrupts_minority()));
    }
}
