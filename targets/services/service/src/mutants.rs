//! Mutants of the objects. Each violates the guarantee of one workload, and rarely affects another. They wrap the
//! correct code and alter its requests or results, so [`Objects`] does not depend on them.

use std::str::FromStr;

use splitbrain_consensus::{MutantDescription, UnknownMutant, Version};

use crate::objects::{Content, Kind, Object, Objects, Refused, Step};

/// A mutant: a deliberately injected bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A set treats two elements with the same hash as equal.
    SetByHash,
    /// A counter drops an addition that equals the previous one, as if it were a duplicate.
    CounterDropsEqual,
    /// A send returns the offset after its message.
    OffsetAfterMessage,
    /// A dequeue returns the last element, and removes the first.
    DequeueRemovesAnother,
    /// A transaction that writes does not see the last element of the lists that it reads.
    TxnMissesLast,
    /// A register keeps the greatest value, not the last.
    GreatestWriteWins,
    /// The receiver of a transfer is credited only by the next command.
    TransferInHalves,
    /// A lock's tokens restart whenever it was free.
    TokensRestart,
    /// Every acquire succeeds.
    LockForAll,
    /// A watch skips the first change that it should report.
    WatchBeginsLate,
    /// Ids are kept in ten bits.
    IdsInTenBits,
}

/// All mutants.
pub const MUTANTS: &[MutantDescription<Mutant>] = &[
    MutantDescription {
        mutant: Mutant::SetByHash,
        name: "set-by-hash",
        breaks: "set elements are compared by value, not by hash",
        anomaly: "lost element",
    },
    MutantDescription {
        mutant: Mutant::CounterDropsEqual,
        name: "counter-drops-equal",
        breaks: "a retried request is recognized by its id, not by its contents",
        anomaly: "lost increment",
    },
    MutantDescription {
        mutant: Mutant::OffsetAfterMessage,
        name: "offset-after-message",
        breaks: "a producer receives the offset of its own message, not the next one",
        anomaly: "inconsistent offsets",
    },
    MutantDescription {
        mutant: Mutant::DequeueRemovesAnother,
        name: "dequeue-removes-another",
        breaks: "a dequeue returns the element that it removes",
        anomaly: "element dequeued twice",
    },
    MutantDescription {
        mutant: Mutant::TxnMissesLast,
        name: "txn-misses-last",
        breaks: "a transaction that writes reads the newest state",
        anomaly: "G-single, G2-item",
    },
    MutantDescription {
        mutant: Mutant::GreatestWriteWins,
        name: "greatest-write-wins",
        breaks: "the later of two writes wins, not the one with the greater value",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::TransferInHalves,
        name: "transfer-in-halves",
        breaks: "both sides of a transfer change together",
        anomaly: "wrong total",
    },
    MutantDescription {
        mutant: Mutant::TokensRestart,
        name: "tokens-begin-anew",
        breaks: "each lock holder gets a greater token than all previous holders (Kleppmann 2016)",
        anomaly: "lost update under the lock",
    },
    MutantDescription {
        mutant: Mutant::LockForAll,
        name: "lock-for-all",
        breaks: "a lock is not granted again until it is released or its lease expires",
        anomaly: "two holders at once",
    },
    MutantDescription {
        mutant: Mutant::WatchBeginsLate,
        name: "watch-begins-late",
        breaks: "a watch delivers every change from the requested revision onward",
        anomaly: "missed change",
    },
    MutantDescription {
        mutant: Mutant::IdsInTenBits,
        name: "ids-in-ten-bits",
        breaks: "no id is issued twice",
        anomaly: "duplicate id",
    },
];

/// The number of distinct hashes, and of distinct ids.
const TEN_BITS: i64 = 1 << 10;

