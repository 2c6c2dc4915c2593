//! `export`: writes a history in another format.

use std::io::{self, BufWriter, Write};
use std::path::PathBuf;

use clap::Args;
use splitbrain_checker::codec::{Content, ExportError, Format, Imported, Loss};

use super::history_file::{self, history_of, is_same_file};
use super::{check_modes, export_keys};
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output;
use crate::store::output_file::{self, Kind};

/// The arguments of `export`.
#[derive(Args, Debug)]
pub(super) struct ExportArgs {
    /// History file or run directory; `-` is standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Output format: native, jepsen-edn or elle-json
    #[arg(long, value_name = "FORMAT")]
    to: Format,
    /// Write one file per key into the directory given by --output, as Knossos and elle-cli require for registers
    #[arg(long)]
    each_key: bool,
    /// Export only the reads of this read mode, with all writes
    #[arg(long, value_name = "MODE")]
    read_mode: Option<String>,
    /// Output file [default: standard output]
    #[arg(long, short, value_name = "PATH")]
    output: Option<PathBuf>,
    /// Input format: native, jepsen-edn, elle-json, knossos-log or porcupine-kv [default: detected]
    #[arg(long)]
    format: Option<Format>,
}

/// Writes the history, and reports on stderr what the format cannot represent.
pub(super) fn export(args: &ExportArgs) -> Result<Exit> {
    if !matches!(args.to, Format::Native | Format::JepsenEdn | Format::ElleJson) {
        return Err(Failure::Usage(ExportError::ReadOnly(args.to).to_string()));
    }
    if let Some(out) = args
        .output
        .as_deref()
        .filter(|out| is_same_file(out, &history_of(&args.file)))
    {
        return Err(Failure::Usage(format!(
            "--output {} is the history itself; choose another file",
            out.display()
        )));
    }
    if args.each_key {
        export_keys::check(args.to, args.output.as_deref())?;
    } else if let Some(out) = &args.output {
        output_file::check(out, Kind::Export)?;
    }
    let read = of_mode(history_file::read(&args.file, args.format, None)?, args)?;
    let losses = match &args.output {
        Some(out) if args.each_key => {
            let written = export_keys::write(&read, args.to, out);
            written.map_err(|error| failure(args, &out.display().to_string(), error))?
        }
        Some(out) => output_file::write_with(out, Kind::Export, |file| {
            written(&read, args, file).map_err(|error| failure(args, &out.display().to_string(), error))
        })?,
        None => match written(&read, args, io::stdout().lock()) {
            // A broken pipe, as after `head`, is not an error.
            Err(ExportError::Io(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
                return Ok(Exit::Pass);
            }
            losses => losses.map_err(|error| failure(args, "stdout", error))?,
        },
    };
    for loss in losses {
        output::note(&format!("note: {} cannot represent {loss}", args.to));
    }
    Ok(Exit::Pass)
}

/// The history with only the reads of the requested mode. Other tools have no read modes, and treat all reads
/// as linearizable.
fn of_mode(mut read: Imported, args: &ExportArgs) -> Result<Imported> {
    match (&mut read.content, &args.read_mode) {
        (Content::Native(parsed), Some(mode)) => {
            parsed.history = check_modes::of_mode(&parsed.history, mode, &args.file)?;
        }
        (Content::Calls(_), Some(mode)) => {
            return Err(Failure::Usage(format!(
                "{} has no read modes, so `{mode}` does not exist; omit --read-mode",
                args.file.display()
            )));
        }
        (Content::Native(parsed), None) if args.each_key && parsed.history.read_modes.len() > 1 => {
            output::note(&format!(
                "note: the reads of the modes {} are exported together, and other tools will check them all for \
                 linearizability; select one with --read-mode",
                parsed.history.read_modes.join(", ")
            ));
        }
        _ => {}
    }
    Ok(read)
}

fn written(
    read: &Imported,
    args: &ExportArgs,
    sink: impl Write,
) -> std::result::Result<Vec<Loss>, ExportError> {
    read.export(args.to, BufWriter::new(sink))
}

fn failure(args: &ExportArgs, shown: &str, error: ExportError) -> Failure {
    match error {
        ExportError::Io(error) => cannot_write(shown, &error),
        refused => Failure::Input(format!("{}: {refused}", args.file.display())),
    }
}

fn cannot_write(shown: &str, error: &io::Error) -> Failure {
    Failure::Host {
        problem: format!("cannot write {shown}: {error}"),
        fix: Some("give --output a file in an existing, writable directory".to_owned()),
    }
}
