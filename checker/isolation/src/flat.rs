//! Resolving the reads of transactions in the flat representation. If a read is anomalous in itself, the caller must
//! fall back to the calls. The exception is a non-repeatable register read, which weak levels allow and which is
//! reported here.

use std::borrow::Cow;

use rustc_hash::FxHashSet;
use splitbrain_checker::call::Datum;
use splitbrain_checker::codec::{MicroOp, MicroOpKind, Transactions};
use splitbrain_checker::history::Outcome;

use crate::anomaly::Anomalies;
use crate::csr::Lists;
use crate::details::TxnDetails;
use crate::facts::Facts;
use crate::numbers::NONE;
use crate::observed::{INITIAL, NOTHING, Observed};
use crate::steps::{self, Groups, Steps};
use crate::table::Table;

type Read = steps::Read<i64>;

/// The encoding of nil, which no value uses.
const NIL: i64 = i64::MIN;

pub(crate) struct Flat<'t> {
    txns: &'t Transactions,
    outcomes: Vec<Outcome>,
    /// The value of a register read or write, or the length of a list read.
    steps: Steps<i64>,
    is_list: Vec<bool>,
}

/// The number of groups of keys that no transaction connects.
pub(crate) fn groups(txns: &Transactions) -> usize {
    let mut groups = Groups::of(txns.keys().len());
    for (txn, interval) in (0..).zip(txns.intervals()) {
        let mut first = None;
        for op in txns.micro_ops(txn) {
            let has_run = match op.kind {
                MicroOpKind::Write | MicroOpKind::Append => interval.outcome != Outcome::Fail,
                _ => interval.outcome == Outcome::Ok,
            };
            if has_run {
                groups.tie(*first.get_or_insert(op.key), op.key);
            }
        }
        if groups.is_one() {
            break;
        }
    }
    groups.count()
}

impl<'t> Flat<'t> {
    /// Returns `None` if a key is used both as a list and as a register.
    pub(crate) fn of(txns: &'t Transactions) -> Option<Self> {
        let keys = txns.keys().len();
        let mut flat = Self {
            txns,
            outcomes: txns.intervals().map(|interval| interval.outcome).collect(),
            steps: Steps::with_capacity(txns.len(), txns.len()),
            is_list: Vec::new(),
        };
        flat.steps.meet(keys);
        let mut kinds = vec![None; keys];
        for txn in 0..txns.len() as u32 {
            let is_ok = flat.outcomes[txn as usize] == Outcome::Ok;
            for MicroOp { value, key, kind } in txns.micro_ops(txn).iter().copied() {
                let is_list = match kind {
                    MicroOpKind::Append | MicroOpKind::ReadList => true,
                    MicroOpKind::Write | MicroOpKind::Read => false,
                    MicroOpKind::ReadNil => kinds[key as usize].unwrap_or_default(),
                };
                let is_nil = kind == MicroOpKind::ReadNil;
                if !is_nil && (*kinds[key as usize].get_or_insert(is_list) != is_list || value == NIL) {
                    return None;
                }
                match kind {
                    MicroOpKind::Write | MicroOpKind::Append => flat.steps.write(txn, key, value),
                    _ if !is_ok => {}
                    MicroOpKind::ReadNil => flat.steps.read(txn, key, NIL),
                    MicroOpKind::Read | MicroOpKind::ReadList => flat.steps.read(txn, key, value),
                }
            }
            flat.steps.end();
        }
        flat.is_list = kinds.into_iter().map(Option::unwrap_or_default).collect();
        Some(flat)
    }

    /// The facts and the anomalies of single reads, if every read identifies its writer.
    pub(crate) fn facts(&self) -> Option<(Facts, Anomalies)> {
        let observed = self.observe()?;
        let Steps { writes, reads, .. } = &self.steps;
        let facts = Facts::known(self.txns.intervals(), &self.is_list, writes, reads, &observed);
        Some((facts, observed.anomalies))
    }

    fn observe(&self) -> Option<Observed> {
        let writes = &self.steps.writes;
        let values = writes.iter().map(|write| (write.key, write.value));
        let mut written = Table::of(self.is_list.len(), values.clone());
        for (at, (key, value)) in (0..).zip(values) {
            if std::mem::replace(written.slot(key, value), at) != NONE {
                return None;
            }
        }
        let mut seeing = Seeing {
            flat: self,
            written,
            lists: Lists::with_capacity(self.is_list.len(), writes.len()),
            places: vec![0; writes.len()],
            lengths: vec![0; self.steps.reads.len()],
            longest: vec![0; self.is_list.len()],
            observed: Observed {
                seen: Vec::with_capacity(self.steps.reads.len()),
                without_own: FxHashSet::default(),
                is_shown: vec![false; self.txns.len()],
                order: Lists::with_capacity(self.is_list.len(), writes.len()),
                anomalies: Anomalies::default(),
                suspicious: Anomalies::default(),
                absent: Vec::new(),
                ambiguous: Vec::new(),
                unclear: None,
                unused: None,
            },
        };
        for (key, list) in (0..).zip(self.txns.lists()) {
            seeing.take(key, list)?;
        }
        for (at, read) in self.steps.reads.iter().enumerate() {
            let seen = match self.is_list[read.key as usize] {
                true => seeing.list(at, read)?,
                false => seeing.register(read)?,
            };
            seeing.observed.seen.push(seen);
        }
        seeing.order();
        Some(seeing.observed)
    }
}

