//! `maelstrom`: Maelstrom's own commands, translated into a system file and the options of `run`.

mod args;
mod system_file;

use std::process::ExitCode;

use clap::Subcommand;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use splitbrain_isolation::Level;
use splitbrain_node::maelstrom::MaelstromArgs;
use splitbrain_runner::config::registry::Registry;

use super::serve::{ServeArgs, serve};
use crate::config::plan::node_names;
use crate::config::{self};
use crate::failure::{Failure, Result};
use crate::options::Options;
use crate::units::{Span, SpanRange};
use crate::workload::Weights;
use crate::{output, run};
use crate::{terminal, trials};
use args::TestArgs;

/// Tells a child process which of several runs it performs.
const RUN_VARIABLE: &str = "SPLITBRAIN_MAELSTROM_RUN";
const NODES_DEFAULT: u16 = 5;
const KEYS_DEFAULT: usize = 10;
/// A register is replaced after this many operations.
const OPS_PER_REGISTER: u64 = 100;
/// The rate that stands for 0. Its only request is sent at the start.
const RATE_MIN: f64 = 0.001;

const EXAMPLES: &str = "\
Examples:
  splitbrain maelstrom test -w echo --bin ./echo --node-count 1 --time-limit 10
  splitbrain maelstrom test -w broadcast --bin ./broadcast --node-count 5 --time-limit 20 --rate 10 --nemesis partition,kill";

#[derive(Debug, Subcommand)]
pub(super) enum MaelstromCommand {
    /// Test a program with Maelstrom's options and defaults
    #[command(after_help = EXAMPLES)]
    Test(Box<TestArgs>),
    /// Browse stored runs in a local web server
    #[command(mut_arg("port", |port| port.short('p').default_value("8080")))]
    Serve(ServeArgs),
    /// Host the program of one node
    #[command(hide = true)]
    Node(Box<MaelstromArgs>),
}

pub(super) fn maelstrom(command: &MaelstromCommand, registry: &Registry) -> Result<ExitCode> {
    match command {
        MaelstromCommand::Test(args) => test(args, registry),
        MaelstromCommand::Serve(args) => serve(args).map(ExitCode::from),
        MaelstromCommand::Node(args) => Ok(splitbrain_node::maelstrom::main(args)),
    }
}

/// Replaces clap's advice to pass an unknown option as a value, which would only give it to the tested program.
pub(super) fn advise_on_unknown_option(error: &mut clap::Error) {
    let is_ours = std::env::args_os().skip(1).take(2).eq(["maelstrom", "test"]);
    if is_ours && error.kind() == ErrorKind::UnknownArgument {
        let advice =
            "this option is not supported: remove it, or put it after `--` if it is for your program";
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![advice.into()]),
        );
    }
}

fn test(args: &TestArgs, registry: &Registry) -> Result<ExitCode> {
    let index = std::env::var(RUN_VARIABLE)
        .ok()
        .and_then(|index| index.parse::<u64>().ok());
    if args.test_count > 1 && index.is_none() {
        return trials::repeat_command_line(args.test_count, RUN_VARIABLE);
    }
    let mut options = options(args, registry)?;
    options.seed = args.seed.map(|seed| seed.wrapping_add(index.unwrap_or(0)));
    options.shown_logs = config::options::ShownLogs {
        stderr: args.log_stderr,
        sent: args.log_net_send,
        received: args.log_net_recv,
    };
    let destination = run::Destination {
        print: &terminal::print,
        format: run::Format::of_flag(args.json),
        junit: None,
    };
    run::run(&config::configure(options, registry)?, destination)
}

