//! Every defect in a compose file with an Antithesis suite.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use crate::support::{CORRECT, DATA_DEFECTS, OUTAGES, SERVER, Workspace, assert_finding};
use splitbrain::assessment::FindingKind;

/// A workspace with an image of the server, and one that also has these test commands.
pub(super) fn with_images(commands: &[(&str, &str)]) -> Workspace {
    let workspace = Workspace::new();
    for (name, script) in commands {
        workspace.write(&format!("main/{name}"), &format!("#!/bin/sh\n{script}\n"));
        fs::set_permissions(
            workspace.path(&format!("main/{name}")),
            Permissions::from_mode(0o755),
        )
        .unwrap();
    }
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/compose/build-image");
    for (image, items) in [
        ("db", None),
        ("client", Some("main=/opt/antithesis/test/v1/main")),
    ] {
        let mut build = Command::new(script);
        build
            .args([image, "{}", "sh", "sleep", &format!("{SERVER}=/bin/defective")])
            .args(items);
        assert!(build.current_dir(workspace.path("")).status().unwrap().success());
    }
    workspace
}

pub(super) const DRIVER: (&str, &str) = ("serial_driver_add", "defective add db:7000 /tmp/acknowledged");
pub(super) const CHECK: (&str, &str) = ("finally_check", "defective check db:7000 /tmp/acknowledged");

pub(super) fn write_compose(workspace: &Workspace, defect: &str) {
    let setup = r#"echo '{"antithesis_setup": {"status": "complete"}}' >>$$ANTITHESIS_OUTPUT_DIR/sdk.jsonl; exec sleep 1000"#;
    let file = format!(
        "services:
  db:
    image: db
    command: [defective, tcp, {defect}, /data, '0.0.0.0:7000']
    volumes: ['data:/data']
    restart: always
    healthcheck: {{ test: [CMD, defective, check, 'db:7000', /dev/null], interval: 200ms, retries: 50 }}
  client:
    image: client
    command: [sh, -c, {setup:?}]
    depends_on: {{ db: {{ condition: service_healthy }} }}
volumes: {{ data: }}"
    );
    workspace.write("compose.yaml", &file);
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn defects_never_pass_a_suite() {
    let workspace = with_images(&[DRIVER, CHECK]);
    for defect in [CORRECT].iter().chain(&DATA_DEFECTS).chain(&OUTAGES) {
        write_compose(&workspace, defect);
        let results = workspace.run("compose.yaml", defect, "");
        assert_finding(
            &format!("suite, {defect}"),
            &results,
            (*defect != CORRECT).then_some(FindingKind::Assertion),
        );
    }
}
