//! The short form of a system file: one `command` with placeholders such as `{data}`, and an optional `after-start` command.

use std::path::PathBuf;
use std::process::Command;

use splitbrain_consensus::NodeId;
use splitbrain_drivers::settings::SettingError;

use super::SystemSpec;
use crate::system::{NodeAddrs, NodeSpec};

/// The placeholders of a command, in this order: the node's name (`n1`); its addresses for clients and for other nodes
/// (`10.77.0.1:7000`); all nodes (`n1=10.77.0.1:7001,n2=10.77.0.2:7001`); its persistent data directory; the run's seed;
/// and two names for the directory of the system file.
pub const PLACEHOLDERS: [&str; 8] = ["node", "client", "peer", "peers", "data", "seed", DIR, "folder"];
/// The placeholder for the file's directory. It is newer than options, so an option of this name takes precedence.
pub(crate) const DIR: &str = "dir";
/// The placeholders of `after-start`, which belongs to no node.
const AFTER_START: [&str; 5] = ["clients", "peers", "seed", DIR, "folder"];

impl SystemSpec {
    pub(super) fn check_placeholders(&self) -> Result<(), SettingError> {
        let is_taken = |name: &str| {
            name != DIR && PLACEHOLDERS.contains(&name) || name == "clients" && !self.after_start.is_empty()
        };
        if let Some(name) = self.options.keys().find(|name| is_taken(name)) {
            let message = format!("an option cannot be called {name}, which is a placeholder; rename it");
            return Err(SettingError::at(&["options", name], message));
        }
        for (key, command, placeholders, has_options) in [
            ("command", &self.command, &PLACEHOLDERS[..], true),
            ("after-start", &self.after_start, &AFTER_START, true),
            ("version-command", &self.version_command, &[DIR, "folder"], false),
        ] {
            let options = self.options.keys().map(String::as_str).filter(|_| has_options);
            let known: Vec<&str> = placeholders.iter().copied().chain(options).collect();
            for word in command {
                fill(word, |name| known.contains(&name).then(String::new)).map_err(|problem| {
                    SettingError::at(
                        &[key],
                        format!("`{key}`: {problem}; available: {}", known.join(", ")),
                    )
                })?;
            }
        }
        Ok(())
    }

    /// The value of an option: the one that was chosen, or its default.
    fn option(&self, option: &str, chosen: &[(String, String)]) -> Option<String> {
        let chosen = chosen.iter().find(|(name, _)| name == option);
        chosen
            .map(|(_, value)| value)
            .or(self.options.get(option))
            .cloned()
    }

    /// The system's directory, if the placeholder stands for it.
    pub(super) fn dir(&self, placeholder: &str) -> Option<String> {
        matches!(placeholder, DIR | "folder").then(|| self.folder.display().to_string())
    }

    /// The value of a placeholder that is an option or the directory.
    pub(crate) fn value(&self, placeholder: &str, chosen: &[(String, String)]) -> Option<String> {
        self.option(placeholder, chosen).or_else(|| self.dir(placeholder))
    }

    /// The paths that the commands name relative to the system's directory: programs, and what follows `{dir}/`.
    #[must_use]
    pub fn named_paths(&self, chosen: &[(String, String)]) -> Vec<PathBuf> {
        // NUL cannot occur in an argument, so it can mark where the directory is.
        let value = |name: &str| {
            let marker = self.dir(name).map(|_| "\0".to_owned());
            Some(
                self.option(name, chosen)
                    .or(marker)
                    .unwrap_or_else(|| "{}".to_owned()),
            )
        };
        let mut paths = Vec::new();
        for (_, command) in self.commands() {
            for (index, word) in command.iter().enumerate() {
                let word = word.replace("{{ dir }}", "\0").replace("{{dir}}", "\0");
                let word = fill(&word, value).unwrap_or_default();
                if index == 0 && word.contains('/') && !word.starts_with(['/', '\0']) {
                    paths.push(PathBuf::from(word.trim_start_matches("./")));
                }
                for rest in word.split("\0/").skip(1) {
                    // The path may be the rest of the word, or part of a shell command.
                    let first = rest.split([' ', '\n', '"', '\'', ';']).next().unwrap_or(rest);
                    paths.extend([rest, first].map(|path| PathBuf::from(path.trim_start_matches('/'))));
                }
            }
        }
        paths
    }

    pub(super) fn command(&self, spec: &NodeSpec<'_>) -> Vec<String> {
        let at = spec.addrs();
        let peers: Vec<String> = (spec.nodes.iter())
            .map(|node| format!("{}={}", node.id, node.peer))
            .collect();
        let value = |name: &str| {
            Some(match name {
                "node" => format!("n{}", at.id.0 - 1 + self.first_node()),
                "client" => at.client.to_string(),
                "peer" => at.peer.to_string(),
                "peers" => peers.join(","),
                "data" => spec.data.display().to_string(),
                "seed" => spec.seed.to_string(),
                other => return self.value(other, spec.options),
            })
        };
        let filled = self.command.iter().map(|word| fill(word, value));
        filled
            .map(|word| word.expect("every placeholder has been checked"))
            .collect()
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

/// Replaces each `{name}` by its value. Other braces stay as they are, and so do a shell's `${NAME}` and names with `_` or `.`,
/// unless they have a value.
pub(super) fn fill(text: &str, value: impl Fn(&str) -> Option<String>) -> Result<String, String> {
    let mut filled = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('{') {
        filled += before;
        let end = after.find(|c: char| !(c.is_ascii_alphanumeric() || "-_.".contains(c)));
        let placeholder = end
            .map(|end| after.split_at(end))
            .filter(|(name, tail)| tail.starts_with('}') && !name.is_empty());
        match placeholder.map(|(name, tail)| (name, value(name), &tail[1..])) {
            Some((_, Some(value), tail)) => {
                filled += &value;
                rest = tail;
            }
            Some((name, None, _)) if !before.ends_with('$') && !name.contains(['_', '.']) => {
                return Err(format!("unknown placeholder {{{name}}}"));
            }
            _ => {
                filled.push('{');
                rest = after;
            }
        }
    }
    Ok(filled + rest)
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    fn own(after_start: &str) -> SystemSpec {
        let file = "name = \"x\"\ncommand = [\"serve\"]\noptions.slots = \"16\"\nafter-start = ";
        toml::from_str(&format!("{file}{after_start}")).unwrap()
    }

    #[test]
    fn the_command_receives_all_nodes() {
        let own = own(r#"["./join.sh", "{clients}", "--slots={slots}", "{seed}"]"#);
        own.check_placeholders().unwrap();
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
        let error = own(r#"["join", "{data}"]"#)
            .check_placeholders()
            .unwrap_err()
            .message;
        assert!(error.contains("unknown placeholder {data}"), "{error}");
        assert!(own("[]").after_start_command(&[], 7, &[]).is_none());
    }
}
