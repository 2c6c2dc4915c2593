//! System files that are rejected before anything starts, and those that `init` writes.

use splitbrain_drivers::DRIVERS;
use splitbrain_systems::{CATALOG, STARTERS, SystemSpec};

use crate::support::{Workspace, assert_contains};
use splitbrain_runner::config::registry::Registry;

const FILE: &str = r#"name = "mine"
options.down_after = 5
[[process]]
command = ["serve", "${HOME}", "{{ down_after }}"]
[[file]]
path = "conf"
template = """
bind {{ ip }}
join {{ nodes[2].ip }}
"""
[client]
driver = "http"
read = { get = "/{{ key }}", missing = 404 }
write = { put = "/{{ key }}", body = "{{ value }}" }
"#;

#[test]
fn errors_name_the_file_the_line_and_the_fix() {
    let workspace = Workspace::new();
    for (from, to, expected) in [
        (
            "{{ ip }}",
            "{{ addr }}",
            "line 8: unknown variable `addr`; use one of certs, count, data",
        ),
        (
            "get = \"/{{ key }}",
            "get = \"/{key}",
            "line 13: the request does not use `key`",
        ),
        (
            "{{ value }}",
            "{value}",
            "line 14: the request does not use `value`",
        ),
        ("nodes[2].ip", "nodes[2].ip |", "line 9: template syntax error"),
        (
            "${HOME}",
            "{data}",
            "line 4: {data} is not replaced here; write {{ data }}",
        ),
        (
            "\"conf\"",
            "\"../conf\"",
            "line 6: the path must be within the data directory",
        ),
        (
            "down_after = 5",
            "ip = 5",
            "line 2: an option cannot be called ip",
        ),
        (
            "[[file]]",
            "group = \"x\"\n[[file]]",
            "line 3: the nodes with clients run nothing",
        ),
        (
            "[[file]]",
            "[[file]]\ngroup = \"x\"",
            "line 6: no group has this name; add a [[group]]",
        ),
        (
            "\"http\"",
            "\"htp\"",
            "line 12: unknown driver `htp`; did you mean `http`?",
        ),
        (
            "\"http\"",
            "\"resp\"",
            "line 13: unknown field `read`, expected one of `driver`",
        ),
        (
            "missing = 404",
            "missing = \"yes\"",
            "line 13: `missing` must be an HTTP status",
        ),
        (
            "missing = 404",
            "value = \"jsn.v\"",
            "line 13: unknown variable `jsn`",
        ),
        (
            "put = \"/",
            "put = \"http://other/",
            "line 14: give a path that starts with /",
        ),
        ("write =", "cas =", "line 14: `cas` needs `mismatch`"),
        (
            "options.",
            "workloads = [\"set\"]\noptions.",
            "line 2: the http driver cannot serve set",
        ),
        (
            "options.",
            "failover = true\noptions.",
            "line 2: a failover cannot be detected; add a `status`",
        ),
        ("options.", "op-timeout = \"soon\"\noptions.", "line 2: "),
    ] {
        assert!(FILE.contains(from), "{from}");
        workspace.write("mine.toml", &FILE.replacen(from, to, 1));
        assert_contains(
            &workspace.expect("run mine.toml", 2),
            &[&format!("mine.toml: {expected}")],
        );
    }
    workspace.write("mine.toml", FILE);
    assert_contains(
        &workspace.expect("run mine.toml --nodes 2", 2),
        &["line 9: undefined value"],
    );
    assert_contains(
        &workspace.expect("run mine.toml --workload set", 2),
        &["the workloads of the http driver"],
    );
    assert_contains(
        &workspace.expect("run mine.toml", 4),
        &["cannot find the program `serve`"],
    );
}

#[test]
fn init_writes_a_valid_file_for_every_driver_and_catalog_system() {
    let workspace = Workspace::new();
    let names = DRIVERS
        .iter()
        .map(|driver| driver.name())
        .chain(CATALOG.iter().map(|(name, _)| *name));
    for name in names {
        let file = format!("{name}/system.toml");
        if !workspace.path(&file).exists() {
            workspace.expect(&format!("init {name} {file}"), 0);
        }
        let system = Registry::default()
            .system(workspace.path(&file).to_str().unwrap())
            .unwrap();
        // A stored copy describes the same system.
        let stored = system.spec();
        assert_eq!(&SystemSpec::parse(&stored.to_toml()).unwrap(), stored);
        assert!(workspace.path(&format!("{name}/system.schema.json")).exists());
    }
    assert_contains(
        &workspace.expect("init resp http/system.toml", 2),
        &["exists; remove it"],
    );
    assert_contains(
        &workspace.expect("init", 0),
        &STARTERS.iter().map(|(name, _)| *name).collect::<Vec<_>>(),
    );
}

#[test]
fn catalog_files_are_short_and_listed() {
    let listed = Workspace::new().expect("list systems --json", 0);
    for (name, text) in CATALOG {
        let description = text.split("[[known-bug]]").next().unwrap();
        let outside_templates: String = description.split("\"\"\"").step_by(2).collect();
        // A file with `[server]` also lists its releases and the ranges of its options.
        assert!(
            outside_templates.lines().count() <= 60 || text.contains("[server]"),
            "{name}"
        );
        assert_contains(&listed, &[&format!("\"{name}\"")]);
    }
    let versioned = Registry::default().system("mongodb@8.0.23").unwrap();
    let stored = SystemSpec::parse(&versioned.spec().to_toml()).unwrap();
    assert_eq!(
        (versioned.name(), &*stored.install.unwrap().version),
        ("mongodb@8.0.23", "8.0.23")
    );
    assert!(Registry::default().system("mongodb@--help").is_err());
}
