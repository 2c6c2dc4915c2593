//! Sets in transactions. Each member is a register that is nil until its element is added, so a read of a set reads
//! every member.

use rustc_hash::{FxHashMap, FxHashSet};
use splitbrain_checker::call::Datum;
use splitbrain_checker::history::Outcome;

use crate::anomaly::AnomalyKind;
use crate::messages::shown;
use crate::micro_ops::{MicroOp, MicroOpKind, micro_ops};
use crate::observed::Observed;
use crate::txns::{Txns, Write};

/// Reports the anomalies of set reads that no single member shows.
pub(crate) fn observe(txns: &Txns<'_>, observed: &mut Observed) {
    if txns.members.is_empty() {
        return;
    }
    let mut sets: FxHashMap<&Datum, Adders<'_>> = FxHashMap::default();
    for add in txns
        .writes
        .iter()
        .filter(|write| txns.members.contains_key(&write.key))
    {
        let adders = sets.entry(txns.keys[add.key as usize]).or_default();
        adders.entry(add.value).or_default().push(add.txn);
    }
    let returned = (0..)
        .zip(&txns.calls.calls)
        .filter(|(_, call)| call.outcome == Outcome::Ok);
    for (txn, call) in returned {
        // All calls have been read without an error by now.
        let _ = micro_ops(call, |op| {
            if let (MicroOpKind::Read, Some(adders)) = (op.kind, sets.get(op.key)) {
                observe_read(txns, observed, txn, &op, adders);
            }
            Ok(())
        });
    }
}

/// The transactions that added each element of a set.
type Adders<'a> = FxHashMap<&'a Datum, Vec<u32>>;

fn observe_read(txns: &Txns<'_>, observed: &mut Observed, txn: u32, read: &MicroOp<'_>, adders: &Adders<'_>) {
    let (set, elements) = (read.key, read.value.elements().unwrap_or_default());
    let mut times: FxHashMap<&Datum, usize> = FxHashMap::default();
    for element in &elements {
        *times.entry(element).or_default() += 1;
    }
    let mut looked_at = FxHashSet::from_iter([txn]);
    for element in elements {
        match adders.get(element).map(Vec::as_slice) {
            None => observed.note(AnomalyKind::GarbageRead, &[txn], || {
                format!("T1 read {} from {set}, which was never written", shown(element))
            }),
            Some(all) if times[element] > all.len() => {
                observed.note(AnomalyKind::DuplicateElements, &[txn], || {
                    format!(
                        "T1 read {set} with {} more often than it was added",
                        shown(element)
                    )
                });
            }
            Some([by]) if looked_at.insert(*by) => {
                let is_missed =
                    |add: &&Write<'_>| txns.keys[add.key as usize] == set && !times.contains_key(add.value);
                if let Some(missed) = txns.writes_of(*by).iter().find(is_missed) {
                    observed.note(AnomalyKind::G1b, &[txn, *by], || {
                        format!(
                            "T1 read {set} with {} and without {}, though T2 added both",
                            shown(element),
                            shown(missed.value)
                        )
                    });
                }
            }
            Some(_) => {}
        }
    }
}
