//! From one replica of a service to the container and the process of a node.

use serde_json::Value;

use super::{Object, Project, fields, is_true, list, text, texts};
use crate::file::{
    ConfigFile, Container, HEALTH_CHECK, NO_HEALTH_CHECK, Process, Setup, SystemSpec, Volume, When, is_name,
};

const REPLICAS_MAX: usize = 100;
/// The keys of `healthcheck` that set its timing.
pub(super) const HEALTH_OPTIONS: [&str; 5] =
    ["interval", "timeout", "retries", "start_period", "start_interval"];

/// One replica of a service.
pub(super) struct Node<'a> {
    pub(super) service: &'a str,
    pub(super) spec: &'a Value,
    /// Its number among the replicas, from 1.
    pub(super) replica: usize,
    pub(super) group: Option<String>,
    /// Its position in its group.
    pub(super) index: usize,
}

impl Node<'_> {
    fn condition(&self) -> Option<String> {
        Some(format!("index == {}", self.index))
    }

    /// The template expression for its address.
    fn ip(&self) -> String {
        let nodes = self
            .group
            .as_ref()
            .map_or("nodes".to_owned(), |group| format!("groups['{group}']"));
        format!("{nodes}[{}].ip", self.index)
    }
}

impl Project {
    pub(super) fn image(&self, name: &str, service: &Value) -> String {
        match &service["image"] {
            Value::Null => format!("{}-{name}", self.name()),
            image => text(image),
        }
    }

    pub(super) fn build(&self, name: &str, service: &Value) -> String {
        let image = &service["image"];
        // Several services often share the image that one of them builds.
        let builds = |(other, spec): &(&String, &Value)| {
            !spec["build"].is_null() && (*other == name || !image.is_null() && spec["image"] == *image)
        };
        let path = self.path.display().to_string().replace('\'', r"'\''");
        let builder = fields(&self.model["services"]).iter().find(builds);
        builder.map_or_else(String::new, |(name, _)| {
            format!("docker compose -f '{path}' build {name}")
        })
    }

    /// The volumes and the tmpfs directories of a service.
    pub(super) fn mounts(&self, service: &Value) -> Result<[Vec<String>; 2], String> {
        let without_options = |path: &String| path.split(':').next().unwrap_or_default().to_owned();
        let (mut volumes, mut tmpfs) = (
            Vec::new(),
            texts(&service["tmpfs"])
                .iter()
                .map(without_options)
                .collect::<Vec<_>>(),
        );
        for volume in list(&service["volumes"]) {
            let (source, target) = (text(&volume["source"]), text(&volume["target"]));
            let mode = if is_true(&volume["read_only"]) { "ro" } else { "rw" };
            let mount = format!("{source}:{target}:{mode}");
            if let Some(problem) = Volume::parse(&mount).problem() {
                return Err(problem);
            }
            match text(&volume["type"]).as_str() {
                "tmpfs" => tmpfs.push(target),
                "volume" if !source.is_empty() && !fields(&self.model["volumes"]).contains_key(&source) => {
                    return Err(format!(
                        "the volume {source} is undefined; add it to the top-level `volumes`"
                    ));
                }
                _ => volumes.push(mount),
            }
        }
        Ok([volumes, tmpfs])
    }

    /// Mounts the configs and the secrets of a node. Inline ones become files in its data directory.
    fn add_configs(
        &self,
        file: &mut SystemSpec,
        node: &Node<'_>,
        volumes: &mut Vec<String>,
    ) -> Result<(), String> {
        for (section, dir) in [("configs", ""), ("secrets", "/run/secrets")] {
            for used in list(&node.spec[section]) {
                let name = text(&used["source"]);
                let target = used["target"].as_str().unwrap_or(&name);
                let target = if target.starts_with('/') {
                    target.to_owned()
                } else {
                    format!("{dir}/{target}")
                };
                let config = &self.model[section][&name];
                if let Some(path) = config["file"].as_str() {
                    volumes.push(literal(&format!("{path}:{target}:ro"), &[]));
                    continue;
                }
                let content = config["content"].as_str().or(self
                    .variables
                    .get(&text(&config["environment"]))
                    .map(String::as_str));
                let missing = || {
                    format!(
                        "`{section}.{name}` is external, undefined or unset, which is unsupported; give it a `file`"
                    )
                };
                let (path, template) = (
                    format!("{section}/{}/{}", volumes.len(), literal(&name, &[])),
                    literal(content.ok_or_else(missing)?, &[]),
                );
                volumes.push(format!("{{{{ data }}}}/{path}:{}:ro", literal(&target, &[])));
                file.files.push(ConfigFile {
                    path,
                    group: node.group.clone(),
                    condition: node.condition(),
                    once: true,
                    template,
                });
            }
        }
        Ok(())
    }

