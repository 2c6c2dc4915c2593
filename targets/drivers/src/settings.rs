//! The `[client]` table of a system file, as a driver receives it.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Map, Value};
use splitbrain_consensus::NodeId;

use crate::template::{TemplateError, Variables};

/// An invalid value in a system file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct SettingError {
    /// The keys and list indexes that lead to the value.
    pub path: Vec<String>,
    /// The line within a multi-line value, from 1.
    pub line: usize,
    /// The cause and the fix.
    pub message: String,
}

impl SettingError {
    /// An error in the value at `path`.
    pub fn at(path: &[&str], message: impl Into<String>) -> Self {
        Self {
            path: path.iter().map(|key| (*key).to_owned()).collect(),
            line: 1,
            message: message.into(),
        }
    }

    /// An error in the template at `path`.
    #[must_use]
    pub fn in_template(path: &[&str], error: TemplateError) -> Self {
        Self {
            line: error.line,
            ..Self::at(path, error.message)
        }
    }
}

/// A node of a cluster that a system file describes.
#[derive(Clone, Debug)]
pub struct Host {
    /// The node.
    pub id: NodeId,
    /// Its address.
    pub ip: IpAddr,
    /// Whether it has clients. Nodes of additional groups have none.
    pub has_clients: bool,
    /// The variables of its templates.
    pub variables: Variables,
    /// The environment of commands that are run for it.
    pub env: Vec<(String, String)>,
}

/// The variable that lists the host name and the aliases of a node in a container.
pub const ALIASES: &str = "hostnames";

/// The variable that holds a node's [`External`]. No template can name it.
const EXTERNAL: &str = "external node";

/// The variable that marks a spare node. No template can name it.
const SPARE: &str = "spare node";

/// A node of a cluster that Splitbrain did not start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct External {
    /// Its host name or IP address, as the file lists it.
    pub(crate) host: String,
    pub(crate) port: u16,
    key_prefix: String,
}

impl Host {
    /// Marks a node that Splitbrain did not start. The name of everything that a driver creates there begins with
    /// `key_prefix`.
    pub fn set_external(&mut self, host: &str, port: u16, key_prefix: &str) {
        self.variables
            .set(EXTERNAL, &[host, &port.to_string(), key_prefix].into());
        self.variables.set(ALIASES, &[host].into());
    }

    /// Marks a node that is not in the initial cluster, and that a membership change can add.
    pub fn set_spare(&mut self) {
        self.variables.set(SPARE, &["yes"].into());
    }

    /// Whether it is a [spare node](Self::set_spare).
    #[must_use]
    pub fn is_spare(&self) -> bool {
        !self.variables.list(SPARE).is_empty()
    }

    pub(crate) fn external(&self) -> Option<External> {
        let [host, port, key_prefix] = self.variables.list(EXTERNAL).try_into().ok()?;
        Some(External {
            host,
            port: port.parse().ok()?,
            key_prefix,
        })
    }

    /// Its client address. In the sandbox, all nodes listen on `common_port`.
    pub(crate) fn addr(&self, common_port: u16) -> SocketAddr {
        SocketAddr::new(
            self.ip,
            self.external().map_or(common_port, |external| external.port),
        )
    }

    /// Whether the node has [other names](ALIASES).
    #[must_use]
    pub fn has_aliases(&self) -> bool {
        !self.variables.list(ALIASES).is_empty()
    }

    fn has_alias(&self, name: &str) -> bool {
        let aliases = self.variables.list(ALIASES);
        aliases.iter().any(|alias| alias.eq_ignore_ascii_case(name))
    }

    fn is_listed_as(&self, name: &str) -> bool {
        self.has_alias(name) || name.parse() == Ok(self.ip)
    }
}

/// All nodes of a cluster, in order. There is at least one.
#[derive(Clone, Debug)]
pub struct Hosts(pub Vec<Host>);

impl Hosts {
    /// The node with this id.
    ///
    /// # Panics
    /// If it is not in the cluster.
    #[must_use]
    pub fn get(&self, id: NodeId) -> &Host {
        &self.0[usize::from(id.0) - 1]
    }

    /// The nodes that have clients.
    pub fn with_clients(&self) -> impl Iterator<Item = &Host> {
        self.0.iter().filter(|host| host.has_clients)
    }

