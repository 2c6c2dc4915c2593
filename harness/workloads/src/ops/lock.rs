//! Locks with leases, each of which guards a register. The registers are in the harness, and represent a protected
//! resource such as a file. A client acquires a lock, reads its register, writes the value plus one, and releases the
//! lock. Some writes are delayed, as by a long garbage collection, until after the lease has expired.

use std::collections::HashMap;
use std::time::Duration;

use serde_json::{Map, Value};
use splitbrain_checker::model::BuiltIn;

use super::{Effect, Mark, OWN_RULE, Op, OpGenerator, Ops, expect, field, no_greeting, request};
use crate::{Mix, Model, Random, Thread};

/// Locks with fencing tokens: a register rejects a token that is older than one it has seen.
pub const LOCK: Ops = Ops {
    generator: |mix, seed| Box::new(Locks::new(mix, seed, true)),
    model: Model::BuiltIn(BuiltIn::LeasedLock),
    claim: OWN_RULE,
    effect: |call| effect(&call.f),
    has_mix: false,
    rate: 50.0,
    initial: None,
    greeting: no_greeting,
};

/// Locks without fencing: the registers ignore tokens, which shows what a lock alone guarantees.
pub const UNFENCED_LOCK: Ops = Ops {
    generator: |mix, seed| Box::new(Locks::new(mix, seed, false)),
    ..LOCK
};

fn effect(f: &str) -> Effect {
    match f {
        // They return a result, and later operations depend on them.
        "acquire" | "read" => Effect::Both,
        _ => Effect::Writes,
    }
}

/// The requested lease. etcd counts leases in seconds.
const LEASE: Duration = Duration::from_secs(1);
/// The delay of a slow write, which is long enough for another client to acquire the lock.
const SLOWNESS: Duration = Duration::from_millis(2500);
/// One in this many writes is slow.
const SLOW_ONE_OF: u64 = 40;

struct Locks {
    random: Random,
    is_fenced: bool,
    holders: HashMap<Thread, Holder>,
    /// The lock that each thread is requesting.
    requested: HashMap<Thread, u64>,
    registers: Vec<Register>,
}

/// The resource that a lock guards.
#[derive(Clone, Copy, Debug, Default)]
struct Register {
    value: i64,
    /// The greatest token that it has seen.
    greatest: i64,
}

/// A client that believes that it holds a lock.
#[derive(Clone, Copy, Debug)]
struct Holder {
    lock: u64,
    token: i64,
    next: LockStep,
}

#[derive(Clone, Copy, Debug)]
enum LockStep {
    Read,
    Write(i64),
    Release,
}

impl Locks {
    fn new(mix: &Mix, seed: u64, is_fenced: bool) -> Self {
        Self {
            random: Random::new(seed, "workload"),
            is_fenced,
            holders: HashMap::new(),
            requested: HashMap::new(),
            registers: vec![Register::default(); mix.keys],
        }
    }
}

fn op(f: &'static str, lock: u64, value: Value, request: Option<Map<String, Value>>) -> Op {
    Op {
        f,
        value,
        request,
        effect: effect(f),
        mark: Some(Mark::Of(lock)),
    }
}

impl OpGenerator for Locks {
    fn next(&mut self, thread: Thread, _reader: bool) -> Op {
        let Some(Holder { lock, token, next }) = self.holders.get(&thread).copied() else {
            let lock = self.random.below(self.registers.len() as u64);
            self.requested.insert(thread, lock);
            let lease_ms = LEASE.as_millis() as u64;
            let fields = [("key", lock.into()), ("lease_ms", lease_ms.into())];
            return op("acquire", lock, lease_ms.into(), request("acquire", fields));
        };
        match next {
            LockStep::Read => op("read", lock, Value::Null, None),
            LockStep::Write(value) => op("write", lock, value.into(), None),
            LockStep::Release => {
                self.holders.remove(&thread);
                let fields = [("key", lock.into()), ("token", token.into())];
                op("release", lock, token.into(), request("release", fields))
            }
        }
    }

    fn complete(&mut self, thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
        if op.f != "acquire" {
            return expect(response, "release_ok").map(|()| op.value.clone());
        }
        let token = field(response, "acquire_ok", "token", "an integer", Value::is_i64)?;
        let holder = Holder {
            lock: self.requested.remove(&thread).unwrap_or_default(),
            token: token.as_i64().unwrap_or_default(),
            next: LockStep::Read,
        };
        self.holders.insert(thread, holder);
        Ok(token.clone())
    }

    fn takes(&mut self, op: &Op) -> Duration {
        match op.f == "write" && self.random.below(SLOW_ONE_OF) == 0 {
            true => SLOWNESS,
            false => Duration::ZERO,
        }
    }

    /// Performs a read or write of the register.
    fn act(&mut self, thread: Thread, op: &Op) -> Result<Value, String> {
        let Some(holder) = self.holders.get_mut(&thread) else {
            return Err("the client does not hold the lock".to_owned());
        };
        let register = &mut self.registers[holder.lock as usize];
        holder.next = LockStep::Release;
        if self.is_fenced && holder.token < register.greatest {
            return Err(format!(
                "the register has seen the token {}, and {} is older",
                register.greatest, holder.token
            ));
        }
        register.greatest = register.greatest.max(holder.token);
        match op.value.as_i64() {
            Some(value) => register.value = value,
            None => holder.next = LockStep::Write(register.value + 1),
        }
        Ok(register.value.into())
    }

    fn goes_on(&self, thread: Thread) -> bool {
        self.holders.contains_key(&thread)
    }

    fn last(&mut self, _thread: Thread, _before: Option<&Value>) -> Option<Op> {
        None
    }

    /// A holder's next operation depends on what it has read.
    fn again(&mut self, thread: Thread, _op: &Op) -> Op {
        self.next(thread, false)
    }
}
