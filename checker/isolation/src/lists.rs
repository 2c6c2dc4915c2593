//! The order of appends, from the longest read of each list.

use rustc_hash::FxHashMap;
use splitbrain_checker::call::Datum;
use splitbrain_checker::history::Outcome;

use crate::anomaly::AnomalyKind;
use crate::csr::Lists;
use crate::messages::{listed, shown};
use crate::micro_ops::sequence;
use crate::numbers::NONE;
use crate::observed::{INITIAL, NOTHING, Observed, same};
use crate::txns::{Read, Txns};
use crate::written::Written;

/// Resolves all reads of lists.
pub(crate) fn observe(txns: &Txns<'_>, written: &Written<'_>, observed: &mut Observed) {
    let reads = Lists::group(txns.keys.len(), || {
        let reads = (0..).zip(&txns.reads);
        reads
            .filter(|(_, read)| txns.is_list[read.key as usize])
            .map(|(at, read)| (read.key, at))
    });
    let mut list = List {
        txns,
        written,
        observed,
        views: Vec::new(),
        lengths: vec![0; txns.reads.len()],
        places: vec![0; txns.writes.len()],
        upto: Vec::new(),
    };
    for key in 0..txns.keys.len() {
        let shared = list.compare(reads.of(key));
        let (shared, failed) = list.order(key as u32, shared);
        list.infer(shared, failed);
        list.observed.order.close();
    }
}

/// The part of a read that other transactions appended.
struct View<'a> {
    read: u32,
    list: &'a [Datum],
}

struct List<'t, 'a> {
    txns: &'t Txns<'a>,
    written: &'t Written<'a>,
    observed: &'t mut Observed,
    /// The reads of this list, the longest first.
    views: Vec<View<'a>>,
    /// The length of each read, excluding its transaction's own appends.
    lengths: Vec<u32>,
    /// The position of each write in the longest read, from 1.
    places: Vec<u32>,
    /// For each length, the last write that a read of that length saw.
    upto: Vec<u32>,
}