    /// The same without spare nodes.
    pub fn initial_members(&self) -> impl Iterator<Item = &Host> {
        self.with_clients().filter(|host| !host.is_spare())
    }

    /// The node with this name or IP address. Drivers connect to nothing else, whatever a server redirects them to.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&Host> {
        let is_named = |host: &&Host| host.id.to_string() == name || name.parse() == Ok(host.ip);
        self.0
            .iter()
            .find(is_named)
            .or_else(|| self.0.iter().find(|host| host.has_alias(name)))
    }

    /// The node that a server means by this name. The hosts of an existing cluster may be named `n1`, `n2` and so on in
    /// another order than their IDs, so an ID counts only for a node that the file lists by its address.
    fn advertised(&self, name: &str) -> Option<&Host> {
        if !self.is_external() {
            return self.named(name);
        }
        let is_listed = |host: &&Host| host.is_listed_as(name);
        let by_id = || {
            self.named(name)
                .filter(|host| host.has_alias(&host.ip.to_string()))
        };
        self.0.iter().find(is_listed).or_else(by_id)
    }

    /// Whether they are an existing cluster, which also holds other data.
    pub(crate) fn is_external(&self) -> bool {
        self.0.first().and_then(Host::external).is_some()
    }

    /// What the names of the run's keys and tables begin with. It is empty in the sandbox.
    pub(crate) fn key_prefix(&self) -> String {
        self.0
            .first()
            .and_then(Host::external)
            .map(|external| external.key_prefix)
            .unwrap_or_default()
    }

    /// The node and the address that a server refers to as `HOST:PORT`. Outside the sandbox, the file must list both.
    pub(crate) fn resolve(&self, address: &str) -> io::Result<(NodeId, SocketAddr)> {
        let resolved = address.rsplit_once(':').and_then(|(name, port)| {
            let addr = SocketAddr::new(
                self.advertised(name.trim_matches(['[', ']']))?.ip,
                port.parse().ok()?,
            );
            let host = self.0.iter().find(|host| host.addr(addr.port()) == addr)?;
            Some((host.id, addr))
        });
        resolved.ok_or_else(|| {
            io::Error::other(format!(
                "the server refers to {address}, which is not a node of the cluster; make it advertise its own name or IP address"
            ))
        })
    }
}

/// What a driver is configured with.
#[derive(Clone, Debug)]
pub struct Settings<'a> {
    /// The `[client]` table.
    pub table: Table<'a>,
    /// The nodes.
    pub hosts: &'a Hosts,
    /// Whether the file says that the system has a leader.
    pub has_leader: bool,
    /// The names of the file's read modes.
    pub read_modes: &'a [String],
    /// The directory of the system file.
    pub dir: &'a Path,
    /// The directory for logs.
    pub logs: &'a Path,
}

/// A table of a system file. Its strings are templates.
#[derive(Clone, Debug)]
pub struct Table<'a> {
    path: Vec<String>,
    fields: &'a Map<String, Value>,
    variables: &'a Variables,
    /// Keys that are handled for the driver.
    common: &'static [&'static str],
}

impl<'a> Table<'a> {
    /// The `[client]` table.
    #[must_use]
    pub fn client(fields: &'a Map<String, Value>, variables: &'a Variables) -> Self {
        Self {
            path: vec!["client".to_owned()],
            fields,
            variables,
            common: &["driver", "port", "host", "connect-to", "status"],
        }
    }

    /// The same table, with the variables of another node.
    #[must_use]
    pub fn at(&self, host: &'a Host) -> Self {
        Self {
            variables: &host.variables,
            ..self.clone()
        }
    }

    /// An error in the value of `key`.
    pub fn error(&self, key: &str, message: impl Into<String>) -> SettingError {
        SettingError {
            path: self.path.iter().cloned().chain([key.to_owned()]).collect(),
            line: 1,
            message: message.into(),
        }
    }

    pub(crate) fn template_error(&self, key: &str, error: TemplateError) -> SettingError {
        SettingError {
            line: error.line,
            ..self.error(key, error.message)
        }
    }

    /// Rejects all other keys.
    ///
    /// # Errors
    /// If there is one.
    pub fn only(&self, keys: &[&str]) -> Result<(), SettingError> {
        let known = [self.common, keys].concat();
        match self.fields.keys().find(|key| !known.contains(&key.as_str())) {
            None => Ok(()),
            Some(key) => {
                let message = format!("unknown field `{key}`, expected one of `{}`", known.join("`, `"));
                Err(self.error(key, message))
            }
        }
    }

