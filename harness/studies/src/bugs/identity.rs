//! Decides whether two failures are the same bug. Every command that compares runs uses this rule.
//!
//! A bug is its symptom, and for a crash also its source location. The faults that provoke it are not part of its identity.

use serde::{Deserialize, Serialize};
use splitbrain_reports::build::Build;
use splitbrain_reports::results::RunResults;

use super::{Faults, Occurrence, Replay, Symptom};

/// How a bug is recognized.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) symptom: Symptom,
    /// The other anomalies as which it has shown.
    pub(crate) variants: Vec<Symptom>,
    /// The source line of its crash, in the latest build that showed it.
    location: Option<(String, Build)>,
}

/// Stands for the build of a command whose runs all test the same one, even if that cannot be identified.
pub(crate) fn single_build() -> Build {
    let mut build = Build::default();
    build.label = Some("single".to_owned());
    build
}

impl Identity {
    /// The bug of its first occurrence.
    pub(crate) fn new(found: &Occurrence, build: &Build) -> Self {
        Self {
            symptom: found.symptom.clone(),
            variants: Vec::new(),
            location: found.location.clone().map(|it| (it, build.clone())),
        }
    }

    /// The same bug in a checkout with another name, on any build.
    pub(crate) fn in_other_checkout(found: &Occurrence) -> Self {
        let mut identity = Self::new(found, &Build::default());
        if let Some((location, _)) = &mut identity.location {
            *location = without_directory(location).to_owned();
        }
        identity
    }

    /// Whether both are the same crash in files with one name but different directories, as after a checkout is renamed.
    pub(crate) fn differs_by_directory(&self, other: &Self) -> bool {
        let (Some((own, _)), Some((theirs, _))) = (&self.location, &other.location) else {
            return false;
        };
        self.symptom.matches(&other.symptom)
            && file(own) != file(theirs)
            && file(without_directory(own)) == file(without_directory(theirs))
    }

    fn symptoms(&self) -> impl Iterator<Item = &Symptom> {
        [&self.symptom].into_iter().chain(&self.variants)
    }

    /// Whether an occurrence on this build is this bug.
    pub(crate) fn is(&self, found: &Occurrence, build: &Build) -> bool {
        self.symptoms().any(|it| it.matches(&found.symptom)) && self.has_location(found, build)
    }

    /// Whether a run on this build shows it.
    pub(crate) fn is_in(&self, results: &RunResults, build: &Build) -> bool {
        Occurrence::all(results).iter().any(|it| self.is(it, build))
    }

    /// Whether an occurrence may be another anomaly of this bug. A run reports only the first anomaly of each claim, and one
    /// defect can cause almost any of them.
    pub(crate) fn may_vary_as(&self, found: &Occurrence) -> bool {
        [&self.symptom, &found.symptom]
            .iter()
            .all(|it| it.is_violation() && !it.is_specific())
    }

    /// Whether both are crashes at the same source line.
    pub(crate) fn is_at(&self, found: &Occurrence) -> bool {
        self.location
            .as_ref()
            .is_some_and(|(known, _)| Some(known) == found.location.as_ref())
    }

    /// Line numbers change with every edit, so they are compared only within a build.
    fn has_location(&self, found: &Occurrence, build: &Build) -> bool {
        let (Some((known, of)), Some(found)) = (&self.location, &found.location) else {
            return true;
        };
        if of == build && *build != Build::default() {
            // The directory may be that of a node.
            return without_directory(known) == without_directory(found);
        }
        // The directory of a file at the top of a checkout is that of the checkout, which may have been renamed.
        file(known) == file(found)
            || without_directory(known) == without_directory(found)
            || file(known) == file(without_directory(found))
    }

    /// Adds what an occurrence of this bug shows.
    pub(crate) fn add(&mut self, found: &Occurrence, build: &Build) {
        let variant = self.variants.iter_mut().find(|it| it.matches(&found.symptom));
        match Some(&mut self.symptom)
            .filter(|it| it.matches(&found.symptom))
            .or(variant)
        {
            Some(known) => known.refine(&found.symptom),
            None => self.variants.push(found.symptom.clone()),
        }
        if let Some(location) = &found.location {
            self.location = Some((location.clone(), build.clone()));
        }
    }

    /// What a run on this build says about the bug. Of its faults, only those that provoke the bug must have had an effect.
    pub(crate) fn replayed(&self, results: &RunResults, faults: &Faults, build: &Build) -> Replay {
        if self.is_in(results, build) {
            Replay::Failed
        } else if self.symptoms().any(|it| it.is_absent_from(results, faults)) {
            Replay::Clean
        } else {
            Replay::Inconclusive
        }
    }

    /// Its symptom, and the source line of a crash.
    pub(crate) fn title(&self) -> String {
        self.symptom.at(self.location.as_ref().map(|(it, _)| it.as_str()))
    }
}

fn file(location: &str) -> &str {
    location.split(':').next().unwrap_or(location)
}

fn without_directory(location: &str) -> &str {
    location.rsplit('/').next().unwrap_or(location)
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::assessment::Finding;

    use super::*;
    use crate::samples;

    fn build(label: &str) -> Build {
        let mut build = Build::default();
        build.label = Some(label.to_owned());
        build
    }

    fn crash(anomaly: &str, location: &str) -> Occurrence {
        let mut crash = Finding::crash("n1", Some(anomaly.to_owned()), "");
        crash.location = Some(location.to_owned());
        Occurrence::all(&samples::run(&[crash])).remove(0)
    }

    #[test]
    fn a_crash_is_its_message_and_location_whatever_its_faults_and_status() {
        let known = Identity::new(&crash("exited with status 2: panic: a", "a.rs:1"), &build("a"));
        let mut aborted = crash("was killed by SIGABRT: panic: a", "a.rs:1");
        aborted.preceding.insert("kill".to_owned());
        assert!(known.is(&aborted, &build("b")));
        assert!(!known.is(&crash("exited with status 2: panic: b", "a.rs:1"), &build("a")));
    }

    #[test]
    fn files_with_one_name_differ_by_their_directory_unless_the_checkout_has_moved() {
        let [first, other, moved] = ["wal/a.py:1", "raft/a.py:9", "night-2/a.py:1"].map(|it| crash("x", it));
        let known = Identity::new(&first, &build("a"));
        assert!(!known.is(&other, &build("b")) && known.is(&moved, &build("b")));
        let differs = |found: &Occurrence| known.differs_by_directory(&Identity::new(found, &build("b")));
        assert!(differs(&other) && !differs(&first));
        assert!(Identity::in_other_checkout(&first).is(&other, &build("b")));
    }

    #[test]
    fn a_crash_keeps_its_file_on_every_build_and_its_line_on_one() {
        let [first, moved, elsewhere] = ["a.rs:1", "a.rs:9", "b.rs:1"].map(|it| crash("x", it));
        let mut known = Identity::new(&first, &build("a"));
        assert!(!known.is(&moved, &build("a")) && !known.is(&elsewhere, &build("b")));
        assert!(known.is(&moved, &build("b")));
        known.add(&moved, &build("b"));
        assert!(!known.is(&first, &build("b")));
    }
}
