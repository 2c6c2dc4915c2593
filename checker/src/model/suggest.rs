//! Infers the model of a history from its function names and value types.

use rustc_hash::FxHashSet;

use super::lower::{BadCall, ok_result};
use super::{BuiltIn, rules};
use crate::call::{Call, Calls, Datum, short};

/// Advice for known workloads that have no model, keyed by a function that only that workload uses.
const KNOWN: [(&str, &str); 2] = [
    (
        "read-init",
        "`read-init` belongs to Jepsen's `causal` test, which identifies sessions by fields that are not \
         read here. Each of its keys is a register that starts at 0: rename that op to `read`, and pass \
         --model register --initial 0",
    ),
    (
        "ts",
        "`ts` requests timestamps from an oracle such as Maelstrom's lin-tso. To check that they are \
         unique, rename that op to `generate`",
    ),
];

/// Whether the argument of an operation has the form that a model expects.
type Fits = fn(&Datum) -> bool;

/// The operations that identify a model. An argument is checked here if the model would ignore one of another form.
const BY_NAME: [(&str, BuiltIn, Fits); 5] = [
    ("transfer", BuiltIn::Bank, |value| {
        let of_key = value.as_sequence().and_then(<[Datum]>::last);
        matches!(of_key.unwrap_or(value), Datum::Map(_) | Datum::Nil)
    }),
    ("generate", BuiltIn::UniqueIds, |value| {
        !matches!(value, Datum::Map(_))
    }),
    ("broadcast", BuiltIn::Broadcast, |_| true),
    ("echo", BuiltIn::Echo, |_| true),
    ("grant", BuiltIn::LeaseExpiry, |_| true),
];

/// The inferred model, or advice if the calls do not suggest one.
pub(super) fn model(calls: &Calls) -> Result<BuiltIn, String> {
    let mut functions: Vec<&str> = Vec::new();
    for call in &calls.calls {
        // Parsers intern function names, so comparing addresses is usually enough.
        if !functions.iter().any(|known| std::ptr::eq(*known, &*call.f)) && !functions.contains(&&*call.f) {
            functions.push(&call.f);
        }
    }
    let has = |names: &[&str]| names.iter().any(|name| functions.contains(name));
    let has_result = |f: &str, is: fn(&Datum) -> bool| {
        (calls.calls.iter()).any(|call| &*call.f == f && ok_result(call).is_some_and(is))
    };
    if let Some((_, what_to_do)) = KNOWN.iter().find(|(f, _)| has(&[f])) {
        return Err((*what_to_do).to_owned());
    }
    if let Some((f, model, fits)) = BY_NAME.into_iter().find(|(f, ..)| has(&[f])) {
        return match calls
            .calls
            .iter()
            .find(|call| &*call.f == f && !fits(&call.argument))
        {
            None => Ok(model),
            Some(call) => Err(format!(
                "`{f}` suggests the model `{model}`, but its value {} does not have that form; pass --model with that name \
                 anyway, or with a Python file that defines your own",
                short(&call.argument.to_string())
            )),
        };
    }
    if has(&["watch"]) {
        return Ok(BuiltIn::Watch);
    }
    if has(&["acquire"]) && has(&["write"]) {
        return Ok(BuiltIn::LeasedLock);
    }
    if has(&["send", "poll", "txn"]) && calls.calls.iter().any(rules::is_on_logs) {
        return Ok(BuiltIn::Kafka);
    }
    if has(&["insert"]) && calls.calls.iter().all(|call| rules::adya_key(call).is_some()) {
        return Ok(BuiltIn::AdyaG2);
    }
    if has(&["txn"]) {
        return Ok(match are_lists(calls) {
            true => BuiltIn::ListAppend,
            false => BuiltIn::MultiRegister,
        });
    }
    if has(&["acquire", "release", "lock", "unlock"]) {
        // A token is not known in advance, so a response that equals the argument is not a token. Neither is the
        // process number, which identifies the owner.
        let gives_token = |call: &Call| {
            matches!(&*call.f, "acquire" | "lock")
                && ok_result(call).is_some_and(|returned| {
                    returned.as_int().is_some() && *returned != call.argument && *returned != call.process
                })
        };
        let is_fenced = calls.calls.iter().any(gives_token);
        return Ok(match is_fenced {
            true => BuiltIn::FencedLock,
            false => BuiltIn::Lock,
        });
    }
    if has(&["get", "put"]) {
        return Ok(BuiltIn::Kv);
    }
    if has(&["push", "pop"]) {
        return Ok(BuiltIn::Stack);
    }
    if has(&["enqueue", "dequeue", "drain"]) {
        return Err(
            "pass --model fifo-queue if the queue preserves order, or --model queue if it need not"
                .to_owned(),
        );
    }
    if has(&["write", "w", "cas"]) {
        return match read_of_singles(calls) {
            None if has(&["cas"]) => Ok(BuiltIn::CasRegister),
            None => Ok(BuiltIn::Register),
            Some(_) if !has(&["cas"]) && are_sets(calls) => Ok(BuiltIn::Set),
            Some((_, call)) => Err(no_register(call)),
        };
    }
    let reads_all = has_result("read", |value| value.elements().is_some());
    if has(&["remove", "contains"]) || reads_all {
        return Ok(match has(&["append"]) {
            true => BuiltIn::ListAppend,
            false => BuiltIn::Set,
        });
    }
    let counts =
        has(&["add", "increment", "decrement"]) && has_result("read", |value| value.as_int().is_some());
    if counts {
        return Ok(BuiltIn::Counter);
    }
    if functions == ["add"] {
        return Err(
            "nothing was read: pass --model counter if the numbers are summed, or --model set if not"
                .to_owned(),
        );
    }
    let names: Vec<&str> = BuiltIn::ALL.iter().map(|model| model.name()).collect();
    Err(format!("specify it with --model: {}", names.join(", ")))
}

