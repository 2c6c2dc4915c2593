//! Phrases for the reads and writes of transactions.

use splitbrain_checker::call::Datum;

use crate::details::TxnDetails;
use crate::facts::{Facts, Seen};
use crate::messages::{listed, shown};

/// Transactions are given by their numbers in the facts.
#[derive(Clone, Copy)]
pub(crate) struct Phrases<'a> {
    pub(crate) txns: &'a dyn TxnDetails,
    pub(crate) facts: &'a Facts,
}

impl Phrases<'_> {
    fn call(self, txn: u32) -> u32 {
        self.facts.call[txn as usize]
    }

    /// A phrase such as `appended 1 to x`, for the first or the last write of a key.
    pub(crate) fn wrote(self, txn: u32, key: u32, is_first: bool) -> String {
        let written = self.txns.written(self.call(txn), key, is_first);
        let value = written.as_deref().map_or_else(String::new, shown);
        let verb = match (self.txns.is_list(key), self.txns.member(key)) {
            (true, _) => "appended",
            (_, Some(_)) => "added",
            _ if written.as_deref() == Some(&Datum::Nil) => return format!("deleted {}", self.txns.key(key)),
            _ => "wrote",
        };
        format!("{verb} {value} to {}", self.txns.key(key))
    }

    /// A phrase for one of a transaction's reads. A long list is shortened to the part that shows whether it has the last
    /// element of `other`.
    pub(crate) fn saw(self, txn: u32, seen: Seen, other: u32) -> String {
        let (key, name) = (seen.of.key, self.txns.key(seen.of.key));
        if seen.is_absent {
            let writer = self.facts.writer(seen.of);
            let predicate = self.txns.omitting_predicate(
                self.call(txn),
                key,
                writer.map(|it| self.call(it)),
                self.call(other),
            );
            let (predicate, matches_other) = predicate.unwrap_or((&Datum::Nil, true));
            return match matches_other || writer == Some(other) {
                true => format!("did not find row {name} by {}", shown(predicate)),
                false => format!("evaluated {} on row {name}", shown(predicate)),
            };
        }
        let mut of_key = self.facts.items(txn).iter().filter(|it| it.of.key == key);
        let earlier = of_key.position(|it| it.of == seen.of).unwrap_or(0);
        let read = self.txns.read(self.call(txn), key, earlier);
        if let Some(element) = self.txns.member(key) {
            let is_in = read.is_some_and(|read| *read != Datum::Nil);
            let with = if is_in { "with" } else { "without" };
            return format!("read {name} {with} {}", shown(element));
        }
        let written = self.txns.written(self.call(other), key, false);
        let relevant: Vec<&Datum> = written.as_deref().into_iter().collect();
        let value = read.map_or_else(String::new, |value| listed(&value, &relevant));
        format!("read {value} from {name}")
    }

    /// A call whose read of a list has an element of `earlier` before one of `later`, or else without it, and a phrase for that
    /// read. The `preferred` calls are searched first.
    pub(crate) fn list_order(
        self,
        key: u32,
        (earlier, later): (u32, u32),
        preferred: &[u32],
    ) -> Option<(u32, String)> {
        let first = self.txns.written(self.call(earlier), key, true)?;
        let last = self.txns.written(self.call(later), key, false)?;
        let shows = |call: u32, needs_both: bool| {
            let mut reads = (0..).map_while(|skipped| self.txns.read(call, key, skipped));
            let read = reads.find(|read| {
                let elements = read.elements().unwrap_or_default();
                let place = |element: &Datum| elements.iter().position(|it| *it == element);
                match (place(&first), place(&last)) {
                    (Some(first), Some(last)) => first < last,
                    // A transaction may see its own appends before it commits.
                    (Some(_), None) => !needs_both && call != self.call(earlier),
                    (None, _) => false,
                }
            })?;
            Some((
                call,
                format!(
                    "read {} from {}",
                    listed(&read, &[&first, &last]),
                    self.txns.key(key)
                ),
            ))
        };
        let calls = || preferred.iter().copied().chain(0..self.txns.len() as u32);
        [true, false]
            .into_iter()
            .find_map(|needs_both| calls().find_map(|call| shows(call, needs_both)))
    }

    /// A phrase for the versions that the system reported for two writes, if it did.
    pub(crate) fn versions(self, key: u32, (earlier, later): (u32, u32)) -> Option<String> {
        let [earlier, later] = [earlier, later].map(|txn| self.txns.version(self.call(txn), key));
        Some(format!(
            "these writes have the versions {} and {}",
            earlier?, later?
        ))
    }
}
