//! A scenario for Byzantine nodes, which forge responses during the fault and are honest after healing.

use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::Nodes;
use splitbrain_nemesis::schedule::{FaultSpec, TraitorVariant};

use crate::cluster::Cluster;
use crate::single_faults::{build, ensure_confirmed, leader};
use crate::{Outcome, ensure};
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_nemesis::schedule::Target;

pub(crate) fn traitor() -> Outcome {
    let cluster = Cluster::start(4)?;
    let arena = cluster.arena(&leader);
    let mut first: Option<Vec<Node>> = None;
    for (variant, paused) in [
        (TraitorVariant::One, false),
        (TraitorVariant::One, true),
        (TraitorVariant::Third, false),
    ] {
        let mut fault = build(FaultSpec::new(FaultKind::Traitor, Target::Traitor(variant)), 7);
        fault.set_up(arena)?;
        let liars = fault.start(arena)?;
        ensure!(liars.len() == variant.liars(4), "{variant:?}: {liars:?} lie");
        let before = first.get_or_insert_with(|| liars.clone());
        ensure!(
            before.iter().all(|node| liars.contains(node)),
            "others lie than before"
        );
        for node in cluster.nodes() {
            let is_honest = cluster.ping(node).is_some();
            ensure!(is_honest != liars.contains(&node), "{node}: {liars:?}");
        }
        fault.keep_up(arena)?;
        if paused {
            cluster.processes.pause(liars[0])?;
        }
        ensure_confirmed(&fault.evidence_during(arena)?)?;
        fault.stop(arena)?;
        let after = fault.evidence_after(arena)?;
        ensure!(after.objections.is_empty(), "{after:?}");
        if paused {
            cluster.processes.resume(liars[0])?;
        }
        cluster.wait_until_all_respond()?;
    }
    Ok(())
}
