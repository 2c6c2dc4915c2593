//! Whether the clients' reads have caught up with the updates that were acknowledged before a fault was healed.

use std::collections::BTreeSet;

use crate::Thread;

/// The reads that lacked such an update.
#[derive(Debug, Default)]
pub(super) struct Lag {
    /// The threads whose latest read did.
    behind: BTreeSet<Thread>,
    reads: u64,
}

impl Lag {
    pub(super) fn record(&mut self, thread: Thread, is_behind: bool) {
        self.reads += u64::from(is_behind);
        match is_behind {
            true => self.behind.insert(thread),
            false => self.behind.remove(&thread),
        };
    }

    /// See [`OpGenerator::lagging_reads`](super::OpGenerator::lagging_reads).
    pub(super) fn reads(&self) -> u64 {
        if self.behind.is_empty() { 0 } else { self.reads }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::WORKLOADS;
    use crate::ops::{Effect, OpGenerator};

    fn respond(generator: &mut dyn OpGenerator, thread: usize, effect: Effect, response: &Value) {
        let mut ops = std::iter::repeat_with(|| generator.next(Thread(thread), effect == Effect::Reads));
        let op = ops.find(|op| op.effect == effect).unwrap();
        generator
            .complete(Thread(thread), &op, response.as_object().unwrap())
            .unwrap();
    }

    #[test]
    fn reads_lag_until_each_client_has_seen_the_updates_from_before_the_healing() {
        for (name, empty, complete) in [
            ("set", json!([]), json!([1])),
            ("counter", json!(0), json!(10_011)),
        ] {
            let workload = WORKLOADS.iter().find(|it| it.name == name).unwrap();
            let generator = &mut *workload.generator(&(workload.mix)(), 1);
            let added = json!({"type": "add_ok"});
            let [empty, complete] = [empty, complete].map(|value| json!({"type": "read_ok", "value": value}));
            respond(generator, 0, Effect::Writes, &added);
            generator.await_convergence();
            respond(generator, 0, Effect::Writes, &added);
            let mut read = |thread, response| {
                respond(generator, thread, Effect::Reads, response);
                generator.lagging_reads()
            };
            let lagging = [
                read(0, &complete),
                read(1, &empty),
                read(1, &empty),
                read(0, &complete),
            ];
            assert_eq!((lagging, read(1, &complete)), ([0, 1, 2, 2], 0), "{name}");
        }
    }
}
