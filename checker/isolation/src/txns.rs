//! From calls to reads and writes in flat arrays, with numbers for keys.

use rustc_hash::{FxHashMap, FxHashSet};
use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::model::BadCall;

use crate::limits::{LimitExceeded, Limits};
use crate::messages::shown;
use crate::micro_ops::{MicroOp, MicroOpKind, may_be_list, micro_ops};
use crate::numbers::Numbers;
use crate::rows::{Rows, Selection};
use crate::set_members::Sets;
use crate::steps::{self, Steps};

pub(crate) type Write<'a> = steps::Write<&'a Datum>;
pub(crate) type Read<'a> = steps::Read<&'a Datum>;

/// The versions that micro-ops carry, by write and read index.
#[derive(Debug, Default)]
pub(crate) struct Versions {
    pub(crate) of_writes: FxHashMap<u32, i64>,
    pub(crate) of_reads: FxHashMap<u32, i64>,
}

/// All reads and writes, ordered by call and then by program order.
#[derive(Debug)]
pub(crate) struct Txns<'a> {
    pub(crate) calls: &'a Calls,
    /// The outcome of each call.
    pub(crate) outcomes: Vec<Outcome>,
    /// The keys by number. Each member of a set has a number of its own, and is a register that holds its element or nil.
    pub(crate) keys: Vec<&'a Datum>,
    /// The element of each key that is a set member.
    pub(crate) members: FxHashMap<u32, &'a Datum>,
    /// Whether each key is a list rather than a register.
    pub(crate) is_list: Vec<bool>,
    pub(crate) writes: Vec<Write<'a>>,
    pub(crate) reads: Vec<Read<'a>>,
    pub(crate) versions: Versions,
    pub(crate) selections: &'a [Selection],
    /// The keys that have an initial value of their own.
    initial_rows: FxHashMap<u32, &'a Datum>,
}

impl<'a> Txns<'a> {
    /// Parses the calls. The inner error is the limit that was reached.
    ///
    /// # Errors
    /// If a call is not a valid transaction, or a key is used both as a list and as a register.
    pub(crate) fn of(calls: &'a Calls, limits: &Limits) -> Result<Result<Self, LimitExceeded>, BadCall> {
        let mut read = Reader::new(calls, limits).all();
        if let Err(Stopped::AtSet) = read {
            // A read of a set reads each of its members, so these must be known first.
            read = Reader::with_sets(calls, limits).all();
        }
        match read {
            Ok(txns) => Ok(Ok(txns)),
            Err(Stopped::LimitExceeded(exceeded)) => Ok(Err(exceeded)),
            Err(Stopped::Bad(bad)) => Err(bad),
            Err(Stopped::AtSet) => unreachable!("the sets are known the second time"),
        }
    }

    /// Adds the predicate reads and the initial rows of the history from which the calls were translated.
    pub(crate) fn with_rows(mut self, rows: &'a Rows) -> Self {
        self.selections = &rows.selections;
        let numbers: FxHashMap<&Datum, u32> = self.keys.iter().copied().zip(0..).collect();
        for (key, value) in &rows.initial {
            let number = numbers.get(key).copied().unwrap_or_else(|| {
                self.keys.push(key);
                self.is_list.push(false);
                self.keys.len() as u32 - 1
            });
            self.initial_rows.insert(number, value);
        }
        self
    }

    /// The value of a register before all transactions.
    pub(crate) fn initial(&self, key: u32) -> &'a Datum {
        let common = self
            .calls
            .initial
            .as_ref()
            .filter(|_| !self.members.contains_key(&key));
        self.initial_rows
            .get(&key)
            .copied()
            .or(common)
            .unwrap_or(&Datum::Nil)
    }

    /// The estimated memory for this many steps and the data derived from them, in bytes.
    fn bytes_with(&self, steps: usize) -> usize {
        let keys = self.keys.len() + self.members.len();
        BYTES_PER_CALL * self.outcomes.len() + BYTES_PER_STEP * (steps + keys)
    }

    /// What a transaction wrote.
    pub(crate) fn writes_of(&self, txn: u32) -> &[Write<'a>] {
        let from = self.writes.partition_point(|write| write.txn < txn);
        let count = self.writes[from..].partition_point(|write| write.txn == txn);
        &self.writes[from..from + count]
    }

    /// What a transaction read.
    pub(crate) fn reads_of(&self, txn: u32) -> &[Read<'a>] {
        let from = self.reads.partition_point(|read| read.txn < txn);
        let count = self.reads[from..].partition_point(|read| read.txn == txn);
        &self.reads[from..from + count]
    }

    /// The number of groups of keys that no transaction connects.
    pub(crate) fn groups(&self) -> usize {
        steps::groups(self.keys.len(), &self.outcomes, &self.writes, &self.reads)
    }

    /// The outcome of a transaction.
    pub(crate) fn outcome(&self, txn: u32) -> Outcome {
        self.outcomes[txn as usize]
    }
}