impl Mutant {
    /// Its description.
    #[must_use]
    pub const fn info(self) -> &'static MutantDescription<Self> {
        &MUTANTS[self as usize]
    }

    /// Executes steps like [`Objects::execute`], but with the bug.
    pub(crate) fn execute(
        self,
        objects: &mut Objects,
        version: Version,
        steps: &[Step],
    ) -> Result<Vec<Content>, Refused> {
        match (self, steps) {
            (Self::SetByHash, [Step::Append(set, element)])
                if set.kind == Kind::Set && has_hash_of(objects, set, *element) =>
            {
                Ok(vec![Content::Nothing])
            }
            (Self::CounterDropsEqual, [Step::Add(counter, more)]) if counter.kind == Kind::Counter => {
                let last = beside(counter, "last");
                if objects.get(&last) == Some(&Content::Number(*more)) {
                    return Ok(vec![Content::Nothing]);
                }
                objects.execute(version, &[steps[0].clone(), Step::Write(last, *more)])
            }
            (Self::OffsetAfterMessage, [Step::Append(log, _)]) if log.kind == Kind::Log => objects
                .execute(version, &[steps[0].clone(), Step::Read(log.clone())])
                .map(|results| {
                    let length = match &results[1] {
                        Content::List(list) => list.len() as i64,
                        _ => 0,
                    };
                    vec![Content::Number(length)]
                }),
            (Self::DequeueRemovesAnother, [Step::Take(queue)]) => {
                let last = match objects.get(queue) {
                    Some(Content::List(list)) => list.last().copied().map(Content::Number),
                    _ => None,
                };
                let first = objects.execute(version, steps)?;
                Ok(last.map_or(first, |last| vec![last]))
            }
            (Self::TxnMissesLast, _) => {
                let mut results = objects.execute(version, steps)?;
                for answer in &mut results {
                    if let Content::List(list) = answer {
                        list.pop();
                    }
                }
                Ok(results)
            }
            (Self::GreatestWriteWins, _) => {
                let wins = |step: &Step| match step {
                    Step::Write(key, value) => match objects.get(key) {
                        Some(Content::Number(found)) if found > value => Step::Read(key.clone()),
                        _ => step.clone(),
                    },
                    _ => step.clone(),
                };
                let steps: Vec<Step> = steps.iter().map(wins).collect();
                objects.execute(version, &steps)
            }
            (Self::TransferInHalves, [Step::Add(from, less), Step::Add(to, more)]) => {
                let mut steps = vec![Step::Add(from.clone(), *less)];
                // The account that is waiting for money, and the amount.
                let (who, amount) = (beside(from, "who"), beside(from, "amount"));
                if let (Some(Content::Number(receiver)), Some(Content::Number(due))) =
                    (objects.get(&who), objects.get(&amount))
                {
                    let key = receiver.to_string();
                    let kind = Kind::Account;
                    steps.push(Step::Add(Object { kind, key }, *due));
                }
                steps.push(Step::Write(who, to.key.parse().unwrap_or(0)));
                steps.push(Step::Write(amount, *more));
                objects
                    .execute(version, &steps)
                    .map(|_| vec![Content::Nothing; 2])
            }
            (Self::TokensRestart, [Step::Acquire { lock, .. }]) => {
                let token = match objects.get(lock) {
                    Some(Content::Held(held, _)) => held + 1,
                    _ => 1,
                };
                objects.execute(Version(token.cast_unsigned()), steps)
            }
            (Self::LockForAll, [Step::Acquire { lock, lease_ms, .. }]) => {
                let ended = match objects.get(lock) {
                    Some(Content::Held(held, _)) => Some(*held),
                    _ => None,
                };
                let (lock, lease_ms) = (lock.clone(), *lease_ms);
                objects.execute(
                    version,
                    &[Step::Acquire {
                        lock,
                        lease_ms,
                        ended,
                    }],
                )
            }
            (Self::IdsInTenBits, [Step::Add(ids, _)]) if ids.kind == Kind::Ids => {
                let mut results = objects.execute(version, steps)?;
                if let Some(Content::Number(id)) = results.first_mut() {
                    *id %= TEN_BITS;
                }
                Ok(results)
            }
            _ => objects.execute(version, steps),
        }
    }

    /// Executes read-only steps like [`Objects::answer`], but with the bug.
    pub(crate) fn answer(self, objects: &Objects, steps: &[Step]) -> Result<Vec<Content>, Refused> {
        match (self, steps) {
            (Self::WatchBeginsLate, [Step::ReadFrom(all, 1..)]) if all.kind == Kind::Changes => {
                let mut results = objects.answer(steps)?;
                if let [Content::Changes(changes)] = &mut results[..] {
                    changes.drain(..changes.len().min(1));
                }
                Ok(results)
            }
            _ => objects.answer(steps),
        }
    }
}

