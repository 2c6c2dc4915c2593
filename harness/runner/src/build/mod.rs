//! Identifies the build of the system under test: the output of its version command, and a digest of its code.

mod code;

use std::net::IpAddr;
use std::path::Path;

use splitbrain_consensus::NodeId;
use splitbrain_drivers::secrets::{Length, truncated};
use splitbrain_reports::build::Build;
use splitbrain_systems::{NodeAddrs, NodePlan, NodeSpec, Site, Task, Volume};

use crate::cluster::container;
use crate::config::configure;
use crate::config::options::Options;
use crate::config::plan::Plan;
use crate::config::registry::Registry;
use crate::config::upgrade::upgraded;
use crate::failure::{Failure, Result};
use crate::fetch::{self, image};
use code::{Code, THIS_PROGRAM};
use splitbrain_systems::TestedSystem;

/// The length limit of a version, in bytes.
const VERSION_BYTES_MAX: usize = 2048;
/// The data directory in the commands that are examined. No file can exist below it.
const NO_DATA: &str = "/dev/null/data";

/// The build that a run with these options records. It downloads what that run would, but starts no cluster.
///
/// # Errors
/// [`Failure::Usage`] if the options are invalid, and [`Failure::Host`] if a download fails.
pub fn identify(options: Options, registry: &Registry) -> Result<Build> {
    of_test(&configure(options, registry)?)
}

/// The same for options that are already resolved.
///
/// # Errors
/// As [`identify`].
pub fn of_test(plan: &Plan) -> Result<Build> {
    for plan in [plan].into_iter().chain(&upgraded(plan)?) {
        plan.registry().provide(plan.system()?, plan.program())?;
        container::provide(plan)?;
    }
    let output = fetch::version_output(plan.system()?, plan.program())?;
    current(plan, output.as_deref())
}

/// The build of a system that is installed, given the output of its version command.
pub(crate) fn current(plan: &Plan, version_output: Option<&str>) -> Result<Build> {
    let mut build = Build::default();
    if !plan.is_external() {
        let mut code = Code::default();
        for plan in [plan].into_iter().chain(&upgraded(plan)?) {
            add_system(&mut code, plan)?;
        }
        build.digest = code.digest();
    }
    // The secrets are known only now that the templates have been rendered.
    build.version = version_output.and_then(version);
    build.label = plan.build_label.as_deref().map(recorded);
    Ok(build)
}

/// The output of a version command without what differs between two invocations or must not be stored.
pub(crate) fn version(output: &str) -> Option<String> {
    // The JVM's warnings begin with its uptime: `[0.002s][warning]`.
    let is_jvm_log = |line: &&str| line.starts_with('[') && line.contains("s][");
    let lines: Vec<&str> = output.lines().filter(|line| !is_jvm_log(line)).collect();
    let text = recorded(lines.join("\n").trim());
    (!text.is_empty()).then(|| text.trim_end().to_owned())
}

/// A version or a label as the build records it: of limited length, and without secrets.
fn recorded(text: &str) -> String {
    truncated(text, Length::Bytes(VERSION_BYTES_MAX), "")
}

/// Adds the code of a cluster. Its size, seed and directories are fixed, so that only the options of the system matter.
fn add_system(code: &mut Code, plan: &Plan) -> Result<()> {
    let (system, options) = (plan.system()?, Vec::from_iter(plan.settings.clone()));
    let prefix = system.spec().package_directory();
    let default = system.spec().with_default_release();
    let default = default
        .as_ref()
        .map(|spec| plan.registry().of_spec(spec))
        .transpose()?;
    let releases = [system].into_iter().chain(&default);
    let releases = releases.filter_map(|it| Some(it.properties().release?.folder.clone()));
    code.set_downloads(releases.chain(prefix.clone()));
    code.set_sources(
        Some(system.spec())
            .filter(|spec| spec.path().is_some())
            .map(|spec| &*spec.folder),
    );
    let spec = system.spec();
    if spec.processes.is_empty() {
        code.add_process(&node_task(system, plan, &options));
        return Ok(());
    }
    let site = Site {
        data: &|_| NO_DATA.into(),
        ..Site::sample(spec.default_nodes(), &options, prefix.as_deref())
    };
    let rendered = spec.plan(plan.system()?.plain_driver(), &site, 0, 0);
    for node in rendered
        .map_err(|error| Failure::Usage(spec.explain(&error)))?
        .nodes
    {
        add_node(code, &node)?;
    }
    for path in prefix.iter().chain(&spec.server_path(&options)) {
        code.add_program(path);
    }
    Ok(())
}

/// The command of a system that has a single one.
fn node_task(system: &TestedSystem, plan: &Plan, options: &[(String, String)]) -> Task {
    let id = NodeId(1);
    let nodes = [1, 2, 3].map(|id| NodeAddrs::at(NodeId(id), IpAddr::from([10, 77, 0, id as u8])));
    let command = system.node_command(&NodeSpec {
        binary: Path::new(THIS_PROGRAM),
        id,
        nodes: &nodes,
        members: &nodes.each_ref().map(|node| node.id),
        observers: &[],
        data: Path::new(NO_DATA),
        seed: 0,
        mutant: None,
        options,
        log: "error",
        clock_control: None,
        services: None,
        program: plan.program(),
    });
    let text = |word: &std::ffi::OsStr| word.to_string_lossy().into_owned();
    let mut words = [command.get_program()]
        .into_iter()
        .chain(command.get_args())
        .map(text);
    if plan.maelstrom().is_some() {
        // The host of a Maelstrom program belongs to the harness.
        words.find(|word| word == "--");
    }
    let env = command.get_envs();
    Task {
        words: words.collect(),
        env: env
            .filter_map(|(name, value)| Some((text(name), text(value?))))
            .collect(),
        ..Task::default()
    }
}

fn add_node(code: &mut Code, node: &NodePlan) -> Result<()> {
    let Some(container) = &node.container else {
        node.processes.iter().for_each(|task| code.add_process(task));
        // A set-up command may copy the program into the data directory.
        for word in node.before_start.iter().flat_map(|task| &task.words) {
            code.add_named_files(word);
        }
        return Ok(());
    };
    let image = image::get(&container.image, &container.build, &node.dir)?;
    code.add_name(&image.id);
    let workdir = match container.workdir.as_str() {
        "" => image.config["WorkingDir"].as_str().unwrap_or_default(),
        own => own,
    };
    let of_image = ["Entrypoint", "Cmd"].map(|key| image.config[key].as_array());
    let of_image = of_image
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|word| word.as_str());
    let own = node.processes.iter().flat_map(|task| &task.words);
    let own = own
        .chain(container.entrypoint.iter().flatten())
        .map(String::as_str);
    let named = own.chain(of_image).flat_map(code::paths_in);
    let named: Vec<_> = named
        .map(|path| Path::new("/").join(workdir).join(path))
        .collect();
    let volumes = container.volumes.iter().map(|text| Volume::parse(text));
    for volume in volumes.filter(Volume::is_bind) {
        let source = node.dir.join(volume.source);
        code.add_file(&source);
        for path in named
            .iter()
            .filter_map(|path| path.strip_prefix(volume.target).ok())
        {
            code.add_file(&source.join(path));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
