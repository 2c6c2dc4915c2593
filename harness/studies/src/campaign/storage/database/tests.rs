//! Tests of merging and of rejected input.

use proptest::prelude::*;
use splitbrain_reports::results::RunVerdict;
use tempfile::TempDir;

use super::*;
use crate::campaign::synthetic;
use crate::exit::Exit;

/// A directory with a subset of the results of a campaign run. The results differ by `attempt`.
fn directory(
    root: &TempDir,
    name: &str,
    night: &str,
    part: impl Fn(usize) -> bool,
    attempt: u64,
) -> CampaignDirectory {
    let plan = synthetic::plan(night, 12);
    let directory = CampaignDirectory::plan(&root.path().join(name), &plan).unwrap();
    let verdicts = [RunVerdict::Pass, RunVerdict::Unknown, RunVerdict::Violation];
    for (at, unit) in plan.units.iter().enumerate().filter(|(at, _)| part(*at)) {
        let verdict = verdicts[(at + attempt as usize) % 3];
        let mut record = synthetic::record(&plan, unit, verdict, "a");
        record.ok = attempt;
        directory.keep(unit, &record).unwrap();
    }
    directory
}

/// All plan, unit and result rows of the database.
fn rows(path: &Path) -> Vec<String> {
    let database = Nights::open(path).unwrap();
    let queries = [
        "SELECT campaign || night || plan || header FROM night ORDER BY 1",
        "SELECT campaign || night || place || id || unit FROM unit ORDER BY 1",
        "SELECT campaign || night || unit || hash || verdict || record FROM result ORDER BY 1",
    ];
    queries
        .iter()
        .flat_map(|query| database.strings(query, &[]).unwrap())
        .collect()
}

fn parts(root: &TempDir) -> Vec<CampaignDirectory> {
    vec![
        directory(root, "a", "2026-01-30", |_| true, 0),
        directory(root, "b", "2026-01-31", |at| at % 2 == 0, 0),
        directory(root, "c", "2026-01-31", |at| at % 2 == 1, 0),
        // The same units, with results from another machine.
        directory(root, "d", "2026-01-31", |at| at < 4, 1),
        directory(root, "e", "2026-02-01", |_| false, 0),
    ]
}

fn merged(path: &Path, order: &[usize], parts: &[CampaignDirectory]) -> Vec<String> {
    let mut database = Nights::create(path).unwrap();
    for at in order {
        database.merge(std::slice::from_ref(&parts[*at])).unwrap();
    }
    drop(database);
    rows(path)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn any_order_and_repetition_of_merges_gives_the_same_rows(
        order in Just((0..5usize).collect::<Vec<_>>()).prop_shuffle(),
        again in prop::collection::vec(0..5usize, 0..6),
    ) {
        let root = tempfile::tempdir().unwrap();
        let parts = parts(&root);
        let expected = {
            let path = root.path().join("at-once.sqlite");
            Nights::create(&path).unwrap().merge(&parts).unwrap();
            rows(&path)
        };
        let order: Vec<usize> = again.iter().take(3).chain(&order).chain(&again).copied().collect();
        prop_assert_eq!(merged(&root.path().join("one-by-one.sqlite"), &order, &parts), expected);
    }
}

#[test]
fn campaign_runs_round_trip_and_the_worse_of_two_results_counts() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("nights.sqlite");
    let parts = parts(&root);
    Nights::create(&path).unwrap().merge(&parts).unwrap();
    let runs = Nights::open(&path).unwrap().of_campaign(None).unwrap();
    let names: Vec<&str> = runs
        .iter()
        .map(|night| night.plan.header.night.as_str())
        .collect();
    assert_eq!(names, ["2026-01-30", "2026-01-31", "2026-02-01"]);
    assert_eq!(runs[0], Night::of_folder(&parts[0]).unwrap());
    assert!(runs[1].records.iter().all(Option::is_some));
    // Units 0 to 3 were run twice: pass and unknown, unknown and violation, violation and pass, pass and unknown.
    let verdicts: Vec<_> = runs[1].records[..4]
        .iter()
        .flatten()
        .map(|record| record.verdict)
        .collect();
    use RunVerdict::{Unknown, Violation};
    assert_eq!(verdicts, [Unknown, Violation, Violation, Unknown]);
    assert_eq!(runs[2].tally().not_run, 12);
}