    /// The name that Compose gives to the network with this key.
    fn network_name(&self, key: &str) -> String {
        let network = &self.model["networks"][key];
        match network["name"].as_str().or(network["external"]["name"].as_str()) {
            Some(name) => name.to_owned(),
            None if is_true(&network["external"]) => key.to_owned(),
            None => format!("{}_{key}", self.name()),
        }
    }

    fn aliases(&self, node: &Node<'_>) -> Vec<String> {
        let (name, spec, project) = (node.service, node.spec, self.name());
        let mut aliases = vec![name.to_owned(), format!("{project}-{name}-{}", node.replica)];
        aliases.extend(texts(&spec["container_name"]));
        aliases.extend(
            fields(&spec["networks"])
                .values()
                .flat_map(|network| texts(&network["aliases"])),
        );
        let links = fields(&self.model["services"])
            .values()
            .flat_map(|other| texts(&other["links"]));
        aliases.extend(links.filter_map(|link| Some(link.strip_prefix(name)?.strip_prefix(':')?.to_owned())));
        let mut networks: Vec<&str> = fields(&spec["networks"]).keys().map(String::as_str).collect();
        networks.extend(networks.is_empty().then_some("default"));
        let names = [&aliases[..], &[hostname(node)]].concat();
        for network in networks.into_iter().map(|key| self.network_name(key)) {
            aliases.extend(
                names
                    .iter()
                    .map(|name| format!("{name}.{network}"))
                    .filter(|name| is_name(name)),
            );
        }
        aliases.extend(
            texts(&spec["domainname"])
                .iter()
                .map(|domain| format!("{}.{domain}", hostname(node))),
        );
        aliases
    }

