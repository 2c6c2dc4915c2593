//! What a hunt has covered, for its page and for the terminal.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use serde::{Deserialize, Serialize};
use splitbrain_reports::ReportLink;
use splitbrain_reports::assessment::Assessment;
use splitbrain_reports::hunt::{Bug, Grid, Hunt, Row, Strategy};
use splitbrain_reports::results::RunVerdict;

use super::combinations::{Combination, Counts};
use super::effort::Effort;
use super::events::Records;
use super::findings::Finding;
use super::observed;
use super::record::{Found, Record};
use crate::bugs::stored_results;
use crate::exit::Exit;
use crate::output;
use crate::store::DASHBOARD_LINK;

/// The page, in the hunt's directory.
pub(crate) const PAGE: &str = "hunt.html";

/// The combinations that the strategy `steps` planned, in `hunt.json`.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Covered {
    possible: usize,
    tested: usize,
    /// By this hunt or an earlier one.
    ever_tested: usize,
    /// The states in which this hunt tested none.
    unreached: Vec<String>,
}

impl Covered {
    /// `own` has the counts of this hunt, and `known` those of all hunts.
    pub(super) fn new(all: &[Combination], own: &Counts, known: &Counts) -> Self {
        let tested = |counts: &Counts| Vec::from_iter(all.iter().filter(|it| counts.get(**it).tests > 0));
        let (tested, ever_tested) = (tested(own), tested(known));
        let mut unreached = Vec::from_iter(all.iter().map(|it| it.state));
        unreached.dedup();
        unreached.retain(|state| tested.iter().all(|it| it.state != *state));
        Self {
            possible: all.len(),
            tested: tested.len(),
            ever_tested: ever_tested.len(),
            unreached: unreached.iter().map(ToString::to_string).collect(),
        }
    }
}

/// How many events a hunt has observed, in a sentence.
pub(super) fn events_sentence(events: &Records) -> Option<String> {
    let followed = events.0.values().filter(|it| !it.followed_by.is_empty()).count();
    (!events.0.is_empty()).then(|| {
        let observed = output::plural(events.0.len() as u64, "distinct event");
        format!("Observed {observed} in the nodes' logs, files and roles; {followed} had a fault right afterwards.")
    })
}

/// The observed events, with the rarest first, against the types of fault that followed them.
pub(super) fn grid(events: &Records) -> Grid {
    let faults = BTreeSet::from_iter(events.0.values().flat_map(|it| it.followed_by.keys()));
    let mut rows = Vec::from_iter(events.0.iter().map(|(event, record)| {
        Row {
            event: event.clone(),
            runs: record.runs,
            followed: faults
                .iter()
                .map(|kind| record.followed_by.get(*kind).copied().unwrap_or(0))
                .collect(),
        }
    }));
    rows.sort_by_key(|row| row.runs);
    Grid {
        faults: faults.into_iter().cloned().collect(),
        rows,
    }
}

/// The directory with links to the runs that lie beside the hunt.
const FINDINGS: &str = "findings";

/// The place of a quoted finding in the report of a run, which is in or beside the hunt's directory. A browser resolves `..`
/// without following a link such as `store/latest`, so a run beside it is reached through a symbolic link.
fn link(directory: &Path, run: &Path, quote: &str) -> Option<ReportLink> {
    let relative = match run.strip_prefix(directory) {
        Ok(within) => within.to_owned(),
        // The report of a campaign's run links to the dashboard by its own depth, and nobody opens it through `latest`.
        Err(_) if directory.ancestors().any(|it| it.join(DASHBOARD_LINK).exists()) => {
            Path::new("..").join(run.strip_prefix(directory.parent()?).ok()?)
        }
        Err(_) => {
            let name = run.strip_prefix(directory.parent()?).ok()?.iter().next()?;
            let alias = directory.join(FINDINGS).join(name);
            fs::create_dir_all(directory.join(FINDINGS)).ok()?;
            if !alias.is_symlink() {
                symlink(Path::new("../..").join(name), alias).ok()?;
            }
            Path::new(FINDINGS).join(run.strip_prefix(directory.parent()?).ok()?)
        }
    };
    Some(ReportLink {
        path: relative.join("report.html").to_str()?.to_owned(),
        anchor: stored_results(run).and_then(|results| results.anchor_of(quote)),
    })
}

