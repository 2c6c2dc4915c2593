//! Checks that the updates can have made the known changes in the order of their revisions.
//!
//! An indeterminate update that nobody observed is *hidden*. It can have taken effect only at a revision that no change
//! has and no watch covers. Without hidden updates the check is exact; with them it reports only certain violations.

use std::collections::{BTreeMap, VecDeque};

use super::events::{Change, Key, Keys, Received};
use crate::call::Call;
use crate::history::Outcome;
use crate::model::rules::{Example, Findings, Source};

/// A time, and the call that began or ended then.
type Moment = (u64, u32);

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
    end: Moment,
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
    indeterminate: BTreeMap<(Key, Option<i64>), Vec<Moment>>,
    /// The end, the start and the key of each delete that found no key.
    misses: Vec<(Moment, u64, Key)>,
    /// The first and the last revision of each range in which all changes are known.
    covered: Vec<(i64, i64)>,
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
        size_of_val(&self.entries[..]) + size_of_val(&self.misses[..]) + size_of_val(&self.covered[..])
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
                    report_shared(calls, [other, at], findings);
                }
                (entry.is_acknowledged, entry.start_ns, entry.end) =
                    (true, call.invoked_ns, entry.end.min(end));
            }
        }
    }

    /// Records that the changes up to the last revision of a watch had happened by its end.
    pub(super) fn note_watch(&mut self, end: Moment, received: &Received) {
        let Some(last) = received.last_revision() else {
            return;
        };
        self.covered.push((received.from, last));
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
        for updates in by_key.values_mut() {
            self.check_deletes(calls, keys, updates, findings);
        }
        self.check_misses(calls, &mut by_key, findings);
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
        for pair in self.entries.windows(2) {
            if let (Some(one), Some(other)) = (pair[0].update, pair[1].update)
                && pair[0].change.revision == pair[1].change.revision
            {
                report_shared(calls, [one, other], findings);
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
            self.covered.push((i64::MIN, 0));
        }
        self.covered.extend(known.map(|revision| (revision, revision)));
        self.covered.sort_unstable();
        self.covered.dedup_by(|next, range| {
            let is_adjacent = next.0 <= range.1.saturating_add(1);
            range.1 = if is_adjacent { range.1.max(next.1) } else { range.1 };
            is_adjacent
        });
    }

    /// The greatest revision between two known changes at which an update can be hidden.
    fn free_revision(&self, after: Option<usize>, before: usize) -> Option<i64> {
        let revision = |position: usize| self.entries.get(position).map(|entry| entry.change.revision);
        let last = revision(before).unwrap_or(i64::MAX).checked_sub(1)?;
        let free = match self.covered[..self.covered.partition_point(|range| range.0 <= last)] {
            [.., range] if last <= range.1 => range.0.checked_sub(1)?,
            _ => last,
        };
        (after.and_then(revision) < Some(free)).then_some(free)
    }

    /// The last change that certainly happened before a time.
    fn last_before(&self, time_ns: u64) -> Option<usize> {
        self.entries
            .partition_point(|entry| entry.end.0 < time_ns)
            .checked_sub(1)
    }

    /// Reports each delete that removed a key which no put can have created.
    fn check_deletes(
        &self,
        calls: &impl Source,
        keys: &Keys,
        updates: &mut Updates,
        findings: &mut Findings,
    ) {
        let mut previous = None;
        for &position in &updates.deletes {
            let (entry, before) = (&self.entries[position], previous.replace(position));
            let can_hide = |start_ns: &u64| {
                (self.free_revision(before.max(self.last_before(*start_ns)), position)).is_some()
            };
            if around(&updates.puts, position).0 > before {
                continue;
            }
            if updates.hidden_puts.front().is_some_and(can_hide) {
                updates.hidden_puts.pop_front();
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
    /// possible, which leaves the most states to the later deletes.
    fn check_misses(
        &mut self,
        calls: &impl Source,
        by_key: &mut BTreeMap<Key, Updates>,
        findings: &mut Findings,
    ) {
        self.misses.sort_unstable();
        // The changes that earlier misses need, each with the end of that miss. Both ascend.
        let mut needed: Vec<(u64, usize)> = Vec::new();
        for &((end_ns, at), start_ns, key) in &self.misses {
            let earlier = needed[..needed.partition_point(|need| need.0 < start_ns)].last();
            let last = self.last_before(start_ns).max(earlier.map(|need| need.1));
            let (position, updates) = (last.map_or(0, |last| last + 1), by_key.entry(key).or_default());
            let (deleted, next_delete) = around(&updates.deletes, position);
            let put = around(&updates.puts, position).0;
            let Some(put) = put.filter(|_| put > deleted && updates.absent_until < Some(position)) else {
                continue;
            };
            let reach = self.entries.partition_point(|entry| entry.start_ns <= end_ns);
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
                let ((last_put, next_put), delete) =
                    (around(&updates.puts, reach), around(&updates.deletes, reach).1);
                let is_blocked = updates.hidden_puts.is_empty()
                    && delete.is_some_and(|it| next_put.is_none_or(|put| it < put));
                let before = last_put.filter(|_| is_blocked).unwrap_or(reach);
                self.free_revision(self.last_before(first_ns).max(Some(put)), before)
            });
            match (next_delete.filter(|delete| *delete < reach), hidden) {
                (Some(_), Some(_)) => {}
                (Some(delete), None) => needed.push((end_ns, needed.last().map_or(delete, |it| it.1.max(delete)))),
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
                    Example::new([put.reporter, at], reason)
                }),
            }
        }
    }
}

fn report_shared(calls: &impl Source, both: [u32; 2], findings: &mut Findings) {
    findings.found("shared-revision", || {
        let [one, other] = both.map(|at| calls.call(at));
        Example::new(both, format!("`{one}` and `{other}` got the same revision"))
    });
}
