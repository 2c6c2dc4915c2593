//! Reads and writes in flat arrays, each linked to the related ones of its transaction. The value type is generic.

use splitbrain_checker::history::Outcome;

use crate::numbers::NONE;

/// A write or an append, regardless of its transaction's outcome.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Write<V> {
    /// The index of its transaction's call.
    pub(crate) txn: u32,
    pub(crate) key: u32,
    pub(crate) value: V,
    /// The previous write of the same key in its transaction.
    pub(crate) earlier: u32,
    /// Whether it is its transaction's last write of the key.
    pub(crate) is_last: bool,
}

/// A read of a successful transaction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Read<V> {
    pub(crate) txn: u32,
    pub(crate) key: u32,
    pub(crate) value: V,
    /// Its transaction's last write of the key before it.
    pub(crate) own: u32,
    /// Its transaction's final write of the key.
    pub(crate) last_own: u32,
    /// The previous read of the same key in its transaction.
    pub(crate) earlier: u32,
}

/// A transaction's latest write and read of a key.
#[derive(Clone, Copy, Debug)]
struct Touched {
    txn: u32,
    write: u32,
    read: u32,
}

const UNTOUCHED: Touched = Touched {
    txn: NONE,
    write: NONE,
    read: NONE,
};

/// All reads and writes, ordered by call and then by program order.
#[derive(Debug)]
pub(crate) struct Steps<V> {
    pub(crate) writes: Vec<Write<V>>,
    pub(crate) reads: Vec<Read<V>>,
    touched: Vec<Touched>,
    /// The number of reads before the current transaction.
    before: usize,
}

impl<V> Steps<V> {
    pub(crate) fn with_capacity(writes: usize, reads: usize) -> Self {
        Self {
            writes: Vec::with_capacity(writes),
            reads: Vec::with_capacity(reads),
            touched: Vec::new(),
            before: 0,
        }
    }

    /// Makes room for this many keys.
    pub(crate) fn meet(&mut self, keys: usize) {
        if keys > self.touched.len() {
            self.touched.resize(keys, UNTOUCHED);
        }
    }

    /// A transaction's latest write and read of a key.
    fn touched(&mut self, txn: u32, key: u32) -> &mut Touched {
        let touched = &mut self.touched[key as usize];
        if touched.txn != txn {
            *touched = Touched { txn, ..UNTOUCHED };
        }
        touched
    }

    pub(crate) fn read(&mut self, txn: u32, key: u32, value: V) {
        let next = self.reads.len() as u32;
        let touched = self.touched(txn, key);
        let read = Read {
            txn,
            key,
            value,
            own: touched.write,
            last_own: NONE,
            earlier: touched.read,
        };
        touched.read = next;
        self.reads.push(read);
    }

    pub(crate) fn write(&mut self, txn: u32, key: u32, value: V) {
        let next = self.writes.len() as u32;
        let earlier = std::mem::replace(&mut self.touched(txn, key).write, next);
        if earlier != NONE {
            self.writes[earlier as usize].is_last = false;
        }
        self.writes.push(Write {
            txn,
            key,
            value,
            earlier,
            is_last: true,
        });
    }

    /// Ends a transaction, and links each of its reads to its final write of that key.
    pub(crate) fn end(&mut self) {
        for read in &mut self.reads[self.before..] {
            read.last_own = self.touched[read.key as usize].write;
        }
        self.before = self.reads.len();
    }
}

/// A union-find structure of the keys that transactions connect (Tarjan 1975).
pub(crate) struct Groups {
    /// The parent of each key, which is itself for a root.
    above: Vec<u32>,
    is_used: Vec<bool>,
    used: usize,
    count: usize,
}

impl Groups {
    pub(crate) fn of(keys: usize) -> Self {
        Self {
            above: (0..keys as u32).collect(),
            is_used: vec![false; keys],
            used: 0,
            count: 0,
        }
    }

    /// The root of a key's group.
    fn top(&mut self, mut key: u32) -> u32 {
        if !std::mem::replace(&mut self.is_used[key as usize], true) {
            self.used += 1;
            self.count += 1;
        }
        while self.above[key as usize] != key {
            let next = self.above[key as usize];
            self.above[key as usize] = self.above[next as usize];
            key = self.above[key as usize];
        }
        key
    }

    /// Records that a transaction accessed both keys, which may be the same.
    pub(crate) fn tie(&mut self, one: u32, other: u32) {
        let (one, other) = (self.top(one), self.top(other));
        if one != other {
            self.above[one as usize] = other;
            self.count -= 1;
        }
    }

    /// Whether all keys are in one group, so that no further union can change the result.
    pub(crate) fn is_one(&self) -> bool {
        self.count == 1 && self.used == self.above.len()
    }

    /// The number of groups among the keys that were accessed.
    pub(crate) fn count(&self) -> usize {
        self.count
    }
}

/// The number of groups of keys that no transaction connects.
pub(crate) fn groups<V>(keys: usize, outcomes: &[Outcome], writes: &[Write<V>], reads: &[Read<V>]) -> usize {
    let mut groups = Groups::of(keys);
    // The first key that each transaction accessed.
    let mut first = vec![NONE; outcomes.len()];
    let writes = writes.iter().map(|write| (write.txn, write.key));
    let done = writes.filter(|(txn, _)| outcomes[*txn as usize] != Outcome::Fail);
    for (txn, key) in done.chain(reads.iter().map(|read| (read.txn, read.key))) {
        let first = &mut first[txn as usize];
        *first = if *first == NONE { key } else { *first };
        groups.tie(*first, key);
    }
    groups.count()
}
