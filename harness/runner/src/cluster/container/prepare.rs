//! What the harness does for containers before any node starts.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::mount::{MsFlags, mount};
use nix::sys::signal::Signal;
use serde_json::Value;
use splitbrain_consensus::NodeId;
use splitbrain_nemesis::network::Network;
use splitbrain_nemesis::node::Node;
use splitbrain_systems::{Container, NodePlan, Site, Volume, state_dir};

use super::{Mount, Runtime, dns, health, runtime_file, user, volumes};
use crate::cluster::nodes::render;
use crate::cluster::readiness::Timing;
use crate::config::plan::Plan;
use crate::failure::{Failure, Result};
use crate::fetch::image::{self, Image};
use std::sync::Arc;

/// The data directories of containers that need no fault-injecting disk, in the sandbox's own `/run`.
pub(in crate::cluster) const DATA: &str = "/run/data";
const OVERLAYS: &str = "/run/overlays";
/// Docker's default.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Changing the owner of a file copies it into the overlay, so a larger one stays root's if everybody can read it.
const OWNED_BYTES_MAX: u64 = 1 << 20;

/// The nodes of a test that has containers, with placeholder data directories.
fn sample(plan: &Plan) -> Result<Vec<NodePlan>> {
    let file = plan.spec();
    if !file.has_containers() {
        return Ok(Vec::new());
    }
    let data = &|node: NodeId| Path::new(DATA).join(node.to_string());
    plan.at_sample_site(|site| Ok(render(file, plan, Site { data, ..site })?.nodes))
}

fn image_of(node: &NodePlan, container: &Container) -> Result<Arc<Image>> {
    image::get(&container.image, &container.build, &node.dir)
}

/// Gets the images of a test, and checks its containers. Must be called outside the sandbox, which has no network.
pub(crate) fn provide(plan: &Plan) -> Result<()> {
    for mut node in sample(plan)? {
        if let Some(container) = node.container.clone() {
            let checked = volumes::check(&node, &container);
            checked.map_err(|problem| Failure::Usage(format!("{}: {problem}", container.hostname)))?;
            configure(&mut node, &container, false)?;
        }
    }
    Ok(())
}

/// The paths of the host that the containers of a test use.
pub(crate) fn host_paths(plan: &Plan) -> Result<Vec<PathBuf>> {
    let mut paths = vec![image::cache()];
    for node in sample(plan)? {
        let volumes = node
            .container
            .iter()
            .flat_map(|it| &it.volumes)
            .map(|text| Volume::parse(text));
        paths.extend(
            volumes
                .filter(Volume::is_bind)
                .map(|volume| node.dir.join(volume.source)),
        );
    }
    Ok(paths)
}

/// Which node is which container, a sentence per image, and which of their mounts are not shared.
pub(crate) fn describe(plan: &Plan) -> Vec<String> {
    let mut images: Vec<(String, Vec<String>)> = Vec::new();
    let nodes = sample(plan).unwrap_or_default();
    for node in &nodes {
        let Some(container) = &node.container else {
            continue;
        };
        let id = &image_of(node, container).map_or_else(|_| String::new(), |image| image.id.clone());
        let image = format!("image {} ({id:.12})", container.image);
        let name = match container.hostname == node.name {
            true => node.name.clone(),
            false => format!("{} is {}", node.name, container.hostname),
        };
        match images.iter_mut().find(|(known, _)| *known == image) {
            Some((_, names)) => names.push(name),
            None => images.push((image, vec![name])),
        }
    }
    images
        .iter()
        .map(|(image, names)| format!("{image}: {}", names.join(", ")))
        .chain(volumes::nested_binds(&nodes))
        .collect()
}

fn mounts(nodes: &[NodePlan], index: usize, with_faults: usize) -> Result<Vec<Mount>> {
    let Some(container) = &nodes[index].container else {
        return Ok(Vec::new());
    };
    let image = image_of(&nodes[index], container)?;
    let declared = image.config["Volumes"].as_object();
    let declared: Vec<String> = declared
        .into_iter()
        .flat_map(|volumes| volumes.keys().cloned())
        .collect();
    Ok(volumes::place(nodes, index, with_faults, &declared))
}

