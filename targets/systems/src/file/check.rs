//! The rules of a system file that do not depend on its driver or on the size of the cluster.

use splitbrain_drivers::settings::SettingError;

use super::{Process, ReadModeSpec, SystemSpec};

/// The names that no file may take. A file may share its name with a later system, because the file may be older.
const TAKEN: [&str; 2] = ["raft", "zab"];
/// The limit on the number of read modes. A history identifies a read mode by one byte.
pub(super) const READ_MODES_MAX: usize = 255;
/// The length limit of a name, which becomes part of file names.
const NAME_MAX: usize = 200;
/// The limit on the number of nodes in a cluster, which the network imposes.
pub(super) const NODES_MAX: u16 = 100;

type Checked = Result<(), SettingError>;

pub(super) fn require(holds: bool, path: &[&str], message: &str) -> Checked {
    holds.then_some(()).ok_or_else(|| SettingError::at(path, message))
}

fn check_name(name: &str, path: &[&str], is_allowed: fn(char) -> bool, allowed: &str) -> Checked {
    let too_long = format!("the name `{name:.20}…` is longer than {NAME_MAX} characters; shorten it");
    require(name.len() <= NAME_MAX, path, &too_long)?;
    let invalid = format!("`{name}` is not a valid name; use {allowed}");
    require(!name.is_empty() && name.chars().all(is_allowed), path, &invalid)
}

pub(super) fn check_plain_name(name: &str, path: &[&str]) -> Checked {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    check_name(name, path, is_plain, "lowercase letters, digits and hyphens")
}

pub(super) fn check_group_name(name: &str) -> Checked {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    check_name(name, &[], is_allowed, "letters, digits, `_` and `-`")
}

impl SystemSpec {
    /// Completes and checks a description that was just read.
    pub(super) fn validate_managed(&mut self) -> Checked {
        self.normalize().and_then(|()| self.check())
    }

    /// Fills in what the file leaves no choice about.
    fn normalize(&mut self) -> Checked {
        self.leader &= !self.is_driverless();
        self.add_implied_processes();
        let Some(maelstrom) = self.as_maelstrom() else {
            let message =
                "this table is for Maelstrom programs; remove it, or set `protocol = \"maelstrom\"`";
            return require(self.maelstrom.is_none(), &["maelstrom"], message);
        };
        let message = "node names begin at n0 or n1; set it to 0 or 1";
        require(maelstrom.first_node <= 1, &["maelstrom", "first-node"], message)?;
        let message = "a transaction needs a micro-operation; set it to at least 1";
        require(
            maelstrom.max_txn_length > 0,
            &["maelstrom", "max-txn-length"],
            message,
        )?;
        let has_no_versions = self.versions.as_deref().is_none_or(|versions| versions == "none");
        require(
            has_no_versions,
            &["versions"],
            "responses of Maelstrom programs have no versions; remove `versions`",
        )?;
        require(
            self.client.is_none(),
            &["client"],
            "a Maelstrom program needs no driver; remove [client]",
        )?;
        require(
            self.processes.is_empty(),
            &["process"],
            "a Maelstrom program is one process; use `command`",
        )?;
        self.versions = Some("none".to_owned());
        if self.read_modes.is_empty() {
            self.read_modes.push(ReadModeSpec {
                name: "read".to_owned(),
                how: "as the program responds".to_owned(),
                ..ReadModeSpec::default()
            });
        }
        let message = "a Maelstrom program has one read mode; keep only one [[read-mode]]";
        require(self.read_modes.len() == 1, &["read-mode", "1"], message)
    }

    fn check(&self) -> Checked {
        self.check_common()?;
        match self.processes.is_empty() {
            true => self.check_short_form(),
            false => self.check_processes(),
        }
    }