impl<'a> List<'_, 'a> {
    /// Compares the reads of a list, and returns the length of the prefix on which they agree.
    fn compare(&mut self, reads: &[u32]) -> usize {
        self.views.clear();
        let mut longest = 0;
        for at in reads {
            let read = self.txns.reads[*at as usize];
            let list = self.of_others(*at, &read);
            self.lengths[*at as usize] = list.len() as u32;
            if read.earlier != NONE && self.lengths[read.earlier as usize] != list.len() as u32 {
                self.changed(&read);
            }
            if self.views.is_empty() || list.len() > self.views[longest].list.len() {
                longest = self.views.len();
            }
            self.views.push(View { read: *at, list });
        }
        let Some(View { read, list }) = self.views.get(longest) else {
            return 0;
        };
        let (longest_read, list) = (*read, *list);
        let mut shared = list.len();
        for view in &self.views {
            let common = list.iter().zip(view.list).take_while(|(a, b)| same(a, b)).count();
            if common < view.list.len() {
                shared = shared.min(common);
                let (one, other) = (
                    self.txns.reads[view.read as usize],
                    self.txns.reads[longest_read as usize],
                );
                let key = self.txns.keys[one.key as usize];
                self.observed.suspect(AnomalyKind::IncompatibleOrder, &[one.txn, other.txn], &|| {
                    let differing = [&view.list[common], &list[common]];
                    let (one, other) = (listed(one.value, &differing), listed(other.value, &differing));
                    format!("T1 read {one} from {key} and T2 read {other}, and neither is a prefix of the other")
                });
            }
        }
        self.views.swap(0, longest);
        shared
    }

    /// A read without its transaction's own earlier appends.
    fn of_others(&mut self, at: u32, read: &Read<'a>) -> &'a [Datum] {
        let full_list = sequence(read.value).unwrap_or(&[]);
        let (mut list, mut own) = (full_list, read.own);
        while own != NONE {
            let write = &self.txns.writes[own as usize];
            match list.split_last() {
                Some((last, before)) if same(last, write.value) => (list, own) = (before, write.earlier),
                _ => {
                    let key = self.txns.keys[read.key as usize];
                    self.observed.suspect(AnomalyKind::Internal, &[read.txn], &|| { let (list, own) = (listed(read.value, &[write.value]), shown(write.value));
                        format!("T1 appended {own} to {key} and then read {list}, which does not end with its own appends; yet it committed")
                    });
                    self.observed.without_own.insert(at);
                    return full_list;
                }
            }
        }
        for own in full_list[list.len()..].iter().filter(|own| list.contains(own)) {
            let times = full_list.iter().filter(|element| *element == own).count();
            if times > self.written.times(self.written.find(read.key, own)) as usize {
                self.too_often(read, own);
            }
        }
        list
    }

    fn changed(&mut self, read: &Read<'a>) {
        let before = &self.txns.reads[read.earlier as usize];
        let key = self.txns.keys[read.key as usize];
        self.observed.note(AnomalyKind::Internal, &[read.txn], || {
            let (before, now) = (listed(before.value, &[]), listed(read.value, &[]));
            format!("T1 read {before} from {key} and then {now}, which its own appends do not explain")
        });
    }

    /// Finds the writers of the first `shared` elements of the longest read. Returns how many of them are ordered, and
    /// the first append of a failed transaction with its position.
    fn order(&mut self, key: u32, shared: usize) -> (usize, Option<(u32, usize)>) {
        self.upto.clear();
        self.upto.push(INITIAL);
        let Some(View { read, list }) = self.views.first() else {
            return (0, None);
        };
        let (read, list) = (self.txns.reads[*read as usize], *list);
        let (mut last, mut failed) = (INITIAL, None);
        for (place, element) in (1..).zip(&list[..shared]) {
            let write = self.written.find(key, element);
            if write != NONE && self.written.is_repeated(write) {
                self.observed.unclear(self.txns, key, element);
                return (place - 1, failed);
            }
            if write != NONE && self.places[write as usize] != 0 {
                self.too_often(&read, element);
                return (place - 1, failed);
            }
            if write == NONE {
                self.observed.writer(self.txns, &read, NONE, element);
            } else {
                self.places[write as usize] = place as u32;
                self.find_earlier(&read, write);
                let by = self.txns.writes[write as usize].txn;
                match (self.txns.outcome(by), failed) {
                    (Outcome::Fail, _) => failed = failed.or(Some((write, place))),
                    (outcome, before) => {
                        if let (Some((before, _)), Outcome::Ok) = (before, outcome) {
                            self.updated_dirty(read.txn, before, write);
                        }
                        self.observed.is_shown[by as usize] = true;
                        self.observed.order.push(write);
                        last = write;
                    }
                }
            }
            self.upto.push(last);
        }
        (shared, failed)
    }

    /// Reports a list that contains `write` without the previous append of the same transaction.
    fn find_earlier(&mut self, read: &Read<'a>, write: u32) {
        let write = &self.txns.writes[write as usize];
        // Any append of a failed transaction is already an anomaly.
        let has_failed = self.txns.outcome(write.txn) == Outcome::Fail;
        if has_failed || write.earlier == NONE || self.places[write.earlier as usize] != 0 {
            return;
        }
        let (key, lost) = (
            self.txns.keys[read.key as usize],
            self.txns.writes[write.earlier as usize].value,
        );
        let mut calls = vec![read.txn, write.txn];
        calls.dedup();
        self.observed.note(AnomalyKind::LostElements, &calls, || {
            let list = listed(read.value, &[lost, write.value]);
            let (lost, kept) = (shown(lost), shown(write.value));
            format!(
                "T1 read {list} from {key}, which has no {lost} before {kept}, though T{} appended them in \
                 that order",
                calls.len()
            )
        });
    }

    fn too_often(&mut self, read: &Read<'a>, element: &Datum) {
        self.observed
            .note(AnomalyKind::DuplicateElements, &[read.txn], || {
                let (list, key) = (listed(read.value, &[element]), self.txns.keys[read.key as usize]);
                format!("T1 read {list} from {key}, which contains {element} more often than it was appended")
            });
    }

    fn updated_dirty(&mut self, reader: u32, failed: u32, write: u32) {
        let (failed, write) = (
            &self.txns.writes[failed as usize],
            &self.txns.writes[write as usize],
        );
        let key = self.txns.keys[write.key as usize];
        // Only the read shows the order of the two.
        let mut txns = vec![failed.txn, write.txn, reader];
        txns.dedup();
        self.observed.note(AnomalyKind::DirtyUpdate, &txns, || {
            let (failed, element) = (shown(failed.value), shown(write.value));
            format!("T1 appended {failed} to {key} and failed, and yet T2's {element} was appended after it")
        });
    }

    /// Resolves each read, given that the first `shared` elements are ordered.
    fn infer(&mut self, shared: usize, failed: Option<(u32, usize)>) {
        for at in 0..self.views.len() {
            let View { read: number, list } = self.views[at];
            let read = self.txns.reads[number as usize];
            let mut own = read.last_own;
            while own != read.own {
                let write = &self.txns.writes[own as usize];
                if (1..=list.len()).contains(&(self.places[own as usize] as usize)) {
                    self.observed.writer(self.txns, &read, own, write.value);
                }
                own = write.earlier;
            }
            if let Some((write, place)) = failed
                && place <= list.len()
            {
                let element = self.txns.writes[write as usize].value;
                self.observed.writer(self.txns, &read, write, element);
            }
            let seen = match list.len() <= shared {
                true => self.upto[list.len()],
                false => self.out_of_order(&read, &list[shared..], self.upto[shared]),
            };
            if seen < NOTHING && !self.txns.writes[seen as usize].is_last {
                self.partly(&read, seen);
            }
            self.observed.seen[number as usize] = seen;
        }
    }

    /// Reports a read that saw only some of another transaction's appends.
    fn partly(&mut self, read: &Read<'a>, seen: u32) {
        let write = self.txns.writes[seen as usize];
        if write.txn != read.txn {
            self.observed.writer(self.txns, read, seen, write.value);
        }
    }

    /// The last write among elements whose order is not known, or else `seen`.
    fn out_of_order(&mut self, read: &Read<'a>, elements: &[Datum], mut seen: u32) -> u32 {
        let mut met: FxHashMap<u32, u32> = FxHashMap::default();
        let mut is_clear = true;
        for element in elements {
            let write = self.written.find(read.key, element);
            if write == NONE {
                self.observed.writer(self.txns, read, write, element);
                continue;
            }
            let times = met
                .entry(write)
                .or_insert(u32::from(self.places[write as usize] != 0));
            *times += 1;
            if *times > self.written.times(write) {
                self.too_often(read, element);
            }
            if self.written.is_repeated(write) {
                is_clear = false;
                continue;
            }
            let by = self.txns.writes[write as usize].txn;
            if self.txns.outcome(by) == Outcome::Fail {
                self.observed.writer(self.txns, read, write, element);
            } else if by != read.txn {
                self.observed.is_shown[by as usize] = true;
                seen = write;
            }
        }
        if is_clear { seen } else { NOTHING }
    }
}