/// Resolves reads by the rules of [`Observed`]. Its methods return `None` for any anomaly except a non-repeatable read.
struct Seeing<'f, 't> {
    flat: &'f Flat<'t>,
    written: Table,
    /// For each key, the appends that were read, in order.
    lists: Lists<u32>,
    /// The position of each write in that list, from 1, if it was read.
    places: Vec<u32>,
    /// The number of other transactions' elements in each list read, and the maximum for each key.
    lengths: Vec<u32>,
    longest: Vec<u32>,
    observed: Observed,
}

impl Seeing<'_, '_> {
    /// The write of a value that was read, unless its transaction failed. The read proves that it took effect.
    fn writer(&mut self, key: u32, value: i64) -> Option<u32> {
        let write = self.written.find(key, value);
        let by = self.flat.steps.writes.get(write as usize)?.txn as usize;
        match self.flat.outcomes[by] {
            Outcome::Ok => {}
            Outcome::Info => self.observed.is_shown[by] = true,
            Outcome::Fail => return None,
        }
        Some(write)
    }

    fn take(&mut self, key: u32, list: &[i64]) -> Option<()> {
        for (place, element) in (1..).zip(list) {
            let write = self.writer(key, *element)?;
            let earlier = self.flat.steps.writes[write as usize].earlier;
            let lacks_earlier = earlier != NONE && self.places[earlier as usize] == 0;
            if lacks_earlier || std::mem::replace(&mut self.places[write as usize], place) != 0 {
                return None;
            }
            self.lists.push(write);
        }
        self.lists.close();
        Some(())
    }

    /// Records the order of the appends that other transactions have read.
    fn order(&mut self) {
        for (key, longest) in self.longest.iter().enumerate() {
            for write in &self.lists.of(key)[..*longest as usize] {
                self.observed.order.push(*write);
            }
            self.observed.order.close();
        }
    }

    fn list(&mut self, at: usize, read: &Read) -> Option<u32> {
        let writes = &self.flat.steps.writes;
        let list = self.lists.of(read.key as usize);
        let mut length = read.value.max(0) as usize;
        // The list must end with the transaction's own earlier appends.
        let mut own = read.own;
        while own != NONE {
            length = length.checked_sub(1).filter(|last| list[*last] == own)?;
            own = writes[own as usize].earlier;
        }
        let mut later = read.last_own;
        while later != read.own {
            if (1..=length).contains(&(self.places[later as usize] as usize)) {
                return None;
            }
            later = writes[later as usize].earlier;
        }
        self.lengths[at] = length as u32;
        let longest = &mut self.longest[read.key as usize];
        *longest = (*longest).max(length as u32);
        if read.earlier != NONE && self.lengths[read.earlier as usize] != length as u32 {
            return None;
        }
        match length.checked_sub(1) {
            Some(last) => Some(list[last]).filter(|seen| writes[*seen as usize].is_last),
            None => Some(INITIAL),
        }
    }

    fn register(&mut self, read: &Read) -> Option<u32> {
        let Steps { writes, reads, .. } = &self.flat.steps;
        if read.own != NONE {
            return (writes[read.own as usize].value == read.value).then_some(NOTHING);
        }
        if read.earlier != NONE && reads[read.earlier as usize].value != read.value {
            let to_datum = |value: i64| match value {
                NIL => Datum::Nil,
                value => Datum::Int(value),
            };
            let (before, now) = (to_datum(reads[read.earlier as usize].value), to_datum(read.value));
            let key = self.flat.txns.keys()[read.key as usize];
            self.observed.changed(read.txn, &Datum::Int(key), &before, &now);
        }
        if read.value == self.flat.txns.initial().unwrap_or(NIL) {
            // The read is ambiguous if that value was also written.
            return (self.written.find(read.key, read.value) == NONE).then_some(INITIAL);
        }
        let seen = self.writer(read.key, read.value)?;
        let write = &writes[seen as usize];
        (write.is_last && write.txn != read.txn).then_some(seen)
    }
}

impl Flat<'_> {
    fn value(&self, op: &MicroOp) -> Cow<'_, Datum> {
        Cow::Owned(self.txns.value(*op).unwrap_or(Datum::Nil))
    }
}

fn writes(op: &MicroOp) -> bool {
    matches!(op.kind, MicroOpKind::Write | MicroOpKind::Append)
}

impl TxnDetails for Flat<'_> {
    fn len(&self) -> usize {
        self.outcomes.len()
    }

    fn process(&self, call: u32) -> Cow<'_, Datum> {
        Cow::Owned(self.txns.call(call).process)
    }

    fn key(&self, key: u32) -> Cow<'_, Datum> {
        Cow::Owned(Datum::Int(self.txns.keys()[key as usize]))
    }

    fn is_list(&self, key: u32) -> bool {
        self.is_list[key as usize]
    }

    fn member(&self, _key: u32) -> Option<&Datum> {
        None
    }

    fn written(&self, call: u32, key: u32, is_first: bool) -> Option<Cow<'_, Datum>> {
        let ops = self.txns.micro_ops(call).iter();
        let mut found = ops.filter(|op| op.key == key && writes(op));
        let write = if is_first { found.next() } else { found.next_back() };
        write.map(|op| self.value(op))
    }

    fn read(&self, call: u32, key: u32, earlier: usize) -> Option<Cow<'_, Datum>> {
        let ops = self
            .txns
            .micro_ops(call)
            .iter()
            .filter(|_| self.outcomes[call as usize] == Outcome::Ok);
        let mut found = ops.filter(|op| op.key == key && !writes(op));
        found.nth(earlier).map(|op| self.value(op))
    }
}
