//! `simulate --shrink` and `simulate --replay`: the small run that a failing seed comes down to, kept in a file and played again.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::options::SimulateOptions;
use super::reduce::{Reduced, reduce};
use super::report::{anomaly, what};
use super::scene::{Scene, Stage};
use super::seeds::{Campaign, Caught, note_panics};
use super::story::story;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output::{self, Table};
use crate::rerun::quoted;
use crate::store::RunFolder;

/// The folder of minimised runs in the store.
const FOLDER: &str = "simulated";
const HEAD: &str = "# A simulated run: its faults and client requests. `splitbrain simulate --replay FILE` replays it, and --trace prints every
# event. Times are microseconds of virtual time. Anything not specified here is generated from the seed.

";

/// The small run that a seed comes down to.
pub(super) struct Minimised {
    seed: u64,
    subject: String,
    before: Scene,
    after: Reduced,
    story: String,
    file: PathBuf,
}

/// Makes the run of a seed smaller, and keeps it in the store.
///
/// # Errors
/// If the store cannot be written, or the seed did not fail again.
pub(super) fn minimise(campaign: &Campaign, caught: &Caught, store: &Path) -> Result<Minimised> {
    let seed = caught.seed;
    // First of all: to make it smaller takes a while.
    let folder = store.join(FOLDER);
    fs::create_dir_all(&folder).map_err(|error| Failure::not_writable(&folder, &error))?;
    let (subject, again) = (campaign.subject(), campaign.replay_command(seed));
    output::note(&format!("{subject}, seed {seed}: {}", what(&caught.failure)));
    output::note(&format!("to reproduce: {again}; shrinking"));
    let file = folder.join(format!("{}-{seed}.toml", subject.replace('/', "-")));
    let keep = |scene: &Scene| {
        let text = toml::to_string(scene).expect("a scene is plain data");
        RunFolder::write(&file, (HEAD.to_owned() + &text).as_bytes())
    };
    let (stage, before, _) = Stage::of(campaign, seed);
    // Who interrupts it has what was found until then. What can't be written is told in the end.
    let after = reduce(&stage, before.clone(), &caught.failure, seed, &|best| {
        let _ = keep(best);
    });
    let after = after.ok_or_else(|| {
        Failure::host(format!(
            "seed {seed} did not fail when replayed event by event; inspect it with `{again}`"
        ))
    })?;
    keep(&after.scene)?;
    Ok(Minimised {
        seed,
        subject,
        before,
        story: story(&stage, &after.scene, &after.played, output::width()),
        after,
        file,
    })
}

impl Minimised {
    pub(super) fn text(&self, width: usize) -> String {
        let mut table = Table::new().text("").number("was").number("is");
        for ((name, was), (_, is)) in sizes(&self.before).into_iter().zip(sizes(&self.after.scene)) {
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
            self.story,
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
            "is": size_json(&self.after.scene),
        })
    }
}

fn sizes(scene: &Scene) -> [(&'static str, usize); 4] {
    [
        ("faults", scene.faults.len()),
        ("ops", scene.asks.len()),
        ("clients", scene.clients().len()),
        ("nodes", usize::from(scene.nodes + scene.observers)),
    ]
}

fn size_json(scene: &Scene) -> Value {
    sizes(scene)
        .into_iter()
        .map(|(name, size)| (name.to_owned(), json!(size)))
        .collect()
}

/// Plays a kept run again, and tells how it went.
///
/// # Errors
/// [`Failure::Input`] if there is no such run in the file.
pub(super) fn replay(file: &Path, options: &SimulateOptions) -> Result<Exit> {
    let fail = |problem: String| Failure::Input(format!("{}: {problem}", file.display()));
    let text = fs::read_to_string(file).map_err(|error| fail(error.to_string()))?;
    let scene: Scene = toml::from_str(&text).map_err(|error| fail(error.to_string()))?;
    // `splitbrain simulate …`: only the options stay.
    let words = scene.seed_of.split_whitespace().skip(2);
    let drawn = SimulateOptions::parse(words).map_err(|error| fail(format!("seed_of: {error}")))?;
    let mut campaign = drawn.campaign()?;
    let seed = drawn.seeds.0.start;
    note_panics();
    campaign.config.trace = options.trace;
    let stage = Stage::of(&campaign, seed).0;
    stage.check(&scene).map_err(fail)?;
    let played = stage.play(&scene);
    output::print(played.outcome.trace.as_deref().unwrap_or_default());
    let failure = played.failure.as_ref();
    let (verdict, exit) = match failure {
        Ok(Some(_)) => ("violation", Exit::Violation),
        Ok(None) => ("pass", Exit::Pass),
        Err(_) => ("unknown", Exit::Unknown),
    };
    output::print(&match options.json {
        true => {
            let failure = failure.ok().and_then(Option::as_ref);
            let object = json!({
                "verdict": verdict,
                "anomaly": failure.map(anomaly),
                "what": failure.map(what),
                "is": size_json(&scene),
            });
            format!("{object}\n")
        }
        false => format!(
            "{}, seed {seed}: {}",
            campaign.subject(),
            story(&stage, &scene, &played, output::width())
        ),
    });
    Ok(exit)
}
