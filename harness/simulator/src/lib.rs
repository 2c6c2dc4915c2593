//! Simulated campaigns: the bundled protocols with their service, the workload and the checker under virtual
//! time, seed by seed.
//!
//! This crate is internal to Splitbrain: its API can change in any release.

mod client_config;
mod clients;
pub mod ddmin;
mod guided;
mod minimise;
mod options;
mod pool;
mod protocols;
mod recording;
mod reduce;
mod report;
mod scenario;
mod seeds;
mod services;
mod timeline;
#[cfg(test)]
mod truth;
mod verdict;

pub use client_config::RATE_DEFAULT;
pub use options::{SimulateOptions, families};
pub use protocols::{SimulatedSystem, named, simulated_systems};
pub use report::anomaly;
pub use seeds::{Campaign, FailingSeed, Finding, SeedFailure, Watcher, hunt};

use splitbrain_runner::config::registry::Registry;
use splitbrain_runner::config::{catalog, claims, plan, rerun};
use splitbrain_runner::exit::{self, Exit};
use splitbrain_runner::failure::{self, Failure, Result};
use splitbrain_runner::{check, config, history, load, names, output, store};
use splitbrain_workloads::{self as workload, units};

use crate::output::Print;

/// Runs the seeds that the options specify, and prints the findings.
///
/// # Errors
/// If the options name something unknown, or contradict each other.
pub fn simulate(options: &SimulateOptions, registry: &Registry, print: Print<'_>) -> Result<Exit> {
    if let Some(file) = &options.replay {
        return minimise::replay(file, options, registry, print);
    }
    let campaign = options.campaign(registry)?;
    // A user who traces or minimizes a seed has chosen it deliberately.
    let is_chosen = options.trace || options.shrink;
    if let Some(hint) = options.seeds.hint().filter(|_| !is_chosen) {
        output::note(&hint);
    }
    let finding = hunt(
        &campaign,
        options.seeds.0.clone(),
        &report::Progress::new(&options.seeds),
    );
    if options.trace {
        print(finding.trace.as_deref().unwrap_or_default());
    }
    let caught = finding.caught.as_ref().filter(|_| options.shrink);
    let minimised = caught.and_then(|caught| {
        let minimised = minimise::minimise(&campaign, caught, &options.store);
        // The finding is still reported if minimization fails.
        let report_error = |failure: &Failure| output::note(&format!("error: {failure}"));
        minimised.inspect_err(report_error).ok()
    });
    let text = match &minimised {
        _ if options.json => report::json(
            &campaign,
            &finding,
            minimised.as_ref().map(|minimised| minimised.json()),
        ),
        Some(minimised) => minimised.text(output::width()),
        None => report::text(&campaign, &finding, output::width()),
    };
    print(&text);
    Ok(match (&finding.caught, &finding.without_verdict) {
        (Some(caught), _) if campaign.why_no_guarantee(caught.seed).is_some() => Exit::Unknown,
        (Some(_), _) => Exit::Violation,
        (None, Some(_)) => Exit::Unknown,
        (None, None) => Exit::Pass,
    })
}
