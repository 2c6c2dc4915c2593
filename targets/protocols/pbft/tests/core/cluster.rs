//! The test adapter for PBFT. Traces show a view as `v2`, and a value with its sequence number as `3 x=1`.

use splitbrain_consensus::{NodeId, Status};
use splitbrain_pbft::message::{Message, Op, Request, Value};
use splitbrain_pbft::{Mutant, Options, Pbft};
pub(crate) use splitbrain_stage::n;
use splitbrain_stage::{MessageFilter, Node, TestAdapter, TestCluster, TextStore};

use crate::trace;

pub(crate) type Cluster = TestCluster<PbftAct>;

pub(crate) struct PbftAct;

/// Script commands specific to PBFT.
#[derive(goldenscript::Command)]
pub(crate) enum ScriptCommand {
    /// Replaces the values of in-flight pre-prepares: `forge n1 n3 says="x=9"`. `null` is the null request.
    Forge {
        from: Node,
        to: Node,
        #[arg(key)]
        says: String,
    },
}

impl TestAdapter for PbftAct {
    type Core = Pbft;
    type Machine = TextStore;
    type ScriptCommand = ScriptCommand;

    fn message(message: &Message) -> Option<String> {
        trace::message(message)
    }

    fn format_role(status: &Status) -> String {
        trace::format_role(status)
    }

    fn execute(cluster: &mut Cluster, order: &ScriptCommand) {
        let ScriptCommand::Forge { from, to, says } = order;
        forge(cluster, from.0, to.0, says);
    }
}

/// Replaces the values of the pre-prepares in flight from one node to another.
pub(crate) fn forge(cluster: &mut Cluster, from: NodeId, to: NodeId, instead: &str) {
    let in_flight = cluster.in_flight().iter_mut();
    for envelope in in_flight.filter(|envelope| (envelope.from, envelope.to) == (from, to)) {
        let Message::PrePrepare { values, .. } = &mut envelope.message else {
            continue;
        };
        for value in values {
            *value = match value {
                Value::Request(Request { id, .. }) if instead != "null" => Value::Request(Request {
                    id: *id,
                    op: Op::Write(instead.as_bytes().to_vec()),
                }),
                _ => Value::Null,
            };
        }
    }
}

/// A cluster of four nodes (f = 1) with an optional mutant.
pub(crate) fn four(mutant: Option<Mutant>, settings: &[(&str, &str)]) -> Cluster {
    let mut options = Options {
        mutant,
        ..Options::default()
    };
    for (name, value) in settings {
        options.set(name, value).expect("a known option");
    }
    let mut cluster = Cluster::new(4, 0, options);
    cluster.deliver(&MessageFilter::default());
    cluster
}
