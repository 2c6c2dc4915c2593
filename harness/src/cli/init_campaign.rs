//! `init campaign` and `init github`, which write the files of a nightly campaign for a system.

use std::path::{Path, PathBuf};

use splitbrain_runner::config::registry::Registry;

use super::init::create;
use crate::campaign::file::{CampaignFile, names_system};
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::rerun;
use crate::terminal;

/// The arguments of `init` that select this module.
pub(super) const TEMPLATES: [&str; 2] = ["campaign", "github"];

const SYSTEM: &str = "system.toml";
const CAMPAIGN: &str = "campaign.toml";
const WORKFLOW: &str = ".github/workflows/splitbrain.yml";
const WORKFLOW_TEXT: &str = include_str!("../../manual/deploy/github/splitbrain.yml");
/// The files with which the workflow installs Splitbrain and keeps its state. Several workflows can share them.
const ACTION: [(&str, &str); 2] = [
    (
        ".github/actions/splitbrain/action.yml",
        include_str!("../../manual/deploy/github/action/action.yml"),
    ),
    (
        ".github/actions/splitbrain/state.sh",
        include_str!("../../manual/deploy/github/action/state.sh"),
    ),
];

/// Writes one of the [`TEMPLATES`]. A `file` that is an existing system file names the system.
pub(super) fn init(
    template: &str,
    file: Option<&Path>,
    system: Option<&str>,
    registry: &Registry,
) -> Result<Exit> {
    let (system, file) = match (system, file) {
        (None, Some(path)) if path.is_file() && names_system(path) => {
            (Some(path.display().to_string()), None)
        }
        (system, file) => (system.map(str::to_owned), file),
    };
    let is_workflow = template == TEMPLATES[1];
    let path = file.map_or_else(
        || PathBuf::from(if is_workflow { WORKFLOW } else { CAMPAIGN }),
        Path::to_owned,
    );
    if path.exists() {
        return Err(Failure::Usage(format!(
            "{} exists; remove it, or write to another file",
            path.display()
        )));
    }
    let defaults = if is_workflow {
        &[CAMPAIGN, SYSTEM][..]
    } else {
        &[SYSTEM]
    };
    let default = defaults.iter().find(|it| Path::new(it).is_file());
    let Some(subject) = system.or(default.map(|it| (*it).to_owned())) else {
        return Err(Failure::Usage(format!(
            "{SYSTEM} does not exist; name the system with --system, or write its file with `splitbrain init`"
        )));
    };
    let (text, next) = if is_workflow {
        CampaignFile::open(Path::new(&subject), None, registry)?;
        for (name, text) in ACTION.into_iter().filter(|(name, _)| !Path::new(name).exists()) {
            create(Path::new(name), text).map_err(|error| Failure::not_writable(Path::new(name), &error))?;
            terminal::print(&format!("wrote {name}\n"));
        }
        // A JSON string is also a YAML string.
        let text = WORKFLOW_TEXT.replace(
            &format!("\"{SYSTEM}\""),
            &serde_json::Value::from(subject).to_string(),
        );
        (
            text,
            "Set BUILD_COMMAND in the workflow. On GitHub, set the repository variables\n\
             SPLITBRAIN_GIT to Splitbrain's Git URL, and SPLITBRAIN_VERSION to a full commit ID."
                .to_owned(),
        )
    } else {
        let text = CampaignFile::text_for(&subject, path.parent().unwrap_or(Path::new("")), None, registry)?;
        let file = rerun::quoted(&path.to_string_lossy());
        (
            text,
            format!("Run it every night:\n  splitbrain campaign nightly {file}"),
        )
    };
    create(&path, &text).map_err(|error| Failure::not_writable(&path, &error))?;
    terminal::print(&format!("wrote {}\n\n{next}\n", path.display()));
    Ok(Exit::Pass)
}
