//! The names by which a schedule refers to nodes: those of groups and services, host names and aliases.

use splitbrain_nemesis::groups::NodeGroup;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::Selector;
use splitbrain_systems::Site;

use super::plan::Plan;
use crate::failure::Failure;

/// The names of each node. A node's own name, such as `n1`, always takes precedence, because recorded schedules use it.
#[derive(Debug, Default)]
pub(super) struct NodeNames {
    by_node: Vec<Vec<String>>,
    /// All groups, and those that are subject to faults.
    groups: Vec<NodeGroup>,
    pub(super) fault_groups: Vec<NodeGroup>,
    /// How many of the nodes are subject to faults.
    with_faults: usize,
}

impl NodeNames {
    /// The names in the cluster of a plan. Errors in the containers of its file are reported elsewhere.
    pub(super) fn of(plan: &Plan) -> Result<Self, Failure> {
        let with_faults = plan.cluster.nodes.len();
        let rendered = || {
            let file = Some(plan.spec()).filter(|file| file.has_containers())?;
            let (options, prefix) = (Vec::from_iter(plan.settings.clone()), file.package_directory());
            let site = Site::sample(
                with_faults as u16 - file.group_nodes(true),
                &options,
                prefix.as_deref(),
            );
            file.plan(plan.system().ok()?.plain_driver(), &site, 0, 0).ok()
        };
        let nodes = rendered().map(|rendered| rendered.nodes).unwrap_or_default();
        let names = nodes
            .iter()
            .map(|node| node.names(&nodes).into_iter().map(str::to_owned).collect());
        Ok(Self {
            by_node: names.collect(),
            groups: plan.node_groups(),
            fault_groups: plan.fault_groups()?,
            with_faults,
        })
    }

    /// The nodes with this name: all of them, for a group or a service.
    pub(super) fn nodes(&self, name: &str, first_node: u16) -> Result<Vec<Node>, String> {
        let numbered = Node::named(name, first_node);
        let named = (1..)
            .map(Node)
            .zip(&self.by_node)
            .filter(|(_, names)| names.iter().any(|it| it == name));
        let mut named: Vec<Node> = named.map(|(node, _)| node).collect();
        if let Some(group) = self.groups.iter().find(|it| it.name == name && named.is_empty()) {
            named.clone_from(&group.nodes);
        }
        match numbered {
            Ok(node) if named.is_empty() || node.index() < self.with_faults => Ok(vec![node]),
            Err(error) if named.is_empty() => {
                let hosts = self
                    .by_node
                    .iter()
                    .take(self.with_faults)
                    .map(|names| format!(", {}", names[0]));
                let groups = self.fault_groups.iter().filter(|_| self.groups.len() > 1);
                let groups = groups.map(|group| format!(", {}", group.name));
                let mut names = Vec::new();
                for name in hosts.chain(groups) {
                    names.extend((!names.contains(&name)).then_some(name));
                }
                Err(format!("{error}{}", names.concat()))
            }
            _ if named.iter().any(|node| node.index() >= self.with_faults) => Err(format!(
                "{name} is exempt from faults; name another node, or change `exempt` or `faults`"
            )),
            _ => Ok(named),
        }
    }

    /// Replaces the names of single containers in the selector of a trigger with those of their nodes.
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
            Some(_) if self.fault_groups.iter().any(|group| group.name == word) => Ok(word.to_owned()),
            Some(_) => Err(format!(
                "{word} has several replicas; name one in a trigger, such as {word}-1"
            )),
        };
        let words: Result<Vec<String>, String> = selector.split(' ').map(resolve).collect();
        *selector = words?.join(" ");
        Ok(())
    }
}
