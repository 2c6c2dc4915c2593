//! Checks the manual against the program: the bundled files, links and configuration keys.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use splitbrain_studies::campaign::file::CampaignFile;
use splitbrain_systems::{SCHEMA, SystemSpec};

use crate::support::markdown::{prose, spans};
use crate::support::{self, said};

/// The project's own folder.
fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("..")
        .canonicalize()
        .unwrap()
}

/// All files below a folder, by their names within it.
fn files(folder: &Path) -> BTreeSet<PathBuf> {
    let mut found = BTreeSet::new();
    let mut open = vec![folder.to_owned()];
    while let Some(next) = open.pop() {
        for entry in fs::read_dir(next).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                open.push(path);
            } else {
                found.insert(path.strip_prefix(folder).unwrap().to_owned());
            }
        }
    }
    found
}

#[test]
fn the_program_brings_its_manual_along() {
    let place = tempfile::tempdir().unwrap();
    let folder = place.path().join("manual");
    let unpack = || support::output(&["unpack", folder.to_str().unwrap()]);
    let first = unpack();
    assert!(first.status.success(), "{}", said(&first));
    let manual = Path::new(env!("CARGO_MANIFEST_DIR")).join("manual");
    // Python leaves what it has compiled beside an example that was run.
    let expected: BTreeSet<PathBuf> = files(&manual)
        .into_iter()
        .filter(|name| !name.to_string_lossy().contains("__pycache__"))
        // A crate that needs the repository, and that `cargo package` omits.
        .filter(|name| !name.starts_with("examples/extension"))
        .collect();
    assert_eq!(
        files(&folder),
        expected,
        "harness/src/cli/manual/mod.rs lists the files"
    );
    for name in expected {
        assert!(
            fs::read(folder.join(&name)).unwrap() == fs::read(manual.join(&name)).unwrap(),
            "{name:?}"
        );
    }
    let again = unpack();
    assert_eq!(again.status.code(), Some(2), "{}", said(&again));
    assert!(said(&again).contains("exists already"), "{}", said(&again));
}

/// Every Markdown page, with its path relative to the project's root.
fn pages() -> Vec<(PathBuf, String)> {
    files(&root().join("harness/manual"))
        .into_iter()
        .filter(|name| name.extension().is_some_and(|extension| extension == "md"))
        .map(|name| {
            let page = fs::read_to_string(root().join(&name)).unwrap();
            (name, page)
        })
        .collect()
}

/// The anchors that GitHub derives from the headings of a page.
fn anchors(page: &str) -> BTreeSet<String> {
    prose(page)
        .lines()
        .filter_map(|line| line.strip_prefix('#'))
        .map(|heading| {
            let text = heading.trim_start_matches('#').trim().to_lowercase();
            let kept = text.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
            kept.map(|c| if c == ' ' { '-' } else { c }).collect()
        })
        .collect()
}

/// The relative links of a page.
fn links(page: &str) -> Vec<String> {
    prose(page)
        .split("](")
        .skip(1)
        .filter_map(|rest| rest.split(')').next())
        .filter(|link| !link.contains("://"))
        .map(str::to_owned)
        .collect()
}

#[test]
fn every_link_and_anchor_resolves() {
    let mut checked = 0;
    for (name, page) in pages() {
        // `splitbrain unpack` writes only this directory, so the top-level pages must not link to other files.
        let path = root().join("harness/manual").join(&name);
        for link in links(&page) {
            let (file, anchor) = link.split_once('#').unwrap_or((link.as_str(), ""));
            let target = match file {
                "" => path.clone(),
                _ => path.parent().unwrap().join(file),
            };
            assert!(target.exists(), "{}: {link} does not exist", name.display());
            if !anchor.is_empty() {
                let known = anchors(&fs::read_to_string(&target).unwrap());
                assert!(
                    known.contains(anchor),
                    "{}: {link} matches none of {known:?}",
                    name.display()
                );
            }
            checked += 1;
        }
    }
    assert!(checked > 50, "only {checked} links were found");
}

#[test]
fn the_index_links_to_every_page() {
    let mut linked = links(&fs::read_to_string(root().join("docs/index.md")).unwrap());
    linked.push("index.md".to_owned());
    for (name, _) in pages() {
        assert!(
            !name.starts_with("docs") || linked.iter().any(|link| Path::new("docs").join(link) == name),
            "add {} to docs/index.md",
            name.display()
        );
    }
}

/// The keys in the first column of the table under a heading of a reference page.
fn documented_keys(page: &str, heading: &str) -> BTreeSet<String> {
    let page = fs::read_to_string(root().join("docs/reference").join(page)).unwrap();
    let text = prose(&page);
    let (_, section) = text.split_once(&format!("# {heading}\n")).unwrap();
    section
        .lines()
        .take_while(|line| !line.starts_with('#'))
        .filter_map(|line| line.strip_prefix('|')?.split('|').next())
        .flat_map(spans)
        .map(str::to_owned)
        .collect()
}

/// The keys that serde lists in its error about a field named `unknown`.
fn expected_keys(error: &str) -> BTreeSet<String> {
    let Some((_, list)) = error.split_once("`unknown`,") else {
        panic!("expected an error about an unknown field: {error}");
    };
    spans(list).map(str::to_owned).collect()
}

