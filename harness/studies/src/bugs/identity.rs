//! Decides whether an occurrence is a known bug. Campaigns, hunts and bisections share this rule.

use serde::{Deserialize, Serialize};
use splitbrain_reports::build::Build;
use splitbrain_reports::results::RunResults;

use super::{Faults, Occurrence, Replay, Symptom};

/// What is known about the symptom and the cause of a bug.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) symptom: Symptom,
    /// The other symptoms as which its first build has shown it.
    pub(crate) variants: Vec<Symptom>,
    /// The faults that it needs, or else its suspects.
    pub(crate) faults: Faults,
    /// Whether shrinking has established its faults.
    pub(crate) is_shrunk: bool,
    /// The build with which it appeared or returned. No other bug can have been added to that one since.
    pub(crate) first_bad_build: Build,
    /// Other suspects of a run which shrinking showed to be this bug, with the build of that run.
    aliases: Vec<(Faults, Build)>,
    /// The faults that it seemed to need, before it occurred without any. They make it more frequent on every build.
    #[serde(default)]
    former_faults: Faults,
    /// The source line of its crash, in the latest build that showed it.
    location: Option<(String, Build)>,
}

impl Identity {
    /// The bug of its first occurrence.
    pub(crate) fn new(found: &Occurrence, build: &Build) -> Self {
        Self {
            symptom: found.symptom.clone(),
            variants: Vec::new(),
            faults: found.suspects.clone(),
            is_shrunk: false,
            first_bad_build: build.clone(),
            aliases: Vec::new(),
            former_faults: Faults::new(),
            location: found.location.clone().map(|it| (it, build.clone())),
        }
    }