/// Whether the transactions operate on lists: some of them append, or they read lists and never write.
fn are_lists(calls: &Calls) -> bool {
    let has = |value: &Datum, is: &dyn Fn(&str, &Datum) -> bool| {
        let steps = value.elements().unwrap_or_default();
        steps.iter().any(|step| match step.elements().as_deref() {
            Some([f, _, value]) => f.as_name().is_some_and(|f| is(f, value)),
            _ => false,
        })
    };
    let any = |is: &dyn Fn(&str, &Datum) -> bool| calls.calls.iter().any(|call| has(&call.argument, is));
    let reads_list = |call: &Call| {
        let is_list = |_: &str, value: &Datum| value.elements().is_some();
        ok_result(call).is_some_and(|result| has(result, &is_list))
    };
    any(&|f, _| f == "append") || (!any(&|f, _| f.starts_with('w')) && calls.calls.iter().any(reads_list))
}

fn is_collection(value: &Datum) -> bool {
    value.elements().is_some() || matches!(value, Datum::Map(_))
}

/// A read that returned a collection although only single values were written, which rules out a register.
fn read_of_singles(calls: &Calls) -> Option<(u32, &Call)> {
    let is_read =
        |call: &Call| ok_result(call).is_some_and(is_collection) && matches!(&*call.f, "read" | "r");
    let read = (0..).zip(&calls.calls).find(|(_, call)| is_read(call))?;
    let written = |call: &Call| match &*call.f {
        "write" | "w" => is_collection(&call.argument),
        "cas" => call
            .argument
            .elements()
            .is_some_and(|pair| pair.into_iter().any(is_collection)),
        _ => false,
    };
    let is_possible = calls.initial.as_ref().is_some_and(is_collection) || calls.calls.iter().any(written);
    (!is_possible).then_some(read)
}

/// The error message for such a read.
fn no_register(read: &Call) -> String {
    let returned = read.answer.as_ref().map_or(String::new(), ToString::to_string);
    format!(
        "process {}'s read returned {}, but only single values were written, so this is not a register. If \
         the read contains everything that was written, it is a set: pass --model set",
        read.process,
        short(&returned)
    )
}

/// Whether all reads returned collections of individually written values, which indicates a set.
fn are_sets(calls: &Calls) -> bool {
    let has_result = || {
        calls
            .calls
            .iter()
            .filter(|call| &*call.f == "read")
            .filter_map(ok_result)
    };
    if has_result().any(|result| matches!(result, Datum::Set(_))) {
        return has_result().all(|result| is_collection(result) || *result == Datum::Nil);
    }
    let written = calls.calls.iter().filter(|call| &*call.f == "write");
    let written: FxHashSet<&Datum> = written.map(|call| &call.argument).collect();
    has_result().all(|result| match result.elements() {
        Some(elements) => elements.into_iter().all(|element| written.contains(element)),
        None => *result == Datum::Nil,
    })
}

/// Rejects a register history in which a read returned a collection of individually written values.
pub(super) fn refuse_collections(calls: &Calls) -> Result<(), BadCall> {
    match read_of_singles(calls) {
        Some((at, call)) => Err(BadCall::of(at, call, no_register(call))),
        None => Ok(()),
    }
}