/// The distinct bugs, and then the other findings of the runs.
pub(super) fn bugs(directory: &Path, record: &Record, distinct: &[Finding], others: &Assessment) -> Vec<Bug> {
    let bug = |found: &Found, title: String| Bug {
        title,
        reason: found.reason.clone(),
        report: found
            .run
            .as_deref()
            .and_then(|run| link(directory, run, &found.reason)),
        command: found.again.clone(),
    };
    let first = record
        .found
        .iter()
        .filter(|_| distinct.is_empty())
        .map(|found| bug(found, found.what.clone()));
    let others = others.findings.iter().map(|finding| Bug {
        title: if finding.confirmed {
            "Further finding"
        } else {
            "Unconfirmed finding"
        }
        .to_owned(),
        reason: finding.sentence(),
        report: finding
            .run
            .as_deref()
            .and_then(|run| link(directory, run, &finding.summary)),
        command: String::new(),
    });
    first
        .chain(distinct.iter().map(|it| bug(&it.found, it.title())))
        .chain(others)
        .collect()
}

/// The verdict of a hunt, from its totals and the observations of its runs.
fn verdict(record: &Record, assessment: &Assessment) -> RunVerdict {
    match observed::exit(assessment) {
        _ if record.found.is_some() => RunVerdict::Violation,
        Exit::Violation => RunVerdict::Violation,
        Exit::Pass if record.missing_evidence().is_none() => RunVerdict::Pass,
        _ => RunVerdict::Unknown,
    }
}

/// A stored hunt in the list of `serve`.
pub(crate) struct Listed {
    pub(crate) subject: String,
    pub(crate) tried: String,
    pub(crate) verdict: RunVerdict,
    pub(crate) reason: String,
}

impl Listed {
    pub(crate) fn parse(json: &str) -> serde_json::Result<Self> {
        #[derive(Deserialize)]
        struct Later {
            #[serde(default)]
            assessment: Assessment,
        }
        let (record, Later { assessment }): (Record, _) =
            (serde_json::from_str(json)?, serde_json::from_str(json)?);
        let found = record.found.iter().map(|it| it.reason.clone());
        let reason = found
            .chain(assessment.findings.iter().map(|it| it.sentence()))
            .chain(assessment.gaps.iter().map(|it| it.detail.clone()))
            .chain(record.missing_evidence())
            .next();
        Ok(Self {
            tried: record.tried(),
            verdict: verdict(&record, &assessment),
            reason: reason.unwrap_or_default(),
            subject: record.subject,
        })
    }
}

pub(super) fn page(
    record: &Record,
    assessment: &Assessment,
    effort: &Effort,
    (bugs, mut omissions, grid): (Vec<Bug>, Vec<String>, Grid),
) -> String {
    // The page lists all limits anyway.
    omissions.retain(|text| {
        assessment
            .limits
            .iter()
            .all(|limit| !text.contains(&limit.detail))
    });
    if record.found.is_none() {
        omissions.extend(record.unreached());
    }
    let mut strategies = Vec::from_iter(effort.0.iter().map(|(name, totals)| Strategy {
        name: name.clone(),
        runs: totals.runs,
        effective_runs: totals.effective_runs,
        faults: totals.faults,
        seconds: totals.seconds,
    }));
    strategies.sort_by(|one, other| other.seconds.total_cmp(&one.seconds));
    let hunt = Hunt {
        subject: &record.subject,
        seed: record.seed,
        verdict: verdict(record, assessment),
        tried: record.tried(),
        assessment,
        bugs,
        omissions,
        grid,
        strategies,
    };
    hunt.page()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_names_unreached_assertions_and_actions() {
        let record = Record {
            assertions: [("queue-full".to_owned(), false), ("queue-empty".to_owned(), true)].into(),
            actions: [("defragment".to_owned(), false)].into(),
            ..Record::default()
        };
        let parts = (Vec::new(), Vec::new(), Grid::default());
        let html = page(&record, &Assessment::default(), &Effort::default(), parts);
        let texts = [
            "queue-full was not reached",
            "defragment never succeeded",
            "queue-empty",
        ];
        assert_eq!(texts.map(|text| html.contains(text)), [true, true, false]);
    }

    #[test]
    fn links_work_through_latest_after_the_store_has_moved() {
        let root = tempfile::tempdir().unwrap();
        let [store, moved] = ["store", "moved"].map(|name| root.path().join(name));
        let [hunt, sibling] = ["a-hunt/1", "a-hunt/2"].map(|name| store.join(name));
        let links = [&hunt, &sibling].map(|run| {
            fs::create_dir_all(run).unwrap();
            fs::write(
                run.join("report.html"),
                run.file_name().unwrap().as_encoded_bytes(),
            )
            .unwrap();
            link(&hunt, run, "").unwrap().path
        });
        symlink("a-hunt/1", store.join("latest")).unwrap();
        fs::rename(&store, &moved).unwrap();
        assert!(links.iter().all(|path| !path.contains("..")), "{links:?}");
        assert_eq!(
            links.map(|path| fs::read_to_string(moved.join("latest").join(path)).unwrap()),
            ["1", "2"]
        );
    }
}
