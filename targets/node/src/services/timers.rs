//! Leases and sessions expire through an ordinary command, which the leader proposes according to its clock. The
//! followers' clocks have no influence, so all replicas expire the lease at the same position in the command order.

use std::collections::BTreeMap;

use splitbrain_consensus::Time;

/// How often the leader checks its timers.
const CHECK_INTERVAL_US: u64 = 50_000;
/// The delay before a command that is still due is proposed again, because the first proposal may have been
/// lost.
const RETRY_AFTER_US: u64 = 1_000_000;

/// A command to execute once it has been requested for a given time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Timer {
    /// The command. It identifies the start of the timeout, such as the version of the last renewal. A
    /// renewal therefore yields a different command, and makes this one a no-op.
    pub(crate) command: Vec<u8>,
    /// How long it must have been requested, in microseconds.
    pub(crate) after_us: u64,
}

/// The timers that run at a leader.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    due_at: BTreeMap<Vec<u8>, Time>,
    next_check: Time,
}

impl Timers {
    /// The time of the next check.
    pub(crate) fn next_check(&self) -> Time {
        self.next_check
    }

    /// Clears all timers. The next leader restarts each with its full duration, as etcd does.
    pub(crate) fn stop(&mut self) {
        self.due_at.clear();
    }

    /// Those of the `requested` commands that are due. A new timer starts now, after the command that caused
    /// it was applied, so no lease expires early by this clock.
    pub(crate) fn due(&mut self, requested: Vec<Timer>, now: Time) -> Vec<Vec<u8>> {
        self.next_check = now.plus_micros(CHECK_INTERVAL_US);
        let mut running = std::mem::take(&mut self.due_at);
        let mut due = Vec::new();
        for Timer { command, after_us } in requested {
            let mut at = running
                .remove(&command)
                .unwrap_or_else(|| now.plus_micros(after_us));
            if now >= at {
                due.push(command.clone());
                at = now.plus_micros(RETRY_AFTER_US);
            }
            self.due_at.insert(command, at);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timer(command: u8) -> Timer {
        let command = vec![command];
        Timer {
            command,
            after_us: 100,
        }
    }

    #[test]
    fn a_command_is_due_after_its_delay() {
        let mut timers = Timers::default();
        let mut due = |requested, now| timers.due(requested, Time(now));
        assert!(due(vec![timer(1)], 1_000).is_empty());
        assert!(due(vec![timer(1), timer(2)], 1_099).is_empty());
        assert_eq!(due(vec![timer(1), timer(2)], 1_100), [[1]]);
        // The lease was renewed or removed, so its timer restarts.
        assert_eq!(due(vec![timer(2)], 1_199), [[2]]);
        assert!(due(vec![timer(1)], 1_200).is_empty());
    }

    #[test]
    fn a_lost_proposal_is_retried() {
        let mut timers = Timers::default();
        timers.due(vec![timer(1)], Time(0));
        assert_eq!(timers.due(vec![timer(1)], Time(100)).len(), 1);
        assert!(timers.due(vec![timer(1)], Time(200)).is_empty());
        assert_eq!(timers.due(vec![timer(1)], Time(100 + RETRY_AFTER_US)).len(), 1);
    }

    #[test]
    fn a_leader_change_restarts_all_timers() {
        let mut timers = Timers::default();
        timers.due(vec![timer(1)], Time(0));
        timers.stop();
        assert!(timers.due(vec![timer(1)], Time(100)).is_empty());
    }
}