    /// The same bug in a checkout with another name.
    pub(crate) fn in_other_checkout(mut self) -> Self {
        self.location = self
            .location
            .map(|(it, build)| (without_directory(&it).to_owned(), build));
        self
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

    /// Whether an occurrence on this build is this bug.
    pub(crate) fn explains(&self, found: &Occurrence, build: &Build) -> bool {
        (self.has_cause(found, build) || self.loses_faults(found, build)) && self.has_symptom(found, build)
    }

    /// Whether an occurrence of its symptom shows that it needs no fault after all, and that faults only make it more
    /// frequent. On a later build, that may be another bug.
    pub(crate) fn loses_faults(&self, found: &Occurrence, build: &Build) -> bool {
        !self.faults.is_empty() && found.preceding.is_empty() && is_same(build, &self.first_bad_build)
    }

    /// The same for an occurrence on its first build, without relying on a shared suspect or another anomaly.
    pub(crate) fn is_certainly(&self, found: &Occurrence) -> bool {
        self.symptom.matches(&found.symptom)
            && self.has_location(found, &self.first_bad_build)
            && (self.faults.is_empty() || self.has_cause(found, &Build::default()))
    }

    /// Whether both are crashes at the same source line.
    pub(crate) fn is_at(&self, found: &Occurrence) -> bool {
        self.location
            .as_ref()
            .is_some_and(|(known, _)| Some(known) == found.location.as_ref())
    }

    /// The same as [`Self::explains`] for an occurrence that shrinking has shown to need these faults.
    pub(crate) fn explains_shrunk(&self, found: &Occurrence, needs: &Faults, build: &Build) -> bool {
        (self.faults == *needs
            || !needs.is_empty() && self.former_faults == *needs
            || !self.is_shrunk && self.has_cause(found, build)
            || self.loses_faults(found, build))
            && self.has_symptom(found, build)
    }

    fn has_cause(&self, found: &Occurrence, build: &Build) -> bool {
        let is_suspect = !self.faults.is_disjoint(&found.suspects);
        if is_same(build, &self.first_bad_build) && (self.faults.is_empty() || !self.is_shrunk && is_suspect)
        {
            // It occurs under all faults if it needs none, and may need any of its suspects until it is shrunk.
            return true;
        }
        if self.former_faults.is_subset(&found.preceding) && !self.former_faults.is_disjoint(&found.suspects)
        {
            return true;
        }
        let is_alias = |(suspects, of): &(Faults, Build)| *suspects == found.suspects && of == build;
        // That its faults occurred earlier in the run is not enough, because another fault would then hide behind them.
        self.faults.is_subset(&found.preceding)
            && (is_suspect || self.faults == found.suspects || self.aliases.iter().any(is_alias))
    }

    /// A new anomaly or read mode on a later build may be another bug.
    pub(crate) fn has_symptom(&self, found: &Occurrence, build: &Build) -> bool {
        let is_variant = self.symptom.violates_same_claim(&found.symptom)
            || found
                .companions
                .iter()
                .any(|it| it.is_same_variant(&self.symptom));
        let has_symptom = self.symptom.matches(&found.symptom)
            || self.variants.iter().any(|it| it.is_same_variant(&found.symptom))
            || is_variant && is_same(build, &self.first_bad_build);
        has_symptom && self.has_location(found, build)
    }

    /// Line numbers change with every edit, so they are compared only within a build.
    fn has_location(&self, found: &Occurrence, build: &Build) -> bool {
        match (&self.location, &found.location) {
            (Some((known, of)), Some(found)) if is_same(of, build) => known == found,
            // The directory of a file at the top of a checkout is that of the checkout, which may have been renamed.
            (Some((known, _)), Some(found)) => {
                file(known) == file(found)
                    || without_directory(known) == without_directory(found)
                    || file(known) == file(without_directory(found))
            }
            _ => true,
        }
    }

    /// Adds what an occurrence of this bug shows, and the faults that it needs if it was shrunk.
    pub(crate) fn add(&mut self, found: &Occurrence, needs: Option<&Faults>, build: &Build) {
        if self.symptom.matches(&found.symptom) {
            self.symptom.refine(&found.symptom);
        } else if !self.variants.iter().any(|it| it.is_same_variant(&found.symptom)) {
            self.variants.push(found.symptom.clone());
        }
        if let Some(location) = &found.location {
            self.location = Some((location.clone(), build.clone()));
        }
        if self.loses_faults(found, build) {
            (self.former_faults, self.is_shrunk) = (std::mem::take(&mut self.faults), true);
        }
        if let Some(needs) = needs.filter(|_| self.former_faults.is_empty()) {
            (self.faults, self.is_shrunk) = (needs.clone(), true);
            if !self.has_cause(found, build) {
                self.aliases.retain(|(_, of)| of == build);
                self.aliases.push((found.suspects.clone(), build.clone()));
            }
        }
    }

    /// What a run on this build says about the bug. Its symptom with another cause may be another bug, and says nothing.
    pub(crate) fn replayed(&self, results: &RunResults, build: &Build) -> Replay {
        match self.symptom.replayed(results, &self.faults) {
            _ if Occurrence::all(results).iter().any(|it| self.explains(it, build)) => Replay::Failed,
            Replay::Failed => Replay::Inconclusive,
            outcome => outcome,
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

/// Builds that are not identified may differ.
fn is_same(one: &Build, other: &Build) -> bool {
    one == other && *one != Build::default()
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::assessment::{Finding, FindingKind, MissedWrites};
    use splitbrain_reports::results::FaultRecord;

    use super::*;
    use crate::samples;

    fn build(label: &str) -> Build {
        let mut build = Build::default();
        build.label = Some(label.to_owned());
        build
    }

    /// The occurrences of a run with a kill from 10 to 20, a pause from 30 to 40, and findings at these times.
    fn run(findings: &[(&Finding, Option<u64>)]) -> Vec<Occurrence> {
        let fault = |kind: &str, start_ns, stop_ns| FaultRecord {
            kind: kind.to_owned(),
            start_ns,
            stop_ns: Some(stop_ns),
            ..FaultRecord::default()
        };
        let timed = findings.iter().map(|(finding, time_ns)| {
            let mut finding = (*finding).clone();
            finding.time_ns = *time_ns;
            finding
        });
        let mut results = samples::run(&Vec::from_iter(timed));
        results.faults = vec![fault("kill", 10, 20), fault("pause", 30, 40)];
        Occurrence::all(&results)
    }

    fn crash(location: &str) -> Finding {
        let mut crash = Finding::crash("n1", None, "");
        crash.location = Some(location.to_owned());
        crash
    }

    #[test]
    fn on_another_build_a_bug_explains_only_what_followed_its_faults() {
        let explanations = |time_ns| {
            let found = run(&[(&crash("a.rs:1"), time_ns)]).remove(0);
            let explains = |kinds: &&str| {
                let mut known = Identity::new(&found, &build("a"));
                known.faults = kinds.split_whitespace().map(str::to_owned).collect();
                known.explains(&found, &build("b"))
            };
            Vec::from_iter(["", "kill", "pause", "kill pause"].into_iter().filter(explains))
        };
        assert_eq!(explanations(Some(5)), [""]);
        assert_eq!(explanations(Some(25)), ["kill"]);
        assert_eq!(explanations(Some(35)), ["pause", "kill pause"]);
        assert_eq!(explanations(None), ["kill", "pause", "kill pause"]);
    }

    #[test]
    fn on_its_first_build_a_bug_explains_what_shares_a_suspect_or_everything_if_it_needs_no_fault() {
        let all = [Some(5), Some(25), Some(35), None].map(|at| run(&[(&crash("a.rs:1"), at)]).remove(0));
        let explained = |first: usize| {
            let known = Identity::new(&all[first], &build("a"));
            Vec::from_iter((0..4).filter(|at| known.explains(&all[*at], &build("a"))))
        };
        assert_eq!(
            [0, 1, 3].map(explained),
            [vec![0, 1, 2, 3], vec![0, 1, 3], vec![0, 1, 2, 3]]
        );
    }

    #[test]
    fn files_with_one_name_differ_by_their_directory_unless_the_checkout_has_moved() {
        let [first, other, moved] = ["wal/a.py:1", "raft/a.py:9", "night-2/a.py:1"]
            .map(|it| run(&[(&crash(it), Some(25))]).remove(0));
        let known = Identity::new(&first, &build("a"));
        assert!(!known.explains(&other, &build("b")) && known.explains(&moved, &build("b")));
        let differs = |found: &Occurrence| known.differs_by_directory(&Identity::new(found, &build("b")));
        assert!(differs(&other) && !differs(&first));
        assert!(known.in_other_checkout().explains(&other, &build("b")));
    }

    #[test]
    fn a_shared_suspect_is_no_certainty() {
        let [kill, both] = [Some(25), None].map(|at| run(&[(&crash("a.rs:1"), at)]).remove(0));
        let known = Identity::new(&both, &build("a"));
        assert!(known.explains(&kill, &build("a")) && !known.is_certainly(&kill));
        assert!(known.is_certainly(&both));
    }

    #[test]
    fn a_crash_keeps_its_file_on_every_build_and_its_line_on_one() {
        let [first, moved, elsewhere] = &run(&["a.rs:1", "a.rs:9", "b.rs:1"]
            .map(crash)
            .each_ref()
            .map(|it| (it, None)))[..]
        else {
            panic!("each location is an occurrence")
        };
        let mut known = Identity::new(first, &build("a"));
        assert!(!known.explains(moved, &build("a")) && !known.explains(elsewhere, &build("b")));
        assert!(known.explains(moved, &build("b")));
        known.add(moved, None, &build("b"));
        assert!(!known.explains(first, &build("b")));
    }

    #[test]
    fn read_modes_that_go_stale_together_on_the_first_build_are_one_bug() {
        let [lease, index] = ["lease", "read-index"].map(|mode| {
            let mut finding = Finding::new(FindingKind::Violation, mode, "linearizable", "");
            (finding.anomaly, finding.missed_writes) =
                (Some("stale-read".to_owned()), Some(MissedWrites::Survived));
            finding
        });
        let together = run(&[(&lease, Some(15)), (&index, Some(16))]);
        let alone = run(&[(&index, Some(16))]).remove(0);
        let mut known = Identity::new(&together[0], &build("a"));
        assert!(!known.explains(&alone, &build("a")) && !known.explains(&together[1], &build("b")));
        assert!(known.explains(&together[1], &build("a")));
        known.add(&together[1], None, &build("a"));
        assert!(known.explains(&alone, &build("b")));

        let apart = run(&[(&lease, Some(15)), (&index, Some(35))]);
        assert!(apart.iter().all(|it| it.companions.is_empty()));
    }
}
