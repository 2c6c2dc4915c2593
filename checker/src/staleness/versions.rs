//! Staleness by reported versions.

use super::{KeyReads, Staleness};
use crate::sort::SortByInts;
use crate::write_index::{observed, shown};

/// A version that certainly existed by a given time.
struct Observation {
    version: u64,
    end: u64,
    /// The position of its write, if only one wrote its value.
    write: Option<u32>,
}

/// Measures the reads of a key whose ops report versions.
pub(super) fn measure(key: &KeyReads<'_>, found: &mut Staleness) {
    let observations = observations(key);
    let versions = distinct_versions(&observations);
    let first_ends = first_ends(&observations, &versions);
    let counted = counted_versions(key, &observations, |version| {
        first_ends[versions.partition_point(|v| *v < version)]
    });
    let greatest = greatest_by_end(observations);
    for position in key.reads() {
        let read = key.write_index.op(position);
        if key.anomaly(position).is_some() {
            found.reads.push(key.finding(position, 0, 0));
            continue;
        }
        let Some(version) = key.write_index.version(read) else {
            found.unjudged += 1;
            continue;
        };
        let next = versions.partition_point(|v| *v <= version);
        let seen = greatest.partition_point(|s| s.end < read.invoked_ns);
        let newest = seen.checked_sub(1).map_or(0, |last| greatest[last].version);
        let up_to = |version| counted.partition_point(|v| *v <= version);
        let behind = up_to(newest)
            .saturating_sub(up_to(version))
            .max((newest > version).into()) as u64;
        let behind_ns = first_ends
            .get(next)
            .map_or(0, |end| read.invoked_ns.saturating_sub(*end));
        found.reads.push(key.finding(position, behind, behind_ns));
    }
}

fn observations(key: &KeyReads<'_>) -> Vec<Observation> {
    let ops = key.positions.iter().map(|p| (*p, key.write_index.op(*p)));
    ops.filter_map(|(position, op)| {
        // An op that observed an impossible value is not evidence.
        if observed(op).is_some() && key.anomaly(position).is_some() {
            return None;
        }
        let version = key.write_index.version(op)?;
        (version > 0 && op.end_ns() != u64::MAX).then_some(Observation {
            version,
            end: op.end_ns(),
            write: shown(op)
                .flatten()
                .and_then(|value| key.write_index.writers(op.key, value))
                .filter(|it| it.count == 1)
                .map(|it| it.first),
        })
    })
    .collect()
}

/// The versions by which a read can be behind, in ascending order. A write counts once, and not at all if it was invoked after
/// its version had been exceeded, as when clocks are skewed. `reached_ns` is when a version or a greater one was first exhibited.
fn counted_versions(
    key: &KeyReads<'_>,
    observations: &[Observation],
    reached_ns: impl Fn(u64) -> u64,
) -> Vec<u64> {
    let mut all = Vec::from_iter(observations.iter().map(|it| (it.write, it.version)));
    all.sort_unstable();
    all.dedup_by(|later, first| first.0.is_some() && first.0 == later.0);
    all.retain(|(write, version)| {
        write.is_none_or(|write| key.write_index.op(write).invoked_ns <= reached_ns(*version))
    });
    let mut versions = Vec::from_iter(all.into_iter().map(|(_, version)| version));
    versions.sort_unstable();
    versions.dedup();
    versions
}

/// The distinct versions, in ascending order.
fn distinct_versions(observations: &[Observation]) -> Vec<u64> {
    let mut versions: Vec<u64> = observations.iter().map(|s| s.version).collect();
    versions.sort_unstable();
    versions.dedup();
    versions
}

/// For each of `versions`, the earliest time by which it or a greater version certainly existed.
fn first_ends(observations: &[Observation], versions: &[u64]) -> Vec<u64> {
    let mut ends = vec![u64::MAX; versions.len()];
    for observation in observations {
        let at = versions.partition_point(|v| *v < observation.version);
        ends[at] = ends[at].min(observation.end);
    }
    for at in (1..ends.len()).rev() {
        ends[at - 1] = ends[at - 1].min(ends[at]);
    }
    ends
}

/// The sightings sorted by end, each with the greatest version up to that time.
fn greatest_by_end(mut observations: Vec<Observation>) -> Vec<Observation> {
    observations.sort_by_ints(|s| (s.end, s.version));
    let mut greatest = 0;
    for observation in &mut observations {
        greatest = observation.version.max(greatest);
        observation.version = greatest;
    }
    observations
}