/// The host names of the containers that are subject to faults but keep nothing on their disks, and whether none of them does.
pub(crate) fn without_volumes(plan: &Plan) -> (Vec<String>, bool) {
    let (nodes, with_faults) = (sample(plan).unwrap_or_default(), plan.all_nodes().len());
    let (mut names, mut is_used) = (Vec::new(), nodes.is_empty());
    for (index, node) in nodes.iter().enumerate().take(with_faults) {
        let is_on_disk = |mount: &Mount| {
            // A single file is configuration.
            !mount.is_read_only
                && !mount.original.as_ref().is_some_and(|it| it.is_file())
                && mount.source.as_ref().is_some_and(|it| it.starts_with(&node.data))
        };
        let of_processes = node
            .processes
            .iter()
            .flat_map(|task| task.words.iter().chain(task.env.iter().map(|(_, value)| value)));
        let mut texts = of_processes.chain(node.files.iter().map(|(_, content, _)| content));
        let uses_disk = node.container.is_none()
            || texts.any(|text| text.contains(&*node.data.to_string_lossy()))
            || mounts(&nodes, index, with_faults).is_ok_and(|mounts| mounts.iter().any(is_on_disk));
        is_used |= uses_disk;
        names.extend((!uses_disk).then(|| node.hostname().to_owned()));
    }
    (names, !is_used)
}

/// Whether a node that is subject to faults can write to a volume that is on no node's disk.
pub(crate) fn shares_volumes(plan: &Plan, index: usize) -> bool {
    let nodes = sample(plan).unwrap_or_default();
    let is_shared = |mount: &Mount| {
        !mount.is_read_only
            && mount
                .source
                .as_ref()
                .is_some_and(|it| it.starts_with(volumes::SHARED))
    };
    index < nodes.len()
        && mounts(&nodes, index, plan.all_nodes().len()).is_ok_and(|mounts| mounts.iter().any(is_shared))
}

pub(super) fn words(list: &Value) -> Vec<String> {
    let items = list.as_array().into_iter().flatten();
    items.filter_map(Value::as_str).map(str::to_owned).collect()
}

fn signal(name: &str) -> Option<i32> {
    let name = name.to_uppercase();
    let named = || {
        format!("SIG{}", name.trim_start_matches("SIG"))
            .parse::<Signal>()
            .ok()
            .map(|signal| signal as i32)
    };
    let realtime =
        || Some(nix::libc::SIGRTMIN() + i32::from(name.split_once("RTMIN+")?.1.parse::<u8>().ok()?));
    name.parse()
        .ok()
        .or_else(named)
        .or_else(realtime)
        .filter(|number| (1..=nix::libc::SIGRTMAX()).contains(number))
}

/// Completes the processes of a node with the entrypoint, the command and the health check of its image.
fn configure(node: &mut NodePlan, container: &Container, is_awaited: bool) -> Result<Runtime> {
    let image = image_of(node, container)?;
    let invalid = |problem: String| Failure::Usage(format!("{}: {problem}", container.hostname));
    let setting = |own: &str, key: &str, default: &str| {
        let choices = [own, image.config[key].as_str().unwrap_or_default(), default];
        choices
            .into_iter()
            .find(|it| !it.is_empty())
            .unwrap_or_default()
            .to_owned()
    };
    let mut health = Vec::new();
    for task in &mut node.processes {
        if task.words.is_empty() && container.entrypoint.is_none() {
            task.words = words(&image.config["Cmd"]);
        }
        let entrypoint = container
            .entrypoint
            .clone()
            .unwrap_or_else(|| words(&image.config["Entrypoint"]));
        if entrypoint != [""] {
            task.words.splice(0..0, entrypoint);
        }
        let no_command = || {
            invalid(format!(
                "the image {} has no default command; set `command`",
                container.image
            ))
        };
        let program = task.words.first().ok_or_else(no_command)?;
        if task.name.is_empty() || task.name.starts_with('-') {
            program
                .rsplit('/')
                .next()
                .unwrap_or_default()
                .clone_into(&mut task.name);
        }
        health.push(
            health::resolve(&mut task.ready, &image.config["Healthcheck"], is_awaited).map_err(invalid)?,
        );
    }
    let mut env = vec![
        ("PATH".to_owned(), PATH.to_owned()),
        ("HOSTNAME".to_owned(), container.hostname.clone()),
    ];
    let of_image = words(&image.config["Env"]);
    env.extend(
        of_image
            .iter()
            .filter_map(|it| it.split_once('='))
            .map(|(name, value)| (name.to_owned(), value.to_owned())),
    );
    // As with `docker exec`, every command has the environment of the main process.
    if let [main] = &node.processes[..] {
        env.extend(main.env.iter().cloned());
    }
    let stop_signal = setting(&container.stop_signal, "StopSignal", "SIGTERM");
    let runtime = Runtime {
        root: PathBuf::new(),
        user: setting(&container.user, "User", "0"),
        workdir: Path::new("/").join(setting(&container.workdir, "WorkingDir", "/")),
        env,
        health,
        stop_signal: signal(&stop_signal).ok_or_else(|| {
            invalid(format!(
                "`{stop_signal}` is not a signal; name one such as SIGINT"
            ))
        })?,
        mounts: Vec::new(),
    };
    Ok(runtime)
}

