//! The names by which a schedule refers to containers: those of their services, their host names and their aliases.

use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::Selector;
use splitbrain_systems::{Site, System};

use super::catalog;

/// The names of each node. A node's own name, such as `n1`, always takes precedence, because recorded schedules use it.
#[derive(Debug, Default)]
pub(super) struct NodeNames {
    by_node: Vec<Vec<String>>,
    /// How many of the nodes are subject to faults.
    with_faults: usize,
}

impl NodeNames {
    /// The names in a cluster with so many nodes that are subject to faults. Errors in its file are reported elsewhere.
    pub(super) fn of(system: &dyn System, with_faults: u16, options: &[String]) -> Self {
        let plan = || {
            let file = system.spec().filter(|file| file.has_containers())?;
            let options = Vec::from_iter(super::resolve::system_options(system, options).ok()?);
            let prefix = crate::fetch::packages::prefix(file);
            let site = Site::sample(with_faults - file.group_nodes(true), &options, prefix.as_deref());
            file.plan(catalog::driver(file).ok()?, &site, 0, 0).ok()
        };
        let nodes = plan().map(|plan| plan.nodes).unwrap_or_default();
        let names = nodes
            .iter()
            .map(|node| node.names(&nodes).into_iter().map(str::to_owned).collect());
        Self {
            by_node: names.collect(),
            with_faults: with_faults.into(),
        }
    }

    /// The nodes with this name: all replicas, for a service.
    pub(super) fn nodes(&self, name: &str, first_node: u16) -> Result<Vec<Node>, String> {
        let numbered = Node::named(name, first_node);
        let named = (1..)
            .map(Node)
            .zip(&self.by_node)
            .filter(|(_, names)| names.iter().any(|it| it == name));
        let named: Vec<Node> = named.map(|(node, _)| node).collect();
        match numbered {
            Ok(node) if named.is_empty() || node.index() < self.with_faults => Ok(vec![node]),
            Err(error) if named.is_empty() => {
                let hosts = self
                    .by_node
                    .iter()
                    .take(self.with_faults)
                    .map(|names| format!(", {}", names[0]));
                Err(format!("{error}{}", hosts.collect::<String>()))
            }
            _ if named.iter().any(|node| node.index() >= self.with_faults) => Err(format!(
                "{name} is exempt from faults; name another node, or change `exempt`"
            )),
            _ => Ok(named),
        }
    }

    /// Replaces the names in the selector of a trigger with those of their nodes.
    pub(super) fn resolve(&self, selector: &mut String, first_node: u16) -> Result<(), String> {
        let is_name = |word: &str| {
            self.by_node.iter().flatten().any(|name| name == word)
                && Selector::WORDS.iter().all(|(known, _)| *known != word)
        };
        let resolve = |word: &str| match is_name(word)
            .then(|| self.nodes(word, first_node))
            .transpose()?
            .as_deref()
        {
            None => Ok(word.to_owned()),
            Some([node]) => Ok(node.name(first_node)),
            Some(_) => Err(format!(
                "{word} has several replicas; name one in a trigger, such as {word}-1"
            )),
        };
        let words: Result<Vec<String>, String> = selector.split(' ').map(resolve).collect();
        *selector = words?.join(" ");
        Ok(())
    }
}
