//! The scenarios that the crate's tests run, each in its own process and sandbox. A scenario makes its own
//! assertions, prints its measurements to stdout, and reports a failure with its exit code. The `node`
//! subcommand is the server that its nodes run.
#![allow(clippy::print_stdout, reason = "its output is its interface")]

mod byzantine;
mod cluster;
mod cuts;
mod disks;
mod durability;
mod file_operations;
mod group;
mod impairments;
mod latency;
mod node;
mod process_faults;
mod sandboxing;
mod schedules;
mod single_faults;

use std::error::Error;
use std::process::ExitCode;

use splitbrain_nemesis::sandbox::{self, Entered};

type Outcome = Result<(), Box<dyn Error>>;

/// Fails the scenario with a reason.
macro_rules! ensure {
    ($condition:expr, $($reason:tt)+) => {
        if !$condition {
            return Err(format!($($reason)+).into());
        }
    };
}
pub(crate) use ensure;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let outcome = match arguments.as_slice() {
        ["node", address, clock] => node::serve(address, clock, None),
        ["node", address, clock, data] => node::serve(address, clock, Some(data)),
        ["threads"] => sandboxing::threads(),
        ["write-on", text] => group::write_on(text),
        ["sync-by", how, data] => durability::program(how, data),
        ["disk", what, data] => file_operations::program(what, data),
        scenario => match sandbox::enter(&[]) {
            Ok(Entered::Inside) => inside(scenario),
            Ok(Entered::Finished(code)) => return code,
            Err(error) => Err(error.into()),
        },
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}", describe(error.as_ref()));
            ExitCode::FAILURE
        }
    }
}

fn inside(scenario: &[&str]) -> Outcome {
    match scenario {
        ["exit", code] => std::process::exit(code.parse()?),
        ["die", signal] => sandboxing::die(signal),
        ["signals"] => sandboxing::signals(),
        ["world"] => sandboxing::environment(),
        ["shared-memory", name] => sandboxing::shared_memory(name),
        ["orphans"] => sandboxing::orphans(),
        ["busy"] => schedules::busy(),
        ["network", count] => single_faults::network(count.parse()?),
        ["process"] => single_faults::process(),
        ["group"] => group::group(),
        ["partition"] => single_faults::partition(),
        ["clock"] => single_faults::clock(),
        ["traitor"] => byzantine::traitor(),
        ["loss"] => single_faults::loss(),
        ["cut"] => cuts::cut(),
        ["clients"] => cuts::clients(),
        ["flapping"] => cuts::flapping(),
        ["impair", kind] => impairments::impair(kind),
        ["impair-together"] => impairments::impair_together(),
        ["latency", count] => latency::latency(count.parse()?),
        ["kill"] => single_faults::kill(),
        ["pause"] => single_faults::pause(),
        ["terminate"] => process_faults::terminate(),
        ["crash-loop"] => process_faults::crash_loop(),
        ["slow-cpu"] => process_faults::slow_cpu(),
        ["memory"] => process_faults::memory(),
        ["overlap"] => single_faults::overlap(),
        ["leaderless"] => single_faults::leaderless(),
        ["late"] => single_faults::late(),
        ["files"] => file_operations::files(),
        ["syncs"] => durability::syncs(),
        ["power"] => disks::power(),
        ["stalled"] => disks::stalled(),
        ["torn-write"] => disks::torn_write(),
        ["refusing"] => disks::refusing(),
        ["surviving"] => disks::surviving(),
        ["slow-disk"] => disks::slow_disk(),
        ["corrupt-file"] => disks::corrupt_file(),
        ["unnoticed"] => disks::unnoticed(),
        ["conduct", group, seed] => schedules::conduct(group.parse()?, seed.parse()?),
        ["interrupt"] => schedules::interrupt(),
        ["alone"] => schedules::alone(),
        ["in-order"] => schedules::in_order(),
        ["postponed"] => schedules::postponed(),
        ["death"] => schedules::unexpected_exit(),
        ["broken"] => schedules::broken(),
        other => Err(format!("unknown scenario {other:?}").into()),
    }
}

fn describe(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text += &format!(": {error}");
        cause = error.source();
    }
    text
}
