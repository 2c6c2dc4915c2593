//! Getting an image by its name, through whichever of docker, podman and skopeo is installed.

use std::process::{Command, Stdio};

use splitbrain_systems::is_in_path;

use super::{IMAGES, Image, Workspace, known};
use crate::failure::{Failure, Result};
use crate::output;

/// The programs that have a local image store, with the same command line.
const ENGINES: [&str; 2] = ["docker", "podman"];

/// Local images take precedence over the cache, so that a rebuilt image is used. The registry comes last.
pub(super) fn fetch(name: &str, build: &str) -> Result<Image> {
    if !name.starts_with(|c: char| c.is_ascii_alphanumeric())
        || name.contains(|c: char| !c.is_ascii_graphic())
    {
        return Err(Failure::Input(
            "it is neither a name nor a path; begin a path with ./".to_owned(),
        ));
    }
    let engines = || ENGINES.into_iter().filter(|engine| is_in_path(engine));
    let mut errors = Vec::new();
    for engine in engines() {
        if let Some(image) = export(engine, name)? {
            return Ok(image);
        }
    }
    // Somebody else may own its name in a registry.
    if !build.is_empty() {
        return Err(Failure::Host {
            problem: format!("the image {name} has not been built"),
            fix: Some(build.to_owned()),
        });
    }
    if let Some(image) = known(name) {
        return Ok(image);
    }
    for engine in engines() {
        output::note(&format!("pulling {name} with {engine}"));
        match run(engine, &["pull", name]) {
            Ok(_) => {
                if let Some(image) = export(engine, name)? {
                    return Ok(image);
                }
            }
            Err(error) => errors.push(error),
        }
    }
    if is_in_path("skopeo") {
        let workspace = Workspace::lock()?;
        if let Some(image) = known(name) {
            return Ok(image);
        }
        output::note(&format!("pulling {name} with skopeo"));
        let layout = workspace.dir.join("layout");
        match run(
            "skopeo",
            &[
                "copy",
                &format!("docker://{name}"),
                &format!("oci:{}:image", layout.display()),
            ],
        ) {
            Ok(_) => {
                if let Some(image) = workspace.import(&layout, None, Some(name))? {
                    return Ok(image);
                }
            }
            Err(error) => errors.push(error),
        }
    }
    let (why, fix) = match errors.is_empty() {
        true => (
            "docker, podman and skopeo are not installed".to_owned(),
            "install one of them",
        ),
        false => (errors.join("; "), "correct the name, build the image"),
    };
    Err(Failure::Host {
        problem: format!("cannot get the image {name}: {why}"),
        fix: Some(format!("{fix}, or list an archive of it in {IMAGES}")),
    })
}

/// The image in an engine's store, if it is there.
fn export(engine: &str, name: &str) -> Result<Option<Image>> {
    let Ok(id) = run(engine, &["image", "inspect", "--format", "{{.Id}}", name]) else {
        return Ok(None);
    };
    let key = format!("{engine} {id}");
    if let Some(image) = known(&key) {
        return Ok(Some(image));
    }
    let workspace = Workspace::lock()?;
    if let Some(image) = known(&key) {
        return Ok(Some(image));
    }
    let archive = workspace.dir.join("saved.tar");
    // By its ID, because the name may have moved to another image by now.
    run(engine, &["save", "-o", &archive.to_string_lossy(), &id]).map_err(|problem| Failure::Host {
        problem: format!("cannot export the image {name}: {problem}"),
        fix: Some("check the free disk space, and try again".to_owned()),
    })?;
    workspace.import(&archive, None, Some(&key))
}

/// The output of a command, or its last line of errors.
fn run(program: &str, arguments: &[&str]) -> std::result::Result<String, String> {
    let output = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output();
    let output = output.map_err(|error| format!("{program} cannot be run: {error}"))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
        false => Err(format!(
            "{program}: {}",
            String::from_utf8_lossy(&output.stderr)
                .trim()
                .lines()
                .last()
                .unwrap_or("failed")
        )),
    }
}