/// The keys that `T` accepts in the table where `file` has a field named `unknown`.
fn accepted_keys<T: DeserializeOwned>(file: Value) -> BTreeSet<String> {
    let error = serde_json::from_value::<T>(file).err().unwrap();
    expected_keys(&error.to_string())
}

/// The same for a schedule, whose types are private.
fn accepted_schedule_keys(schedule: &str) -> BTreeSet<String> {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("faults.toml"), schedule).unwrap();
    let output = support::splitbrain(&["run", "--schedule", "faults.toml"])
        .current_dir(dir.path())
        .output()
        .unwrap();
    // Undo line wrapping.
    expected_keys(&said(&output).split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
fn the_configuration_reference_lists_exactly_the_accepted_keys() {
    let campaign = accepted_keys::<CampaignFile>;
    for (heading, accepted) in [
        ("Schedule file", accepted_schedule_keys("unknown = 0\n")),
        ("Faults", accepted_schedule_keys("[[fault]]\nunknown = 0\n")),
        ("Campaign file", campaign(json!({"unknown": 0}))),
        ("Thresholds", campaign(json!({"thresholds": {"unknown": 0}}))),
        ("Matrix", campaign(json!({"matrix": [{"unknown": 0}]}))),
        ("Compare", campaign(json!({"compare": [{"unknown": 0}]}))),
        ("Hunt", campaign(json!({"hunt": [{"unknown": 0}]}))),
    ] {
        assert_eq!(
            documented_keys("configuration.md", heading),
            accepted,
            "update \"{heading}\" in docs/reference/configuration.md"
        );
    }
}

#[test]
fn the_trigger_reference_lists_exactly_the_accepted_keys() {
    let accepted = accepted_schedule_keys("[[fault]]\nat.unknown = 0\n");
    assert_eq!(documented_keys("triggers.md", "Keys"), accepted);
}

#[test]
fn the_system_file_reference_and_the_schema_list_exactly_the_accepted_keys() {
    let schema: Value = serde_json::from_str(SCHEMA).unwrap();
    for (heading, pointer, file) in [
        ("Keys", "", json!({"unknown": 0})),
        (
            "Processes",
            "/properties/process/items",
            json!({"process": [{"unknown": 0}]}),
        ),
        (
            "Readiness",
            "/properties/process/items/properties/ready",
            json!({"process": [{"ready": {"unknown": 0}}]}),
        ),
        (
            "Files",
            "/definitions/files/items",
            json!({"files": [{"unknown": 0}]}),
        ),
        (
            "Set-up commands",
            "/properties/setup/items",
            json!({"setup": [{"unknown": 0}]}),
        ),
        (
            "Actions",
            "/properties/action/items",
            json!({"action": [{"unknown": 0}]}),
        ),
        (
            "Test commands",
            "/properties/test/items",
            json!({"test": [{"unknown": 0}]}),
        ),
        (
            "Containers",
            "/properties/container/items",
            json!({"container": [{"unknown": 0}]}),
        ),
        (
            "Groups",
            "/properties/group/items",
            json!({"group": [{"unknown": 0}]}),
        ),
        (
            "Packages",
            "/properties/install",
            json!({"install": {"unknown": 0}}),
        ),
        (
            "Maelstrom programs",
            "/properties/maelstrom",
            json!({"maelstrom": {"unknown": 0}}),
        ),
        (
            "Installed servers",
            "/properties/server",
            json!({"server": {"unknown": 0}}),
        ),
        (
            "Preconditions",
            "/properties/precondition/items",
            json!({"precondition": [{"unknown": 0}]}),
        ),
        (
            "Limits",
            "/properties/limit/items",
            json!({"limit": [{"unknown": 0}]}),
        ),
        (
            "Known bugs",
            "/properties/known-bug/items",
            json!({"known-bug": [{"unknown": 0}]}),
        ),
        (
            "Read modes",
            "/properties/read-mode/items",
            json!({"read-mode": [{"unknown": 0}]}),
        ),
    ] {
        let error = SystemSpec::parse(&toml::to_string(&file).unwrap()).unwrap_err();
        let accepted = expected_keys(&error.to_string());
        assert_eq!(documented_keys("system-file.md", heading), accepted, "{heading}");
        assert_eq!(schema_keys(&schema, pointer), accepted, "{heading}");
    }
}

fn schema_keys(schema: &Value, pointer: &str) -> BTreeSet<String> {
    schema.pointer(pointer).unwrap()["properties"]
        .as_object()
        .unwrap()
        .keys()
        .cloned()
        .collect()
}

#[test]
fn the_driver_reference_and_the_schema_have_every_setting() {
    let (workspace, mut accepted) = (support::Workspace::new(), BTreeSet::new());
    for driver in splitbrain_drivers::DRIVERS {
        let client = format!("client = {{ driver = '{}', unknown = 0 }}", driver.name());
        workspace.write("mine.toml", &format!("name = 'mine'\ncommand = ['x']\n{client}"));
        accepted.extend(expected_keys(&workspace.expect("run mine.toml", 2)));
    }
    assert_eq!(
        schema_keys(&serde_json::from_str(SCHEMA).unwrap(), "/properties/client"),
        accepted
    );
    let page = prose(&fs::read_to_string(root().join("docs/reference/drivers.md")).unwrap());
    for key in accepted.iter().filter(|key| *key != "driver") {
        assert!(
            spans(&page).any(|span| span == key),
            "document `{key}` in drivers.md"
        );
    }
}
