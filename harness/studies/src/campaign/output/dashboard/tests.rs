//! The contents and the size of the dashboard.

use std::path::Path;

use splitbrain_reports::results::RunVerdict;

use super::*;
use crate::campaign::planning::plan::Plan;
use crate::campaign::synthetic;

/// Nights of so many units each, the last one with a failure that is new and one seen before.
fn merged(root: &Path, nights: usize, units: u64) -> PathBuf {
    let file = root.join("nights.sqlite");
    for at in 0..nights {
        let name = format!("2026-{:02}-{:02}", 1 + at / 28, 1 + at % 28);
        let plan = synthetic::plan(&name, units);
        let directory = CampaignDirectory::plan(&root.join(&name), &plan).unwrap();
        for (place, unit) in plan.units.iter().enumerate() {
            let (verdict, shape) = match (place, unit.mutant.is_some()) {
                (0, _) => (RunVerdict::Violation, "known"),
                (2, _) if at + 1 == nights => (RunVerdict::Violation, "new"),
                (4, _) => (RunVerdict::Unknown, ""),
                (6, _) => continue,
                (_, true) if place % 3 > 0 => (RunVerdict::Violation, "planted"),
                _ => (RunVerdict::Pass, ""),
            };
            let mut record = synthetic::record(&plan, unit, verdict, shape);
            for signature in &mut record.findings {
                shape.clone_into(&mut signature.anomaly);
            }
            // Ten thousand syncs would dominate the test's time.
            fs::write(directory.record_file(unit), record.text()).unwrap();
        }
        Nights::create(&file).unwrap().merge(&[directory]).unwrap();
    }
    file
}

#[test]
fn the_gate_and_the_new_bugs_come_first() {
    let root = tempfile::tempdir().unwrap();
    let file = merged(root.path(), 3, 20);
    let pages = Dashboards::default().write(&file).unwrap();
    assert_eq!(pages, [root.path().join("campaign.html")]);
    let html = fs::read_to_string(&pages[0]).unwrap();
    let (head, _) = html.split_once("</header>").unwrap();
    for part in [
        "Gate failed",
        "this build has 1 bug that is not listed as known",
        "nightly run 2026-01-03",
        "Bugs: 1 still open.",
        "1 without a verdict, 1 not run",
    ] {
        assert!(head.contains(part), "`{part}` is not in: {head}");
    }
    let places = [
        "linearizable (known)",
        "linearizable (new)",
        "id=\"strip\"",
        "id=\"trends\"",
    ];
    assert!(places.map(|part| html.find(part).unwrap()).is_sorted());
    let summary: Summary =
        serde_json::from_str(&fs::read_to_string(root.path().join("campaign.json")).unwrap()).unwrap();
    assert_eq!(
        (summary.verdict, summary.night.as_str()),
        (RunVerdict::Violation, "2026-01-03")
    );
    assert!(summary.signatures.contains(&"raft-new".to_owned()), "{summary:?}");
    assert_eq!(summary.verdicts[&summary.night].0, summary.verdict);
    let dates = Vec::from_iter(summary.bugs.iter().flat_map(|bug| &bug.nights));
    assert_eq!(dates, ["2026-01-01", "2026-01-02", "2026-01-03"]);
}

#[test]
fn a_directory_alone_reports_nothing_as_new() {
    let root = tempfile::tempdir().unwrap();
    merged(root.path(), 1, 20);
    let directory = CampaignDirectory::open(&root.path().join("2026-01-01")).unwrap();
    let html = fs::read_to_string(of_folder(&directory, Partition::WHOLE).unwrap()).unwrap();
    assert!(html.contains("to see which are new."));
    assert!(!html.contains("badge state new") && html.contains("</span> seen</span>"));
}

