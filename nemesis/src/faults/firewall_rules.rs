//! Applying one firewall action in the namespaces of several nodes.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use super::{FaultError, parallel};
use crate::firewall::{Count, Firewall, FirewallAction};
use crate::grudge::Grudge;
use crate::network::Network;
use crate::node::Node;

/// A firewall action, and for each node the peer addresses that it applies to.
#[derive(Clone, Debug)]
pub(super) struct FirewallRules {
    firewall: Firewall,
    action: FirewallAction,
    plan: Vec<(Node, Vec<Ipv4Addr>)>,
    /// The nodes where it is active.
    active: Vec<Node>,
    /// The links that it blocks silently, as receiver and sender, and whether they have been published.
    blocks: Vec<(Node, Node)>,
    is_published: bool,
}

impl FirewallRules {
    /// Plans the rules without applying them.
    pub(super) fn new(firewall: Firewall, action: FirewallAction, plan: Vec<(Node, Vec<Ipv4Addr>)>) -> Self {
        Self {
            firewall,
            action,
            plan,
            active: Vec::new(),
            blocks: Vec::new(),
            is_published: false,
        }
    }

    /// Plans the rules for a grudge's links without applying them.
    pub(super) fn by_grudge(
        action: FirewallAction,
        grudge: &Grudge,
        network: &Network,
    ) -> Result<Self, FaultError> {
        let plan = grudge.by_node().map(|(by, sources)| {
            let sources: Vec<Ipv4Addr> = sources.iter().map(|from| network.address(*from)).collect();
            (by, sources)
        });
        let is_silent = matches!(action, FirewallAction::Drop | FirewallAction::Sever);
        Ok(Self {
            blocks: grudge.pairs().filter(|_| is_silent).collect(),
            ..Self::new(Firewall::find()?, action, plan.collect())
        })
    }

    fn publish(&mut self, network: &Network, is_blocked: bool) -> Result<(), FaultError> {
        if std::mem::replace(&mut self.is_published, is_blocked) == is_blocked {
            return Ok(());
        }
        let published = network.count_blocked(&self.blocks, if is_blocked { 1 } else { -1 });
        published.map_err(FaultError::Publish)
    }

    /// Applies it at all nodes in parallel.
    pub(super) fn apply(&mut self, network: &Network) -> Result<(), FaultError> {
        self.publish(network, true)?;
        let results = parallel::for_each(&self.plan, |(node, peers)| {
            let namespace = Some(network.namespace(*node));
            Ok(self.firewall.add(namespace, self.action, peers)?)
        });
        let mut first_error = Ok(());
        for ((node, _), result) in self.plan.iter().zip(results) {
            match result {
                Ok(()) => self.active.push(*node),
                Err(error) => first_error = first_error.and(Err(error)),
            }
        }
        first_error
    }

    /// Removes it wherever it is active.
    pub(super) fn remove(&mut self, network: &Network) -> Result<(), FaultError> {
        let active = std::mem::take(&mut self.active);
        let results = parallel::for_each(&active, |node| {
            Ok(self
                .firewall
                .remove(Some(network.namespace(*node)), self.action)?)
        });
        let mut first_error = Ok(());
        for (node, result) in active.into_iter().zip(results) {
            if let Err(error) = result {
                self.active.push(node);
                first_error = first_error.and(Err(error));
            }
        }
        first_error.and_then(|()| self.publish(network, false))
    }

    /// Whether the rules have seen no packet. Until the fault sends its probes, they see only those of the system.
    pub(super) fn is_idle(&self, network: &Network) -> Result<bool, FaultError> {
        Ok(self.counts(network)?.values().all(|count| count.seen == 0))
    }

    /// What the rules of each node have counted, by peer.
    pub(super) fn counts(&self, network: &Network) -> Result<BTreeMap<(Node, Ipv4Addr), Count>, FaultError> {
        let results = parallel::for_each(&self.active, |node| {
            Ok(self
                .firewall
                .counts(Some(network.namespace(*node)), self.action)?)
        });
        let mut counts = BTreeMap::new();
        for (node, result) in self.active.iter().zip(results) {
            counts.extend(result?.into_iter().map(|(peer, count)| ((*node, peer), count)));
        }
        Ok(counts)
    }
}
