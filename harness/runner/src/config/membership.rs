//! Whether a run can have the membership changes of its schedule.

use splitbrain_nemesis::network::NODES_MAX;
use splitbrain_nemesis::schedule::{FaultKind, Schedule};
use splitbrain_systems::MembershipChanges;

use super::plan::Plan;
use crate::failure::{Result, contradiction};
use splitbrain_systems::TestedSystem;

pub(super) fn check(system: &TestedSystem, schedule: &Schedule, voters: u16, observers: u16) -> Result<()> {
    let (spares, nodes, name) = (schedule.spares(), usize::from(voters + observers), system.name());
    let is_supervised = system.spec().supervises_members();
    let events = schedule.events.iter();
    let changes = events.filter(|event| event.variant.kind() == FaultKind::Membership);
    let voter = changes
        .flat_map(|event| &event.nodes)
        .find(|node| node.0 <= voters);
    let problem = match (system.properties().membership, voter) {
        _ if spares == 0 => return Ok(()),
        _ if nodes + spares > usize::from(NODES_MAX) => format!(
            "the fault membership adds a spare node to a cluster of {nodes}; at most {NODES_MAX} are supported in total"
        ),
        (MembershipChanges::Nobody(reason), _) if system.spec().has_file() => {
            format!("the fault membership is impossible with {name}: {reason}; add one, or omit the fault")
        }
        (MembershipChanges::Nobody(reason), _) => {
            format!("the fault membership is impossible with {name}: {reason}; omit the fault")
        }
        (MembershipChanges::Voters, _) if is_supervised && observers > 0 => {
            format!("the fault membership changes the voters of {name}, and cannot have observers; omit --observers")
        }
        (MembershipChanges::Voters, _) if is_supervised && schedule.kinds().contains(&FaultKind::CorruptFile) => {
            "membership erases the disks of nodes, which with corrupt-file could destroy a quorum; omit one of the faults"
                .to_owned()
        }
        (MembershipChanges::Observers, _) if observers == 0 => format!(
            "only observers can join or leave a cluster of {name}, but there are none; add --observers, or omit the \
             fault membership"
        ),
        (MembershipChanges::Observers, Some(node)) => {
            format!("{node} is scheduled to join or leave, but it is a voter, and the voters of {name} never change")
        }
        _ => return Ok(()),
    };
    Err(contradiction(problem))
}

/// Records which clients use the spare node.
pub(super) fn place_clients(plan: &mut Plan) {
    if !plan.has_idle_spare() || plan.is_driverless() {
        return;
    }
    let places = plan.placements();
    plan.draft().load.threads = Plan::name_threads(&places, &plan.all_nodes(), &plan.read_modes);
}
