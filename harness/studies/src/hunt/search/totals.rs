//! What a hunt has tested and omitted so far.

use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::assessment::{Assessment, Gap};

use super::Search;
use crate::hunt::events::Records;
use crate::hunt::groups::Groups;
use crate::hunt::omitted::{Omitted, omitted};
use crate::hunt::record::{Record, UNFINISHED};
use crate::hunt::{crash_points, report};

impl Search<'_> {
    /// The error for the values of `[swarm]` that prevent every start, although the system starts with others, or
    /// for stalls that were requested and are impossible.
    pub(in crate::hunt) fn invalid_options(&self) -> Option<String> {
        let of_swarm = self.starts.error().filter(|_| self.record.runs > 0);
        of_swarm.or_else(|| self.cannot_stall.clone())
    }

    /// Whether any run has had a confirmed finding.
    pub(in crate::hunt) fn has_finding(&self) -> bool {
        let assessment = self.observed.assessment(&self.record);
        self.record.found.is_some() || assessment.confirmed().next().is_some()
    }

    pub(in crate::hunt) fn omitted(&self) -> Vec<Omitted> {
        if self.record.only_crash_points || self.only_surveys && self.untried.is_empty() {
            return Vec::new();
        }
        let mut all = omitted(&self.field, self.pacing.times());
        let has_ended_early = self.record.found.is_some() || self.trials.interrupted().is_some();
        if self.field.has_kind(FaultKind::Power)
            && !has_ended_early
            && !self.effort.0.contains_key(crash_points::STRATEGY)
        {
            all.push(Omitted {
                strategies: crash_points::STRATEGY,
                enabled_by: "a larger --budget".to_owned(),
            });
        }
        all
    }

    /// A sentence if the acknowledgements of a cluster with followers do not show that those serve.
    pub(in crate::hunt) fn unchecked_followers(&self) -> Option<String> {
        let properties = self.field.system.properties();
        (properties.driver.routes_requests() && properties.has_leader && self.field.sizes[0] > 1).then(|| {
            "The driver routes its requests, so a hunt can miss a follower that stops serving until a later fault restarts it.".to_owned()
        })
    }

    pub(in crate::hunt) fn untested(&self) -> Vec<String> {
        let mut sentences = self.field.untested.omissions();
        let scopes = self
            .groups
            .iter()
            .map(Groups::untested_scopes)
            .filter(|it| !it.is_empty());
        sentences.extend(scopes.map(|names| {
            format!(
                "Groups and links that no complete run tested: {}. Raise --budget.",
                names.join(", ")
            )
        }));
        sentences
    }

    /// The strategies that never had a turn.
    pub(in crate::hunt) fn without_turn(&self) -> Vec<&'static str> {
        let (omitted, mut names) = (self.omitted(), self.shares.without_turn());
        let is_omitted = |name: &str| {
            omitted
                .iter()
                .any(|it| it.strategies.split(" and ").any(|it| it == name))
        };
        let has_episodes = self.pacing.times().has_episodes(&self.field, self.field.sizes[0]);
        names.retain(|name| {
            has_episodes
                && !self.record.only_crash_points
                && !is_omitted(name)
                && !self.effort.0.contains_key(*name)
        });
        names
    }

    /// Everything that its runs have observed, and the evidence that is missing.
    pub(in crate::hunt) fn assessment(&self, record: &Record) -> Assessment {
        let mut assessment = self.observed.assessment(record);
        // After a signal, neither the budget nor the configuration explains what is missing.
        let could_pass = record.found.is_none()
            && record.missing_evidence().is_none()
            && self.trials.interrupted().is_none();
        if self.needs_faults && could_pass {
            assessment
                .gaps
                .extend(self.effort.gap(record.seconds, record.only_crash_points));
        }
        if could_pass {
            assessment.gaps.extend(self.field.untested.gaps());
            for name in self.groups.iter().flat_map(Groups::untested_requests) {
                let fix = format!("raise --budget, or see why with `run --nemesis {name}`");
                let detail = format!("No complete run tested the fault {name}; {fix}.");
                assessment.gaps.push(Gap::new(UNFINISHED, detail, Some(fix)));
            }
        }
        if record.found.is_none() || self.keeps_going {
            assessment.limits.extend(self.field.untested.limit());
        }
        if record.found.is_none() && !self.only_surveys {
            assessment.limits.extend(self.crash_points.limit());
        }
        let unfinished = match self.trials.interrupted() {
            Some(_) => Some("A signal ended the hunt, so its last runs were not checked.".to_owned()),
            None => self.invalid_options().or_else(|| {
                let untried = self.untried.join(" or ");
                (!untried.is_empty()).then(|| format!("No run tested the strategy {untried}."))
            }),
        };
        let unfinished = unfinished.filter(|_| record.found.is_none());
        assessment
            .gaps
            .extend(unfinished.map(|detail| Gap::new(UNFINISHED, detail, None)));
        assessment
    }

    pub(in crate::hunt) fn events(&self) -> &Records {
        &self.events
    }

    pub(in crate::hunt) fn combinations(&self) -> report::Covered {
        let (steps, has_episodes) = (
            &self.generator.steps,
            self.pacing.times().has_episodes(&self.field, self.field.sizes[0]),
        );
        let is_selected = !self.record.only_crash_points && (!self.only_surveys || !steps.counts.is_empty());
        match has_episodes && is_selected {
            true => report::Covered::new(&steps.all, &steps.counts, &self.corpus.combinations),
            false => report::Covered::default(),
        }
    }

    /// The results so far.
    pub(in crate::hunt) fn record(&self, subject: String) -> Record {
        Record {
            subject,
            crash_points: match self.only_surveys {
                true => Vec::new(),
                false => self.crash_points.points(),
            },
            ..self.record.clone()
        }
    }
}
