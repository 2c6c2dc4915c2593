//! The clock of each node, and the means by which faults skew it.

use std::path::{Path, PathBuf};

use splitbrain_clock::Clock;
use splitbrain_nemesis::network::Namespace;
use splitbrain_nemesis::process::{ClockControl, find_faketime};
use splitbrain_systems::{Clocks, System};

use crate::failure::{Failure, Result, host};

/// The directory of the control sockets and the virtual clocks. It is in the sandbox's own `/run`, whose paths are short
/// enough for sockets.
pub(crate) const CLOCKS: &str = "/run/clocks";

/// Prepares the clock of a node, and returns its control. `path` is the node's own in [`CLOCKS`].
pub(super) fn prepare(
    system: &dyn System,
    path: PathBuf,
    namespace: &Namespace,
    has_faults: bool,
) -> Result<Option<ClockControl>> {
    let (means, failed) = (system.properties().clocks, |error| {
        host("preparing a clock", &error)
    });
    let skews_virtual = has_faults && matches!(means, Clocks::Fixed(_));
    // Every node of a traced run gets one, because that also gives it a tracer thread of its own.
    let create = || Clock::create(Path::new(CLOCKS), namespace.number()?, skews_virtual);
    let virtual_clock = splitbrain_clock::is_virtual()
        .then(create)
        .transpose()
        .map_err(failed)?;
    Ok(match means {
        Clocks::Orders => Some(ClockControl::at(path)),
        // The library slows down every reading, so only runs with clock faults load it.
        Clocks::Preload if has_faults => {
            Some(ClockControl::preloaded(find_faketime().ok_or_else(no_faketime)?, path).map_err(failed)?)
        }
        Clocks::Preload | Clocks::Fixed(_) => virtual_clock
            .filter(|_| skews_virtual)
            .map(ClockControl::of_virtual),
    })
}

/// Why the programs of this run cannot use virtual clocks, if that is so.
pub(crate) fn bypassed() -> Option<String> {
    let bypasses = splitbrain_clock::bypasses(Path::new(CLOCKS));
    (!bypasses.is_empty()).then(|| {
        format!(
            "virtual clocks do not work here: {}; use --speed 1 without clock faults",
            bypasses.join("; ")
        )
    })
}

pub(crate) fn no_faketime() -> Failure {
    Failure::Host {
        problem: "clock faults for this system require libfaketime, which is not installed".to_owned(),
        mend: Some(
            "sudo apt-get install libfaketime, or remove `libfaketime` from the system file".to_owned(),
        ),
    }
}
