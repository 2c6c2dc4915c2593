//! The expected models are those that `docker compose config` prints.

use std::fs;

use serde_json::json;
use tempfile::TempDir;

use super::*;
use crate::file::SystemSpec;

/// Reads the first of these files, with the variables `SET=set` and `EMPTY=`.
fn read(files: &[(&str, &str)]) -> (Result<Project, String>, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let variables = [("SET", "set"), ("EMPTY", "")].map(|(name, value)| (name.to_owned(), value.to_owned()));
    (Project::read(&dir.path().join(files[0].0), variables.into()), dir)
}

/// The system and the warnings. Only the image `tester` has test templates.
fn system(text: &str) -> Result<(SystemSpec, Vec<String>), String> {
    let mut project = read(&[("compose.yaml", text)]).0?;
    match project.spec(&|image, _, _| Some(image == "tester")) {
        Ok(file) => Ok((file, project.warnings)),
        Err(SpecError::Invalid(problem)) => Err(problem),
        Err(SpecError::ImageUnavailable) => unreachable!(),
    }
}

#[test]
fn an_optional_image_does_not_hide_invalid_settings() {
    let error = |settings: &str| {
        let text = format!("services: {{ a: {{ image: a }} }}\nx-splitbrain: {settings}");
        let mut project = read(&[("compose.yaml", &text)]).0.unwrap();
        project.spec(&|_, _, _| None).unwrap_err()
    };
    let invalid = error("{ client: { driver: etcd }, failovr: true }");
    assert!(matches!(invalid, SpecError::Invalid(text) if text.contains("failovr")));
    assert_eq!(error("{}"), SpecError::ImageUnavailable);
}

#[test]
fn variables_are_interpolated() {
    let environment = |value: &str| {
        let text = format!("services: {{ a: {{ environment: {{ V: '{value}' }} }} }}");
        read(&[("compose.yaml", &text), (".env", "DOT=dot\nSET=hidden")])
            .0
            .map(|it| it.model["services"]["a"]["environment"]["V"].clone())
    };
    for (written, expected) in [
        ("$SET-${SET}x $DOT", "set-setx dot"),
        ("$$SET ${UNSET} $ 1$", "$SET  $ 1$"),
        ("${EMPTY:-a}|${EMPTY-a}|${UNSET-a}|${SET:-a}", "a||a|set"),
        ("${EMPTY:+a}|${EMPTY+a}|${UNSET+a}", "|a|"),
        ("${UNSET:-${EMPTY:-$SET}}", "set"),
    ] {
        assert_eq!(environment(written).unwrap(), expected);
    }
    assert!(
        environment("${EMPTY:?why}")
            .unwrap_err()
            .contains("EMPTY is required (why)")
    );
    assert!(
        environment("${SET")
            .unwrap_err()
            .contains("invalid interpolation")
    );
}

#[test]
fn short_syntax_anchors_and_env_files_become_the_long_syntax() {
    let text = r#"
x-base: &base { image: base, user: one }
services:
  a:
    <<: *base
    user: two
    command: run --name "a b" 'c d'
    env_file: [a.env, { path: absent.env, required: false }]
    environment: [OWN=own, SET, UNSET]
    volumes: ["./in:/in/:ro", "data:/data", /own]
    healthcheck: { test: exit 0 }
    depends_on: [b]
  b: *base
  c: { image: base, profiles: [debug] }
"#;
    let variables = "\u{feff}# comment\r\nexport OWN=file\r\nA='$SET'\r\nB=\"$SET\\n\"\r\nC=c # comment\r\n";
    let (project, dir) = read(&[("compose.yaml", text), ("a.env", variables)]);
    let services = &project.unwrap().model["services"];
    let expected = json!({
        "image": "base",
        "user": "two",
        "command": ["run", "--name", "a b", "c d"],
        "environment": {"A": "$SET", "B": "set\n", "C": "c", "OWN": "own", "SET": "set"},
        "volumes": [
            {"type": "bind", "source": dir.path().join("in"), "target": "/in", "read_only": true},
            {"type": "volume", "source": "data", "target": "/data", "read_only": false},
            {"type": "volume", "target": "/own"},
        ],
        "healthcheck": {"test": ["CMD-SHELL", "exit 0"]},
        "depends_on": {"b": {"condition": "service_started", "required": true}},
    });
    assert_eq!(services["a"], expected);
    assert_eq!(fields(services).keys().collect::<Vec<_>>(), ["a", "b"]);
}

