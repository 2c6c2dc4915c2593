//! Whether session guarantees were tested across servers.

use splitbrain_check::{Operation, Operations};
use splitbrain_checker::history::{self};
use splitbrain_reports::results::Condition;

use crate::assess::Recording;
use crate::assess::outcome::{Outcome, condition, conditions};
use crate::check::sessions;

/// The name of the condition that the clients of each session claim changed servers.
const CLIENTS_MOVED: &str = "clients-moved";

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    conditions(evaluate(run))
}

/// The condition, if a read mode claims a session model and has several nodes. It is not required if
/// only one node served these reads, because their guarantee then has no other server to hold across.
fn evaluate(run: &Recording) -> Option<Condition> {
    let (plan, layout) = (&run.plan, run.plan.layout());
    let modes = plan.read_modes.iter().enumerate();
    let modes = modes.filter(|(index, mode)| mode.claims_sessions() && layout.nodes_asked(*index).len() > 1);
    let mut modes = modes.filter(|_| plan.ops().is_none()).peekable();
    modes.peek()?;
    let stationary =
        Vec::from_iter(modes.filter(|(index, _)| !sessions::clients_moved(run.operations(), &[*index])));
    let problems: Vec<String> = stationary
        .iter()
        .map(|(_, mode)| {
            format!(
                "no client of {} changed servers, so {} was checked only per connection",
                mode.name, mode.claim
            )
        })
        .collect();
    let advice = || match plan.options.move_every {
        Some(_) => {
            "lower --move-every. If only the leader serves these reads, add faults that replace it".to_owned()
        }
        None => "add --move-every 300ms".to_owned(),
    };
    let are_meant_to_move =
        plan.options.move_every.is_some() || !plan.options.writes_avoid_faults.unwrap_or_default();
    Some(Condition {
        required: are_meant_to_move
            && stationary
                .iter()
                .any(|(index, _)| has_several_servers(run.operations(), *index)),
        ..condition(CLIENTS_MOVED, "clients changed servers", &problems, advice)
    })
}

fn has_several_servers(history: &Operations, mode: usize) -> bool {
    let is_served =
        |op: &&Operation| op.is_read() && op.outcome == history::Outcome::Ok && op.has_read_mode(&[mode]);
    let mut servers = history
        .ops
        .iter()
        .filter(is_served)
        .map(|op| op.served_by.or(op.node));
    servers
        .next()
        .is_some_and(|first| servers.any(|other| other != first))
}
