//! Which claims are judged while a run goes on.
//!
//! An early verdict must be one on the whole run, whatever still comes. So:
//!
//! | claim | judged early | why |
//! |---|---|---|
//! | of registers, by values | yes | what explains a history explains each of its beginnings: see [`ongoing`](splitbrain_checker::ongoing) |
//! | of registers, by versions | yes, but for systems of the user's own | in the end the versions of these may turn out to tell no order: see [`shared_versions`](crate::check::shared_versions) |
//! | registers: several linearizable read modes together | yes, those with enough reads | the others are not judged together in the end either |
//! | registers: every write has a version of its own | yes | two that share one always will |
//! | objects and transactions that are linearizable | yes | as of registers |
//! | other isolation levels | no | most say nothing of real time, so that what comes later may explain what was read before |
//! | the rule of a workload | yes, but for `log` | a message that nobody has polled yet may still be polled |
//! | `eventual` | no | it is about the end |
//! | equal nodes hold the same, the cluster recovers | no | this is only asked when everything is healed |

use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::model::BuiltIn;

use crate::workload::ops::OWN_RULE;

/// Whether reads of registers that claim `model` can be judged early. The system `is_own` where the user's own file describes it.
pub(crate) fn of_registers(model: Consistency, is_own: bool) -> bool {
    model == Consistency::Linearizable || !is_own
}

/// Whether ops on `model` that are held to `claim` can be judged early.
pub(crate) fn of_ops(model: BuiltIn, claim: &str) -> bool {
    match claim {
        OWN_RULE => model != BuiltIn::Kafka,
        _ => claim == Consistency::Linearizable.name(),
    }
}
