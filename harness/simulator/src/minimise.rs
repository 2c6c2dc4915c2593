//! `simulate --shrink` and `simulate --replay`: minimizing the run of a failing seed, storing it and replaying it.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use splitbrain_runner::config::registry::Registry;

use super::options::SimulateOptions;
use super::reduce::{Reduced, reduce};
use super::report::{anomaly, what};
use super::scenario::{Replayer, Scenario};
use super::seeds::{Campaign, FailingSeed, record_panics};
use super::timeline::timeline;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output::Print;
use crate::output::{self, Table};
use crate::rerun::quoted;
use crate::store::RunDirectory;

/// The directory of minimized runs in the store.
const DIRECTORY: &str = "simulated";
const HEADER: &str = "# A simulated run: its faults and client requests. `splitbrain simulate --replay FILE` replays it, and --trace prints every
# event. Times are microseconds of virtual time. Anything not specified here is generated from the seed.

";

/// The minimized run of a seed.
pub(super) struct Minimised {
    seed: u64,
    subject: String,
    before: Scenario,
    after: Reduced,
    timeline: String,
    file: PathBuf,
}

/// Minimizes the run of a seed, and saves it in the store.
///
/// # Errors
/// If the store cannot be written, or the seed did not fail again.
pub(super) fn minimise(campaign: &Campaign, caught: &FailingSeed, store: &Path) -> Result<Minimised> {
    let seed = caught.seed;
    // Check the directory first, because minimization takes a while.
    let directory = store.join(DIRECTORY);
    fs::create_dir_all(&directory).map_err(|error| Failure::not_writable(&directory, &error))?;
    let (subject, command) = (campaign.subject(), campaign.replay_command(seed));
    output::note(&format!("{subject}, seed {seed}: {}", what(&caught.failure)));
    output::note(&format!("to reproduce: {command}; shrinking"));
    let file = directory.join(format!("{}-{seed}.toml", subject.replace('/', "-")));
    let save = |scenario: &Scenario| {
        let text = toml::to_string(scenario).expect("a scenario is plain data");
        RunDirectory::write(&file, (HEADER.to_owned() + &text).as_bytes())
    };
    let (replayer, before, _) = Replayer::of(campaign, seed);
    // Save every improvement, in case the user interrupts the search. A write error is reported by the final save.
    let after = reduce(&replayer, before.clone(), &caught.failure, seed, &|best| {
        let _ = save(best);
    });
    let after = after.ok_or_else(|| {
        Failure::host(format!(
            "seed {seed} did not fail when replayed event by event; inspect it with `{command}`"
        ))
    })?;
    save(&after.scenario)?;
    Ok(Minimised {
        seed,
        subject,
        before,
        timeline: timeline(&replayer, &after.scenario, &after.run_result, output::width()),
        after,
        file,
    })
}

impl Minimised {
    pub(super) fn text(&self, width: usize) -> String {
        let mut table = Table::new().text("").number("was").number("is");
        for ((name, was), (_, is)) in sizes(&self.before).into_iter().zip(sizes(&self.after.scenario)) {
            table.row(vec![name.to_owned(), was.to_string(), is.to_string()]);
        }
        let end = match self.after.is_minimal {
            true => "No single event can be removed.",
            false => "It may be possible to shrink it further.",
        };
        format!(
            "{}, seed {}: {}\n{}\n{end}\n\nagain   {}\n",
            self.subject,
            self.seed,
            self.timeline,
            table.render(width),
            self.command(),
        )
    }

    fn command(&self) -> String {
        format!(
            "{} simulate --replay {}",
            crate::rerun::program(),
            quoted(&self.file.display().to_string())
        )
    }

    pub(super) fn json(&self) -> Value {
        json!({
            "file": self.file,
            "replay": self.command(),
            "minimal": self.after.is_minimal,
            "was": size_json(&self.before),
            "is": size_json(&self.after.scenario),
        })
    }
}

fn sizes(scenario: &Scenario) -> [(&'static str, usize); 4] {
    [
        ("faults", scenario.faults.len()),
        ("ops", scenario.requests.len()),
        ("clients", scenario.clients().len()),
        ("nodes", usize::from(scenario.nodes + scenario.observers)),
    ]
}

fn size_json(scenario: &Scenario) -> Value {
    sizes(scenario)
        .into_iter()
        .map(|(name, size)| (name.to_owned(), json!(size)))
        .collect()
}

/// Replays a stored run, and prints its result.
///
/// # Errors
/// [`Failure::Input`] if there is no such run in the file.
pub(super) fn replay(
    file: &Path,
    options: &SimulateOptions,
    registry: &Registry,
    print: Print<'_>,
) -> Result<Exit> {
    let fail = |problem: String| Failure::Input(format!("{}: {problem}", file.display()));
    let text = fs::read_to_string(file).map_err(|error| fail(error.to_string()))?;
    let scenario: Scenario = toml::from_str(&text).map_err(|error| fail(error.to_string()))?;
    // Skip `splitbrain simulate`, which precedes the options.
    let words = scenario.seed_of.split_whitespace().skip(2);
    let original_options =
        SimulateOptions::parse(words).map_err(|error| fail(format!("seed_of: {error}")))?;
    let mut campaign = original_options.campaign(registry)?;
    let seed = original_options.seeds.0.start;
    record_panics();
    campaign.config.trace = options.trace;
    let replayer = Replayer::of(&campaign, seed).0;
    replayer.check(&scenario).map_err(fail)?;
    let run_result = replayer.replay(&scenario);
    print(run_result.outcome.trace.as_deref().unwrap_or_default());
    let failure = run_result.failure.as_ref();
    let (verdict, exit) = match failure {
        Ok(Some(_)) => ("violation", Exit::Violation),
        Ok(None) => ("pass", Exit::Pass),
        Err(_) => ("unknown", Exit::Unknown),
    };
    print(&match options.json {
        true => {
            let failure = failure.ok().and_then(Option::as_ref);
            let object = json!({
                "verdict": verdict,
                "anomaly": failure.map(anomaly),
                "what": failure.map(what),
                "is": size_json(&scenario),
            });
            format!("{object}\n")
        }
        false => format!(
            "{}, seed {seed}: {}",
            campaign.subject(),
            timeline(&replayer, &scenario, &run_result, output::width())
        ),
    });
    Ok(exit)
}
