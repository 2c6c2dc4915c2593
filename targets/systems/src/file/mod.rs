//! Systems that a file describes: anybody's own, in whatever language, tested without a line of this project's code.
//!
//! Each node is a process that the file's command starts. It speaks the client protocol of the bundled systems, which is
//! Maelstrom's with a few fields more ([`splitbrain_service::wire`]), itself or by an adapter in front of it.

mod after_start;
mod system;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

pub use system::register;

use crate::input_file::{self, CONFIG_MIB_MAX};
use crate::system::NodeSpec;

/// What a file says of a system.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct SystemFile {
    /// Its name in reports: small letters, digits and hyphens.
    pub name: String,
    /// What it is, in one line.
    #[serde(default)]
    pub summary: String,
    /// The command that runs one node in the foreground, word by word, with [placeholders](PLACEHOLDERS).
    pub command: Vec<String>,
    /// A command that is run once, when all nodes listen, with [placeholders](Self::after_start_command) of its own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after_start: Vec<String>,
    /// A command that prints the system's version. Its only placeholder is `{dir}`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub version_command: Vec<String>,
    /// What a node speaks.
    #[serde(default, skip_serializing_if = "Protocol::is_default")]
    pub protocol: Protocol,
    /// Whether one of its nodes leads, and says so in its status. Programs of Maelstrom's never say it.
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    pub leader: bool,
    /// Whether another node takes over when the leader fails. If it is absent, a run reports failovers but requires none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover: Option<bool>,
    /// How long a failover takes, such as `10s`. If it is absent, each run measures it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover_time: Option<String>,
    /// How long the cluster may take to start, such as `90s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_timeout: Option<String>,
    /// The folder that `{dir}` stands for, and from which the program is looked for: that of the file, unless said otherwise.
    #[serde(default, alias = "dir", skip_serializing_if = "is_empty")]
    pub folder: PathBuf,
    /// The file itself, absolute.
    #[serde(default, skip_serializing_if = "is_empty")]
    pub file: PathBuf,
    /// Settings that `--option` changes, with their defaults. Each is a placeholder too.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
    /// Whether its clocks can be bent by libfaketime.
    #[serde(default)]
    pub libfaketime: bool,
    /// How it counts the versions that it reports: `all-keys`, `per-key` or `none`, the checker's names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub versions: Option<String>,
    /// The workloads that it serves, by this program's names or Maelstrom's: registers, unless said otherwise.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub workloads: Vec<String>,
    /// The driver of its clients, if they do not use the JSON client protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<FileClient>,
    /// The ways in which it serves reads.
    #[serde(rename = "read-mode", default)]
    pub read_modes: Vec<FileReadMode>,
}

/// The `[client]` table of a system file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a [client] table with `driver = \"NAME\"`")]
pub struct FileClient {
    /// The name of a driver.
    pub driver: String,
}

fn is_empty(path: &Path) -> bool {
    path.as_os_str().is_empty()
}

fn yes() -> bool {
    true
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands over a reference")]
fn is_yes(value: &bool) -> bool {
    *value
}

/// What the nodes of such a system speak.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Protocol {
    /// The client protocol, over TCP.
    #[default]
    Lines,
    /// Maelstrom's, over standard input and output.
    Maelstrom,
}

impl Protocol {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// A way in which such a system serves reads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct FileReadMode {
    /// Its name, which each read repeats as `read_mode`.
    pub name: String,
    /// The consistency model that it claims, by the checker's name of it. Without one it is held to what Maelstrom asks of the
    /// workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    /// How a read is served.
    #[serde(default)]
    pub how: String,
}

/// The names that no file may take: those of the first systems. A file may share its name with a later one, because the file may be older.
const TAKEN: [&str; 4] = ["raft", "zab", "etcd", "zookeeper"];