#[test]
fn brackets_and_quotes_may_have_any_indentation() {
    let text = "services:\n  a:\n    command: [\n    x,\n  \"y\\\"\n z\"\n    ]\n    user: 'it''s\n me'\n";
    let service = &read(&[("compose.yaml", text)]).0.unwrap().model["services"]["a"];
    assert_eq!(
        (&service["command"], &service["user"]),
        (&json!(["x", "y\" z"]), &json!("it's me"))
    );
}

#[test]
fn scalars_have_the_types_that_compose_gives_them() {
    let text = "é: [0440, 0x1f, 1_000, 0.5, no, True, ~, '1', !!str 1, &hash 123e4567, *hash]\n---\n";
    let expected = json!({"é": [288, 31, 1000, 0.5, "no", true, null, "1", "1", "123e4567", "123e4567"]});
    assert_eq!(yaml::parse(text, false), Ok(expected));
}

#[test]
fn many_services_may_share_an_anchor() {
    let services: String = (0..200).map(|n| format!("s{n}: {{ <<: *base }}\n")).collect();
    let document = yaml::parse(&format!("x: &base {{ image: i }}\n{services}"), false);
    assert_eq!(document.unwrap()["s199"]["image"], "i");
}

#[test]
fn extended_and_included_files_keep_their_own_directories() {
    let main = "include: [sub/more.yaml]\nservices: { a: { extends: { file: sub/base.yaml, service: base }, command: [own], environment: { B: own } } }";
    let base = "services: { base: { image: i, command: [x, y], environment: [A=base, B=base], volumes: ['./v:/v'] } }";
    let more = "services: { b: { image: $IMAGE } }";
    let (project, dir) = read(&[
        ("compose.yaml", main),
        ("sub/base.yaml", base),
        ("sub/more.yaml", more),
        ("sub/.env", "IMAGE=sub"),
    ]);
    let services = &project.unwrap().model["services"];
    assert_eq!(
        (&services["a"]["command"], &services["a"]["environment"]),
        (&json!(["own"]), &json!({"A": "base", "B": "own"}))
    );
    assert_eq!(
        services["a"]["volumes"][0]["source"],
        json!(dir.path().join("sub/v"))
    );
    assert_eq!(services["b"]["image"], "sub");
}

#[test]
fn an_override_file_applies_to_a_file_with_a_default_name() {
    let main = "
services:
  a: { image: old, command: [x], environment: [A=main, B=main], env_file: a.env, volumes: ['./v:/v', /w], expose: [1], tmpfs: /t }
  b: { image: old }";
    let changes = "
name: other
services:
  a: { image: $COMPOSE_PROJECT_NAME, command: y, environment: { B: own }, env_file: b.env, volumes: ['./u:/v'], expose: !reset [], tmpfs: !override /s }
  b: !reset null
  c: { image: new }";
    let model = |name| {
        let files = [
            (name, main),
            ("compose.override.yaml", changes),
            ("a.env", "C=a"),
            ("b.env", "A=b\nC=b"),
        ];
        read(&files).0.unwrap().model
    };
    let services = &model("compose.yaml")["services"];
    assert_eq!(fields(services).keys().collect::<Vec<_>>(), ["a", "c"]);
    let kept = ["image", "command", "environment", "expose", "tmpfs"].map(|key| services["a"][key].clone());
    assert_eq!(
        json!(kept),
        json!(["other", ["y"], {"A": "main", "B": "own", "C": "b"}, null, ["/s"]])
    );
    let volumes = list(&services["a"]["volumes"]);
    assert!(volumes.len() == 2 && text(&volumes[0]["source"]).ends_with("/u"));
    assert_eq!(model("other.yaml")["services"]["a"]["image"], "old");
}