/// Mounts the overlays, and stores each container's [`Runtime`]. The first `with_faults` nodes are subject to faults. As with Docker, an
/// upgraded node has a new overlay and its old volumes. Returns how long the timing of the health checks may delay the start.
pub(in crate::cluster) fn prepare(
    nodes: &mut [NodePlan],
    with_faults: usize,
    is_upgraded: bool,
) -> Result<Duration> {
    let mut waits = vec![Duration::ZERO; nodes.len()];
    for (index, id) in (0..nodes.len()).zip((1..).map(NodeId)) {
        let Some(container) = nodes[index].container.clone() else {
            continue;
        };
        let image = image_of(&nodes[index], &container)?;
        let mut awaited = nodes.iter().flat_map(|node| &node.awaits);
        let is_awaited = awaited.any(|(other, _, condition)| *other == index && condition == "healthy");
        let mut runtime = configure(&mut nodes[index], &container, is_awaited)?;
        waits[index] = runtime.health.iter().map(Timing::allowance).sum();
        runtime.mounts = mounts(nodes, index, with_faults)?;
        runtime.root = Path::new(OVERLAYS)
            .join(format!("{id}-{}", u8::from(is_upgraded)))
            .join("root");
        mount_overlay(&image, &runtime.root).map_err(|error| Failure::Host {
            problem: format!("cannot mount the image {}: {error}", container.image),
            fix: Some("run on Linux 5.12 or later, after `sudo modprobe overlay`".to_owned()),
        })?;
        let store = || {
            fs::create_dir_all(state_dir(id))?;
            fs::write(
                state_dir(id).join(runtime_file(is_upgraded)),
                serde_json::to_vec(&runtime)?,
            )
        };
        store().map_err(|error| crate::failure::host("preparing a container", &error))?;
    }
    // The longest chain of dependencies.
    let mut totals = waits.clone();
    for index in (0..nodes.len()).flat_map(|_| 0..nodes.len()) {
        let before = nodes[index].awaits.iter().map(|(other, ..)| totals[*other]).max();
        totals[index] = waits[index] + before.unwrap_or_default();
    }
    Ok(totals.into_iter().max().unwrap_or_default())
}

/// Gives each container a default route and a name server.
pub(in crate::cluster) fn connect(nodes: &[NodePlan], network: &Network) -> Result<()> {
    let mut namespaces = Vec::new();
    for (node, _) in (1..)
        .map(Node)
        .zip(nodes)
        .filter(|(_, rendered)| rendered.container.is_some())
    {
        network
            .add_default_route(node)
            .map_err(|error| crate::failure::host("adding a default route", &error))?;
        namespaces.push(network.namespace(node));
    }
    match namespaces.is_empty() {
        true => Ok(()),
        false => dns::serve(nodes, &namespaces)
            .map_err(|error| crate::failure::host("starting the name server", &error)),
    }
}

fn mount_overlay(image: &Image, root: &Path) -> io::Result<()> {
    let [lower, upper, work] = ["lower", "upper", "work"].map(|name| root.with_file_name(name));
    [root, &upper, &work]
        .into_iter()
        .try_for_each(fs::create_dir_all)?;
    fs::set_permissions(&upper, Permissions::from_mode(0o755))?;
    // The path of the cache may contain the separators of the options.
    symlink(image.rootfs(), &lower)?;
    let xattrs = if user::is_host_root() { "" } else { ",userxattr" };
    let options = format!(
        "lowerdir={},upperdir={},workdir={}{xattrs}",
        lower.display(),
        upper.display(),
        work.display()
    );
    mount(
        Some("overlay"),
        root,
        Some("overlay"),
        MsFlags::empty(),
        Some(options.as_str()),
    )?;
    let ids = user::ids();
    for (path, user, group, mode) in image.owners()?.into_iter().filter(|it| it.1 < ids && it.2 < ids) {
        let path = root.join(path);
        let about = fs::symlink_metadata(&path)?;
        if about.is_dir() || about.size() <= OWNED_BYTES_MAX || mode & 0o6004 != 0o4 {
            lchown(&path, Some(user), Some(group))?;
            if !about.is_symlink() {
                fs::set_permissions(&path, Permissions::from_mode(mode))?;
            }
        }
    }
    Ok(())
}