/// What stands for what in a command: the node's name (`n1`); where it is to listen for clients, and for other nodes, as
/// `10.77.0.1:7000`; all nodes, as `n1=10.77.0.1:7001,n2=10.77.0.2:7001`; the folder for what must survive a restart; the run's
/// seed; and the directory of the file, by two names.
pub const PLACEHOLDERS: [&str; 8] = ["node", "client", "peer", "peers", "data", "seed", DIR, "folder"];
/// The placeholder for the file's directory. It is newer than options, so an option of this name takes precedence.
pub(crate) const DIR: &str = "dir";

/// The limit on the number of read modes. A history identifies a read mode by one byte.
const READ_MODES_MAX: usize = 255;
/// The length limit of a name, which becomes part of file names.
const NAME_MAX: usize = 200;

/// Why a file describes no system.
#[derive(Debug, thiserror::Error)]
pub enum SystemFileError {
    /// It cannot be read.
    #[error("{0}")]
    Read(#[from] io::Error),
    /// It is not written as it should be.
    #[error("{0}")]
    Parse(#[from] toml::de::Error),
    /// It contradicts itself.
    #[error("{0}")]
    Wrong(String),
}

impl SystemFile {
    /// Reads a file.
    ///
    /// # Errors
    /// If it cannot be read, or describes no system.
    pub fn read(path: &Path) -> Result<Self, SystemFileError> {
        let path = fs::canonicalize(path)?;
        let mut own: Self = toml::from_str(&input_file::read(&path, CONFIG_MIB_MAX)?)?;
        let folder = path.parent().unwrap_or(Path::new("/"));
        own.folder = folder.join(&own.folder);
        own.file = path;
        if own.protocol == Protocol::Maelstrom {
            own.complete_maelstrom().map_err(SystemFileError::Wrong)?;
        }
        own.check().map_err(SystemFileError::Wrong)?;
        Ok(own)
    }

    /// Adds what Maelstrom leaves no choice about: one way to read, and no versions.
    fn complete_maelstrom(&mut self) -> Result<(), String> {
        if self
            .versions
            .as_deref()
            .is_some_and(|versions| versions != "none")
        {
            return Err("responses of Maelstrom programs have no versions; remove `versions`".to_owned());
        }
        if self.client.is_some() {
            return Err("a Maelstrom program needs no driver; remove [client]".to_owned());
        }
        self.versions = Some("none".to_owned());
        if self.read_modes.is_empty() {
            self.read_modes.push(FileReadMode {
                name: "read".to_owned(),
                claim: None,
                how: "as the program responds".to_owned(),
            });
        }
        match self.read_modes.len() {
            1 => Ok(()),
            _ => Err("a Maelstrom program has one read mode; keep only one [[read-mode]]".to_owned()),
        }
    }

    fn check(&self) -> Result<(), String> {
        let is_plain = |name: &str| {
            let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
            !name.is_empty() && name.chars().all(is_plain)
        };
        let named = [&self.name].into_iter().chain(self.options.keys());
        for name in named.chain(self.read_modes.iter().map(|mode| &mode.name)) {
            if name.len() > NAME_MAX {
                return Err(format!(
                    "the name `{name:.20}…` is longer than {NAME_MAX} characters; shorten it"
                ));
            }
            if !is_plain(name) {
                return Err(format!(
                    "`{name}` is not a valid name; use lowercase letters, digits and hyphens"
                ));
            }
        }
        if TAKEN.contains(&self.name.as_str()) {
            return Err(format!(
                "the name {} is taken by a built-in system; choose another",
                self.name
            ));
        }
        if let Some(name) = self
            .options
            .keys()
            .find(|name| *name != DIR && PLACEHOLDERS.contains(&name.as_str()))
        {
            return Err(format!(
                "an option cannot be called {name}, which is a placeholder; rename it"
            ));
        }
        if self.command.is_empty() {
            return Err("`command` is empty; list the program that runs a node and its arguments".to_owned());
        }
        if self.read_modes.is_empty() {
            return Err("it has no [[read-mode]]; add one with a `name`".to_owned());
        }
        if self.read_modes.len() > READ_MODES_MAX {
            return Err(format!(
                "it has {} read modes, and the limit is {READ_MODES_MAX}; remove some",
                self.read_modes.len()
            ));
        }
        for word in &self.version_command {
            fill(word, |name| self.dir(name))
                .map_err(|problem| format!("`version-command`: {problem}; only {{dir}} is available"))?;
        }
        let known = |name: &str| PLACEHOLDERS.contains(&name) || self.options.contains_key(name);
        for word in &self.command {
            fill(word, |name| known(name).then(String::new)).map_err(|problem| {
                let options = self.options.keys().map(String::as_str);
                let known: Vec<&str> = PLACEHOLDERS.into_iter().chain(options).collect();
                format!("{problem}; available: {}", known.join(", "))
            })?;
        }
        self.check_after_start()
    }

    /// The text of a file that says the same, wherever it is.
    ///
    /// # Panics
    /// Never: all fields can be written as TOML.
    #[must_use]
    pub fn to_toml(&self) -> String {
        toml::to_string(self).expect("strings and tables of strings")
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
    fn dir(&self, placeholder: &str) -> Option<String> {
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
        for command in [&self.command, &self.after_start, &self.version_command] {
            for (index, word) in command.iter().enumerate() {
                let word = fill(word, value).unwrap_or_default();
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

    /// Where a program is. A path is meant from where the file is, a name is looked for in the `PATH`.
    pub(crate) fn program(&self, name: &str) -> PathBuf {
        match name.contains('/') {
            true => self.folder.join(name),
            false => PathBuf::from(name),
        }
    }

    fn command(&self, spec: &NodeSpec<'_>) -> Vec<String> {
        let at = spec.addrs();
        let peers: Vec<String> = (spec.nodes.iter())
            .map(|node| format!("{}={}", node.id, node.peer))
            .collect();
        let value = |name: &str| {
            Some(match name {
                "node" => at.id.to_string(),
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
}

/// Puts values in the place of `{name}`. Other braces stay as they are.
pub(crate) fn fill(text: &str, value: impl Fn(&str) -> Option<String>) -> Result<String, String> {
    let mut filled = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('{') {
        filled += before;
        let end = after.find(|c: char| !(c.is_ascii_alphanumeric() || c == '-'));
        match end.map(|end| after.split_at(end)) {
            Some((name, tail)) if tail.starts_with('}') && !name.is_empty() => {
                filled += &value(name).ok_or_else(|| format!("unknown placeholder {{{name}}}"))?;
                rest = &tail[1..];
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

    use splitbrain_consensus::NodeId;

    use super::*;
    use crate::system::NodeAddrs;

    const FILE: &str = r#"
        name = "my-kv"
        command = ["./serve", "--me={node}", "{client}", "{peers}", "{data}/log", "{\"sync\": {sync}}"]
        options.sync = "true"

        [[read-mode]]
        name = "any"
        claim = "linearizable"
    "#;

    fn read(text: &str) -> Result<SystemFile, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("system.toml");
        fs::write(&path, text).unwrap();
        SystemFile::read(&path).map_err(|error| error.to_string())
    }

    #[test]
    fn a_file_says_how_to_start_a_node() {
        let own = read(FILE).unwrap();
        let folder = own.folder.clone();
        let kept = read(&own.to_toml()).unwrap();
        assert_eq!(
            (&kept.folder, &kept.command),
            (&own.folder, &own.command),
            "wherever it is kept"
        );
        let ip = |last| IpAddr::from([10, 77, 0, last]);
        let nodes = [NodeAddrs::at(NodeId(1), ip(1)), NodeAddrs::at(NodeId(2), ip(2))];
        let command = register(&own, crate::Properties::DEFAULT.driver).node_command(&NodeSpec {
            binary: Path::new("splitbrain"),
            id: NodeId(2),
            nodes: &nodes,
            members: &[NodeId(1), NodeId(2)],
            observers: &[],
            data: Path::new("/data"),
            seed: 7,
            mutant: None,
            options: &[("sync".to_owned(), "false".to_owned())],
            log: "info",
            clock_control: None,
            services: None,
            program: None,
        });
        assert_eq!(command.get_program(), folder.join("./serve"));
        let args: Vec<_> = command.get_args().map(|arg| arg.to_str().unwrap()).collect();
        assert_eq!(
            args,
            [
                "--me=n2",
                "10.77.0.2:7000",
                "n1=10.77.0.1:7001,n2=10.77.0.2:7001",
                "/data/log",
                "{\"sync\": false}",
            ]
        );
    }

    #[test]
    fn a_program_of_maelstroms_needs_a_name_a_command_and_its_protocol() {
        let file = "name = \"echo\"\ncommand = [\"./echo\", \"-v\"]\nprotocol = \"maelstrom\"\n";
        let own = read(file).unwrap();
        assert_eq!((own.read_modes.len(), own.versions.as_deref()), (1, Some("none")));
        assert_eq!(read(&own.to_toml()).unwrap().read_modes, own.read_modes);
        let program = own.folder.join("./echo");
        let nodes = [NodeAddrs::at(NodeId(1), IpAddr::from([10, 77, 0, 1]))];
        let command = register(&own, crate::Properties::DEFAULT.driver).node_command(&NodeSpec {
            binary: Path::new("splitbrain"),
            id: NodeId(1),
            nodes: &nodes,
            members: &[NodeId(1)],
            observers: &[],
            data: Path::new("/data"),
            seed: 7,
            mutant: None,
            options: &[],
            log: "info",
            clock_control: None,
            services: None,
            program: None,
        });
        let args: Vec<_> = command.get_args().map(|arg| arg.to_str().unwrap()).collect();
        let expected = [
            "maelstrom",
            "--id=1",
            "--client-addr=10.77.0.1:7000",
            "--peer=1=10.77.0.1:7001",
            "--",
            program.to_str().unwrap(),
            "-v",
        ];
        assert_eq!(args, expected);
        let error = read(&format!("versions = \"per-key\"\n{file}")).unwrap_err();
        assert!(error.contains("have no versions"), "{error}");
    }

    #[test]
    fn a_file_that_cannot_be_meant_so_is_refused() {
        for (from, to, expected) in [
            ("my-kv", "My KV", "`My KV` is not a valid name"),
            ("my-kv", "raft", "the name raft is taken"),
            ("{data}", "{date}", "unknown placeholder {date}"),
            ("options.sync", "options.seed", "an option cannot be called seed"),
            ("options.sync", "option.sync", "unknown field `option`"),
            ("[[read-mode]]", "[read-mode]", "invalid type"),
        ] {
            let error = read(&FILE.replace(from, to)).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_file_keeps_its_name_when_a_system_of_that_name_comes() {
        assert!(read(&FILE.replace("my-kv", "nats")).is_ok());
    }

    #[test]
    fn dir_is_the_directory_unless_an_option_has_that_name() {
        let file = format!("dir = \"/srv\"\nversion-command = [\"cat\", \"{{dir}}/VERSION\"]\n{FILE}");
        let own = read(&file.replace("{data}", "{dir}")).unwrap();
        assert_eq!(
            [own.value("dir", &[]), own.value("folder", &[])].map(Option::unwrap),
            ["/srv"; 2]
        );
        let version = register(&own, crate::Properties::DEFAULT.driver)
            .properties()
            .program
            .version_command(None)
            .unwrap();
        assert_eq!(version.get_args().collect::<Vec<_>>(), ["/srv/VERSION"]);
        let own = read(&file.replace("sync", "dir")).unwrap();
        assert_eq!(own.value("dir", &[]).unwrap(), "true");
    }

    #[test]
    fn too_many_read_modes_and_overlong_names_are_refused() {
        let modes: String = (0..READ_MODES_MAX)
            .map(|number| format!("[[read-mode]]\nname = \"m{number}\"\n"))
            .collect();
        assert!(
            read(&format!("{FILE}{modes}"))
                .unwrap_err()
                .contains("it has 256 read modes")
        );
        let error = read(&FILE.replace("my-kv", &"x".repeat(5000))).unwrap_err();
        assert!(error.contains("longer than 200") && error.len() < 100, "{error}");
    }
}
