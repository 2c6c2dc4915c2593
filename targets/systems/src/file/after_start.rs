//! The command that a file may name to be run once, when all nodes listen: some clusters must be told to form.

use std::process::Command;

use splitbrain_consensus::NodeId;

use crate::file::{DIR, SystemFile, fill};
use crate::system::NodeAddrs;

/// What stands for what in it, beside the options: where all nodes listen for clients, as `n1=10.77.0.1:7000,n2=10.77.0.2:7000`, and for
/// each other; the run's seed; and the folder of the file. What is of one node only has no meaning here.
const PLACEHOLDERS: [&str; 5] = ["clients", "peers", "seed", DIR, "folder"];

impl SystemFile {
    /// Whether the command can be meant so.
    pub(crate) fn check_after_start(&self) -> Result<(), String> {
        if !self.after_start.is_empty() && self.options.contains_key("clients") {
            return Err(
                "an option cannot be named clients when `after-start` is set; rename the option".to_owned(),
            );
        }
        let known = |name: &str| PLACEHOLDERS.contains(&name) || self.options.contains_key(name);
        for word in &self.after_start {
            fill(word, |name| known(name).then(String::new)).map_err(|problem| {
                let options = self.options.keys().map(String::as_str);
                let known: Vec<&str> = PLACEHOLDERS.into_iter().chain(options).collect();
                format!("`after-start`: {problem}; available: {}", known.join(", "))
            })?;
        }
        Ok(())
    }

    /// The command, if there is one, for a cluster of these nodes with these settings.
    #[must_use]
    pub fn after_start_command(
        &self,
        nodes: &[NodeAddrs],
        seed: u64,
        options: &[(String, String)],
    ) -> Option<Command> {
        let list = |address: fn(&NodeAddrs) -> (NodeId, std::net::SocketAddr)| {
            let named = nodes.iter().map(address).map(|(id, at)| format!("{id}={at}"));
            named.collect::<Vec<_>>().join(",")
        };
        let value = |name: &str| {
            Some(match name {
                "clients" => list(|node| (node.id, node.client)),
                "peers" => list(|node| (node.id, node.peer)),
                "seed" => seed.to_string(),
                other => return self.value(other, options),
            })
        };
        let words = self.after_start.iter().map(|word| fill(word, value));
        let mut words = words.map(|word| word.expect("every placeholder has been checked"));
        let mut command = Command::new(self.program(&words.next()?));
        command.args(words);
        Some(command)
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    fn own(after_start: &str) -> SystemFile {
        let file = "name = \"x\"\ncommand = [\"serve\"]\noptions.slots = \"16\"\nafter-start = ";
        toml::from_str(&format!("{file}{after_start}")).unwrap()
    }

    #[test]
    fn the_command_is_told_of_all_nodes() {
        let own = own(r#"["./join.sh", "{clients}", "--slots={slots}", "{seed}"]"#);
        own.check_after_start().unwrap();
        let nodes = [1, 2].map(|id| NodeAddrs::at(NodeId(id), IpAddr::from([10, 77, 0, id as u8])));
        let command = own
            .after_start_command(&nodes, 7, &[("slots".into(), "8".into())])
            .unwrap();
        assert_eq!(command.get_program(), own.folder.join("./join.sh"));
        let args: Vec<_> = command.get_args().collect();
        assert_eq!(args, ["n1=10.77.0.1:7000,n2=10.77.0.2:7000", "--slots=8", "7"]);
    }

    #[test]
    fn what_is_of_one_node_only_is_refused() {
        let error = own(r#"["join", "{data}"]"#).check_after_start().unwrap_err();
        assert!(error.contains("unknown placeholder {data}"), "{error}");
        assert!(own("[]").after_start_command(&[], 7, &[]).is_none());
    }
}