fn has_hash_of(objects: &Objects, set: &Object, element: i64) -> bool {
    match objects.get(set) {
        Some(Content::List(list)) => list.iter().any(|known| known % TEN_BITS == element % TEN_BITS),
        _ => false,
    }
}

/// An object that holds the mutant's own state, so that it is replicated.
fn beside(object: &Object, what: &str) -> Object {
    Object {
        kind: object.kind,
        key: format!("{what} beside"),
    }
}

impl FromStr for Mutant {
    type Err = UnknownMutant;

    fn from_str(name: &str) -> Result<Self, UnknownMutant> {
        MutantDescription::named(MUTANTS, name)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::forms::{TranslatedRequest, asked};
    use crate::{Command, Query, Registers, Response};

    #[test]
    fn every_mutant_is_listed_in_order_and_found_by_name() {
        for (place, info) in MUTANTS.iter().enumerate() {
            assert_eq!(info.mutant as usize, place);
            assert_eq!(info.mutant.info().name.parse(), Ok(info.mutant));
        }
        assert!("no-such-bug".parse::<Mutant>().is_err());
    }

    /// The responses to the requests, with an optional mutant.
    fn responses(mutant: Option<Mutant>, requests: &[Value]) -> Vec<Value> {
        let mut state = Registers::with(mutant);
        let responses = (1..).map(Version).zip(requests).map(|(version, request)| {
            let TranslatedRequest { steps, form } = asked(request.as_object().unwrap()).unwrap();
            let answer = match steps.iter().all(Step::is_read) {
                true => state.answer(Query::Steps(steps)),
                false => state.execute(version, Command::Steps(steps)),
            };
            match answer {
                Response::Steps(results) => Value::Object(form.answer(results)),
                Response::Refused(_) => Value::Null,
                other => panic!("{request} brought {other:?}"),
            }
        });
        responses.collect()
    }

    #[test]
    fn each_mutant_affects_only_its_own_workload() {
        let set = [
            json!({"type": "add", "element": 1}),
            json!({"type": "add", "element": 1025}),
            json!({"type": "read", "workload": "set"}),
        ];
        let counter = [
            json!({"type": "add", "delta": 1}),
            json!({"type": "add", "delta": 1}),
            json!({"type": "read", "workload": "counter"}),
        ];
        let log = [
            json!({"type": "send", "key": 1, "msg": 7}),
            json!({"type": "poll", "offsets": {"1": 0}}),
        ];
        let queue = [
            json!({"type": "enqueue", "value": 1}),
            json!({"type": "enqueue", "value": 2}),
            json!({"type": "dequeue"}),
            json!({"type": "dequeue"}),
        ];
        let lists = [
            json!({"type": "txn", "txn": [["append", 1, 7]]}),
            json!({"type": "txn", "txn": [["r", 1, null], ["append", 2, 8]]}),
        ];
        let registers = [
            json!({"type": "txn", "txn": [["w", 1, 7]]}),
            json!({"type": "txn", "txn": [["w", 1, 6]]}),
            json!({"type": "txn", "txn": [["r", 1, null]]}),
        ];
        let bank = [
            json!({"type": "transfer", "from": 0, "to": 1, "amount": 3}),
            json!({"type": "read", "workload": "bank", "accounts": [0, 1]}),
        ];
        let lock = [
            json!({"type": "put", "key": 0, "value": 0}),
            json!({"type": "acquire", "key": 0, "lease_ms": 1000}),
        ];
        let held = vec![json!({"type": "acquire", "key": 0, "lease_ms": 1000}); 2];
        let watch = [
            json!({"type": "put", "key": 3, "value": 5}),
            json!({"type": "watch", "from": 1}),
        ];
        let ids = vec![json!({"type": "generate"}); 1024];
        let workloads: [&[Value]; 11] = [
            &set, &counter, &log, &queue, &lists, &registers, &bank, &lock, &held, &watch, &ids,
        ];
        for (at, mutant) in MUTANTS.iter().enumerate() {
            for (place, requests) in workloads.iter().enumerate() {
                let differs = responses(Some(mutant.mutant), requests) != responses(None, requests);
                assert_eq!(differs, at == place, "{} at {:?}", mutant.name, requests[0]);
            }
        }
    }
}
