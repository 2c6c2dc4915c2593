//! Which nodes the clients use. Cutting the link of another node to the clients tests nothing.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::{HARNESS_ADDRESS, Network};
use crate::firewall::{CLIENT_METER, Firewall, FirewallError};
use crate::node::Node;

/// The nodes that are not known to have clients, each with the addresses whose packets would show that it has.
#[derive(Clone, Debug, Default)]
pub(super) struct ClientLinks {
    uncertain: Vec<(Node, Vec<Ipv4Addr>)>,
    is_counting: Arc<AtomicBool>,
    /// Those of them that have since become known to have clients.
    used: Arc<Mutex<BTreeSet<Node>>>,
}

impl ClientLinks {
    fn used(&self) -> MutexGuard<'_, BTreeSet<Node>> {
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Network {
    /// The same network, in which only the `connected` nodes are known to have clients. The others have clients if these send them
    /// packets. The harness sends status requests to the `polled` nodes, so its packets show nothing there.
    #[must_use]
    pub fn with_clients(mut self, connected: &[Node], polled: &[Node]) -> Self {
        let with_sources = |node: &Node| {
            let mut sources = self.client_addresses();
            sources.retain(|source| *source != HARNESS_ADDRESS || !polled.contains(node));
            (*node, sources)
        };
        let others = self.nodes.iter().filter(|node| !connected.contains(node));
        self.client_links.uncertain = others.map(with_sources).collect();
        self
    }

    /// Records that the clients use `node`, for example because they follow the leader.
    pub fn record_clients_at(&self, node: Node) {
        self.client_links.used().insert(node);
    }

    /// Starts counting the packets of the clients, unless that is done already.
    pub(crate) fn count_client_packets(&self) -> Result<(), FirewallError> {
        let firewall = Firewall::find()?;
        if !self.client_links.is_counting.swap(true, Ordering::SeqCst) {
            for (node, sources) in &self.client_links.uncertain {
                firewall.add_meter(self.namespace(*node), CLIENT_METER, sources)?;
            }
        }
        Ok(())
    }

    /// The nodes that no client has used. Packets are counted only in a schedule that affects the links of clients.
    ///
    /// # Errors
    /// If iptables fails.
    pub fn nodes_without_clients(&self) -> Result<Vec<Node>, FirewallError> {
        let mut unused = Vec::new();
        for (node, sources) in &self.client_links.uncertain {
            if self.client_links.used().contains(node) {
                continue;
            }
            let is_counted = !sources.is_empty() && self.client_links.is_counting.load(Ordering::SeqCst);
            if !is_counted
                || Firewall::find()?
                    .metered(self.namespace(*node), CLIENT_METER)?
                    .is_empty()
            {
                unused.push(*node);
            }
        }
        Ok(unused)
    }
}
