//! The containers of a system file: which image each node runs, what it mounts, and which nodes it waits for.

use std::path::{Component, Path};

use serde::{Deserialize, Serialize};
use splitbrain_drivers::settings::{Host, SettingError};

use super::renderer::Renderer;
use super::{NodePlan, Strings, SystemSpec, is_default};

/// How a node runs an image. An empty string stands for the image's own setting.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Container {
    /// As in [`Process`](super::Process).
    #[serde(skip_serializing_if = "is_default")]
    pub group: Option<String>,
    /// As in [`Process`](super::Process).
    #[serde(rename = "if", skip_serializing_if = "is_default")]
    pub condition: Option<String>,
    /// The image, if it is not that of the file.
    #[serde(skip_serializing_if = "is_default")]
    pub image: String,
    /// The command that builds the image. Such an image is never pulled.
    #[serde(skip_serializing_if = "is_default")]
    pub build: String,
    /// The host name, if it is not the node's name.
    #[serde(skip_serializing_if = "is_default")]
    pub hostname: String,
    /// Other names that resolve to the node.
    #[serde(skip_serializing_if = "is_default")]
    pub aliases: Vec<String>,
    /// Replaces the image's entrypoint and its default command.
    #[serde(skip_serializing_if = "is_default")]
    pub entrypoint: Option<Vec<String>>,
    /// `USER` or `USER:GROUP`, by name or number.
    #[serde(skip_serializing_if = "is_default")]
    pub user: String,
    /// The working directory.
    #[serde(skip_serializing_if = "is_default")]
    pub workdir: String,
    /// The [volumes](Volume).
    #[serde(skip_serializing_if = "is_default")]
    pub volumes: Vec<String>,
    /// Directories that are empty at each start.
    #[serde(skip_serializing_if = "is_default")]
    pub tmpfs: Vec<String>,
    /// The signal that stops its processes.
    #[serde(skip_serializing_if = "is_default")]
    pub stop_signal: String,
    /// The nodes that its first start waits for, by name, each with one of the [`CONDITIONS`].
    #[serde(skip_serializing_if = "is_default")]
    pub depends_on: Strings,
}

/// The states of a node that another can wait for.
pub const CONDITIONS: [&str; 3] = ["started", "healthy", "completed"];

/// The names of the sockets through which container engines are controlled.
pub const ENGINE_SOCKETS: [&str; 3] = ["docker.sock", "podman.sock", "containerd.sock"];

/// The parts of `[SOURCE:]TARGET[:ro]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Volume<'a> {
    /// A path of the host, or the name of a volume. It is empty for a volume of the node's own.
    pub source: &'a str,
    /// The path in the container.
    pub target: &'a str,
    /// Whether the container cannot write to it.
    pub is_read_only: bool,
}

impl<'a> Volume<'a> {
    /// Splits the text, whether or not its parts are valid.
    #[must_use]
    pub fn parse(text: &'a str) -> Self {
        let paths = text
            .strip_suffix(":ro")
            .or(text.strip_suffix(":rw"))
            .unwrap_or(text);
        let (source, target) = paths.rsplit_once(':').unwrap_or(("", paths));
        Self {
            source,
            target,
            is_read_only: text.ends_with(":ro"),
        }
    }

    /// Whether the source is a path of the host.
    #[must_use]
    pub fn is_bind(&self) -> bool {
        self.source.starts_with(['/', '.'])
    }

    /// Why it cannot be mounted, if that is so.
    pub(crate) fn problem(&self) -> Option<String> {
        let Self { source, target, .. } = self;
        let parts = || Path::new(target).components();
        if ENGINE_SOCKETS.iter().any(|name| source.ends_with(name)) {
            Some(format!(
                "{source} is the socket of a container engine, which would give the node control of the host; remove the mount"
            ))
        } else if !target.starts_with('/')
            || parts().count() < 2
            || parts().any(|part| part == Component::ParentDir)
        {
            Some(format!(
                "`{target}` is not a valid mount point; write an absolute path below /"
            ))
        } else if !self.is_bind() && !source.is_empty() && !is_name(source) {
            Some(format!(
                "`{source}` is not a volume name; begin a path of the host with ./ or /"
            ))
        } else {
            None
        }
    }
}

