//! A node's objects, and dry runs of commands against them.

use std::collections::BTreeSet;

use splitbrain_consensus::{StateMachine, Time, Version};
use splitbrain_service::objects::{Object, Objects, Step};
use splitbrain_service::{Command, Leases, Query, Registers, Response};

use crate::message::Checkpoint;
use crate::part::Part;

/// The committed state of this node. It never includes the effects of an undecided transaction.
#[derive(Debug, Default)]
pub(crate) struct Store {
    state: Registers,
    /// The last version assigned.
    version: Version,
    leases: Leases,
}

impl Store {
    /// The key, value and version of each register.
    pub(crate) fn registers(&self) -> Vec<(u64, i64, Version)> {
        self.state.registers()
    }

    /// Assigns a version greater than all earlier ones, including those of aborted transactions.
    pub(crate) fn next_version(&mut self) -> Version {
        self.version.0 += 1;
        self.version
    }

    /// Records that `version` was assigned before a restart.
    pub(crate) fn observe_version(&mut self, version: Version) {
        self.version = self.version.max(version);
    }

    /// Annotates a command that acquires a lock object with whether the holder's lease has expired. The lock's home
    /// determines that by its own clock, which may run fast by `drift_ppm`.
    pub(crate) fn complete(&mut self, command: &mut Command, now: Time, drift_ppm: u64) {
        let longer = |lease_ms: u64| lease_ms.saturating_add(lease_ms.saturating_mul(drift_ppm) / 1_000_000);
        if let Command::Steps(steps) = command {
            let holder = |lock: &Object| {
                self.state
                    .holder(lock)
                    .map(|(token, lease_ms)| (token, longer(lease_ms)))
            };
            self.leases.complete(steps, holder, now);
        }
    }

    /// Computes the result of a part, with `version` for its writes, without changing the store.
    pub(crate) fn dry_run(&self, version: Version, part: &Part) -> Response {
        match part {
            Part::Query(query) => self.state.answer(query.clone()),
            Part::Command(command) => self.dry_run_command(version, command),
        }
    }

    fn dry_run_command(&self, version: Version, command: &Command) -> Response {
        match command {
            Command::Write { key, .. } | Command::Cas { key, .. } => {
                let mut scratch = Registers::new();
                if let Response::Value {
                    value: Some(value),
                    version,
                } = self.state.answer(Query::Read { key: *key })
                {
                    scratch.execute(version, Command::Write { key: *key, value });
                }
                scratch.execute(version, command.clone())
            }
            Command::Steps(steps) => {
                let objects: BTreeSet<&Object> = steps.iter().map(Step::object).collect();
                let reads = objects.iter().map(|object| Step::Read((*object).clone()));
                let Response::Steps(held) = self.state.answer(Query::Steps(reads.collect())) else {
                    unreachable!("every object can be read");
                };
                let mut scratch: Objects = objects.into_iter().cloned().zip(held).collect();
                scratch
                    .execute(version, steps)
                    .map_or_else(Response::Refused, Response::Steps)
            }
        }
    }

    /// Applies a committed part.
    pub(crate) fn commit(&mut self, version: Version, part: Part) {
        if let Part::Command(command) = part {
            self.state.execute(version, command);
        }
    }

    /// The objects, encoded, and the last version.
    pub(crate) fn snapshot(&self) -> (Vec<u8>, Version) {
        (self.state.snapshot(), self.version)
    }

    /// Restores the store from a checkpoint.
    ///
    /// # Panics
    /// If its state did not come from [`Self::snapshot`]. The host returns records intact or not at all.
    pub(crate) fn restored(checkpoint: &Checkpoint) -> Self {
        let mut state = Registers::new();
        state
            .restore(&checkpoint.state)
            .expect("a checkpoint is read as it was written");
        Self {
            state,
            version: checkpoint.version,
            leases: Leases::default(),
        }
    }
}

/// Whether a command with this result takes effect.
pub(crate) fn takes_effect(answer: &Response) -> bool {
    match answer {
        Response::Value { .. } | Response::Written { .. } | Response::Swapped { .. } | Response::Steps(_) => {
            true
        }
        Response::Mismatch { .. } | Response::Missing | Response::Malformed | Response::Refused(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use splitbrain_service::objects::{Content, Kind};

    use super::*;

    fn command() -> impl Strategy<Value = Command> {
        let register =
            (0..2u64, 0..3i64, 0..3i64, any::<bool>()).prop_map(|(key, from, to, is_write)| match is_write {
                true => Command::Write { key, value: to },
                false => Command::Cas { key, from, to },
            });
        let step = (0..2u8, 0..6u8, -2..3i64).prop_map(|(key, kind, value)| {
            let object = Object {
                kind: Kind::Key,
                key: key.to_string(),
            };
            match kind {
                0 => Step::Read(object),
                1 => Step::Append(object, value),
                2 => Step::Take(object),
                3 => Step::Write(object, value),
                4 => Step::ReadFrom(object, 1),
                _ => Step::Add(object, value),
            }
        });
        prop_oneof![
            register,
            prop::collection::vec(step, 1..4).prop_map(Command::Steps)
        ]
    }

    proptest! {
        #![proptest_config(splitbrain_stage::simulation::seeded(256))]

        #[test]
        fn a_dry_run_predicts_the_result_and_changes_nothing(commands in prop::collection::vec(command(), 1..40)) {
            let mut store = Store::default();
            for command in commands {
                let version = store.next_version();
                let before = store.state.clone();
                let predicted = store.dry_run_command(version, &command);
                prop_assert_eq!(&store.state, &before);
                prop_assert_eq!(store.state.execute(version, command), predicted);
            }
        }
    }

    #[test]
    fn a_lock_is_granted_again_when_its_lease_expires() {
        let mut store = Store::default();
        let mut acquire = |now_ms: u64| {
            let lock = Object {
                kind: Kind::Lock,
                key: "a".to_owned(),
            };
            let mut command = Command::Steps(vec![Step::Acquire {
                lock,
                lease_ms: 100,
                ended: None,
            }]);
            store.complete(&mut command, Time(now_ms * 1000), 100_000);
            let version = store.next_version();
            let answer = store.dry_run_command(version, &command);
            store.commit(version, Part::Command(command));
            matches!(answer, Response::Steps(token) if token == [Content::Number(version.0.cast_signed())])
        };
        assert_eq!([0, 50, 155, 160].map(&mut acquire), [true, false, false, true]);
    }
}