fn options(args: &TestArgs, registry: &Registry) -> Result<Options> {
    let (nodes, first_node) = nodes(args)?;
    let workload = registry.workload(&args.workload)?;
    let model = workload.ops.map(|ops| ops.model);
    let (keys, ops_per_key, mix) = match model {
        None => {
            let keys = args
                .concurrency
                .threads(nodes.into())
                .div_ceil(2 * usize::from(nodes));
            let mix = Weights {
                read: 2,
                write: 1,
                cas: 1,
            };
            (
                args.key_count.or(Some(keys.max(1))),
                Some(OPS_PER_REGISTER),
                Some(mix),
            )
        }
        Some(model) if model.has_keys() => (
            args.key_count.or(Some(KEYS_DEFAULT)),
            Some(args.max_writes_per_key),
            None,
        ),
        Some(_) => (None, None, None),
    };
    let nemesis = nemesis(args, nodes);
    let mean_ms = (args.nemesis_interval.min(f64::from(args.time_limit) / 3.0) * 1e3) as u64;
    let interval = (!nemesis.is_empty()).then(|| SpanRange {
        low: Span::millis((mean_ms / 2).max(1)),
        high: Span::millis((mean_ms * 3 / 2).max(1)),
    });
    let claim = match model.is_some_and(|model| model.has_transactions()) {
        true => Some(level(&args.consistency_models)?.name()),
        false => None,
    };
    let file = system_file::write(args, (nodes, first_node), claim, registry)?;
    Ok(Options {
        system: Some(file.to_string_lossy().into_owned()),
        name: file
            .parent()
            .and_then(|dir| Some(dir.file_name()?.to_str()?.to_owned())),
        availability: args.availability,
        concurrency: Some(args.concurrency),
        rate: Some(if args.rate == 0.0 { RATE_MIN } else { args.rate }),
        mix,
        readers: workload.ops.is_none_or(|ops| ops.have_readers()).then_some(0),
        op_timeout: args.op_timeout,
        keys,
        ops_per_key,
        nemesis,
        fault_time: interval,
        fault_gap: interval,
        time_limit: Some(Span::seconds(args.time_limit.into())),
        store: Some(args.store.clone()),
        ..Options::default()
    })
}

/// The number of nodes, and the number in the name of the first.
fn nodes(args: &TestArgs) -> Result<(u16, u16)> {
    if args.node_count.is_some() || args.nodes.is_empty() {
        return Ok((args.node_count.unwrap_or(NODES_DEFAULT), 0));
    }
    let names: Vec<&str> = args.nodes.iter().map(|name| name.trim()).collect();
    let first = (0..=1).find(|first| node_names(names.len(), *first) == names);
    u16::try_from(names.len()).ok().zip(first).ok_or_else(|| {
        Failure::Usage(format!(
            "--nodes {} is not supported: the names must count up from n0 or n1; use --node-count {}",
            names.join(","),
            names.len()
        ))
    })
}

fn nemesis(args: &TestArgs, nodes: u16) -> Vec<String> {
    let mut faults: Vec<String> = args.nemesis.iter().map(|fault| fault.trim().to_owned()).collect();
    faults.retain(|fault| nodes > 1 || fault != "partition");
    if faults.len() < args.nemesis.len() {
        output::note("note: skipping partitions, because there is only one node");
    }
    faults
}

/// The level that implies all of those with these names.
fn level(names: &[String]) -> Result<Level> {
    let parse = |name: &str| {
        name.trim()
            .parse::<Level>()
            .map_err(|error| Failure::Usage(format!("--consistency-models: {error}")))
    };
    let levels: Vec<Level> = names.iter().map(|name| parse(name)).collect::<Result<_>>()?;
    let mut strongest = Level::strongest(&levels);
    strongest.dedup();
    match strongest[..] {
        [] => Ok(Level::STRICT),
        [level] => Ok(level),
        _ => Err(Failure::Usage(format!(
            "--consistency-models {} is not supported: none of them implies the others; test each in a run of its own",
            names.join(",")
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_levels_become_the_strongest() {
        let level =
            |names: &str| level(&names.split(',').map(str::to_owned).collect::<Vec<_>>()).map(Level::name);
        assert_eq!(
            level("read-committed, serializable,serializable").unwrap(),
            "serializable"
        );
        assert!(
            level("snapshot-isolation,repeatable-read")
                .unwrap_err()
                .to_string()
                .contains("a run of its own")
        );
    }
}
