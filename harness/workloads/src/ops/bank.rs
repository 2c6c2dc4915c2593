//! Transfers between bank accounts. Every read of all accounts must return the same total.

use serde_json::{Map, Value, json};
use splitbrain_checker::model::BuiltIn;

use super::set::{by_name, reads};
use super::{Effect, OWN_RULE, Op, OpGenerator, Ops, expect, field, no_greeting, of, request};
use crate::{Mix, Model, Random, Thread};

/// The maximum amount of a transfer.
const AMOUNT_MAX: u64 = 5;

/// Transfers and reads of accounts that start at 0 and can be overdrawn.
pub const BANK: Ops = Ops {
    generator: |mix, seed| {
        Box::new(Bank {
            random: Random::new(seed, "workload"),
            mix: mix.clone(),
            has_read_back: false,
        })
    },
    model: Model::BuiltIn(BuiltIn::OverdraftBank),
    claim: OWN_RULE,
    effect: by_name,
    has_mix: true,
    rate: 1000.0,
    initial: Some(0),
    greeting: no_greeting,
};

struct Bank {
    random: Random,
    mix: Mix,
    /// Whether a read has shown the effect of a transfer.
    has_read_back: bool,
}

impl Bank {
    fn read(&self) -> Op {
        let accounts: Vec<usize> = (0..self.mix.keys).collect();
        Op {
            f: "read",
            value: Value::Null,
            request: request("read", [of("bank"), ("accounts", json!(accounts))]),
            effect: Effect::Reads,
            mark: None,
        }
    }
}

impl OpGenerator for Bank {
    fn next(&mut self, _thread: Thread, reader: bool) -> Op {
        if reads(&mut self.random, &self.mix, reader) {
            return self.read();
        }
        let count = self.mix.keys as u64;
        let from = self.random.below(count);
        // A different account, if there is more than one.
        let to = (from + 1 + self.random.below((count - 1).max(1))) % count;
        let amount = 1 + self.random.below(AMOUNT_MAX);
        let [from, to] = [from, to].map(|account| Value::from(account.to_string()));
        Op {
            f: "transfer",
            value: json!({"from": from, "to": to, "amount": amount}),
            request: request(
                "transfer",
                [("from", from), ("to", to), ("amount", amount.into())],
            ),
            effect: Effect::Writes,
            mark: None,
        }
    }

    fn complete(&mut self, _thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
        match op.effect {
            Effect::Reads => {
                let fits = |held: &Value| {
                    let held = held.as_object();
                    held.is_some_and(|held| held.len() == self.mix.keys && held.values().all(Value::is_i64))
                };
                let held = field(response, "read_ok", "value", "the balance of each account", fits)?;
                let mut balances = held.as_object().into_iter().flatten();
                self.has_read_back |= balances.any(|(_, balance)| *balance != 0);
                Ok(held.clone())
            }
            _ => expect(response, "transfer_ok").map(|()| op.value.clone()),
        }
    }

    fn unread(&self) -> Option<String> {
        // With one account, every transfer is to itself.
        (self.mix.keys > 1 && !self.has_read_back)
            .then(|| "no read showed the effect of a transfer".to_owned())
    }

    fn last(&mut self, _thread: Thread, before: Option<&Value>) -> Option<Op> {
        before.is_none().then(|| self.read())
    }
}
