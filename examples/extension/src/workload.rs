//! Clients take tickets, whose numbers must increase.

use serde_json::{Map, Value, json};
use splitbrain::checker::call::{Call, Datum};
use splitbrain::checker::linearizable::Options;
use splitbrain::checker::model::{self, BadCall};
use splitbrain::workloads::checker::{Checker, Verdict, linearizable};
use splitbrain::workloads::ops::{Effect, OWN_RULE, Op, OpGenerator};
use splitbrain::workloads::{Model, Ops, Thread, Workload};

pub const TICKETS: Workload = Workload::new(
    "tickets",
    "takes tickets, whose numbers must increase",
    &Ops {
        generator: |_mix, _seed| Box::new(Take),
        model: Model::Custom(&Dispenser),
        claim: OWN_RULE,
        effect: |_call| Effect::Both,
        has_mix: false,
        rate: 200.0,
        initial: None,
        greeting: |_nodes| None,
    },
);

struct Take;

impl OpGenerator for Take {
    fn next(&mut self, _thread: Thread, _reader: bool) -> Op {
        Op {
            f: "take",
            value: Value::Null,
            request: json!({"type": "take"}).as_object().cloned(),
            effect: Effect::Both,
            mark: None,
        }
    }

    fn complete(
        &mut self,
        _thread: Thread,
        _op: &Op,
        response: &Map<String, Value>,
    ) -> Result<Value, String> {
        let ticket = response
            .get("ticket")
            .and_then(|text| text.as_str()?.parse::<i64>().ok());
        ticket
            .map(Value::from)
            .ok_or_else(|| "a ticket number".to_owned())
    }

    fn last(&mut self, _thread: Thread, _before: Option<&Value>) -> Option<Op> {
        None
    }
}

/// The sequential specification. Its state is the last ticket.
struct Dispenser;

impl model::Model for Dispenser {
    type State = i64;
    /// The ticket that was taken, unless the outcome is unknown.
    type Op = Option<i64>;

    fn initial(&self) -> i64 {
        0
    }

    fn step(&self, last: &i64, ticket: &Option<i64>) -> Vec<i64> {
        match ticket {
            Some(ticket) if ticket > last => vec![*ticket],
            Some(_) => vec![],
            // Numbers may be skipped, so a ticket that nobody received constrains nothing.
            None => vec![*last],
        }
    }

    fn is_pure(&self, ticket: &Option<i64>) -> bool {
        ticket.is_none()
    }

    /// Any ticket can be omitted from a valid history, which lets the checker minimize counterexamples.
    fn group(&self, ticket: &Option<i64>) -> Option<u32> {
        ticket.map(|ticket| ticket as u32)
    }
}

impl Checker for Dispenser {
    fn name(&self) -> &'static str {
        "dispenser"
    }

    fn rule(&self) -> &'static str {
        "each ticket is greater than all that were issued before"
    }

    fn check(&self, calls: &[Call], limits: &Options) -> Result<Verdict, BadCall> {
        linearizable(self, calls, limits, |call| match (&*call.f, &call.answer) {
            ("take", Some(Datum::Int(ticket))) => Ok(Some(*ticket)),
            ("take", _) if call.end_ns().is_none() => Ok(None),
            _ => Err(format!("`{call}` is not a `take` that returns a number")),
        })
    }

    fn is_prefix_closed(&self) -> bool {
        true
    }
}
