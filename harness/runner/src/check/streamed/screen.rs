//! The interface of the single-pass checks, and those of the workloads whose operations are independent of each other.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hasher};

use splitbrain_checker::history::Outcome;

use super::lines::Entry;

pub(super) const NO_FINAL_READ: &str = "no read marked as final completed, so the final state is unknown";

/// A screen reports this many violations of each kind.
const VIOLATIONS_MAX: usize = 32;

/// The elements, messages or operations that show the violations which a screen found.
#[derive(Debug, Default)]
pub(super) struct Suspects {
    all: BTreeSet<i64>,
    /// The number of violations of each kind. One kind must not displace another, which may be the only one that is certain.
    counts: Vec<(&'static str, usize)>,
    /// Why the history proves nothing, even without a violation.
    pub(super) doubt: Option<&'static str>,
    /// A rule that could not be checked.
    pub(super) unchecked: Option<&'static str>,
}

impl Suspects {
    /// Adds one violation.
    pub(super) fn add(&mut self, kind: &'static str, shown_by: &[i64]) {
        let at = self.counts.iter().position(|(known, _)| *known == kind);
        let at = at.unwrap_or_else(|| {
            self.counts.push((kind, 0));
            self.counts.len() - 1
        });
        if self.counts[at].1 < VIOLATIONS_MAX && !shown_by.iter().all(|suspect| self.contains(*suspect)) {
            self.counts[at].1 += 1;
            self.all.extend(shown_by.iter().copied());
        }
    }

    pub(super) fn contains(&self, suspect: i64) -> bool {
        self.all.contains(&suspect)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }
}

/// What an excerpt has of an operation.
pub(super) enum Kept {
    Nothing,
    Whole,
    /// The operation, which completes with this value instead.
    Projected(String),
    /// It moves its consumer, which matters only if a later poll of that process is kept.
    Seek,
    /// An increment that precedes all reads of the excerpt, and becomes part of its initial value.
    Initial(i64),
}

impl Kept {
    pub(super) fn whole_if(is_kept: bool) -> Self {
        if is_kept { Self::Whole } else { Self::Nothing }
    }

    /// The excerpt of a counter that has only the reads within a period.
    pub(super) fn of_counter(entry: &Entry, (from_ns, until_ns): (u64, u64)) -> Self {
        let (start, end_ns) = (&entry.start, entry.ok().map_or(u64::MAX, |end| end.time_ns));
        match start.value().parse::<i32>() {
            _ if start.f() == "read" => Self::whole_if(from_ns <= start.time_ns && end_ns <= until_ns),
            Ok(delta) if end_ns < from_ns => Self::Initial(delta.into()),
            _ => Self::whole_if(start.time_ns <= until_ns && entry.outcome() != Outcome::Fail),
        }
    }
}

/// Checks a history in one pass, with at most a few bytes for each element. In every history that is not valid, it must find suspects
/// or return `None`, which leaves the history to the ordinary checker.
pub(super) trait Screen {
    fn invoke(&mut self, _entry: &Entry) -> Option<()> {
        Some(())
    }

    fn end(&mut self, entry: &Entry, suspects: &mut Suspects) -> Option<()>;

    fn finish(&mut self, _suspects: &mut Suspects) -> Option<()> {
        Some(())
    }

    /// After the screen has returned `None`, the suspects of an excerpt that probably shows a violation.
    fn locate(&mut self) -> Option<Suspects> {
        None
    }

    /// The part of an operation that concerns the suspects. These parts of a valid history must form a valid history.
    fn excerpt(&self, _entry: &Entry, _suspects: &Suspects) -> Kept {
        Kept::Nothing
    }
}

/// Checks each successful operation by itself.
pub(super) struct Stateless(fn(&Entry) -> Option<bool>);

impl Stateless {
    pub(super) const ECHO: Self = Self(|entry| {
        let received = entry.ok()?.value();
        received.starts_with('"').then(|| received == entry.start.value())
    });

    /// The accounts begin empty, so every read sums to 0.
    pub(super) const BANK: Self = Self(|entry| {
        if entry.start.f() != "read" {
            return Some(true);
        }
        let mut total = 0_i128;
        for balance in entry.ok()?.json()?.as_object()?.values() {
            total += i128::from(balance.as_i64()?);
        }
        Some(total == 0)
    });
}

impl Screen for Stateless {
    fn end(&mut self, entry: &Entry, suspects: &mut Suspects) -> Option<()> {
        if entry.ok().is_some() && !self.0(entry)? {
            suspects.add("wrong", &[entry.index.into()]);
        }
        Some(())
    }

    fn excerpt(&self, entry: &Entry, suspects: &Suspects) -> Kept {
        Kept::whole_if(suspects.contains(entry.index.into()))
    }
}

/// Looks for equal IDs by their hashes. The recorder writes equal values as equal text.
#[derive(Default)]
pub(super) struct UniqueIds(Vec<u64>);

fn hash(entry: &Entry) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    hasher.write(entry.ok()?.value().as_bytes());
    Some(hasher.finish())
}

impl Screen for UniqueIds {
    fn end(&mut self, entry: &Entry, _: &mut Suspects) -> Option<()> {
        self.0.extend(hash(entry));
        Some(())
    }

    fn finish(&mut self, suspects: &mut Suspects) -> Option<()> {
        self.0.sort_unstable();
        for pair in self.0.windows(2).filter(|pair| pair[0] == pair[1]) {
            suspects.add("duplicated", &[pair[0] as i64]);
        }
        Some(())
    }

    fn excerpt(&self, entry: &Entry, suspects: &Suspects) -> Kept {
        Kept::whole_if(hash(entry).is_some_and(|hash| suspects.contains(hash as i64)))
    }
}

/// The slot of a new element in a table that is indexed by element. Generators count upwards, so the table is dense.
pub(super) fn slot<T: Clone + Default>(table: &mut Vec<T>, element: i64) -> Option<&mut T> {
    const GAP_MAX: usize = 1 << 16;
    let at = usize::try_from(element)
        .ok()
        .filter(|at| *at < table.len() + GAP_MAX)?;
    table.resize(table.len().max(at + 1), T::default());
    table.get_mut(at)
}