#[test]
fn several_services_form_one_group_with_a_driver() {
    let project = |groups: &str| {
        let services = "services: { web: { image: web }, db1: { image: db }, db2: { image: db, scale: 2 } }";
        system(&format!(
            "{services}\nx-splitbrain: {{ client: {{ driver: etcd }}, group: {groups} }}"
        ))
    };
    let (file, _) = project("[{ name: db, services: [db1, db2], client: { driver: etcd } }]").unwrap();
    let printed = file.to_toml();
    assert!(!printed.contains("group-tables"), "{printed}");
    for file in [file, SystemSpec::parse(&printed).unwrap()] {
        let sizes = Vec::from_iter(
            file.node_groups(1)
                .into_iter()
                .map(|(name, nodes)| (name, nodes.len())),
        );
        assert_eq!(sizes, [("web", 1), ("db", 3)]);
        assert!(file.to_toml().contains("[group.client]"));
    }
    for (groups, expected) in [
        ("[{ name: db }]", "give its `name`, its `services`"),
        ("[{ name: db, services: [db3] }]", "list some of db1, db2, web"),
        (
            "[{ name: a, services: [db1] }, { name: b, services: [db1] }]",
            "remove it from one list",
        ),
    ] {
        let error = project(groups).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn services_become_nodes_and_groups() {
    let (file, warnings) = system(
        "
services:
  db: { image: db, scale: 3, ports: ['1:1'], depends_on: { init: { condition: service_completed_successfully } } }
  init: { image: tools }
  metrics: { image: metrics }
  proxy: { image: proxy, deploy: { replicas: 2, resources: {} } }
x-splitbrain: { client: { driver: etcd }, exempt: [metrics] }",
    )
    .unwrap();
    let groups: Vec<_> = file
        .groups
        .iter()
        .map(|group| (group.name.as_str(), group.count, group.faults))
        .collect();
    assert_eq!(
        (file.nodes, groups),
        (
            Some(3),
            vec![("init", 1, false), ("metrics", 1, false), ("proxy", 2, true)]
        )
    );
    assert_eq!(file.containers[1].hostname, "db-2");
    assert_eq!(
        warnings,
        [
            "ignored keys: deploy.resources (proxy), ports (db)",
            "clients connect to db; set `x-splitbrain.nodes` to confirm or change that"
        ]
    );
}

#[test]
fn a_service_that_runs_once_after_a_server_is_exempt() {
    let file = |keys: &str| {
        let services =
            format!("{{ db: {{ image: db }}, migrate: {{ image: db, depends_on: [db], {keys} }} }}");
        system(&format!(
            "services: {services}\nx-splitbrain: {{ client: {{ driver: etcd }} }}"
        ))
        .unwrap()
    };
    let (once, _) = file("restart: 'no'");
    assert_eq!((once.nodes, once.groups[0].faults), (Some(1), false));
    assert!(file("").1[0].starts_with("clients connect to db, migrate;"));
}

#[test]
fn a_service_that_forms_the_cluster_has_no_clients() {
    let services =
        "{ a: { image: db }, b: { image: db, depends_on: [a] }, form: { image: db, depends_on: [a, b] } }";
    let (file, _) = system(&format!(
        "services: {services}\nx-splitbrain: {{ client: {{ driver: etcd }} }}"
    ))
    .unwrap();
    assert_eq!(
        (
            file.nodes,
            file.groups[0].name.as_str(),
            file.processes[2].may_exit
        ),
        (Some(2), "form", true)
    );
}

#[test]
fn a_service_with_test_templates_is_exempt_from_faults() {
    let (file, _) = system("services: { db: { image: db }, client: { image: tester } }").unwrap();
    assert!(file.is_driverless() && file.setup_signal && file.test_templates.is_some());
    assert_eq!(
        (file.nodes, file.groups[0].name.as_str(), file.groups[0].faults),
        (Some(1), "client", false)
    );
}

#[test]
fn test_templates_run_next_to_a_driver() {
    for (services, with_faults) in [
        ("db: { image: db }, load: { image: tester }", (Some(1), 0)),
        (
            "db: { image: tester, scale: 3 }, proxy: { image: proxy }",
            (Some(3), 1),
        ),
    ] {
        let (file, _) = system(&format!(
            "services: {{ {services} }}\nx-splitbrain: {{ client: {{ driver: etcd }} }}"
        ))
        .unwrap();
        assert!(!file.is_driverless() && file.test_templates.is_some());
        assert_eq!(file.setup_signal, services.contains("load:"));
        assert_eq!((file.nodes, file.group_nodes(true)), with_faults);
    }
}

#[test]
fn what_cannot_be_run_is_named() {
    for (keys, expected) in [
        ("network_mode: host", "`network_mode: host` is unsupported"),
        ("pid: host", "`pid: host` is unsupported"),
        ("privileged: true", "`privileged` is unsupported"),
        (
            "volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro']",
            "socket of a container engine",
        ),
        ("volumes: ['data:/data']", "the volume data is undefined"),
        ("volumes: ['./x:relative']", "not a valid mount point"),
        ("volumes_from: [b]", "`volumes_from` is unsupported"),
        ("depends_on: [b]", "dependency cycle: a -> b -> a"),
        ("depends_on: [c]", "depends on c, which is undefined"),
        ("extends: a", "`extends` forms a cycle"),
        ("env_file: absent.env", "cannot read"),
        ("ports: !reset []", "the YAML tag !reset is unsupported"),
        ("image: again", "`image` appears twice"),
        ("command: [", "line 3: invalid YAML"),
    ] {
        let error = system(&format!(
            "services:\n  b: {{ image: i, depends_on: [a] }}\n  a: {{ image: i, {keys} }}"
        ))
        .unwrap_err();
        assert!(error.contains(expected), "{keys}: {error}");
    }
}

#[test]
fn values_of_the_wrong_type_cause_no_panic() {
    let keys = "image command entrypoint environment env_file volumes tmpfs configs secrets networks depends_on links healthcheck \
                post_start extends deploy scale profiles hostname user restart build";
    for key in keys.split(' ') {
        for value in [
            "1",
            "x",
            "''",
            "[]",
            "[1]",
            "[[]]",
            "[null]",
            "[{}]",
            "{}",
            "{ b: 1 }",
            "{ b: [] }",
            "{ test: [] }",
        ] {
            let text = format!(
                "services: {{ b: {{ image: i }}, a: {{ <<: {{ image: i, links: [b] }}, {key}: {value} }} }}"
            );
            assert_ne!(system(&text).err().as_deref(), Some(""), "{text}");
        }
    }
}

#[test]
fn aliases_cannot_expand_without_limit() {
    let levels: String = (1..30)
        .map(|n| format!("x-{n}: &a{n} [*a{0}, *a{0}]\n", n - 1))
        .collect();
    assert!(
        system(&format!("x-0: &a0 x\n{levels}"))
            .unwrap_err()
            .contains("too large")
    );
}

#[test]
fn every_key_of_a_system_file_is_validated() {
    let with = |keys: &str| {
        system(&format!(
            "services: {{ db: {{ image: tester }}, other: {{ image: db }} }}\nx-splitbrain: {{ {keys} }}"
        ))
    };
    assert!(with("majority: true").unwrap().0.majority);
    let error = with("swarm: { nodes: [3] }").unwrap_err();
    assert!(error.starts_with("`x-splitbrain.swarm`: "), "{error}");
}
