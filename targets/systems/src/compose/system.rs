//! From the services of a project to a system description. Each replica of a service is a node with one container.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::node::{Node, is_job, replicas};
use super::{Object, Project, dir_of, fields, list, text, texts};
use crate::file::{SystemSpec, WORKLOAD_GROUPS};

/// The extension that holds the settings of a test.
const EXTENSION: &str = "x-splitbrain";
/// Where Antithesis looks for test templates.
const TEMPLATES: &str = "/opt/antithesis/test/v1";
/// The keys of a system file that the services determine.
const DERIVED: [&str; 8] = [
    "image",
    "container",
    "process",
    "command",
    "file",
    "files",
    "install",
    "addresses",
];

/// Returns whether an image has this directory, or `None` if the image is unavailable. Its arguments are the image, the command that builds it, and the directory.
type HasDirectory<'a> = &'a dyn Fn(&str, &str, &str) -> Option<bool>;

/// Why a project does not describe a system.
#[derive(Debug, PartialEq, Eq)]
pub enum SpecError {
    /// It uses an unsupported feature, or its `x-splitbrain` is invalid. The text has the cause and the fix.
    Invalid(String),
    /// An image that must be searched for test templates is unavailable.
    ImageUnavailable,
}

impl From<String> for SpecError {
    fn from(problem: String) -> Self {
        Self::Invalid(problem)
    }
}