#[test]
fn a_shard_is_shown_alone_unless_others_share_the_directory() {
    let root = tempfile::tempdir().unwrap();
    let plan = synthetic::plan("2026-01-01", 8);
    let directory = CampaignDirectory::plan(root.path(), &plan).unwrap();
    let ran = |place: usize, verdict| {
        let unit = &plan.units[place];
        directory
            .keep(unit, &synthetic::record(&plan, unit, verdict, "a"))
            .unwrap();
    };
    let part: Partition = "slice:1/4".parse().unwrap();
    ran(0, RunVerdict::Pass);
    ran(4, RunVerdict::Pass);
    let html = fs::read_to_string(of_folder(&directory, part).unwrap()).unwrap();
    assert!(html.contains("only slice:1/4 of its units"));
    // It is regenerated for the same shard.
    let again = fs::read_to_string(draw_again(&directory).unwrap()).unwrap();
    assert_eq!(again, html);
    // The last shard must not hide the findings of the others.
    ran(2, RunVerdict::Violation);
    let html = fs::read_to_string(of_folder(&directory, part).unwrap()).unwrap();
    assert!(!html.contains("only slice:1/4"));
    let summary = Summary::read(&root.path().join("campaign.json")).unwrap();
    assert_eq!((summary.verdict, summary.part), (RunVerdict::Violation, None));
}

#[test]
fn databases_in_one_directory_have_a_page_each() {
    let root = tempfile::tempdir().unwrap();
    let file = merged(root.path(), 1, 4);
    let page = Dashboards::default().write(&file).unwrap();
    let html = fs::read_to_string(&page[0]).unwrap();
    let other = root.path().join("other.sqlite");
    fs::copy(&file, &other).unwrap();
    let pages = Dashboards::default().write(&other).unwrap();
    assert_eq!(pages, [root.path().join("campaign-other-synthetic.html")]);
    assert_eq!(fs::read_to_string(&page[0]).unwrap(), html);
    // Each keeps its name when it is regenerated.
    assert_eq!(Dashboards::default().write(&file).unwrap(), page);
    assert_eq!(Dashboards::default().write(&other).unwrap(), pages);
}

/// A night of a campaign by the name `other`.
fn of_another_campaign(root: &Path) -> CampaignDirectory {
    let mut other = synthetic::plan("2026-01-01", 4);
    other.header.campaign = "other".into();
    let text = other.text();
    other.header.hash = {
        let mut bare = other.clone();
        bare.header.hash = String::new();
        crate::campaign::planning::plan::sha256(bare.text().as_bytes())
    };
    assert!(
        Plan::parse(&text).is_err(),
        "the hash is of the campaign's name too"
    );
    CampaignDirectory::plan(&root.join("other"), &other).unwrap()
}

#[test]
fn campaigns_that_share_a_file_have_a_page_each() {
    let root = tempfile::tempdir().unwrap();
    let file = merged(root.path(), 1, 4);
    Dashboards::default().write(&file).unwrap();
    let directory = of_another_campaign(root.path());
    Nights::create(&file).unwrap().merge(&[directory]).unwrap();
    let names: Vec<_> = Dashboards::default()
        .write(&file)
        .unwrap()
        .iter()
        .map(|page| page.file_name().unwrap().to_string_lossy().into_owned())
        .collect();
    assert_eq!(names, ["campaign-other.html", "campaign-synthetic.html"]);
    assert!(
        !root.path().join("campaign.html").exists(),
        "it would stay as it was"
    );
}

#[test]
fn a_file_of_several_campaigns_leaves_the_page_of_another_file_alone() {
    let root = tempfile::tempdir().unwrap();
    let file = merged(root.path(), 1, 4);
    let page = Dashboards::default().write(&file).unwrap();
    let second = root.path().join("second.sqlite");
    fs::copy(&file, &second).unwrap();
    let directory = of_another_campaign(root.path());
    Nights::create(&second).unwrap().merge(&[directory]).unwrap();
    assert_eq!(Dashboards::default().write(&second).unwrap().len(), 2);
    assert!(page[0].exists());
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn the_page_of_ten_thousand_units_over_thirty_nights_stays_below_five_megabytes() {
    let root = tempfile::tempdir().unwrap();
    let file = merged(root.path(), 30, 334);
    let pages = Dashboards::default().write(&file).unwrap();
    let html = fs::read_to_string(&pages[0]).unwrap();
    assert!(html.len() < 5_000_000, "{} bytes", html.len());
    assert!(!html.contains("Oldest runs omitted"), "all of them are listed");
    assert_eq!(html.matches("data-night=").count(), 30);
}
