//! The operations of the suite. Each stores or removes [`VALUE`], so that a later request shows how often it took effect.

use serde_json::{Value, json};
use splitbrain_drivers::Completion;

/// No version, offset or port is a multiple of it.
pub(super) const VALUE: u64 = 7_770_001;

/// The name that stands for the workload of a Python file.
pub(super) const OWN_WORKLOAD: &str = "own";

pub(super) struct Probe {
    pub(super) name: &'static str,
    pub(super) workload: &'static str,
    /// What must succeed before the update.
    pub(super) setup: Option<Value>,
    pub(super) update: Value,
    /// The requests whose responses contain the value, once for each time that it is stored.
    pub(super) observations: Vec<Value>,
    /// Whether the update removes the value.
    pub(super) removes: bool,
}

pub(super) fn all() -> Vec<Probe> {
    let probe = |name, workload, update, observation| Probe {
        name,
        workload,
        setup: None,
        update,
        observations: vec![observation],
        removes: false,
    };
    let write = |value| json!({"type": "write", "key": 1, "value": value});
    let read = json!({"type": "read", "key": 1});
    let read_of = |workload| json!({"type": "read", "workload": workload});
    let txn = |step| json!({"type": "txn", "txn": [step]});
    let invoke = |f, value| json!({"type": "invoke", "f": f, "value": value});
    let enqueue = json!({"type": "enqueue", "value": VALUE});
    let dequeue = json!({"type": "dequeue"});
    let cas = json!({"type": "cas", "key": 1, "from": 5, "to": VALUE});
    let add = |field: &str| json!({"type": "add", field: VALUE});
    let send = json!({"type": "send", "key": "1", "msg": VALUE});
    let (append, read_list) = (txn(json!(["append", 1, VALUE])), txn(json!(["r", 1, null])));
    vec![
        probe("write", "register", write(VALUE), read.clone()),
        Probe {
            setup: Some(write(5)),
            ..probe("cas", "register", cas, read)
        },
        probe("transaction", "list-append", append, read_list),
        probe("add", "set", add("element"), read_of("set")),
        probe("increment", "counter", add("delta"), read_of("counter")),
        probe("send", "log", send, json!({"type": "poll", "offsets": {"1": 0}})),
        Probe {
            observations: vec![dequeue.clone(); 2],
            ..probe("enqueue", "queue", enqueue.clone(), dequeue.clone())
        },
        Probe {
            setup: Some(enqueue),
            removes: true,
            ..probe("dequeue", "queue", dequeue.clone(), dequeue)
        },
        probe("invoke", OWN_WORKLOAD, invoke("set", VALUE), invoke("get", 0)),
    ]
}

pub(super) fn is_read(request: &Value) -> bool {
    request["type"] == "read"
        || request["type"] == "poll"
        || request["f"] == "get"
        || request["txn"][0][0] == "r"
}

/// How many times a response contains the value. A counter contains it as a factor.
pub(super) fn occurrences(completion: &Completion) -> u64 {
    let text = format!("{:?}", completion.reply.as_ref().map(|reply| &reply.body));
    let numbers = text
        .split(|c: char| !c.is_ascii_digit())
        .flat_map(str::parse::<u64>);
    numbers.filter(|number| number % VALUE == 0).sum::<u64>() / VALUE
}
