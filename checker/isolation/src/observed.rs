//! Resolving each read to the write that it saw, and finding the anomalies of single reads.

use rustc_hash::FxHashSet;
use splitbrain_checker::call::Datum;
use splitbrain_checker::history::Outcome;

use crate::absent::Absent;
use crate::anomaly::{Anomalies, AnomalyKind};
use crate::csr::Lists;
use crate::messages::shown;
use crate::numbers::NONE;
use crate::txns::{Read, Txns};
use crate::written::Written;

/// The sentinel for a read of the initial value.
pub(crate) const INITIAL: u32 = NONE;
/// The sentinel for a read that gives no information about other transactions.
pub(crate) const NOTHING: u32 = NONE - 1;

/// What the reads of a history show.
pub(crate) struct Observed {
    /// For each read, the last write of another transaction that it saw, or [`INITIAL`], or [`NOTHING`].
    pub(crate) seen: Vec<u32>,
    /// The reads of lists that lack what their own transaction had appended.
    pub(crate) without_own: FxHashSet<u32>,
    /// For each call, whether any read saw its writes.
    pub(crate) is_shown: Vec<bool>,
    /// For each key, the writes whose order is known. They precede all others.
    pub(crate) order: Lists<u32>,
    pub(crate) anomalies: Anomalies,
    /// The anomalies that weak levels allow, but that no correct database produces.
    pub(crate) suspicious: Anomalies,
    /// The rows that predicate reads did not return, by transaction.
    pub(crate) absent: Vec<Absent>,
    /// The reads of registers whose value several transactions may have written.
    pub(crate) ambiguous: Vec<u32>,
    /// Why some reads could not be resolved.
    pub(crate) unclear: Option<String>,
    /// Why some versions that the system reported were not used.
    pub(crate) unused: Option<String>,
}

impl Observed {
    /// What the reads of registers show. The reads of other types are added to it.
    pub(crate) fn of_registers(txns: &Txns<'_>, written: &Written<'_>) -> Self {
        let mut observed = Self {
            seen: vec![NOTHING; txns.reads.len()],
            without_own: FxHashSet::default(),
            is_shown: vec![false; txns.calls.calls.len()],
            order: Lists::with_capacity(txns.keys.len(), 0),
            anomalies: Anomalies::default(),
            suspicious: Anomalies::default(),
            absent: Vec::new(),
            ambiguous: Vec::new(),
            unclear: None,
            unused: None,
        };
        for (at, read) in txns.reads.iter().enumerate() {
            if !txns.is_list[read.key as usize] {
                let version = txns.versions.of_reads.get(&(at as u32)).copied();
                observed.seen[at] = observed.register(txns, written, at as u32, version);
            }
        }
        observed
    }

    fn register(&mut self, txns: &Txns<'_>, written: &Written<'_>, at: u32, version: Option<i64>) -> u32 {
        let read = &txns.reads[at as usize];
        let key = txns.keys[read.key as usize];
        if read.own != NONE {
            let own = txns.writes[read.own as usize].value;
            if same(own, read.value) {
                return NOTHING;
            }
            self.suspect(AnomalyKind::Internal, &[read.txn], &|| {
                let (value, own) = (shown(read.value), shown(own));
                match txns.members.contains_key(&read.key) {
                    true => format!("T1 read {key} without {own}, though it had added that itself"),
                    false => format!("T1 read {value} from {key}, though it had written {own} to it itself"),
                }
            });
        } else if read.earlier != NONE {
            let before = txns.reads[read.earlier as usize].value;
            if !same(before, read.value) {
                self.changed(read.txn, key, before, read.value);
            }
        }
        let write = written.find(read.key, read.value);
        if read.own != NONE
            && write != NONE
            && txns.writes[write as usize].txn == read.txn
            && write < read.own
        {
            // Its read of its own earlier write has already been reported.
            return NOTHING;
        }
        let is_initial = same(txns.initial(read.key), read.value);
        let may_have = |write: u32| txns.outcome(txns.writes[write as usize].txn) != Outcome::Fail;
        if is_initial && (write == NONE || !may_have(write)) {
            return INITIAL;
        }
        if write != NONE && (is_initial || written.is_repeated(write)) {
            if let Some(write) = version.and_then(|version| written.numbered(read.key, read.value, version)) {
                return self.writer(txns, read, write, read.value);
            }
            self.ambiguous.push(at);
            self.unclear(txns, read.key, read.value);
            return NOTHING;
        }
        self.writer(txns, read, write, read.value)
    }

    /// Reports that a transaction read two values of a register that it had not written.
    pub(crate) fn changed(&mut self, txn: u32, key: &Datum, before: &Datum, now: &Datum) {
        self.note(AnomalyKind::Internal, &[txn], || {
            let (before, now) = (shown(before), shown(now));
            format!("T1 read {before} from {key} and then {now}, though it had not written it")
        });
    }

    /// Reports the anomalies of reading `write`, which is [`NONE`] for a value that was never written.
    /// Returns what the read saw.
    pub(crate) fn writer(&mut self, txns: &Txns<'_>, read: &Read<'_>, write: u32, value: &Datum) -> u32 {
        let key = txns.keys[read.key as usize];
        if write == NONE {
            self.note(AnomalyKind::GarbageRead, &[read.txn], || {
                format!("T1 read {} from {key}, which was never written", shown(value))
            });
            return NOTHING;
        }
        let by = txns.writes[write as usize].txn;
        if txns.outcome(by) == Outcome::Fail {
            self.note(AnomalyKind::G1a, &[read.txn, by], || {
                format!(
                    "T1 read {} from {key}, which T2 wrote before it failed",
                    shown(value)
                )
            });
            return NOTHING;
        }
        if by == read.txn {
            self.note(AnomalyKind::FutureRead, &[by], || {
                format!(
                    "T1 read {} from {key} before it wrote that value itself",
                    shown(value)
                )
            });
            return NOTHING;
        }
        if !txns.writes[write as usize].is_last {
            self.note(AnomalyKind::G1b, &[read.txn, by], || {
                format!(
                    "T1 read {} from {key}, which T2 modified again before it completed",
                    shown(value)
                )
            });
        }
        self.is_shown[by as usize] = true;
        write
    }

    /// Records that a value does not identify its writer.
    pub(crate) fn unclear(&mut self, txns: &Txns<'_>, key: u32, value: &Datum) {
        self.unclear.get_or_insert_with(|| {
            let key = txns.keys[key as usize];
            format!(
                "{} may have been written to {key} in several ways, so reads of it do not identify the \
                 writer",
                shown(value)
            )
        });
    }

    /// Records an anomaly that is reported even if the requested level allows it.
    pub(crate) fn suspect(&mut self, kind: AnomalyKind, calls: &[u32], explain: &dyn Fn() -> String) {
        self.anomalies.note(kind, calls, explain);
        self.suspicious.note(kind, calls, explain);
    }

    pub(crate) fn note(&mut self, kind: AnomalyKind, calls: &[u32], explain: impl FnOnce() -> String) {
        self.anomalies.note(kind, calls, explain);
    }
}

/// Like `==`, with a fast path for integers.
pub(crate) fn same(a: &Datum, b: &Datum) -> bool {
    match (a, b) {
        (Datum::Int(a), Datum::Int(b)) => a == b,
        _ => a == b,
    }
}
