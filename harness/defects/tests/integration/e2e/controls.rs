//! `doctor --controls` on the correct server, with tests that can fail and with tests that cannot.

use serde_json::Value;

use super::suite::{CHECK, DRIVER, with_images, write_compose};
use crate::support::{CORRECT, Workspace};

/// The exit code, and the results of the rollback and of the outage.
fn controls(workspace: &Workspace, system: &str) -> (i32, Vec<String>) {
    let (code, output) = workspace.execute(&format!("doctor {system} --controls --json"));
    eprintln!("{output}");
    let report: Value = serde_json::from_str(&output).unwrap();
    let results = report["controls"].as_array().unwrap().iter();
    (
        code,
        results
            .map(|it| it["result"].as_str().unwrap().to_owned())
            .collect(),
    )
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_rollback_is_noticed_under_every_claim() {
    for claim in ["linearizable", "legal"] {
        let workspace = Workspace::new();
        workspace.write_system(CORRECT, "register", claim);
        let file = std::fs::read_to_string(workspace.path("system.toml")).unwrap();
        workspace.write("system.toml", &format!("recovery-time = '15s'\n{file}"));
        assert_eq!(
            controls(&workspace, "system.toml"),
            (0, vec!["noticed".to_owned(); 2])
        );
    }
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn an_unnoticed_rollback_is_inconclusive_if_a_group_is_exempt() {
    let workspace = Workspace::new();
    workspace.write_system(CORRECT, "register", "linearizable");
    let file = std::fs::read_to_string(workspace.path("system.toml")).unwrap();
    let file = file.replace("{{ data }}", "/dev/shm");
    let process = "process = [{ group = 'db', command = ['sleep', '600'] }, ";
    let group = "\ngroup = [{ name = 'db', count = 1, faults = false }]";
    workspace.write("system.toml", &(file.replace("process = [", process) + group));
    assert_eq!(
        controls(&workspace, "system.toml"),
        (3, vec!["inconclusive".into(), "noticed".into()])
    );
}

#[test]
fn a_test_that_fails_on_a_healthy_cluster_notices_nothing() {
    let workspace = Workspace::new();
    workspace.write_system("drops-writes", "register", "linearizable");
    assert_eq!(
        controls(&workspace, "system.toml"),
        (3, vec!["inconclusive".to_owned(); 2])
    );
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_rollback_is_noticed_only_by_a_suite_that_checks_what_it_wrote() {
    let blind = (DRIVER.0, "defective add db:7000 /tmp/acknowledged || true");
    for (commands, code, rollback) in [(&[DRIVER, CHECK][..], 0, "noticed"), (&[blind], 5, "missed")] {
        let workspace = with_images(commands);
        write_compose(&workspace, CORRECT);
        assert_eq!(
            controls(&workspace, "compose.yaml"),
            (code, vec![rollback.into(), "noticed".into()])
        );
    }
}
