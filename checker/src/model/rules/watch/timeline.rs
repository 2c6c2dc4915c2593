//! Checks that the updates can have made the known changes in the order of their revisions.
//!
//! An indeterminate update that nobody observed is *hidden*. It can have taken effect only at a revision that no change
//! has and no watch covers. The check does not consider how hidden deletes and deletes that found no key constrain
//! other hidden updates. If the history depends on such a combination, the verdict is unknown.

use std::collections::{BTreeMap, VecDeque};

use super::events::{Change, Key, Keys, Received};
use super::revisions::Revisions;
use crate::call::Call;
use crate::history::Outcome;
use crate::model::rules::{Example, Findings, Source};

const UNOBSERVED: &str = "the results of some deletes depend on indeterminate updates that no watcher received; \
    watch every revision before it is compacted";

/// A time, and the call that began or ended then.
type Timestamp = (u64, u32);

/// A known change.
pub(super) struct Entry {
    pub(super) change: Change,
    /// The first call that reported it.
    pub(super) reporter: u32,
    /// The update that made it.
    update: Option<u32>,
    is_acknowledged: bool,
    /// The bounds of the time at which it happened.
    start_ns: u64,
    end: Timestamp,
}

impl Entry {
    pub(super) fn new(change: Change, reporter: u32) -> Self {
        Self {
            change,
            reporter,
            update: None,
            is_acknowledged: false,
            start_ns: 0,
            end: (u64::MAX, reporter),
        }
    }

    pub(super) fn id(&self) -> (i64, Key) {
        (self.change.revision, self.change.key)
    }
}

/// What is known about one key.
#[derive(Default)]
struct Updates {
    /// The positions of its known puts and deletes in the timeline.
    puts: Vec<usize>,
    deletes: Vec<usize>,
    /// The starts of the puts that may be hidden, in ascending order.
    hidden_puts: VecDeque<u64>,
    /// The starts of the indeterminate deletes, and the positions of the known changes that they made.
    indeterminate_deletes: Vec<u64>,
    observed_deletes: Vec<usize>,
    /// How many hidden deletes were needed so far, and the last position at which the latest leaves the key absent.
    hidden_deletes: usize,
    absent_until: Option<usize>,
    /// For each known delete that needs a hidden put, the start of that put and the end of the delete. Both ascend.
    needed_puts: Vec<(u64, u64)>,
}

/// The last of the ascending `positions` before `position`, and the next one.
fn around(positions: &[usize], position: usize) -> (Option<usize>, Option<usize>) {
    let (before, after) = positions.split_at(positions.partition_point(|other| *other < position));
    (before.last().copied(), after.first().copied())
}

/// The known changes in the order of their revisions. A *position* is the number of changes that have happened.
#[derive(Default)]
pub(super) struct Timeline {
    pub(super) entries: Vec<Entry>,
    /// The starts of the indeterminate updates, by key and value.
    indeterminate: BTreeMap<(Key, Option<i64>), Vec<Timestamp>>,
    /// The end, the start and the key of each delete that found no key.
    misses: Vec<(Timestamp, u64, Key)>,
    /// The revisions whose changes are all known.
    covered: Revisions,
    /// The end of each watch, and the last revision that it received.
    reached: Vec<(u64, i64)>,
}