impl Project {
    /// The system that the project describes.
    ///
    /// # Errors
    /// See [`SpecError`].
    pub fn spec(&mut self, has_directory: HasDirectory<'_>) -> Result<SystemSpec, SpecError> {
        self.check_features()?;
        let model = self.model.clone();
        let mut services = fields(&model["services"]).clone();
        services.retain(|_, service| replicas(service) > 0);
        let mut settings = self.settings()?;
        let mut named = |key: &str| {
            settings
                .remove(key)
                .map(|names| service_names(key, &names, &services))
                .transpose()
        };
        let (with_clients, exempt) = (named("nodes")?, named("exempt")?);

        let has_driver = settings.contains_key("client") || settings.contains_key("read-mode");
        let sets_signal = settings.contains_key("setup-signal");
        let mut testers = self.find_suite(&mut settings, &services, has_driver, has_directory)?;
        if has_driver {
            // The image of the servers may contain the templates too.
            let likely = default_nodes(&services, &[], true);
            let is_cluster = likely.iter().map(|name| replicas(&services[name])).sum::<usize>() > 1;
            let servers = with_clients.clone().or(is_cluster.then_some(likely));
            testers.retain(|name| !servers.iter().flatten().any(|server| server == name));
            // Without a workload container, no service can be expected to send the signal.
            if testers.is_empty() && !sets_signal {
                settings.remove("setup-signal");
            }
        }
        let is_job = |name: &String| is_job(name, &services);
        let has_server = services
            .keys()
            .any(|name| !is_job(name) && !testers.contains(name));
        if exempt.is_none()
            && has_server
            && testers
                .iter()
                .map(|name| replicas(&services[name]))
                .sum::<usize>()
                > 1
        {
            self.warn(format!(
                "only network faults affect {}, because they have test templates; set `{EXTENSION}.exempt` to confirm or change that",
                testers.join(", ")
            ));
        }
        // A service that the user has exempted is spared network faults too.
        let workloads = testers.iter().filter(|_| has_server && exempt.is_none());
        let workloads: Vec<String> = workloads.map(|name| name.replace('.', "_")).collect();
        let mut exempt = exempt.unwrap_or_else(|| {
            let tools = services
                .iter()
                .filter(|(_, service)| is_follow_up(service) && service["restart"] == "no");
            let tools = tools
                .map(|(name, _)| name.clone())
                .filter(|name| !with_clients.iter().flatten().any(|it| it == name));
            tools.chain(testers.into_iter().filter(|_| has_server)).collect()
        });
        exempt.extend(services.keys().filter(|name| is_job(name)).cloned());
        let with_clients = with_clients.unwrap_or_else(|| {
            let grouped = list(&settings.get("group").cloned().unwrap_or_default()).to_vec();
            let grouped = grouped.iter().flat_map(|entry| texts(&entry["services"]));
            // A Sentinel often has the image of its servers, but serves no data.
            let sentinel = settings
                .get("client")
                .and_then(|it| it["sentinel"]["host"].as_str());
            let sentinel = sentinel.filter(|_| services.len() > 1).map(str::to_owned);
            let others = Vec::from_iter(exempt.iter().cloned().chain(grouped).chain(sentinel));
            let names = default_nodes(&services, &others, has_driver);
            if services
                .keys()
                .any(|name| !names.contains(name) && !others.contains(name))
                || has_driver && names.iter().any(|name| is_follow_up(&services[name]))
            {
                self.warn(format!(
                    "clients connect to {}; set `{EXTENSION}.nodes` to confirm or change that",
                    names.join(", ")
                ));
            }
            names
        });
        if with_clients.is_empty() {
            return Err(SpecError::Invalid(format!(
                "no service is subject to faults; add one to `services`, or shorten `{EXTENSION}.exempt`"
            )));
        }
        if let Some(name) = with_clients.iter().find(|name| exempt.contains(name)) {
            return Err(SpecError::Invalid(format!(
                "{name} is in `{EXTENSION}.nodes`, but it is exempt from faults; remove it from one list"
            )));
        }
        let groups = take_groups(&mut settings, &services, &[&with_clients[..], &exempt].concat())?;
        let nodes = nodes(&services, &with_clients, &groups);
        place_commands(&mut settings, &nodes)?;
        let mut file = SystemSpec::from_json(&settings).map_err(|error| format!("{EXTENSION}: {error}"))?;
        file.nodes = u16::try_from(nodes.iter().filter(|node| node.group.is_none()).count()).ok();
        (file.fixed_size, file.folder, file.file) = (true, dir_of(&self.path).to_owned(), self.path.clone());
        if !workloads.is_empty() {
            file.options
                .0
                .entry(WORKLOAD_GROUPS.to_owned())
                .or_insert(workloads.join(","));
        }
        for node in &nodes {
            if let (Some(name), 0) = (&node.group, node.index) {
                let count = nodes.iter().filter(|other| other.group == node.group).count();
                file.add_group(
                    name,
                    count as u16,
                    !exempt.iter().any(|name| name == node.service),
                );
            }
            let added = self.add_node(&mut file, node, &nodes, has_driver);
            added.map_err(|error| format!("service {}: {error}", node.service))?;
        }
        if let ([service], true) = (&with_clients[..], nodes.iter().any(|node| node.group.is_some())) {
            file.name_main_group(&service.replace('.', "_"));
        }
        file.validate().map_err(|error| {
            match error
                .path
                .first()
                .filter(|key| fields(&model[EXTENSION]).contains_key(*key))
            {
                Some(key) => format!("`{EXTENSION}.{key}`: {}", error.message),
                None => error.message,
            }
        })?;
        Ok(file)
    }

    /// Completes the settings of an Antithesis suite. Returns the services that have test templates.
    fn find_suite(
        &mut self,
        settings: &mut Object,
        services: &Object,
        has_driver: bool,
        has_directory: HasDirectory<'_>,
    ) -> Result<Vec<String>, SpecError> {
        let mut testers = Vec::new();
        let templates = settings
            .get("test-templates")
            .map_or_else(|| TEMPLATES.to_owned(), text);
        // Next to a driver, the default templates are optional, and the run reports a missing image.
        let without_image = (has_driver && !settings.contains_key("test-templates")).then_some(false);
        for (name, service) in services {
            // Its errors come before those of a missing image.
            self.mounts(service)?;
            if mounts_within(service, &templates)
                || has_directory(&self.image(name, service), &self.build(name, service), &templates)
                    .or(without_image)
                    .ok_or(SpecError::ImageUnavailable)?
            {
                testers.push(name.clone());
            }
        }
        if !testers.is_empty() {
            settings.insert("test-templates".to_owned(), templates.into());
        }
        let has_checks = has_driver
            || ["test", "forbidden-logs"]
                .iter()
                .any(|key| settings.contains_key(*key));
        if !testers.is_empty() || !has_checks {
            settings.insert("assertions".to_owned(), true.into());
            if settings.entry("setup-signal").or_insert(true.into()) == true && testers.is_empty() {
                self.warn(format!(
                    "there is no `{EXTENSION}.client` and no test template, so only Antithesis assertions are checked, after the setup signal; see docs/guides/compose.md"
                ));
            }
        }
        Ok(testers)
    }

