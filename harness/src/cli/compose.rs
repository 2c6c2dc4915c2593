//! `compose`: shows how a compose file is read.

use std::path::PathBuf;

use clap::Args;

use crate::config::compose;
use crate::exit::Exit;
use crate::failure::Result;
use crate::terminal;

/// The arguments of `compose`.
#[derive(Args, Debug)]
pub(super) struct ComposeArgs {
    /// The compose file
    #[arg(value_name = "FILE", default_value = "compose.yaml")]
    file: PathBuf,
    /// Print the services as one line of JSON instead, like `docker compose config`. It needs no images
    #[arg(long)]
    json: bool,
}

/// Prints the system file that a compose file stands for.
pub(super) fn show(args: &ComposeArgs) -> Result<Exit> {
    terminal::print(&match args.json {
        true => format!("{}\n", compose::project(&args.file)?.model),
        false => {
            let mut spec = compose::spec(&args.file)?;
            spec.file.clear();
            spec.to_toml()
        }
    });
    Ok(Exit::Pass)
}
