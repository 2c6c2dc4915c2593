//! Compose files as systems.

use std::path::Path;

use splitbrain_systems::SystemSpec;
use splitbrain_systems::compose::{Environment, Project, SpecError};

use crate::failure::{Failure, Result};
use crate::fetch::image;
use crate::output;

fn invalid(path: &Path, problem: &str) -> Failure {
    Failure::Usage(format!(
        "cannot use the compose file {}: {problem}",
        path.display()
    ))
}

/// Reads a compose file with the variables of this process.
///
/// # Errors
/// [`Failure::Usage`] if it is invalid.
pub fn project(path: &Path) -> Result<Project> {
    let variables =
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let mut variables: Environment = variables.collect();
    // Like Compose, for callers other than a shell.
    if let Ok(dir) = std::env::current_dir() {
        variables
            .entry("PWD".to_owned())
            .or_insert_with(|| dir.display().to_string());
    }
    Project::read(path, variables).map_err(|problem| invalid(path, &problem))
}

/// The system that a compose file describes. Its warnings are printed. Its images are searched for test templates.
///
/// # Errors
/// [`Failure::Usage`] if it is invalid or unsupported, and any failure to get an image.
pub fn spec(path: &Path) -> Result<SystemSpec> {
    let (mut project, failure) = (project(path)?, std::cell::Cell::new(None));
    let dir = project.dir().to_owned();
    let system = project.spec(&|reference, build, wanted| {
        let root = image::get(reference, build, &dir)
            .map_err(|error| failure.set(Some(error)))
            .ok()?
            .rootfs();
        Some(image::paths::resolve(&root, Path::new(wanted)).is_ok_and(|path| root.join(path).is_dir()))
    });
    for warning in &project.warnings {
        output::note_once(output::paragraph(&format!("warning: {warning}"), 0, output::width()).trim_end());
    }
    system.map_err(|error| match error {
        SpecError::Invalid(problem) => invalid(path, &problem),
        SpecError::ImageUnavailable => failure.take().expect("getting the image failed"),
    })
}
