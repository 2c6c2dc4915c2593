//! The variants of `corrupt-file` that let a node run on corrupted files.

use super::{FaultVariant, action_name};
use crate::schedule::handles::AddedVariant;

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

/// The parameters of such a variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Corruption {
    /// Its name in schedules: `METHOD[:PATTERN]`.
    pub(crate) name: &'static str,
    pub(crate) method: Method,
    pub(crate) pattern: &'static str,
}

/// The variants without a pattern.
pub(super) fn variants() -> impl Iterator<Item = FaultVariant> {
    Method::ALL.into_iter().filter_map(|method| named(method.name()))
}

/// The variant of this name.
pub(super) fn named(name: &str) -> Option<FaultVariant> {
    // The name is interned, because variants are `Copy`.
    let name = action_name(name);
    let (method, pattern) = name.split_once(':').unwrap_or((name, "*"));
    let method = Method::ALL.into_iter().find(|it| it.name() == method)?;
    Some(
        AddedVariant::MinorityCorruption(Corruption {
            name,
            method,
            pattern,
        })
        .into(),
    )
}

impl FaultVariant {
    pub(crate) fn corruption(self) -> Option<Corruption> {
        match self.added()? {
            AddedVariant::MinorityCorruption(corruption) => Some(corruption),
            _ => None,
        }
    }

    /// Whether it corrupts files on a fixed minority of the nodes, which may keep running with them.
    #[must_use]
    pub fn corrupts_minority(self) -> bool {
        self.corruption().is_some()
    }

    /// The pattern of the files that it [corrupts](Self::corrupts_minority).
    #[must_use]
    pub fn file_pattern(self) -> Option<&'static str> {
        Some(self.corruption()?.pattern)
    }

    /// Whether it exists in a cluster of `count` nodes, with any file pattern.
    pub(super) fn exists(self, count: usize) -> bool {
        match self.added() {
            Some(AddedVariant::MinorityCorruption(_)) => count >= NODES_MIN,
            // `check_scope` knows the size of a scope.
            Some(AddedVariant::LeaderStalls | AddedVariant::Wipe(_) | AddedVariant::Scoped { .. }) => true,
            None if let Self::Partition(shape) = self => shape.exists(count),
            None => self.kind().variants(count).contains(&self),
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
    fn a_custom_fault_of_the_same_name_is_not_a_corruption() {
        let Some(FaultVariant::Custom(handle, nodes)) = named("minority-rollback") else {
            panic!("the variant has no handle");
        };
        assert!(!FaultVariant::Custom(Box::leak(Box::new(*handle)), nodes).corrupts_minority());
    }

    #[test]
    fn the_variants_are_generated_only_on_request() {
        let intervals = Intervals::for_time_limit(60_000);
        let schedule = Schedule::generate(1, &[FaultKind::CorruptFile], 60_000, &intervals, 5).unwrap();
        assert!(schedule.events.len() > 5);
        assert!(!schedule.events.iter().any(|it| it.variant.corrupts_minority()));
    }
}
