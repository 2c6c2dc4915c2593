//! Whether session guarantees were tested across servers.

use splitbrain_reports::results::Condition;

use super::observed::{Observed, condition};
use crate::check::sessions;

/// The name of the condition that the clients of each session claim changed servers.
const CLIENTS_MOVED: &str = "clients-moved";

/// The condition, if a read mode claims a session model and has several nodes. It is not required, because
/// one node may be the only one that serves these reads.
pub(super) fn clients_moved(run: &Observed<'_>) -> Option<Condition> {
    let (test, layout) = (run.test, run.test.layout());
    let modes = test.read_modes.iter().enumerate();
    let modes = modes.filter(|(index, mode)| mode.claims_sessions() && layout.nodes_asked(*index).len() > 1);
    let mut modes = modes.filter(|_| test.ops().is_none()).peekable();
    modes.peek()?;
    let stationary = modes.filter(|(index, _)| !sessions::clients_moved(run.history, &[*index]));
    let problems: Vec<String> = stationary
        .map(|(_, mode)| {
            format!(
                "no client of {} changed servers, so {} was checked only per connection",
                mode.name, mode.claim
            )
        })
        .collect();
    let advice = || match test.move_every {
        Some(_) => {
            "lower --move-every. If only the leader serves these reads, add faults that replace it".to_owned()
        }
        None => "add --move-every 300ms".to_owned(),
    };
    Some(Condition {
        required: false,
        ..condition(CLIENTS_MOVED, "clients changed servers", &problems, advice)
    })
}