    /// The value of `key` as it is written.
    #[must_use]
    pub fn raw(&self, key: &str) -> Option<&'a Value> {
        self.fields.get(key)
    }

    /// A string, number or boolean as it is written.
    ///
    /// # Errors
    /// If the value is a list or a table.
    pub fn template(&self, key: &str) -> Result<Option<String>, SettingError> {
        match self.raw(key) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.clone())),
            Some(Value::Array(_) | Value::Object(_)) => {
                Err(self.error(key, format!("`{key}` must be a string; put it in quotes")))
            }
            Some(other) => Ok(Some(other.to_string())),
        }
    }

    /// A rendered string.
    ///
    /// # Errors
    /// If the value is no valid template.
    pub fn text(&self, key: &str) -> Result<Option<String>, SettingError> {
        let rendered = self
            .template(key)?
            .map(|template| self.variables.render(&template));
        rendered
            .transpose()
            .map_err(|error| self.template_error(key, error))
    }

    /// A rendered string, or the default.
    ///
    /// # Errors
    /// As [`text`](Self::text).
    pub fn text_or(&self, key: &str, default: &str) -> Result<String, SettingError> {
        Ok(self.text(key)?.unwrap_or_else(|| default.to_owned()))
    }

    /// A port or another small number.
    ///
    /// # Errors
    /// If the value is something else.
    pub fn number(&self, key: &str) -> Result<Option<u16>, SettingError> {
        let parse = |text: String| {
            let message = format!("`{key}` is `{text}`; give an integer from 0 to 65535");
            text.parse().map_err(|_| self.error(key, message))
        };
        self.text(key)?.map(parse).transpose()
    }

    /// A boolean, which may be a template.
    pub(crate) fn flag(&self, key: &str) -> Result<Option<bool>, SettingError> {
        let parse = |text: String| {
            let message = format!("`{key}` is `{text}`; give true or false");
            text.to_lowercase().parse().map_err(|_| self.error(key, message))
        };
        self.text(key)?.map(parse).transpose()
    }

    /// The keys `user` and `password`, unless there is no user.
    pub(crate) fn login(&self) -> Result<Option<(String, String)>, SettingError> {
        let password = self.text_or("password", "")?;
        match self.text("user")?.filter(|user| !user.is_empty()) {
            None if !password.is_empty() => Err(self.error("password", "`password` needs `user`; add it")),
            user => Ok(user.map(|user| (user, password))),
        }
    }

    /// A nested table.
    ///
    /// # Errors
    /// If the value is something else.
    pub fn table(&self, key: &str) -> Result<Option<Self>, SettingError> {
        match self.raw(key) {
            None => Ok(None),
            Some(Value::Object(fields)) => Ok(Some(Self {
                path: self.error(key, "").path,
                fields,
                variables: self.variables,
                common: &[],
            })),
            Some(_) => Err(self.error(
                key,
                format!("`{key}` must be a table; write {key} = {{ NAME = VALUE }}"),
            )),
        }
    }

    /// The keys.
    pub fn keys(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.fields.keys().map(String::as_str)
    }

    /// A nested table of values that are passed to the server. Those that render as an integer or a boolean become one, and
    /// empty ones are left out.
    pub(crate) fn values(&self, key: &str) -> Result<Map<String, Value>, SettingError> {
        let mut values = Map::new();
        let Some(table) = self.table(key)? else {
            return Ok(values);
        };
        for name in table.keys() {
            let text = table.text(name)?.filter(|text| !text.is_empty());
            values.extend(text.map(|text| (name.to_owned(), scalar(text))));
        }
        Ok(values)
    }

    /// The node that `key` names for the clients of `own`. Without the key, it is `own`.
    pub(crate) fn host<'h>(
        &self,
        key: &str,
        hosts: &'h Hosts,
        own: &'h Host,
    ) -> Result<&'h Host, SettingError> {
        let Some(name) = self.text(key)? else {
            return Ok(own);
        };
        let Some(named) = hosts.named(&name) else {
            let message = format!(
                "`{name}` is not a node of the cluster; give the ID of one, such as n1, or its host name or IP address without a port"
            );
            return Err(self.error(key, message));
        };
        if !hosts.is_external() {
            return Ok(named);
        }
        // If the file lists several ports of that host, the clients keep the port of their own node.
        let listed = hosts.0.iter().filter(|host| host.is_listed_as(&name));
        match listed.min_by_key(|host| host.addr(0).port() != own.addr(0).port()) {
            Some(listed) if !named.is_listed_as(&name) => {
                let message = format!(
                    "`{name}` is both the ID of the node at {} and the host name of the node at {}; give an IP address",
                    named.addr(0),
                    listed.addr(0)
                );
                Err(self.error(key, message))
            }
            listed => Ok(listed.unwrap_or(named)),
        }
    }

    /// The command that `key` gives, for one node.
    pub(crate) fn command(&self, key: &str, host: &Host, dir: &Path) -> Result<Program, SettingError> {
        let invalid = || {
            self.error(
                key,
                format!("`{key}` must list a program and its arguments, such as [\"python3\", \"{{{{ dir }}}}/client.py\"]"),
            )
        };
        let mut words = Vec::new();
        for word in self.raw(key).and_then(Value::as_array).ok_or_else(invalid)? {
            let arguments = host.variables.arguments(word.as_str().ok_or_else(invalid)?);
            words.extend(arguments.map_err(|error| self.template_error(key, error))?);
        }
        if words.is_empty() {
            return Err(invalid());
        }
        Ok(Program {
            words,
            env: host.env.clone(),
            dir: dir.to_owned(),
        })
    }
}