/// The result of the first unit after merging, in the given order, from machines that share no directory.
fn first_unit_of(results: &[Record], order: &[usize]) -> Record {
    let root = tempfile::tempdir().unwrap();
    let plan = synthetic::plan("2026-01-31", 2);
    let mut database = Nights::create(&root.path().join("nights.sqlite")).unwrap();
    for at in order {
        let directory = CampaignDirectory::plan(&root.path().join(at.to_string()), &plan).unwrap();
        directory.keep(&plan.units[0], &results[*at]).unwrap();
        database.merge(&[directory]).unwrap();
    }
    let mut night = database.of_campaign(None).unwrap().remove(0);
    night.records[0].take().unwrap()
}

#[test]
fn both_violations_of_a_unit_are_kept() {
    let plan = synthetic::plan("2026-01-31", 2);
    let found =
        ["known", "new"].map(|name| synthetic::record(&plan, &plan.units[0], RunVerdict::Violation, name));
    for order in [[0, 1], [1, 0]] {
        let mut ids: Vec<String> = first_unit_of(&found, &order)
            .findings
            .into_iter()
            .map(|signature| signature.id)
            .collect();
        ids.sort();
        assert_eq!(ids, ["raft-known", "raft-new"]);
    }
}

#[test]
fn only_an_explicit_replacement_supersedes_a_harness_error() {
    let plan = synthetic::plan("2026-01-31", 2);
    let of = |verdict| synthetic::record(&plan, &plan.units[0], verdict, "a");
    let failed = of(RunVerdict::HarnessError);
    let mut failed_again = of(RunVerdict::HarnessError);
    failed_again.ok = 1;
    failed_again.replace(&failed);
    let mut fixed = of(RunVerdict::Pass);
    fixed.replace(&failed_again);
    let found = [failed, failed_again, fixed, of(RunVerdict::Pass)];
    for order in [&[0, 2][..], &[2, 0], &[1, 2, 0]] {
        assert_eq!(
            first_unit_of(&found, order).verdict,
            RunVerdict::Pass,
            "{order:?}"
        );
    }
    // A pass on another machine does not clear a host failure.
    for order in [&[0, 3][..], &[3, 0], &[3, 1, 0]] {
        assert_eq!(
            first_unit_of(&found, order).verdict,
            RunVerdict::HarnessError,
            "{order:?}"
        );
    }
}

#[test]
fn two_plans_for_one_date_are_rejected_and_nothing_is_merged() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("nights.sqlite");
    let good = directory(&root, "a", "2026-01-31", |_| true, 0);
    let other = CampaignDirectory::plan(&root.path().join("b"), &synthetic::plan("2026-01-31", 14)).unwrap();
    let failure = Nights::create(&path)
        .unwrap()
        .merge(&[good.clone(), other.clone()])
        .unwrap_err();
    assert_eq!(failure.exit(), Exit::Usage);
    assert!(
        failure.to_string().contains("two plans for one date"),
        "{failure}"
    );
    assert!(rows(&path).is_empty());
    let mut database = Nights::create(&path).unwrap();
    database.merge(&[good]).unwrap();
    let kept = rows(&path);
    assert!(database.merge(&[other]).is_err());
    assert_eq!(rows(&path), kept);
}

fn rejection(path: &Path) -> String {
    let failure = Nights::create(path).unwrap_err();
    assert_eq!(failure.exit(), Exit::Usage, "{failure}");
    failure.to_string()
}

#[test]
fn foreign_and_newer_files_are_rejected() {
    let root = tempfile::tempdir().unwrap();
    let path = |name: &str| -> PathBuf { root.path().join(name) };
    std::fs::write(
        path("text"),
        "hello, this is a text and no database at all\n".repeat(50),
    )
    .unwrap();
    assert!(rejection(&path("text")).contains("not a campaign database"));
    Connection::open(path("foreign"))
        .unwrap()
        .execute_batch("CREATE TABLE t (x)")
        .unwrap();
    assert!(rejection(&path("foreign")).contains("not a campaign database"));
    drop(Nights::create(&path("newer")).unwrap());
    Connection::open(path("newer"))
        .unwrap()
        .pragma_update(None, "user_version", VERSION + 1)
        .unwrap();
    assert!(rejection(&path("newer")).contains("upgrade Splitbrain"));
    assert!(
        Nights::open(&path("missing"))
            .unwrap_err()
            .to_string()
            .contains("campaign merge")
    );
}

