//! Whether a history tests session guarantees across servers.
//!
//! A client that stays on one node gets these guarantees from any node that never goes back in time. Such a history therefore shows
//! them only per connection.

use std::collections::HashMap;

use splitbrain_check::{Operation, Operations};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{Outcome, ProcessId};
use splitbrain_reports::results::Claim;

use crate::config::claims::{PER_CONNECTION, model_of};
use crate::config::plan::Plan;

/// Whether a client read by one of these read modes at another server than that of its previous successful operation.
#[must_use]
pub fn clients_moved(history: &Operations, modes: &[usize]) -> bool {
    let mut previous: HashMap<ProcessId, &Operation> = HashMap::new();
    let is_selected = |op: &&Operation| op.has_read_mode(modes);
    let mut served = (history.ops.iter().filter(is_selected)).filter(|op| op.outcome == Outcome::Ok);
    served.any(|op| {
        let before = previous.insert(op.process, op);
        before.is_some_and(|before| {
            // The requests for two nodes may be forwarded or routed to the same leader.
            let is_same_server = op.served_by.is_some() && op.served_by == before.served_by;
            op.is_read() && op.node != before.node && !is_same_server
        })
    })
}

/// Whether `model` may be named as the strongest that a read mode satisfied. Unless its clients moved, that excludes session models
/// beyond its `claim`.
#[must_use]
pub fn is_reportable(model: Consistency, claim: &str, have_moved: bool) -> bool {
    let is_claimed = || model_of(claim).is_some_and(|claim| claim.is_session_model() && claim.implies(model));
    have_moved || !model.is_session_model() || is_claimed()
}

/// Appends [`PER_CONNECTION`] to the session models in the results of the read modes whose claims are limited that way.
pub(crate) fn qualify(claims: &mut [Claim], plan: &Plan) {
    for (claim, mode) in claims
        .iter_mut()
        .zip(&plan.read_modes)
        .filter(|(_, mode)| mode.per_connection)
    {
        claim.claim = mode.full_claim();
        let is_session_model = |name: &&mut String| model_of(name).is_some_and(Consistency::is_session_model);
        if let Some(strongest) = claim.strongest_model.as_mut().filter(is_session_model) {
            strongest.push_str(PER_CONNECTION);
        }
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_check::OpKind;
    use splitbrain_checker::history::{Key, NodeName, ReadModeId};

    use super::*;

    /// Successful reads, each with its process and its node.
    fn reads(reads: &[(u64, u16)]) -> Operations {
        let read = |&(process, node): &(u64, u16)| Operation {
            process: ProcessId(process),
            key: Key(0),
            kind: OpKind::Read,
            is_local: false,
            outcome: Outcome::Ok,
            invoked_ns: 0,
            completed_ns: Some(1),
            register: None,
            read_mode: Some(ReadModeId(0)),
            node: Some(NodeName(node)),
            served_by: None,
            term: None,
            error: None,
        };
        Operations {
            ops: reads.iter().map(read).collect(),
            ..Operations::default()
        }
    }

    #[test]
    fn a_client_has_moved_if_one_process_was_served_by_two_servers() {
        let mut moved = reads(&[(1, 0), (2, 2), (1, 1)]);
        assert!(clients_moved(&moved, &[0]));
        assert!(!clients_moved(&moved, &[1]), "another read mode");
        assert!(!clients_moved(&reads(&[(1, 0), (2, 1), (1, 0)]), &[0]));
        let mut routed = moved.clone();
        routed
            .ops
            .iter_mut()
            .for_each(|op| op.served_by = Some(NodeName(0)));
        assert!(!clients_moved(&routed, &[0]));
        moved.ops[2].outcome = Outcome::Fail;
        assert!(!clients_moved(&moved, &[0]));
    }

    #[test]
    fn without_a_move_only_the_claimed_session_model_is_reported() {
        let strongest = |claim, have_moved| {
            let mut weaker = Consistency::ALL[2..].iter();
            *weaker.find(|it| is_reportable(**it, claim, have_moved)).unwrap()
        };
        assert_eq!(strongest("legal", true), Consistency::OrderedSequential);
        assert_eq!(strongest("legal", false), Consistency::MonotonicPerNode);
        assert_eq!(strongest("linearizable", false), Consistency::MonotonicPerNode);
        assert_eq!(strongest("sequential", false), Consistency::Sequential);
    }
}