/// The integer or boolean that a text spells, or else the text.
pub(crate) fn scalar(text: String) -> Value {
    match (text.parse::<i64>(), text.parse::<bool>()) {
        (Ok(integer), _) => integer.into(),
        (_, Ok(flag)) => flag.into(),
        _ => text.into(),
    }
}

/// A command that runs on the clients' side, in the directory of the system file.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    pub(crate) words: Vec<String>,
    pub(crate) env: Vec<(String, String)>,
    pub(crate) dir: PathBuf,
}

impl Program {
    pub(crate) fn command(&self) -> tokio::process::Command {
        let name = &self.words[0];
        let mut command = Command::new(match name.contains('/') {
            true => self.dir.join(name),
            false => name.into(),
        });
        command
            .args(&self.words[1..])
            .envs(self.env.iter().cloned())
            .current_dir(&self.dir)
            // Ctrl-C is for the run, which then waits for the last responses.
            .process_group(0);
        let mut command = tokio::process::Command::from(command);
        command.kill_on_drop(true);
        command
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_refers_to_an_existing_node_by_its_listed_name() {
        let host = |(number, name): (u8, &str)| {
            let mut host = Host {
                id: NodeId(number.into()),
                ip: [127, 0, 0, number].into(),
                has_clients: true,
                variables: Variables::default(),
                env: Vec::new(),
            };
            host.set_external(name, 80, "run_");
            host
        };
        let hosts = Hosts([(1, "n2"), (2, "Db"), (3, "127.0.0.3")].map(host).into());
        for (address, node) in [
            ("n2:80", Some(1)),
            ("db:80", Some(2)),
            ("127.0.0.2:80", Some(2)),
            ("n3:80", Some(3)),
            ("n1:80", None),
        ] {
            assert_eq!(hosts.resolve(address).ok().map(|(id, _)| id.0), node, "{address}");
        }
    }

    #[test]
    fn a_key_names_one_node_of_an_existing_cluster() {
        let host = |(id, name, ip, port): (u16, &str, u8, u16)| {
            let mut host = Host {
                id: NodeId(id),
                ip: [127, 0, 0, ip].into(),
                has_clients: true,
                variables: Variables::default(),
                env: Vec::new(),
            };
            host.set_external(name, port, "run_");
            host
        };
        let hosts = Hosts(
            [(1, "db", 1, 81), (2, "db", 1, 82), (3, "n2", 2, 83)]
                .map(host)
                .into(),
        );
        let own = &hosts.0[1];
        for (name, node) in [
            ("n1", Some(1)),
            ("db", Some(2)),
            ("127.0.0.2", Some(3)),
            ("n2", None),
        ] {
            let fields = serde_json::json!({"host": name});
            let table = Table::client(fields.as_object().unwrap(), &own.variables);
            let found = table.host("host", &hosts, own);
            assert_eq!(found.ok().map(|host| host.id.0), node, "{name}");
        }
    }
}