#[test]
fn a_version_1_database_is_upgraded_without_data_loss() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("nights.sqlite");
    let parts = parts(&root);
    Nights::create(&path).unwrap().merge(&parts[..1]).unwrap();
    let kept = rows(&path);
    let old = Connection::open(&path).unwrap();
    old.execute_batch("DROP TABLE folder; PRAGMA user_version = 1")
        .unwrap();
    drop(old);
    let directories = Nights::open(&path)
        .unwrap()
        .folders("synthetic", "2026-01-30")
        .unwrap();
    assert!(directories.is_empty());
    let mut database = Nights::create(&path).unwrap();
    assert_eq!(rows(&path), kept);
    database.merge(&parts).unwrap();
    assert_eq!(
        database.folders("synthetic", "2026-01-31").unwrap(),
        ["b", "c", "d"].map(PathBuf::from)
    );
}

#[test]
fn a_corrupt_or_foreign_result_is_rejected_with_its_file_name() {
    let root = tempfile::tempdir().unwrap();
    let directory = directory(&root, "a", "2026-01-31", |_| true, 0);
    let plan = Plan::read(&directory.plan_file()).unwrap();
    let file = directory.record_file(&plan.units[3]);
    let good = std::fs::read_to_string(&file).unwrap();
    let mut database = Nights::create(&root.path().join("nights.sqlite")).unwrap();
    let other_unit = std::fs::read_to_string(directory.record_file(&plan.units[4])).unwrap();
    let newer = {
        let line = good
            .lines()
            .next()
            .unwrap()
            .replacen("\"version\":2", "\"version\":3", 1);
        format!("{line}\n{}\n", sha256(line.as_bytes()))
    };
    let cases = [
        (good.replacen("invented", "invemted", 1), "corrupt"),
        (good[..good.len() / 2].to_owned(), "corrupt"),
        (String::new(), "corrupt"),
        (other_unit, "belongs to the unit"),
        (newer, "upgrade Splitbrain"),
    ];
    for (text, expected) in cases {
        std::fs::write(&file, text).unwrap();
        let failure = database.merge(std::slice::from_ref(&directory)).unwrap_err();
        let message = failure.to_string();
        assert!(
            message.contains(expected) && message.contains(&plan.units[3].id),
            "{message}"
        );
        assert_eq!(failure.exit(), Exit::Usage);
    }
    std::fs::write(&file, good).unwrap();
    std::fs::copy(&file, directory.units().join("0123456789abcdef.jsonl")).unwrap();
    let message = database.merge(&[directory]).unwrap_err().to_string();
    assert!(message.contains("not in the plan"), "{message}");
}

#[test]
fn a_result_modified_in_the_database_is_detected() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("nights.sqlite");
    merged(&path, &[0], &parts(&root));
    Nights::open(&path).unwrap().of_campaign(None).unwrap();
    let connection = Connection::open(&path).unwrap();
    let to_pass =
        "UPDATE result SET record = replace(record, '\"verdict\":\"violation\"', '\"verdict\":\"pass\"')";
    assert!(connection.execute(to_pass, []).unwrap() > 0);
    let failure = Nights::open(&path).unwrap().of_campaign(None).unwrap_err();
    assert_eq!(failure.exit(), Exit::Usage);
    assert!(failure.to_string().contains("a result is corrupt"), "{failure}");
}

#[test]
fn an_interrupted_merge_leaves_a_readable_database() {
    let root = tempfile::tempdir().unwrap();
    let path = |name: &str| root.path().join(name);
    let before = merged(&path("live"), &[0], &parts(&root));
    // The files of a writer that is killed after it has begun to overwrite pages.
    let writer = Connection::open(path("live")).unwrap();
    writer
        .execute_batch("BEGIN; DELETE FROM result; DELETE FROM unit")
        .unwrap();
    writer.cache_flush().unwrap();
    std::fs::copy(path("live"), path("killed")).unwrap();
    std::fs::copy(path("live-journal"), path("killed-journal")).unwrap();
    assert_eq!(rows(&path("killed")), before);
    // The first merge, killed before it has created the tables.
    std::fs::write(path("empty"), "").unwrap();
    let error = Nights::open(&path("empty")).unwrap_err().to_string();
    assert!(error.contains("no nightly runs yet"), "{error}");
    assert_eq!(
        merged(&path("empty"), &[0], &parts(&tempfile::tempdir().unwrap())),
        before
    );
}
