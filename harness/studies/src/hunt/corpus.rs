//! What a search remembers, on disk, so that the next one goes on where it ended.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::combinations::Counts;
use super::promising::Promising;
use super::seen::Seen;
use super::trial::Trial;
use crate::failure::{Failure, Result};
use crate::report::coverage::Sight;
use crate::store::RunFolder;
use crate::workload::Random;

/// The version of the format.
const VERSION: u32 = 1;

/// The memory of searches for one system.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Corpus {
    version: u32,
    /// The system, or the planted bug.
    subject: String,
    /// How many runs it has learned from.
    pub(super) runs: u64,
    /// All that was ever seen.
    pub(super) seen: Seen,
    /// The fault weights of earlier releases. They are preserved, but not used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    worth: Option<serde_json::Value>,
    kept: Promising,
    #[serde(default, skip_serializing_if = "Counts::is_empty")]
    pub(super) combinations: Counts,
}

/// What every version of the file says.
#[derive(Deserialize)]
struct Kind {
    version: u32,
}

impl Corpus {
    /// One that knows nothing.
    pub(super) fn new(subject: &str) -> Self {
        Self {
            version: VERSION,
            subject: subject.to_owned(),
            runs: 0,
            seen: Seen::default(),
            worth: None,
            kept: Promising::default(),
            combinations: Counts::default(),
        }
    }

    /// That of earlier searches for the same system, if there is one.
    ///
    /// # Errors
    /// [`Failure::Input`] if the file cannot be read, is none, or is of another system.
    pub(super) fn open(path: &Path, subject: &str) -> Result<Self> {
        if !path.exists() {
            return Ok(Self::new(subject));
        }
        let fail = |problem: String| {
            let path = path.display();
            Failure::Input(format!(
                "cannot resume from {path}: {problem}\n  to fix it: name another file with --corpus, or \
                 remove this one"
            ))
        };
        let text = fs::read_to_string(path).map_err(|error| fail(error.to_string()))?;
        let kind: Kind = serde_json::from_str(&text)
            .map_err(|error| fail(format!("it is not a hunt corpus ({error})")))?;
        if kind.version > VERSION {
            let version = kind.version;
            return Err(fail(format!(
                "it has version {version}, but this program supports version {VERSION}; upgrade Splitbrain"
            )));
        }
        let corpus: Self = serde_json::from_str(&text).map_err(|error| fail(error.to_string()))?;
        if corpus.subject != subject {
            return Err(fail(format!(
                "it belongs to {}, not to {subject}",
                corpus.subject
            )));
        }
        Ok(corpus)
    }

    /// Keeps it.
    ///
    /// # Errors
    /// [`Failure::Host`] if the file cannot be written.
    pub(super) fn write(&self, path: &Path) -> Result<()> {
        let fail = |problem: String| Failure::Host {
            problem: format!("cannot save the corpus: {problem}"),
            mend: Some("choose a writable file with --corpus FILE".to_owned()),
        };
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder).map_err(|error| fail(format!("{}: {error}", folder.display())))?;
        }
        let text = serde_json::to_string(self).expect("a corpus is plain data") + "\n";
        RunFolder::write(path, text.as_bytes()).map_err(|failure| match failure {
            Failure::Host { problem, .. } => fail(problem),
            other => other,
        })
    }

    /// Takes into account what a run showed. Returns how much of it was new.
    pub(super) fn learn(&mut self, trial: &Trial, sights: &[Sight]) -> usize {
        self.runs += 1;
        let new = sights.iter().filter(|sight| self.seen.add(sight)).count();
        if new > 0 && !trial.schedule.events.is_empty() {
            self.kept.keep(trial.clone(), new);
        }
        new
    }

    /// One of the runs that showed something new, of those that `fit` this search: the more it showed, and the fewer were made of it,
    /// the more likely.
    pub(super) fn choose(&mut self, fits: impl Fn(&Trial) -> bool, random: &mut Random) -> Option<Trial> {
        self.kept.choose(fits, random)
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_nemesis::schedule::{FaultKind, Intervals, Schedule};

    use super::*;
    use crate::hunt::seen::tests::sight;

    fn trial(seed: u64) -> Trial {
        let intervals = Intervals::for_time_limit(9_000);
        Trial {
            nodes: 3,
            observers: 0,
            load: vec![("workload".to_owned(), "register".to_owned())],
            load_ms: 9_000,
            schedule: Schedule::generate(seed, &[FaultKind::Kill], 9_000, &intervals, 3).unwrap(),
            seed,
            ..Trial::default()
        }
    }

    #[test]
    fn what_showed_more_is_chosen_more_often_but_not_for_ever() {
        let mut corpus = Corpus::new("raft");
        let mut random = Random::new(1, "corpus");
        assert!(corpus.choose(|_| true, &mut random).is_none());
        assert_eq!(
            corpus.learn(&trial(1), &[sight(1, None), sight(2, None), sight(1, None)]),
            2
        );
        assert_eq!(corpus.learn(&trial(2), &[sight(1, None), sight(2, None)]), 0);
        let many: Vec<Sight> = (10..40).map(|number| sight(number, Some(0))).collect();
        assert_eq!(corpus.learn(&trial(3), &many), 30);
        let chosen: Vec<u64> = (0..60)
            .map(|_| corpus.choose(|_| true, &mut random).unwrap().seed)
            .collect();
        let times = |seed| chosen.iter().filter(|chosen| **chosen == seed).count();
        assert_eq!(times(2), 0, "it showed nothing new");
        assert!(times(3) > times(1) && times(1) > 5, "{chosen:?}");
        assert!(corpus.choose(|trial| trial.nodes == 5, &mut random).is_none());
    }

    #[test]
    fn a_search_goes_on_where_the_last_one_ended() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("corpus/raft.json");
        let mut corpus = Corpus::open(&path, "raft").unwrap();
        corpus.learn(&trial(1), &[sight(1, Some(0))]);
        corpus.write(&path).unwrap();
        let mut again = Corpus::open(&path, "raft").unwrap();
        assert_eq!((again.runs, again.seen.count()), (1, 1));
        assert_eq!(again.learn(&trial(2), &[sight(1, Some(0))]), 0);
        let of_another = Corpus::open(&path, "zab").unwrap_err().to_string();
        assert!(
            of_another.contains("it belongs to raft, not to zab"),
            "{of_another}"
        );
        fs::write(&path, "{\"version\":1").unwrap();
        let cut = Corpus::open(&path, "raft").unwrap_err().to_string();
        assert!(cut.contains("--corpus"), "{cut}");
    }
}
