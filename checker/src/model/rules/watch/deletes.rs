//! Checks the deletes that found no key. They make no change, so no watcher can contradict them.

use std::collections::BTreeMap;

use super::events::{Key, Keys};
use crate::history::Outcome;
use crate::model::lower::BadCall;
use crate::model::rules::{Example, Findings, Source, Stop, Whole};

/// The updates of one key.
#[derive(Default)]
struct Updates {
    /// The end, the revision and the position of each acknowledged put.
    puts: Vec<(u64, i64, u32)>,
    /// The start of each delete that may have removed the key, and the greatest revision of those so far.
    deletes: Vec<(u64, i64)>,
    /// The start, the end and the position of each delete that found no key.
    misses: Vec<(u64, u64, u32)>,
}

/// Reports each delete that found no key after a put, although no other delete can have come between the two.
pub(super) fn check(
    whole: &Whole<'_, impl Source>,
    keys: &mut Keys,
    findings: &mut Findings,
) -> Result<(), Stop> {
    let (mut by_key, mut bytes) = (BTreeMap::<Key, Updates>::new(), 0);
    whole.calls.each(|at, call| {
        if !matches!(&*call.f, "put" | "delete") || call.outcome == Outcome::Fail {
            return Ok(());
        }
        let bad = |why| BadCall::of(at, call, why);
        let (key, value) = keys.requested(call).map_err(bad)?;
        let revision = keys.acknowledged(call).map_err(bad)?.map(|it| it.revision);
        let updates = by_key.entry(key).or_default();
        match (value, revision, call.end_ns()) {
            (Some(_), Some(revision), Some(end_ns)) => updates.puts.push((end_ns, revision, at)),
            (Some(_), ..) => {}
            (None, None, Some(end_ns)) => updates.misses.push((call.invoked_ns, end_ns, at)),
            (None, ..) => {
                let before = updates.deletes.last().map_or(i64::MIN, |delete| delete.1);
                let greatest = revision.unwrap_or(i64::MAX).max(before);
                updates.deletes.push((call.invoked_ns, greatest));
            }
        }
        bytes += size_of::<(u64, i64, u32)>();
        Ok(whole.budget.spend(bytes)?)
    })?;
    for mut updates in by_key.into_values() {
        updates.puts.sort_unstable();
        let (mut puts, mut latest) = (updates.puts.into_iter().peekable(), None);
        for (start_ns, end_ns, at) in updates.misses {
            while let Some((_, revision, put)) = puts.next_if(|put| put.0 < start_ns) {
                latest = latest.max(Some((revision, put)));
            }
            let started = updates.deletes.partition_point(|delete| delete.0 <= end_ns);
            let deleted = updates.deletes[..started].last().map(|delete| delete.1);
            if let Some((revision, put)) = latest.filter(|(revision, _)| deleted < Some(*revision)) {
                findings.found("missing-key", || {
                    let reason = format!(
                        "{} found no key to delete, although revision {revision} had put it and no other delete \
                         can have removed it",
                        whole.calls.who(at)
                    );
                    Example::new([put, at], reason)
                });
            }
        }
    }
    Ok(())
}