    pub(super) fn add_node(
        &mut self,
        file: &mut SystemSpec,
        node: &Node<'_>,
        nodes: &[Node<'_>],
        has_driver: bool,
    ) -> Result<(), String> {
        let mut addresses = Vec::new();
        for other in nodes {
            let fixed = fields(&other.spec["networks"])
                .values()
                .filter_map(|network| network["ipv4_address"].as_str());
            addresses.extend(fixed.map(|address| (address, other.ip())));
        }
        if !addresses.is_empty() {
            self.warn("nodes have their own addresses; each `ipv4_address` is replaced in commands and variables, but not in files".to_owned());
        }
        let spec = node.spec;
        let plain = |value: &Value| literal(&text(value), &addresses);
        let words = |value: &[Value]| value.iter().map(plain).collect::<Vec<_>>();
        let [mut volumes, tmpfs] = self
            .mounts(spec)?
            .map(|paths| paths.iter().map(|path| literal(path, &[])).collect());
        self.add_configs(file, node, &mut volumes)?;
        let mut container = Container {
            group: node.group.clone(),
            condition: node.condition(),
            image: literal(&self.image(node.service, spec), &[]),
            build: self.build(node.service, spec),
            hostname: literal(&hostname(node), &[]),
            aliases: self
                .aliases(node)
                .iter()
                .map(|alias| literal(alias, &[]))
                .collect(),
            entrypoint: spec.get("entrypoint").map(|entrypoint| words(list(entrypoint))),
            user: plain(&spec["user"]),
            workdir: plain(&spec["working_dir"]),
            volumes,
            tmpfs,
            stop_signal: text(&spec["stop_signal"]),
            ..Container::default()
        };
        for (name, how) in fields(&spec["depends_on"]) {
            let condition = match text(&how["condition"]).as_str() {
                "service_started" => "started",
                "service_healthy" => "healthy",
                COMPLETED => "completed",
                other => {
                    return Err(format!(
                        "unknown condition `{other}`; use service_started, service_healthy or {COMPLETED}"
                    ));
                }
            };
            if nodes.iter().any(|other| other.service == name) {
                container.depends_on.0.insert(name.clone(), condition.to_owned());
            }
        }
        let (restart, oneshot) = (
            text(&spec["restart"]),
            is_job(node.service, fields(&self.model["services"])),
        );
        let always_restarts = matches!(restart.as_str(), "always" | "unless-stopped");
        let mut process = Process {
            name: node.service.to_owned(),
            command: words(list(&spec["command"])),
            group: node.group.clone(),
            condition: node.condition(),
            restart: always_restarts || restart.starts_with("on-failure"),
            oneshot,
            may_exit: !oneshot && !always_restarts && (node.group.is_some() || !has_driver),
            ..Process::default()
        };
        process.env.0 = fields(&spec["environment"])
            .iter()
            .map(|(name, value)| (name.clone(), plain(value)))
            .collect();
        process.ready.command = words(&health_check(&spec["healthcheck"])?);
        file.setup
            .extend(list(&spec["post_start"]).iter().map(|hook| Setup {
                command: words(list(&hook["command"])),
                when: When::AfterStart,
                group: node.group.clone(),
                condition: node.condition(),
                each_node: false,
                on_node: true,
                retry: false,
            }));
        file.containers.push(container);
        file.processes.push(process);
        Ok(())
    }
}

/// The readiness command for a `healthcheck`.
fn health_check(check: &Value) -> Result<Vec<Value>, String> {
    let test = list(&check["test"]);
    if is_true(&check["disable"]) || test.first().is_some_and(|kind| kind == NO_HEALTH_CHECK) {
        return Ok(vec![NO_HEALTH_CHECK.into()]);
    }
    if test
        .first()
        .is_some_and(|kind| kind != "CMD" && kind != "CMD-SHELL")
    {
        return Err("`healthcheck.test` is invalid; begin it with CMD, CMD-SHELL or NONE".to_owned());
    }
    let keys = HEALTH_OPTIONS.iter().filter(|key| !check[**key].is_null());
    let options = keys.map(|key| format!("--{}={}", key.replace('_', "-"), text(&check[*key])).into());
    let mut words: Vec<Value> = options.chain(test.iter().cloned()).collect();
    if !words.is_empty() {
        words.insert(0, HEALTH_CHECK.into());
    }
    Ok(words)
}

const COMPLETED: &str = "service_completed_successfully";

/// Whether another service waits for this one to complete.
pub(super) fn is_job(name: &str, services: &Object) -> bool {
    services
        .values()
        .any(|other| other["depends_on"][name]["condition"] == COMPLETED)
}

pub(super) fn replicas(service: &Value) -> usize {
    let stated = [&service["scale"], &service["deploy"]["replicas"]]
        .into_iter()
        .find_map(|it| text(it).parse().ok());
    // One more than a cluster can have, so that the check of its size fails.
    stated.unwrap_or(1).min(REPLICAS_MAX + 1)
}

fn hostname(node: &Node<'_>) -> String {
    match node.spec["hostname"].as_str() {
        Some(stated) if !stated.is_empty() => stated.to_owned(),
        _ if replicas(node.spec) > 1 => format!("{}-{}", node.service, node.replica),
        _ => node.service.to_owned(),
    }
}

/// A template that renders as `text`, with each of the fixed addresses replaced by its expression.
fn literal(text: &str, addresses: &[(&str, String)]) -> String {
    let is_address = |c: char| c.is_ascii_digit() || c == '.';
    let mut template = String::new();
    for part in text.split_inclusive(|c| !is_address(c)) {
        let (run, end) = part.split_at(part.trim_end_matches(|c| !is_address(c)).len());
        match addresses.iter().find(|(address, _)| *address == run) {
            Some((_, expression)) => template += &format!("{{{{ {expression} }}}}"),
            None => template += run,
        }
        template += if end == "{" { "{{ '{' }}" } else { end };
    }
    template
}