impl Timeline {
    pub(super) fn new(mut entries: Vec<Entry>) -> Self {
        entries.sort_unstable_by_key(Entry::id);
        Self {
            entries,
            ..Self::default()
        }
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.entries[..])
            + size_of_val(&self.misses[..])
            + size_of_val(&self.reached[..])
            + self.covered.bytes()
    }

    /// The position of the first change at or after a revision.
    pub(super) fn position(&self, revision: i64) -> usize {
        self.entries
            .partition_point(|entry| entry.change.revision < revision)
    }

    /// Records a `put` or a `delete`, with the change that it acknowledged.
    pub(super) fn note_update(
        &mut self,
        calls: &impl Source,
        (at, call): (u32, &Call),
        (requested, acknowledged): ((Key, Option<i64>), Option<Change>),
        findings: &mut Findings,
    ) {
        let end = (call.end_ns().unwrap_or(u64::MAX), at);
        match (call.outcome, acknowledged) {
            (Outcome::Fail, _) => {}
            (Outcome::Info, _) => {
                (self.indeterminate.entry(requested).or_default()).push((call.invoked_ns, at));
            }
            (Outcome::Ok, None) => self.misses.push((end, call.invoked_ns, requested.0)),
            (Outcome::Ok, Some(change)) => {
                let position =
                    (self.entries).partition_point(|entry| entry.id() < (change.revision, change.key));
                let entry = &mut self.entries[position];
                if let Some(other) = entry.update.replace(at) {
                    report_shared(calls, [other, at], &[], findings);
                }
                (entry.is_acknowledged, entry.start_ns, entry.end) =
                    (true, call.invoked_ns, entry.end.min(end));
            }
        }
    }

    /// Records that the changes up to the last revision of a watch had happened by its end.
    pub(super) fn note_watch(&mut self, end: Timestamp, received: &Received) {
        let Some(last) = received.last_revision() else {
            return;
        };
        self.covered.insert(received.from, last);
        self.reached.push((end.0, last));
        let reached = self
            .entries
            .partition_point(|entry| entry.change.revision <= last);
        if let Some(entry) = self.entries[..reached].last_mut() {
            entry.end = entry.end.min(end);
        }
    }

    pub(super) fn check(mut self, calls: &impl Source, keys: &Keys, findings: &mut Findings) {
        let mut by_key = self.match_updates();
        self.check_revisions(calls, findings);
        self.merge_covered();
        self.check_deletes(calls, keys, &mut by_key, findings);
        let hidden_deletes = self.check_misses(calls, &mut by_key, findings);
        let hidden_puts: usize = by_key.values().map(|it| it.needed_puts.len()).sum();
        let overlaps_put = |&((end_ns, _), start_ns, key): &(Timestamp, u64, Key)| {
            let puts = &by_key[&key].needed_puts;
            let next = puts.get(puts.partition_point(|(_, deleted_ns)| *deleted_ns < start_ns));
            next.is_some_and(|(put_ns, _)| *put_ns <= end_ns)
        };
        if hidden_deletes > 0 && hidden_deletes + hidden_puts > 1 || self.misses.iter().any(overlaps_put) {
            findings.inconclusive(|| UNOBSERVED.to_owned());
        }
    }

    /// Attributes each unacknowledged change to the earliest indeterminate update that can have made it.
    fn match_updates(&mut self) -> BTreeMap<Key, Updates> {
        let (mut by_key, mut matched) = (BTreeMap::<Key, Updates>::new(), BTreeMap::<_, usize>::new());
        for (position, entry) in self.entries.iter_mut().enumerate() {
            let Change { key, value, .. } = entry.change;
            let updates = by_key.entry(key).or_default();
            match value {
                Some(_) => updates.puts.push(position),
                None => updates.deletes.push(position),
            }
            if let Some(starts) = self
                .indeterminate
                .get(&(key, value))
                .filter(|_| !entry.is_acknowledged)
            {
                let count = matched.entry((key, value)).or_default();
                if let Some(&(start_ns, at)) = starts.get(*count) {
                    (entry.start_ns, entry.update, *count) = (start_ns, Some(at), *count + 1);
                    updates
                        .observed_deletes
                        .extend(value.is_none().then_some(position));
                }
            }
        }
        for (&(key, value), starts) in &self.indeterminate {
            let (updates, starts) = (by_key.entry(key).or_default(), starts.iter().map(|start| start.0));
            let unmatched = starts.len() - matched.get(&(key, value)).unwrap_or(&0);
            match value {
                Some(_) => updates.hidden_puts.extend(starts.take(unmatched)),
                None => updates.indeterminate_deletes.extend(starts),
            }
        }
        for updates in by_key.values_mut() {
            updates.hidden_puts.make_contiguous().sort_unstable();
        }
        by_key
    }

    /// Checks that revisions are unique and increase in real time, and narrows the times of the changes accordingly.
    fn check_revisions(&mut self, calls: &impl Source, findings: &mut Findings) {
        for [a, b] in self.entries.array_windows() {
            if let (Some(one), Some(other)) = (a.update, b.update)
                && a.change.revision == b.change.revision
            {
                let reporters = [a, b]
                    .into_iter()
                    .filter(|it| !it.is_acknowledged)
                    .map(|it| it.reporter);
                report_shared(calls, [one, other], &Vec::from_iter(reporters), findings);
            }
        }
        let mut end = (u64::MAX, 0);
        for entry in self.entries.iter_mut().rev() {
            end = end.min(entry.end);
            entry.end = end;
            if let Some(update) = entry.update.filter(|_| end.0 < entry.start_ns) {
                findings.found("revision-went-back", || {
                    let (later, revision, earlier) =
                        (calls.call(update), entry.change.revision, calls.who(end.1));
                    let reason = format!(
                        "`{later}` got revision {revision}, but before it began, {earlier} had received that \
                         revision or a greater one"
                    );
                    Example::new([entry.reporter, end.1, update], reason)
                });
            }
        }
        let mut start_ns = 0;
        for entry in &mut self.entries {
            start_ns = start_ns.max(entry.start_ns);
            entry.start_ns = start_ns;
        }
    }

    fn merge_covered(&mut self) {
        let known = self.entries.iter().map(|entry| entry.change.revision);
        if known.clone().all(|revision| revision > 0) {
            self.covered.insert(i64::MIN, 0);
        }
        known.for_each(|revision| self.covered.insert(revision, revision));
        self.reached.sort_unstable();
        let mut greatest = i64::MIN;
        for (_, revision) in &mut self.reached {
            greatest = greatest.max(*revision);
            *revision = greatest;
        }
    }

    /// The revision that an update must exceed if it began at this time, and follows the change at a position.
    fn floor(&self, start_ns: u64, after: Option<usize>) -> i64 {
        let change = after
            .max(self.last_before(start_ns))
            .map(|it| self.entries[it].change.revision);
        let watch = self.reached[..self.reached.partition_point(|it| it.0 < start_ns)].last();
        change.max(watch.map(|it| it.1)).unwrap_or(i64::MIN)
    }

    /// The last change that certainly happened before a time.
    fn last_before(&self, time_ns: u64) -> Option<usize> {
        self.entries
            .partition_point(|entry| entry.end.0 < time_ns)
            .checked_sub(1)
    }

    /// Reports each delete that removed a key which no put can have created. Each hidden put takes the least revision that
    /// is possible, which leaves the most to the later ones.
    fn check_deletes(
        &self,
        calls: &impl Source,
        keys: &Keys,
        by_key: &mut BTreeMap<Key, Updates>,
        findings: &mut Findings,
    ) {
        let mut taken = self.covered.clone();
        for (position, entry) in self.entries.iter().enumerate() {
            let updates = by_key.entry(entry.change.key).or_default();
            let before = around(&updates.deletes, position).0;
            if entry.change.value.is_some() || around(&updates.puts, position).0 > before {
                continue;
            }
            let free = |start_ns: &u64| taken.free_after(self.floor(*start_ns, before));
            let hidden = updates.hidden_puts.front().and_then(free);
            if let Some(revision) = hidden.filter(|it| *it < entry.change.revision) {
                let start_ns = updates.hidden_puts.pop_front();
                updates
                    .needed_puts
                    .extend(start_ns.map(|start_ns| (start_ns, entry.end.0)));
                taken.insert(revision, revision);
                continue;
            }
            findings.found("absent-key-deleted", || {
                let before = before.map(|before| &self.entries[before]);
                let reason = format!(
                    "{} was notified that revision {} {}, but no put can have created the key {}",
                    calls.who(entry.reporter),
                    entry.change.revision,
                    keys.describe(entry.change.key, None),
                    before.map_or("before".to_owned(), |it| format!(
                        "since revision {} deleted it",
                        it.change.revision
                    ))
                );
                let shown = before.into_iter().chain([entry]).map(|entry| entry.reporter);
                Example::new(Vec::from_iter(shown), reason)
            });
        }
    }

    /// Reports each delete that found no key, although the key existed throughout. Each change is placed as late as
    /// possible, which leaves the most states to the later deletes. Returns how many hidden updates they may need
    /// before the last known change, where revisions are scarce.
    fn check_misses(
        &mut self,
        calls: &impl Source,
        by_key: &mut BTreeMap<Key, Updates>,
        findings: &mut Findings,
    ) -> usize {
        self.misses.sort_unstable();
        let mut explained = 0;
        // The changes that earlier misses need, each with the end of that miss. Both ascend. The calls show that need.
        let mut needed: Vec<(u64, usize, [u32; 4])> = Vec::new();
        for &((end_ns, at), start_ns, key) in &self.misses {
            let earlier = needed[..needed.partition_point(|need| need.0 < start_ns)]
                .last()
                .copied();
            let last = self.last_before(start_ns).max(earlier.map(|need| need.1));
            let (position, updates) = (last.map_or(0, |last| last + 1), by_key.entry(key).or_default());
            let (deleted, next_delete) = around(&updates.deletes, position);
            let put = around(&updates.puts, position).0;
            let Some(put) = put.filter(|_| put > deleted && updates.absent_until < Some(position)) else {
                continue;
            };
            let reach = self.entries.partition_point(|entry| entry.start_ns <= end_ns);
            // A hidden delete explains nothing that an earlier known one does not.
            let next_delete = next_delete.filter(|delete| *delete < reach);
            let reach = next_delete.unwrap_or(reach);
            let ((last_put, next_put), delete) =
                (around(&updates.puts, reach), around(&updates.deletes, reach).1);
            let is_deleted_next = delete.is_some_and(|it| next_put.is_none_or(|put| it < put));
            let used = updates.hidden_deletes + updates.observed_deletes.partition_point(|it| *it < position);
            let has_spare =
                updates.hidden_deletes + updates.observed_deletes.len() < updates.indeterminate_deletes.len();
            let spare = updates
                .indeterminate_deletes
                .get(used)
                .filter(|start_ns| has_spare && **start_ns <= end_ns);
            let hidden = spare.and_then(|_| {
                let first_ns = updates.indeterminate_deletes[0];
                // Without a hidden put, the next known change of the key must not be a delete.
                let is_blocked = updates.hidden_puts.is_empty() && is_deleted_next;
                let before = last_put.filter(|_| is_blocked).unwrap_or(reach);
                let before = self.entries.get(before).map_or(i64::MAX, |it| it.change.revision);
                let free = self.covered.free_before(before);
                free.filter(|revision| *revision > self.floor(first_ns, Some(put)))
            });
            if hidden.is_some_and(|revision| self.position(revision) < self.entries.len()) {
                explained += 1 + usize::from(is_deleted_next && !updates.hidden_puts.is_empty());
            }
            // The calls that show that the put preceded this one.
            let by_time = self.last_before(start_ns).filter(|last| *last >= put);
            let before = by_time.map_or(self.entries[put].reporter, |_| self.entries[put].end.1);
            match (next_delete, hidden) {
                (Some(_), Some(_)) => {}
                (Some(delete), None) => {
                    let own = (delete, [self.entries[put].reporter, before, self.entries[delete].reporter, at]);
                    let (delete, shown) = needed.last().map_or(own, |it| own.max((it.1, it.2)));
                    needed.push((end_ns, delete, shown));
                }
                (None, Some(revision)) => {
                    updates.hidden_deletes += 1;
                    updates.absent_until = around(&updates.puts, self.position(revision)).1.or(Some(usize::MAX));
                }
                (None, None) => findings.found("missing-key", || {
                    let put = &self.entries[put];
                    let reason = format!(
                        "{} found no key to delete, although revision {} had put it and no other delete can have \
                         removed it",
                        calls.who(at),
                        put.change.revision
                    );
                    let needs = earlier.filter(|_| by_time.is_none()).into_iter().flat_map(|need| need.2);
                    Example::new(Vec::from_iter(needs.chain([put.reporter, before, at])), reason)
                }),
            }
        }
        explained
    }
}

/// The revision of an indeterminate update is known only from its `reporters`.
fn report_shared(calls: &impl Source, both: [u32; 2], reporters: &[u32], findings: &mut Findings) {
    findings.found("shared-revision", || {
        let [one, other] = both.map(|at| calls.call(at));
        Example::new(
            [reporters, &both].concat(),
            format!("`{one}` and `{other}` got the same revision"),
        )
    });
}
