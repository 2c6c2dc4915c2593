//! System files in the short form.

use std::fs;
use std::net::IpAddr;

use splitbrain_consensus::NodeId;

use super::check::READ_MODES_MAX;
use super::*;
use crate::system::{NodeAddrs, NodeSpec};

const FILE: &str = r#"
    name = "my-kv"
    command = ["./serve", "--me={node}", "{client}", "{peers}", "{data}/log", "{\"sync\": {sync}}"]
    options.sync = "true"

    [[read-mode]]
    name = "any"
    claim = "linearizable"
"#;

fn read(text: &str) -> Result<SystemSpec, String> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("system.toml");
    fs::write(&path, text).unwrap();
    SystemSpec::read(&path).map_err(|error| error.to_string())
}

#[test]
fn a_file_describes_how_to_start_a_node() {
    let own = read(FILE).unwrap();
    let folder = own.folder.clone();
    let kept = read(&own.to_toml()).unwrap();
    assert_eq!(
        (&kept.folder, &kept.command),
        (&own.folder, &own.command),
        "wherever it is kept"
    );
    let ip = |last| IpAddr::from([10, 77, 0, last]);
    let nodes = [NodeAddrs::at(NodeId(1), ip(1)), NodeAddrs::at(NodeId(2), ip(2))];
    let command = own
        .register(crate::Properties::DEFAULT.driver, None)
        .unwrap()
        .node_command(&NodeSpec {
            binary: Path::new("splitbrain"),
            id: NodeId(2),
            nodes: &nodes,
            members: &[NodeId(1), NodeId(2)],
            observers: &[],
            data: Path::new("/data"),
            seed: 7,
            mutant: None,
            options: &[("sync".to_owned(), "false".to_owned())],
            log: "info",
            clock_control: None,
            services: None,
            program: None,
        });
    assert_eq!(command.get_program(), folder.join("./serve"));
    let args: Vec<_> = command.get_args().map(|arg| arg.to_str().unwrap()).collect();
    assert_eq!(
        args,
        [
            "--me=n2",
            "10.77.0.2:7000",
            "n1=10.77.0.1:7001,n2=10.77.0.2:7001",
            "/data/log",
            "{\"sync\": false}",
        ]
    );
}

#[test]
fn a_program_of_maelstroms_needs_a_name_a_command_and_its_protocol() {
    let file = "name = \"echo\"\ncommand = [\"./echo\", \"-v\"]\nprotocol = \"maelstrom\"\n";
    let own = read(file).unwrap();
    assert_eq!((own.read_modes.len(), own.versions.as_deref()), (1, Some("none")));
    assert_eq!(read(&own.to_toml()).unwrap().read_modes, own.read_modes);
    let program = own.folder.join("./echo");
    let nodes = [NodeAddrs::at(NodeId(1), IpAddr::from([10, 77, 0, 1]))];
    let command = own
        .register(crate::Properties::DEFAULT.driver, None)
        .unwrap()
        .node_command(&NodeSpec {
            binary: Path::new("splitbrain"),
            id: NodeId(1),
            nodes: &nodes,
            members: &[NodeId(1)],
            observers: &[],
            data: Path::new("/data"),
            seed: 7,
            mutant: None,
            options: &[],
            log: "info",
            clock_control: None,
            services: None,
            program: None,
        });
    let args: Vec<_> = command.get_args().map(|arg| arg.to_str().unwrap()).collect();
    let expected = [
        "maelstrom",
        "node",
        "--id=1",
        "--client-addr=10.77.0.1:7000",
        "--peer=1=10.77.0.1:7001",
        "--",
        program.to_str().unwrap(),
        "-v",
    ];
    assert_eq!(args, expected);
    let error = read(&format!("versions = \"per-key\"\n{file}")).unwrap_err();
    assert!(error.contains("have no versions"), "{error}");
}

#[test]
fn an_invalid_file_is_rejected() {
    for (from, to, expected) in [
        ("my-kv", "My KV", "`My KV` is not a valid name"),
        ("my-kv", "raft", "the name raft is taken"),
        ("{data}", "{date}", "unknown placeholder {date}"),
        ("options.sync", "options.seed", "an option cannot be called seed"),
        ("options.sync", "option.sync", "unknown field `option`"),
        ("[[read-mode]]", "[read-mode]", "invalid type"),
    ] {
        let error = read(&FILE.replace(from, to)).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn shell_variables_stay_and_options_have_any_usual_name() {
    let own = read(
        &FILE
            .replace("sync", "Down_after.ms")
            .replace("options.Down_after.ms", "options.'Down_after.ms'"),
    )
    .unwrap();
    let fill = |text| placeholders::fill(text, |name| own.value(name, &[]));
    assert_eq!(
        fill("${HOME} {a_b} ${Down_after.ms}").unwrap(),
        "${HOME} {a_b} $true"
    );
}

#[test]
fn a_file_keeps_its_name_when_a_system_of_that_name_comes() {
    assert!(read(&FILE.replace("my-kv", "nats")).is_ok());
}

#[test]
fn dir_is_the_directory_unless_an_option_has_that_name() {
    let file = format!("dir = \"/srv\"\nversion-command = [\"cat\", \"{{dir}}/VERSION\"]\n{FILE}");
    let own = read(&file.replace("{data}", "{dir}")).unwrap();
    assert_eq!(
        [own.value("dir", &[]), own.value("folder", &[])].map(Option::unwrap),
        ["/srv"; 2]
    );
    let version = own
        .register(crate::Properties::DEFAULT.driver, None)
        .unwrap()
        .properties()
        .program
        .version_command(None)
        .unwrap();
    assert_eq!(version.get_args().collect::<Vec<_>>(), ["/srv/VERSION"]);
    let own = read(&file.replace("sync", "dir")).unwrap();
    assert_eq!(own.value("dir", &[]).unwrap(), "true");
}

#[test]
fn too_many_read_modes_and_overlong_names_are_refused() {
    let modes: String = (0..READ_MODES_MAX)
        .map(|number| format!("[[read-mode]]\nname = \"m{number}\"\n"))
        .collect();
    assert!(
        read(&format!("{FILE}{modes}"))
            .unwrap_err()
            .contains("it has 256 read modes")
    );
    let error = read(&FILE.replace("my-kv", &"x".repeat(5000))).unwrap_err();
    assert!(error.contains("longer than 200") && error.len() < 200, "{error}");
}
