//! The table `[membership]`: how nodes join and leave a cluster, and how a joining node starts.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use splitbrain_consensus::NodeId;
use splitbrain_drivers::Driver;
use splitbrain_drivers::membership::Member;
use splitbrain_drivers::settings::{Host, Hosts, SettingError};

use super::check::require;
use super::plan::node_fields;
use super::{NodePlan, SystemSpec, Task, is_default};

const TABLE: &str = "membership";
/// The variable that lists the initial members and the spare nodes.
pub(super) const ALL_NODES: &str = "all_nodes";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub(crate) struct Membership {
    #[serde(skip_serializing_if = "is_default")]
    add: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    remove: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    list: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    on_node: bool,
    #[serde(skip_serializing_if = "is_default")]
    add_first: bool,
    #[serde(skip_serializing_if = "is_default")]
    address: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    exit_status: u8,
}

/// The commands of `[membership]`, rendered for one request.
#[derive(Clone, Debug)]
pub struct MemberCommands {
    /// Adds the member, unless a node joins by starting.
    pub add: Option<Task>,
    /// Removes the member.
    pub remove: Task,
    /// Prints the members.
    pub list: Task,
}

/// Sets the variables `joining` and `generation`.
pub(super) fn set_generation(host: &mut Host, generation: u32) {
    host.variables.set("joining", &(generation > 0).into());
    host.variables.set("generation", &generation.into());
}

/// The nodes that `is_wanted` accepts, as a list for templates.
fn nodes(hosts: &Hosts, is_wanted: impl Fn(NodeId) -> bool) -> Value {
    let wanted = hosts.0.iter().filter(|host| is_wanted(host.id));
    wanted.map(|host| node_fields(host, &[])).collect()
}

impl SystemSpec {
    /// Whether a node must be added to the configuration before it starts.
    #[must_use]
    pub fn adds_member_first(&self) -> bool {
        self.membership.as_ref().is_some_and(|it| it.add_first)
    }

    /// Whether commands change the members, instead of the driver.
    #[must_use]
    pub fn has_member_commands(&self) -> bool {
        self.membership.as_ref().is_some_and(|it| !it.list.is_empty())
    }

    /// The status other than 0 with which a server may exit while it joins or leaves.
    #[must_use]
    pub fn member_exit_status(&self) -> u8 {
        self.membership.as_ref().map_or(0, |it| it.exit_status)
    }

    /// The commands that the member `at` executes to add or remove `member`; `None` if the driver does that.
    ///
    /// # Errors
    /// If a template is invalid.
    pub fn member_commands(
        &self,
        hosts: &Hosts,
        at: NodeId,
        member: NodeId,
    ) -> Result<Option<MemberCommands>, SettingError> {
        let table = self.membership.as_ref();
        let Some(table) = table.filter(|_| self.has_member_commands()) else {
            return Ok(None);
        };
        let mut host = hosts.get(at).clone();
        host.variables.set("member", &node_fields(hosts.get(member), &[]));
        let renderer = self.table_renderer(&host, TABLE).placed(table.on_node);
        let add = (!table.add.is_empty()).then(|| renderer.task("add", &table.add, false));
        Ok(Some(MemberCommands {
            add: add.transpose()?,
            remove: renderer.task("remove", &table.remove, false)?,
            list: renderer.task("list", &table.list, false)?,
        }))
    }

    /// A node as the driver must name it, after it has joined `generation` times.
    ///
    /// # Errors
    /// If the template is invalid.
    pub fn member(&self, hosts: &Hosts, node: NodeId, generation: u32) -> Result<Member, SettingError> {
        let mut host = hosts.get(node).clone();
        set_generation(&mut host, generation);
        let table = self.membership.as_ref();
        let template = table.and_then(|it| it.address.as_deref()).unwrap_or("{{ node }}");
        let address = self.table_renderer(&host, TABLE).text(&["address"], template)?;
        Ok(Member::new(node, address))
    }

    /// How `node` starts when it joins these members for the `generation`th time.
    ///
    /// # Errors
    /// If a template is invalid.
    pub fn join_plan(
        &self,
        hosts: &Hosts,
        node: NodeId,
        members: &[NodeId],
        generation: u32,
    ) -> Result<NodePlan, SettingError> {
        let mut host = hosts.get(node).clone();
        let all = nodes(hosts, |id| id == node || members.contains(&id));
        let peers = nodes(hosts, |id| id != node && members.contains(&id));
        host.variables.set("nodes", &all);
        host.variables.set("peers", &peers);
        set_generation(&mut host, generation);
        let renderer = self.top_level(&host);
        let data = PathBuf::from(renderer.text(&[], "{{ data }}")?);
        // Later entries replace those that were rendered for the initial cluster.
        host.env = renderer.env(&self.env)?;
        self.node_plan(&host, None, data, None)
    }

    pub(super) fn validate_membership(&self) -> Result<(), SettingError> {
        let Some(table) = &self.membership else {
            return Ok(());
        };
        let has_commands = !(table.add.is_empty() && table.remove.is_empty() && table.list.is_empty());
        for (is_wrong, message) in [
            (
                self.processes.is_empty() || self.has_containers() || !self.groups.is_empty(),
                "[membership] needs [[process]] tables without an image or a group; use an [[action]] with `undo` instead",
            ),
            (
                self.is_driverless(),
                "[membership] needs a driver; add a [client] table",
            ),
            (
                has_commands && (table.remove.is_empty() || table.list.is_empty()),
                "a command is missing; give both `remove` and `list`",
            ),
            (
                has_commands && table.address.is_some(),
                "only a driver uses `address`; remove either it or the commands",
            ),
            (
                has_commands && table.add_first && table.add.is_empty(),
                "`add-first` needs a command; give `add`",
            ),
        ] {
            require(!is_wrong, &[TABLE], message)?;
        }
        Ok(())
    }

    /// Renders the templates of a membership change, so that a mistake shows before the run.
    pub(super) fn check_membership(&self, hosts: &Hosts, driver: &dyn Driver) -> Result<(), SettingError> {
        if self.membership.is_none() {
            return Ok(());
        }
        let first = NodeId(1);
        let has_commands = self.member_commands(hosts, first, first)?.is_some();
        let message = format!(
            "the driver {} cannot change members with these settings; give the commands `add`, `remove` and `list`",
            driver.name()
        );
        require(has_commands || driver.membership().is_some(), &[TABLE], &message)?;
        self.member(hosts, first, 1)?;
        let all: Vec<NodeId> = hosts.0.iter().map(|host| host.id).collect();
        self.join_plan(hosts, first, &all, 1).map(drop)
    }
}
