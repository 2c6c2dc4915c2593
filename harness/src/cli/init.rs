//! `init`: writes a system file to start from, and the schema by which editors complete it.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use splitbrain_runner::config::registry::Registry;
use splitbrain_systems::{CATALOG, CLIENT_FILES, SCHEMA, STARTERS, SystemSpec};

use super::init_campaign;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::terminal;
use crate::{names, output};

const SCHEMA_FILE: &str = "system.schema.json";

pub(super) const EXAMPLES: &str = "\
Examples:
  splitbrain init valkey-sentinel   # a copy of a system of the catalog
  splitbrain init http my-kv.toml   # a template for a server with an HTTP API
  splitbrain init command           # a template with a client program in Python
  splitbrain init ssh               # an existing cluster, with faults over SSH
  splitbrain init campaign          # a nightly campaign for system.toml
  splitbrain init github            # a GitHub workflow that runs it";

/// The arguments of `init`.
#[derive(Args, Debug)]
pub(super) struct InitArgs {
    /// A driver, `ssh`, a system of the catalog, `campaign` or `github` [default: list them]
    #[arg(value_name = "FROM")]
    from: Option<String>,
    /// The file to write; it must not exist [default: system.toml, campaign.toml or .github/workflows/splitbrain.yml]
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// For `campaign` and `github`, the system to test [default: system.toml]
    #[arg(long, value_name = "SYSTEM")]
    system: Option<String>,
}

pub(super) fn init(args: &InitArgs, registry: &Registry) -> Result<Exit> {
    let Some(from) = &args.from else {
        let list = |files: &[(&str, &str)]| {
            let names: Vec<&str> = files.iter().map(|(name, _)| *name).collect();
            output::paragraph(&names.join(", "), 2, output::width())
        };
        // A system of the catalog takes precedence over the template of its driver.
        let mut templates = STARTERS.to_vec();
        templates.retain(|(name, _)| CATALOG.iter().all(|(system, _)| system != name));
        terminal::print(&format!(
            "Systems of the catalog:\n{}Templates:\n{}\n{EXAMPLES}\n",
            list(CATALOG),
            list(&templates)
        ));
        return Ok(Exit::Pass);
    };
    if init_campaign::TEMPLATES.contains(&from.as_str()) {
        return init_campaign::init(from, args.file.as_deref(), args.system.as_deref(), registry);
    }
    if args.system.is_some() {
        return Err(Failure::Usage(
            "--system applies only to `init campaign` and `init github`; omit it".to_owned(),
        ));
    }
    let file = args.file.clone().unwrap_or_else(|| "system.toml".into());
    let known = [CATALOG, STARTERS].concat();
    let (_, text) = names::find("driver or catalog system", from, &known, |(name, _)| name)?;
    if file.extension().is_none_or(|extension| extension != "toml") {
        return Err(Failure::Usage(format!(
            "{} is no name for a system file; end it with .toml",
            file.display()
        )));
    }
    let text = format!("#:schema ./{SCHEMA_FILE}\n{text}");
    let programs = CLIENT_FILES.iter().filter(|(starter, ..)| starter == from);
    let programs = programs.map(|(_, name, text)| (file.with_file_name(name), *text));
    let files: Vec<(PathBuf, &str)> = [(file.clone(), text.as_str())]
        .into_iter()
        .chain(programs)
        .collect();
    if let Some((path, _)) = files
        .iter()
        .find(|(path, text)| path.exists() && (*path == file || !holds(path, text)))
    {
        return Err(Failure::Usage(format!(
            "{} exists; remove it, or write to another file or directory",
            path.display()
        )));
    }
    let schema = (file.with_file_name(SCHEMA_FILE), SCHEMA);
    for (path, text) in files.iter().chain([&schema]).filter(|(path, _)| !path.exists()) {
        create(path, text).map_err(|error| Failure::not_writable(path, &error))?;
        terminal::print(&format!("wrote {}\n", path.display()));
    }
    let file = file.to_string_lossy();
    let file = shlex::try_quote(&file).unwrap_or_default();
    let consent = match SystemSpec::parse(&text).is_ok_and(|it| it.is_external()) {
        true => " --allow-external",
        false => "",
    };
    terminal::print(&format!(
        "\nEdit the file, and then check it:\n  splitbrain doctor {file}{consent}\n"
    ));
    Ok(Exit::Pass)
}

fn holds(path: &Path, text: &str) -> bool {
    fs::read(path).is_ok_and(|bytes| bytes == text.as_bytes())
}

pub(super) fn create(path: &Path, text: &str) -> io::Result<()> {
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .open(path)?
        .write_all(text.as_bytes())
}
