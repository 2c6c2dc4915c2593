//! The variants of `corrupt-file` that let a node run on corrupted files.

use std::fmt;

use super::Name;

/// How files are corrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Method {
    /// One bit of one file is flipped.
    BitFlip,
    /// The files get their earlier contents back.
    Rollback,
    /// One file loses its end.
    Truncation,
}

impl Method {
    pub(crate) const ALL: [Self; 3] = [Self::BitFlip, Self::Truncation, Self::Rollback];

    fn name(self) -> &'static str {
        match self {
            Self::BitFlip => "minority-bit-flip",
            Self::Truncation => "minority-truncated",
            Self::Rollback => "minority-rollback",
        }
    }
}

/// Such a variant, which schedules write as `METHOD[:PATTERN]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Corruption {
    pub(crate) method: Method,
    pub(crate) pattern: Option<Name>,
}

impl Corruption {
    pub(crate) fn named(name: &str) -> Option<Self> {
        let (method, pattern) = match name.split_once(':') {
            Some((method, pattern)) => (method, Some(pattern.parse().ok()?)),
            None => (name, None),
        };
        let method = Method::ALL.into_iter().find(|it| it.name() == method)?;
        Some(Self { method, pattern })
    }

    pub(crate) fn pattern(&self) -> &str {
        self.pattern.as_deref().unwrap_or("*")
    }
}

impl fmt::Display for Corruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.method.name())?;
        self.pattern.map_or(Ok(()), |pattern| write!(f, ":{pattern}"))
    }
}

#[cfg(test)]
mod tests {
    use crate::schedule::{FaultKind, FaultSpec, Intervals, Schedule};

    #[test]
    fn a_variant_is_named_with_its_pattern() {
        let name = "minority-bit-flip:wal/a:b*";
        let fault = FaultSpec::named(FaultKind::CorruptFile, name).unwrap();
        assert_eq!(
            (fault.file_pattern(), fault.name().as_str()),
            (Some("wal/a:b*"), name)
        );
        assert!(fault.needs().is_empty() && fault.exists(3) && !fault.exists(2));
        assert_eq!(
            FaultSpec::named(FaultKind::CorruptFile, "leader-bit-flip:*"),
            None
        );
    }

    #[test]
    fn the_variants_are_generated_only_on_request() {
        let intervals = Intervals::for_time_limit(60_000);
        let schedule = Schedule::generate(1, &[FaultKind::CorruptFile], 60_000, &intervals, 5).unwrap();
        assert!(schedule.events.len() > 5);
        assert!(!schedule.events.iter().any(|it| it.variant.corrupts_minority()));
    }
}