    /// The content of `x-splitbrain`, with a name.
    fn settings(&self) -> Result<Object, String> {
        let written = &self.model[EXTENSION];
        if !written.is_null() && !written.is_object() {
            return Err(format!(
                "`{EXTENSION}` is not a mapping; see docs/guides/compose.md"
            ));
        }
        if fields(&self.model["services"])
            .values()
            .any(|service| !service[EXTENSION].is_null())
        {
            return Err(format!(
                "`{EXTENSION}` is inside a service; move it to the top level"
            ));
        }
        if let Some(key) = fields(&self.model)
            .keys()
            .find(|key| *key != EXTENSION && written.is_null() && key.to_lowercase().starts_with("x-split"))
        {
            return Err(format!("`{key}` is unknown; write `{EXTENSION}`"));
        }
        let mut settings = fields(written).clone();
        if let Some(key) = DERIVED.iter().find(|key| settings.contains_key(**key)) {
            return Err(format!(
                "the services determine `{key}`; remove it from `{EXTENSION}`"
            ));
        }
        let stem = self.path.file_stem().unwrap_or_default().to_string_lossy();
        let is_usual = ["compose", "docker-compose"].contains(&&*stem) || !self.model["name"].is_null();
        let name = if is_usual { self.name() } else { &stem };
        let name = name
            .to_lowercase()
            .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        let name = match name.as_str() {
            "" => "compose".to_owned(),
            "raft" | "zab" | "etcd" | "zookeeper" => format!("{name}-compose"),
            _ => name,
        };
        settings.entry("name").or_insert(name.into());
        Ok(settings)
    }

    pub(super) fn name(&self) -> &str {
        self.variables
            .get("COMPOSE_PROJECT_NAME")
            .map_or("", String::as_str)
    }
}

/// Whether a service mounts something at, in or above a directory.
fn mounts_within(service: &Value, dir: &str) -> bool {
    let dir = std::path::Path::new(dir);
    list(&service["volumes"])
        .iter()
        .filter(|volume| volume["type"] == "bind")
        .any(|volume| {
            let (source, target) = (
                text(&volume["source"]),
                std::path::PathBuf::from(text(&volume["target"])),
            );
            target.starts_with(dir)
                || dir
                    .strip_prefix(&target)
                    .is_ok_and(|rest| std::path::Path::new(&source).join(rest).is_dir())
        })
}

fn service_names(key: &str, names: &Value, services: &Object) -> Result<Vec<String>, String> {
    let names = texts(names);
    for (index, name) in names.iter().enumerate() {
        if !services.contains_key(name) || names[..index].contains(name) {
            let known = services.keys().cloned().collect::<Vec<_>>().join(", ");
            return Err(format!(
                "`{EXTENSION}.{key}` has the unknown or repeated service `{name}`; list some of {known}"
            ));
        }
    }
    Ok(names)
}

/// Whether a service waits for others, and shows no sign of being a server.
fn is_follow_up(service: &Value) -> bool {
    !fields(&service["depends_on"]).is_empty()
        && ["ports", "expose", "healthcheck"]
            .iter()
            .all(|key| service[*key].is_null())
}