    /// The rules that do not depend on how the nodes are started.
    pub(super) fn check_common(&self) -> Checked {
        // A stored copy of `NAME@VERSION` keeps that name.
        let suffix = self
            .install
            .as_ref()
            .map(|install| format!("@{}", install.version));
        let name = suffix
            .and_then(|suffix| self.name.strip_suffix(&suffix))
            .unwrap_or(&self.name);
        check_plain_name(name, &["name"])?;
        let taken = format!("the name {name} is taken by a built-in system; choose another");
        require(!TAKEN.contains(&name), &["name"], &taken)?;
        for name in self.options.keys() {
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
            check_name(
                name,
                &["options", name],
                is_allowed,
                "letters, digits, `_`, `-` and `.`",
            )?;
        }
        for (index, mode) in self.read_modes.iter().enumerate() {
            check_plain_name(&mode.name, &["read-mode", &index.to_string(), "name"])?;
        }
        let has_modes = !self.read_modes.is_empty() || self.client.is_some() || self.is_driverless();
        require(
            has_modes,
            &[],
            "it has no [[read-mode]]; add one with a `name`, or select a driver in [client]",
        )?;
        let too_many = format!(
            "it has {} read modes, and the limit is {READ_MODES_MAX}; remove some",
            self.read_modes.len()
        );
        require(self.read_modes.len() <= READ_MODES_MAX, &["read-mode"], &too_many)?;
        let has_driver = self
            .client
            .as_ref()
            .is_none_or(|client| !client.driver().is_empty());
        require(
            has_driver,
            &["client", "driver"],
            "[client] needs `driver = \"NAME\"`; see `splitbrain list drivers`",
        )?;
        let nodes = self.nodes.unwrap_or(1);
        let all = nodes
            .saturating_add(self.group_nodes(true))
            .saturating_add(self.group_nodes(false));
        let size =
            format!("a cluster has 1 to {NODES_MAX} nodes, including those of groups; change the number");
        require(
            nodes > 0 && all <= NODES_MAX,
            &[if self.groups.is_empty() { "nodes" } else { "group" }],
            &size,
        )?;
        require(
            self.rate != Some(0),
            &["rate"],
            "`rate` is 0; give the operations per second",
        )?;
        for (key, is_set) in [
            ("libfaketime", self.libfaketime),
            ("unprivileged", self.unprivileged),
        ] {
            let message = format!("`{key}` does not apply to images; remove it");
            require(!is_set || !self.has_containers(), &[key], &message)?;
        }
        Ok(())
    }

    fn check_short_form(&self) -> Checked {
        let message =
            "`command` is empty; list the program that runs a node and its arguments, or add a [[process]]";
        require(!self.command.is_empty(), &["command"], message)?;
        for (key, is_set) in [
            // Without [client], braces in a command are placeholders and not templates.
            (
                "command",
                self.client.is_some() && self.command.iter().any(|word| word.contains("{{")),
            ),
            ("install", self.install.is_some()),
            ("env", !self.env.is_empty()),
            ("unprivileged", self.unprivileged),
            ("group", !self.groups.is_empty()),
            ("files", !self.files.is_empty()),
            ("setup", !self.setup.is_empty()),
            ("action", !self.actions.is_empty()),
            ("command", self.is_driverless()),
        ] {
            require(
                !is_set,
                &[key],
                "this needs templates; move `command` into a [[process]] table",
            )?;
        }
        self.check_placeholders()
    }

    fn check_processes(&self) -> Checked {
        require(
            self.command.is_empty(),
            &["command"],
            "the file has processes; move `command` into a [[process]] table",
        )?;
        let message = "the file has processes; move `after-start` into the `command` of a [[setup]] table";
        require(self.after_start.is_empty(), &["after-start"], message)?;
        require(
            self.processes.iter().any(|process| process.group.is_none()),
            &["process"],
            "the nodes with clients run nothing; add a [[process]] without `group`",
        )?;
        self.check_groups()?;
        for (index, Process { ready, .. }) in self.processes.iter().enumerate() {
            let path = ["process", &index.to_string(), "ready"];
            require(
                ready.get.is_none() || ready.port.is_some(),
                &path,
                "`get` needs a `port`; add it",
            )?;
        }
        let Some(install) = &self.install else {
            return Ok(());
        };
        let is_version = install
            .version
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._".contains(c));
        require(
            is_version,
            &["install", "version"],
            "the version is invalid; write one such as 8.0.23",
        )?;
        require(
            !install.conda.is_empty(),
            &["install"],
            "`install` needs `conda` packages; for `pip`, list \"python\"",
        )
    }
}
