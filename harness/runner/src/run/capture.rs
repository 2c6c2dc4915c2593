//! Listening to the nodes of a run, where `--coverage` asks for it, and writing down what came of it.

use std::io;

use nix::libc::EAFNOSUPPORT;
use splitbrain_nemesis::network::capture::{CapturedSegments, PacketCapture};

use crate::assess::Assessed;
use crate::config::plan::Plan;
use crate::failure::Result;
use crate::history::Clock;
use crate::report::coverage::{Observed, Sights};
use crate::store::RunDirectory;

/// Listens from now on, if that is asked for.
pub(super) fn begin(plan: &Plan, clock: Clock) -> Option<io::Result<PacketCapture>> {
    plan.sights.then(|| PacketCapture::open(move || clock.now_ns()))
}

/// Listens no more.
pub(super) fn end(ear: io::Result<PacketCapture>) -> io::Result<CapturedSegments> {
    ear.and_then(PacketCapture::close)
}

/// Says why nothing was heard, if that was asked for and failed.
pub(super) fn note(heard: Option<&io::Result<CapturedSegments>>) -> Option<String> {
    let error = heard?.as_ref().err()?;
    let fix = match error.raw_os_error() {
        Some(EAFNOSUPPORT) => "; `sudo modprobe af_packet` loads the missing kernel module",
        _ => "",
    };
    Some(format!(
        "sights.json has no coverage of messages between nodes, because the host does not permit packet \
         capture: {error}{fix}"
    ))
}

/// Writes `sights.json`. Without `--coverage`, it has only the file operations, and is omitted if there are none.
///
/// # Errors
/// If it cannot be written.
pub(super) fn write(
    directory: &RunDirectory,
    assessed: &Assessed,
    packets: Option<&io::Result<CapturedSegments>>,
) -> Result<()> {
    let (facts, faults) = (&assessed.run.facts, &assessed.results.faults);
    let file_events = &facts.teardown.file_events;
    let store = |sights: &Sights| {
        let json = serde_json::to_string(sights).expect("sights are plain data");
        RunDirectory::write(&directory.sights(), format!("{json}\n").as_bytes())
    };
    let Some(heard) = packets else {
        let only_files = Sights {
            version: 1,
            packets: 0,
            missed: 0,
            sights: Vec::new(),
            file_events: file_events.clone(),
        };
        return if file_events.is_empty() {
            Ok(())
        } else {
            store(&only_files)
        };
    };
    let nothing = CapturedSegments::default();
    let load_end_ns = facts.load_end_ns.unwrap_or(0);
    let sights = Sights::collect(Observed {
        heard: heard.as_ref().unwrap_or(&nothing),
        faults,
        nemesis: &assessed.run.nemesis,
        history: assessed.run.operations(),
        load_ns: (facts.load_start_ns.unwrap_or(load_end_ns), load_end_ns),
    });
    let mut sights = Sights {
        file_events: file_events.clone(),
        ..sights
    };
    for (at_ns, title) in &facts.suite.satisfied {
        let fault = faults.iter().rfind(|fault| fault.felt_ns().start <= *at_ns);
        let at_ms = at_ns.saturating_sub(facts.load_start_ns.unwrap_or(u64::MAX)) / 1_000_000;
        sights.add(
            format!("{title} was satisfied"),
            fault.map(|fault| fault.id),
            at_ms,
        );
    }
    store(&sights)
}
