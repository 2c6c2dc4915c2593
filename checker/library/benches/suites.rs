//! Times the library with ordinary models on histories of registers and of a key-value store, without their parsing.
//!
//!     cargo bench -p splitbrain-linearizability -- DIRECTORY
//!
//! The directory has the histories of Porcupine's tests, in `etcd/` and `kv/`.
#![allow(clippy::print_stdout, reason = "it prints its results")]

use std::collections::BTreeMap;
use std::hash::Hash;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{env, fs};

use splitbrain_checker::call::{Call, Datum};
use splitbrain_checker::codec::{Content, read_from};
use splitbrain_checker::history::Outcome;
use splitbrain_linearizability::{Limits, Model, Operation, Verdict, check};

#[derive(Debug, PartialEq, Eq, Hash)]
enum RegisterOp {
    Read,
    Write(i64),
    Cas(i64, i64),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Register(Option<i64>);

impl Model for Register {
    type Op = RegisterOp;
    /// The value that was read, and whether the operation succeeded.
    type Output = (Option<i64>, bool);

    fn apply(&mut self, op: &RegisterOp) -> Self::Output {
        match *op {
            RegisterOp::Read => return (self.0, true),
            RegisterOp::Cas(from, _) if self.0 != Some(from) => return (None, false),
            RegisterOp::Write(value) | RegisterOp::Cas(_, value) => self.0 = Some(value),
        }
        (None, true)
    }

    fn is_read(op: &RegisterOp) -> bool {
        *op == RegisterOp::Read
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
enum TextOp {
    Get,
    Put(String),
    Append(String),
}

/// The value of one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Text(String);

impl Model for Text {
    type Op = (String, TextOp);
    type Output = Option<String>;

    fn apply(&mut self, (_, op): &Self::Op) -> Option<String> {
        match op {
            TextOp::Get => return Some(self.0.clone()),
            TextOp::Put(value) => self.0.clone_from(value),
            TextOp::Append(value) => self.0 += value,
        }
        None
    }

    fn is_read((_, op): &Self::Op) -> bool {
        *op == TextOp::Get
    }

    fn partition((key, _): &Self::Op) -> impl Eq + Hash {
        key
    }
}

/// All keys in one state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Store(BTreeMap<String, Text>);

impl Model for Store {
    type Op = (String, TextOp);
    type Output = Option<String>;

    fn apply(&mut self, op: &Self::Op) -> Option<String> {
        match op {
            (key, TextOp::Get) => Some(self.0.get(key).map_or_else(String::new, |text| text.0.clone())),
            (key, _) => self.0.entry(key.clone()).or_default().apply(op),
        }
    }

    fn is_read(op: &Self::Op) -> bool {
        Text::is_read(op)
    }
}

type History<M> = Vec<Operation<<M as Model>::Op, <M as Model>::Output>>;

fn load<Op, Output>(
    path: &Path,
    convert: impl Fn(&Call) -> Option<(Op, Output)>,
) -> Vec<Operation<Op, Output>> {
    let text = fs::read(path).expect("the directory has the histories");
    let Content::Calls(calls) = read_from(&text[..], None, "history")
        .expect("it is a history")
        .content
    else {
        panic!("{} is in the native format", path.display());
    };
    let operation = |call: &Call| {
        let (op, output) = convert(call)?;
        Some(Operation {
            op,
            start_ns: call.invoked_ns,
            end: call.end_ns().map(|end_ns| (end_ns, output)),
        })
    };
    calls.calls.iter().filter_map(operation).collect()
}

fn register_op(call: &Call) -> Option<(RegisterOp, (Option<i64>, bool))> {
    let is_ok = call.outcome == Outcome::Ok;
    Some(match (&*call.f, call.argument.elements().as_deref()) {
        ("read", _) => (
            is_ok.then_some(RegisterOp::Read)?,
            (call.answer.as_ref()?.as_int(), true),
        ),
        ("cas", Some([from, to])) => (RegisterOp::Cas(from.as_int()?, to.as_int()?), (None, is_ok)),
        _ => (RegisterOp::Write(call.argument.as_int()?), (None, true)),
    })
}

fn text_op(call: &Call) -> Option<((String, TextOp), Option<String>)> {
    let text = |value: &Datum| value.as_name().unwrap_or_default().to_owned();
    let (op, output) = match &*call.f {
        "get" => (TextOp::Get, call.answer.as_ref().map(text)),
        "put" => (TextOp::Put(text(&call.argument)), None),
        _ => (TextOp::Append(text(&call.argument)), None),
    };
    Some(((text(call.key.as_ref()?), op), output))
}

/// Prints the best of three times, and how many histories are valid.
fn time<M: Model + Default>(name: &str, histories: &[History<M>]) {
    let (mut best, mut verdicts) = (Duration::MAX, Vec::new());
    for _ in 0..3 {
        let start = Instant::now();
        verdicts = histories
            .iter()
            .map(|history| check(M::default(), history, Limits::default()).verdict())
            .collect();
        best = best.min(start.elapsed());
    }
    let [valid, invalid] = [Verdict::Valid, Verdict::Invalid]
        .map(|verdict| verdicts.iter().filter(|it| **it == verdict).count());
    println!(
        "{name:<24} {:>10.2} ms  {valid} valid, {invalid} invalid",
        best.as_secs_f64() * 1e3
    );
}

fn main() {
    let Some(directory) = env::args().skip(1).find(|argument| !argument.starts_with('-')) else {
        return println!("name the directory with the histories after `--`");
    };
    let directory = Path::new(&directory);
    let logs = fs::read_dir(directory.join("etcd"))
        .expect("the directory has etcd/")
        .flatten();
    time::<Register>(
        "etcd",
        &Vec::from_iter(logs.map(|log| load(&log.path(), register_op))),
    );
    for name in ["c01-ok", "c01-bad", "c10-ok", "c10-bad", "c50-ok", "c50-bad"] {
        let history = [load(&directory.join(format!("kv/{name}.txt")), text_op)];
        time::<Text>(&format!("kv {name}"), &history);
        if !name.starts_with("c50") {
            time::<Store>(&format!("kv {name}, one state"), &history);
        }
    }
}