/// The services that a driver talks to: those with the most common image. Without a driver, all that are subject to faults.
fn default_nodes(services: &Object, exempt: &[String], has_driver: bool) -> Vec<String> {
    let mut by_image: BTreeMap<String, (usize, Vec<String>)> = BTreeMap::new();
    // A service that forms the cluster, or monitors it, often has the servers' image.
    let is_tool = |service: &Value| {
        let needed = fields(&service["depends_on"])
            .keys()
            .filter_map(|name| services.get(name));
        has_driver
            && is_follow_up(service)
            && needed.filter(|other| other["image"] == service["image"]).count() > 1
    };
    for (name, service) in services
        .iter()
        .filter(|(name, service)| !exempt.contains(name) && !is_tool(service))
    {
        let image = if has_driver {
            text(service.get("image").unwrap_or(&service["build"]))
        } else {
            String::new()
        };
        let (count, names) = by_image.entry(image).or_default();
        *count += replicas(service);
        names.push(name.clone());
    }
    by_image
        .into_values()
        .rev()
        .max_by_key(|(count, _)| *count)
        .unwrap_or_default()
        .1
}

/// Returns the group of each service that an entry of `group` lists, and leaves the other keys of those entries as the tables
/// of a system file. No entry can list one of the `reserved` services.
fn take_groups(
    settings: &mut Object,
    services: &Object,
    reserved: &[String],
) -> Result<BTreeMap<String, String>, String> {
    let (mut groups, mut tables) = (BTreeMap::new(), Vec::new());
    let Some(entries) = settings.remove("group") else {
        return Ok(groups);
    };
    for entry in entries
        .as_array()
        .map_or(std::slice::from_ref(&entries), Vec::as_slice)
    {
        let mut table = fields(entry).clone();
        let listed = table.remove("services").unwrap_or_default();
        let (listed, name) = (service_names("group", &listed, services)?, text(&entry["name"]));
        if listed.is_empty() || name.is_empty() || table.keys().any(|key| key != "name" && key != "client") {
            return Err(format!(
                "an entry of `{EXTENSION}.group` is invalid; give its `name`, its `services`, and optionally its `client`"
            ));
        }
        if services.contains_key(&name) && !listed.contains(&name) {
            return Err(format!(
                "`{EXTENSION}.group` has the name of the service {name}; list that service, or rename the group"
            ));
        }
        for service in listed {
            if reserved.contains(&service) || groups.insert(service.clone(), name.clone()).is_some() {
                return Err(format!(
                    "{service} is in the group {name}, but it has clients, is exempt or is in another group; remove it from one list"
                ));
            }
        }
        tables.push(Value::Object(table));
    }
    settings.insert("group-tables".to_owned(), tables.into());
    Ok(groups)
}

/// All nodes. A service without clients is a group, unless it is in one of `groups`.
fn nodes<'a>(
    services: &'a Object,
    with_clients: &'a [String],
    groups: &BTreeMap<String, String>,
) -> Vec<Node<'a>> {
    let mut nodes = Vec::<Node<'a>>::new();
    let others = services.keys().filter(|name| !with_clients.contains(name));
    for name in with_clients.iter().chain(others) {
        let own = || {
            groups
                .get(name)
                .cloned()
                .unwrap_or_else(|| name.replace('.', "_"))
        };
        let (spec, group) = (&services[name], (!with_clients.contains(name)).then(own));
        for replica in 1..=replicas(spec) {
            nodes.push(Node {
                service: name,
                spec,
                replica,
                index: nodes.iter().filter(|other| other.group == group).count(),
                group: group.clone(),
            });
        }
    }
    nodes
}

/// Replaces the `service` of a test or set-up command with the keys that select its node.
fn place_commands(settings: &mut Object, nodes: &[Node<'_>]) -> Result<(), String> {
    let lists = settings
        .iter_mut()
        .filter(|(key, _)| *key == "test" || *key == "setup");
    for command in lists
        .filter_map(|(_, commands)| commands.as_array_mut())
        .flatten()
    {
        let Some(name) = command
            .as_object_mut()
            .and_then(|command| command.remove("service"))
        else {
            continue;
        };
        let unknown =
            || format!("a command in `{EXTENSION}` names the unknown service {name}; correct its `service`");
        let node = nodes
            .iter()
            .find(|node| name == node.service)
            .ok_or_else(unknown)?;
        command["if"] = format!(
            "index >= {} and index < {}",
            node.index,
            node.index + replicas(node.spec)
        )
        .into();
        command["on-node"] = true.into();
        if let Some(group) = &node.group {
            command["group"] = json!(group);
        }
    }
    Ok(())
}