const BYTES_PER_CALL: usize = 64;
const BYTES_PER_STEP: usize = 80;

/// Why parsing stopped early.
enum Stopped {
    /// A transaction adds to a set whose members have not been collected.
    AtSet,
    LimitExceeded(LimitExceeded),
    Bad(BadCall),
}

/// The error for an invalid call at this index.
pub(crate) fn bad_call(calls: &Calls, at: u32, why: String) -> BadCall {
    let call = &calls.calls[at as usize];
    BadCall {
        call: at,
        event: call.events.1.unwrap_or(call.events.0),
        why,
    }
}

/// The maximum number of reads. A read of a set counts once for each member.
const READS_MAX: usize = 1 << 25;
/// The number of steps between two checks of the limits.
const STEPS_PER_CHECK: usize = 1 << 12;

struct Reader<'a, 'l> {
    txns: Txns<'a>,
    limits: &'l Limits,
    /// The number of calls, reads and writes at the last check.
    looked: usize,
    sets: Sets<'a>,
    /// Whether an add to an unknown set was found.
    is_at_set: bool,
    numbers: Numbers<'a>,
    steps: Steps<&'a Datum>,
    /// Whether each key is a list, if that is known yet.
    kinds: Vec<Option<bool>>,
}

impl<'a, 'l> Reader<'a, 'l> {
    fn new(calls: &'a Calls, limits: &'l Limits) -> Self {
        let txns = Txns {
            calls,
            outcomes: Vec::with_capacity(calls.calls.len()),
            keys: Vec::new(),
            members: FxHashMap::default(),
            is_list: Vec::new(),
            writes: Vec::new(),
            reads: Vec::new(),
            versions: Versions::default(),
            selections: &[],
            initial_rows: FxHashMap::default(),
        };
        Self {
            txns,
            limits,
            looked: 0,
            sets: Sets::default(),
            is_at_set: false,
            numbers: Numbers::default(),
            steps: Steps::with_capacity(calls.calls.len(), calls.calls.len()),
            kinds: Vec::new(),
        }
    }

    fn with_sets(calls: &'a Calls, limits: &'l Limits) -> Self {
        let mut reader = Self::new(calls, limits);
        let members;
        (reader.sets, members) = Sets::of(calls, &mut reader.numbers);
        for (number, (set, element)) in (0..).zip(members) {
            reader.meet(number, set);
            reader.txns.members.insert(number, element);
        }
        reader
    }

