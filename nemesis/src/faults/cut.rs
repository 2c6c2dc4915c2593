//! Cuts: irregular partitions, which differ in the mechanism that separates the nodes.

use super::clients::Clients;
use super::definition::Definition;
use super::definition::Disruption;
use super::flapping::Flapping;
use super::partition::Partition;
use super::reset::Reset;
use crate::firewall::FirewallAction;
use crate::grudge::CutShape;
use crate::host_feature::HostFeature;
use crate::schedule::Target;

pub(super) const CUT: Definition = Definition {
    name: "cut",
    summary: "nodes or clients are disconnected: a third of the nodes, random links, flapping links, connection resets",
    stream: 20,
    disruption: Disruption::Network,
    needs: &[HostFeature::Cuts, HostFeature::Resets],
    targets: || CutShape::ALL.map(Target::Cut).into(),
    build: |fault| match fault.variant.target() {
        Target::Cut(CutShape::Clients) => Box::new(Clients::new(fault.clone())),
        Target::Cut(CutShape::Flapping) => Box::new(Flapping::new(fault)),
        Target::Cut(CutShape::Reset) => Box::new(Reset::new(fault.clone())),
        _ => Box::new(Partition::new(fault.clone(), FirewallAction::Sever)),
    },
};
