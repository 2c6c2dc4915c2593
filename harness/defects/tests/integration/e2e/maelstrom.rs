//! Every defect in a Maelstrom program.

use crate::support::{CORRECT, DATA_DEFECTS, OUTAGES, SERVER, Workspace, assert_result, recovery_time};

fn test(workload: &str, harmless: &str) {
    for defect in [CORRECT].iter().chain(&DATA_DEFECTS).chain(&OUTAGES) {
        let workspace = Workspace::new();
        let file = format!(
            "name = 'defective'\nprotocol = 'maelstrom'\nworkloads = ['{workload}']
            command = ['{SERVER}', 'stdio', '{defect}', '{{data}}']"
        );
        workspace.write("system.toml", &format!("{}\n{file}", recovery_time(defect)));
        let results = workspace.run(
            "system.toml",
            defect,
            "--nodes 1 --concurrency 4 --rate 150 --op-timeout 1s",
        );
        let breaks = ![CORRECT, harmless].contains(defect);
        assert_result(workload, defect, &results, breaks);
    }
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn defects_never_pass_lin_kv() {
    test("lin-kv", "applies-twice");
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn defects_never_pass_kafka() {
    test("kafka", CORRECT);
}