/// Whether the text is safe in a file name and in `/etc/hosts`.
pub(crate) fn is_name(text: &str) -> bool {
    (1..=200).contains(&text.len())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

/// Describes a cycle, if there is one. Each entry is a name with the indexes of the entries that it depends on.
pub(crate) fn dependency_cycle(graph: &[(&str, Vec<usize>)]) -> Option<String> {
    let mut can_start = vec![false; graph.len()];
    for _ in graph {
        for (index, (_, needs)) in graph.iter().enumerate() {
            can_start[index] = needs.iter().all(|other| can_start[*other]);
        }
    }
    let mut path = vec![can_start.iter().position(|can| !can)?];
    loop {
        let next = *graph[*path.last()?].1.iter().find(|other| !can_start[**other])?;
        let repeated = path.iter().position(|index| *index == next);
        path.push(next);
        if let Some(first) = repeated {
            let names: Vec<&str> = path[first..].iter().map(|index| graph[*index].0).collect();
            return Some(format!(
                "dependency cycle: {}; remove one of these dependencies",
                names.join(" -> ")
            ));
        }
    }
}

impl NodePlan {
    /// The host name.
    #[must_use]
    pub fn hostname(&self) -> &str {
        self.container
            .as_ref()
            .map_or(&self.name, |container| &container.hostname)
    }

    /// All names that resolve to the node, the host name first. A service of `all` that is called `n1` takes that name from node 1.
    #[must_use]
    pub fn names(&self, all: &[Self]) -> Vec<&str> {
        let containers = || all.iter().filter_map(|node| node.container.as_ref());
        let is_taken = containers().any(|it| it.hostname == self.name || it.aliases.contains(&self.name));
        let aliases = self.container.iter().flat_map(|it| &it.aliases);
        let mut names = vec![self.hostname()];
        for name in aliases.chain((!is_taken).then_some(&self.name)) {
            if !names.contains(&name.as_str()) {
                names.push(name);
            }
        }
        names
    }
}

/// Resolves the `depends-on` of each node.
pub(super) fn resolve_dependencies(nodes: &mut [NodePlan]) -> Result<(), SettingError> {
    let invalid = |message: String| SettingError::at(&["container"], message);
    for index in 0..nodes.len() {
        let dependencies = nodes[index].container.as_ref().map(|it| it.depends_on.clone());
        for (name, condition) in dependencies.unwrap_or_default().0 {
            let named = (0..nodes.len()).filter(|other| nodes[*other].names(nodes).contains(&name.as_str()));
            let named: Vec<usize> = named.collect();
            if named.is_empty() {
                return Err(invalid(format!("no node is called {name}; correct `depends-on`")));
            }
            if !CONDITIONS.contains(&condition.as_str()) {
                return Err(invalid(format!(
                    "unknown condition `{condition}`; use one of {}",
                    CONDITIONS.join(", ")
                )));
            }
            nodes[index].awaits.extend(
                named
                    .into_iter()
                    .map(|other| (other, name.clone(), condition.clone())),
            );
        }
    }
    let graph: Vec<_> = nodes
        .iter()
        .map(|node| (node.hostname(), node.awaits.iter().map(|it| it.0).collect()))
        .collect();
    dependency_cycle(&graph).map_or(Ok(()), |cycle| Err(invalid(cycle)))
}

impl SystemSpec {
    /// Whether any node runs an image.
    #[must_use]
    pub fn has_containers(&self) -> bool {
        !self.image.is_empty() || !self.containers.is_empty()
    }

    /// The rendered container of a node: the first table that selects it, or else the file's image.
    pub(super) fn container(
        &self,
        host: &Host,
        group: Option<&str>,
    ) -> Result<Option<Container>, SettingError> {
        for (index, container) in self.containers.iter().enumerate() {
            let renderer = self.renderer(host, "container", index);
            if container.group.as_deref() == group && renderer.holds(container.condition.as_ref())? {
                return renderer.container(container.clone()).map(Some);
            }
        }
        let plain = (!self.image.is_empty()).then(|| self.top_level(host).container(Container::default()));
        plain.transpose()
    }
}

impl Renderer<'_> {
    fn container(&self, mut container: Container) -> Result<Container, SettingError> {
        let invalid = |key: &str, message: String| Err(SettingError::at(&self.path(&[key]), message));
        for (key, text, default) in [
            ("image", &mut container.image, self.file.image.as_str()),
            ("hostname", &mut container.hostname, "{{ node }}"),
            ("user", &mut container.user, ""),
            ("workdir", &mut container.workdir, ""),
        ] {
            *text = self.text(&[key], if text.is_empty() { default } else { text })?;
        }
        let lists = [
            ("aliases", &mut container.aliases),
            ("volumes", &mut container.volumes),
            ("tmpfs", &mut container.tmpfs),
        ];
        for (key, list) in lists
            .into_iter()
            .chain(container.entrypoint.iter_mut().map(|words| ("entrypoint", words)))
        {
            *list = self.arguments(&[key], list)?;
        }
        if container.image.is_empty() {
            return invalid("image", "the container has no image; set `image`".to_owned());
        }
        if let Some(name) = container
            .aliases
            .iter()
            .chain([&container.hostname])
            .find(|name| !is_name(name))
        {
            return invalid(
                "hostname",
                format!("`{name}` is not a host name; use letters, digits, `-`, `_` and `.`"),
            );
        }
        let mut mounts = container.volumes.iter().chain(&container.tmpfs);
        match mounts.find_map(|text| Volume::parse(text).problem()) {
            Some(problem) => invalid("volumes", problem),
            None => Ok(container),
        }
    }
}
