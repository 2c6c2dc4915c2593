//! Splitbrain, extended for a ticket server: `cargo run -p splitbrain-tickets -- run tickets --nemesis restart`.

mod driver;
mod fault;
mod server;
mod system;
mod workload;

use std::process::ExitCode;

use splitbrain::Registry;

fn main() -> ExitCode {
    // The server under test would normally be a program of its own.
    let args: Vec<String> = std::env::args().skip(1).collect();
    if let Some(("ticket-server", args)) = args.split_first().map(|(first, rest)| (first.as_str(), rest)) {
        return server::main(args);
    }
    let registry = Registry::default()
        .with_system(&system::TicketServer)
        .with_driver(&driver::TicketDriver)
        .with_workload(&workload::TICKETS)
        .with_fault(&fault::RESTART);
    splitbrain::main(registry)
}
