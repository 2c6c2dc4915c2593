//! `serve`: a web server for the store.

use std::path::PathBuf;

use clap::Args;

use crate::exit::Exit;
use crate::failure::Result;
use crate::serve;
use crate::terminal;

/// The arguments of `serve`.
#[derive(Args, Debug)]
#[command(after_help = "The server listens on 127.0.0.1 only. Stop it with Ctrl-C (exit code 0).")]
pub(super) struct ServeArgs {
    /// Directory in which runs are stored
    #[arg(
        long,
        value_name = "DIR",
        default_value = "store",
        env = "SPLITBRAIN_STORE",
        hide_env = true
    )]
    store: PathBuf,
    /// Port to listen on; 0 selects a free one
    #[arg(long, value_name = "N", default_value_t = 8117)]
    port: u16,
}

/// Serves the store until Ctrl-C.
pub(super) fn serve(args: &ServeArgs) -> Result<Exit> {
    serve::serve(args.store.clone(), args.port, &terminal::print)
}