    fn all(mut self) -> Result<Txns<'a>, Stopped> {
        let calls = self.txns.calls;
        for (at, call) in (0..).zip(&calls.calls) {
            if let Err(why) = self.take(at, call) {
                return Err(if self.is_at_set {
                    Stopped::AtSet
                } else {
                    Stopped::Bad(bad_call(calls, at, why))
                });
            }
            let steps = self.steps.reads.len() + self.steps.writes.len();
            if at as usize + steps >= self.looked + STEPS_PER_CHECK {
                self.looked = at as usize + steps;
                let bytes = self.txns.bytes_with(steps);
                self.limits.check(bytes).map_err(Stopped::LimitExceeded)?;
            }
        }
        self.finish()
    }

    fn take(&mut self, at: u32, call: &'a Call) -> Result<(), String> {
        self.txns.outcomes.push(call.outcome);
        micro_ops(
            call,
            |MicroOp {
                 kind,
                 key: name,
                 value,
                 version,
             }| {
                let key = self.key(name);
                let (read, write) = (self.steps.reads.len() as u32, self.steps.writes.len() as u32);
                match kind {
                    MicroOpKind::Read if call.outcome != Outcome::Ok => {}
                    MicroOpKind::Read if self.sets.has(name) => self.read_set(at, name, value)?,
                    MicroOpKind::Read => {
                        self.txns
                            .versions
                            .of_reads
                            .extend(version.map(|version| (read, version)));
                        self.steps.read(at, key, value);
                    }
                    MicroOpKind::Write | MicroOpKind::Append => {
                        self.txns
                            .versions
                            .of_writes
                            .extend(version.map(|version| (write, version)));
                        self.write(at, key, value, kind == MicroOpKind::Append)?;
                    }
                    MicroOpKind::Increment => {
                        return Err(format!(
                            "{name} is a counter, whose reads do not identify the writes that they saw"
                        ));
                    }
                    MicroOpKind::Add => {
                        let Some(member) = self.sets.number(name, value) else {
                            self.is_at_set = true;
                            return Err(String::new());
                        };
                        self.write(at, member, value, false)?;
                    }
                }
                Ok(())
            },
        )?;
        self.steps.end();
        Ok(())
    }

    fn write(&mut self, txn: u32, key: u32, value: &'a Datum, is_list: bool) -> Result<(), String> {
        let name = self.txns.keys[key as usize];
        let is_set = self.sets.has(name) && !self.txns.members.contains_key(&key);
        if *self.kinds[key as usize].get_or_insert(is_list) != is_list || is_set {
            return Err(format!(
                "the key {name} is used as more than one type: use append for a list, write for a register, \
                 or add for a set"
            ));
        }
        self.steps.write(txn, key, value);
        Ok(())
    }

    /// Records a read of a set as a read of each member.
    fn read_set(&mut self, txn: u32, name: &'a Datum, value: &'a Datum) -> Result<(), String> {
        let elements = value.elements().filter(|_| !matches!(value, Datum::Nil));
        let elements: FxHashSet<&Datum> = match elements {
            Some(elements) => elements.into_iter().collect(),
            None if matches!(value, Datum::Nil) => FxHashSet::default(),
            None => {
                return Err(format!(
                    "a read of the set {name} returned {}, which is not a set",
                    shown(value)
                ));
            }
        };
        if self.steps.reads.len() >= READS_MAX {
            return Err(format!(
                "the sets have too many members to compare against every read: more than {READS_MAX} in \
                 total"
            ));
        }
        for at in 0..self.sets.members(name).len() {
            let (element, member) = self.sets.members(name)[at];
            let value = if elements.contains(element) {
                element
            } else {
                &Datum::Nil
            };
            self.steps.read(txn, member, value);
        }
        Ok(())
    }

    fn key(&mut self, key: &'a Datum) -> u32 {
        let number = self.numbers.of(key);
        self.meet(number, key);
        number
    }

    /// Registers a key on its first occurrence.
    fn meet(&mut self, number: u32, key: &'a Datum) {
        if number as usize == self.txns.keys.len() {
            self.txns.keys.push(key);
            self.steps.meet(self.txns.keys.len());
            self.kinds.push(None);
        }
    }

    fn finish(self) -> Result<Txns<'a>, Stopped> {
        let mut txns = self.txns;
        (txns.writes, txns.reads) = (self.steps.writes, self.steps.reads);
        let is_sequence = |read: &Read<'_>| may_be_list(read.value);
        // The type of a key that is never written follows from its reads.
        let mut is_read_so = vec![false; txns.keys.len()];
        for read in txns
            .reads
            .iter()
            .filter(|read| is_sequence(read) && Some(read.value) != txns.calls.initial.as_ref())
        {
            is_read_so[read.key as usize] = true;
        }
        let kinds = self.kinds.iter().zip(is_read_so);
        txns.is_list = kinds.map(|(kind, read)| kind.unwrap_or(read)).collect();
        let is_bad = |read: &&Read<'_>| {
            txns.is_list[read.key as usize] && !matches!(read.value, Datum::Nil) && !is_sequence(read)
        };
        if let Some(read) = txns.reads.iter().find(is_bad) {
            let why = format!(
                "a read of the list {} returned {}, which is {} and not a list",
                txns.keys[read.key as usize],
                shown(read.value),
                read.value.kind()
            );
            return Err(Stopped::Bad(bad_call(txns.calls, read.txn, why)));
        }
        Ok(txns)
    }
}
