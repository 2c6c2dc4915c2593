//! Topologies and client problems that must not cause a violation on a correct server.

/// Servers start slowly on a busy machine, so these tests run alone.
mod exclusive {
    use crate::support::{Workspace, assert_contains};

    /// A primary and a replica with MariaDB's defaults, so the replica is writable.
    const MARIADB: &str = r#"
name = "replicated"
nodes = 2
unprivileged = true
options.on_restart = ""
client = { driver = "mysql", user = "test", password = "secret" }

[[setup]]
when = "before-start"
command = ["mariadb-install-db", "--no-defaults", "--datadir={{ data }}/db", "--skip-test-db"]

[[process]]
command = [
  "mariadbd", "--no-defaults", "--datadir={{ data }}/db", "--socket=/tmp/mysql.sock", "--init-file={{ data }}/init.sql",
  "--server-id={{ id }}", "--skip-name-resolve", "{% if id == 1 %}--log-bin=binlog{% else %}--skip-log-bin{% endif %}",
]
ready = { port = 3306 }

[[file]]
path = "init.sql"
template = """
SET sql_log_bin = 0;
{% if on_restart %}ALTER USER IF EXISTS test ACCOUNT {{ on_restart }};{% endif %}
CREATE USER IF NOT EXISTS test IDENTIFIED BY 'secret';
GRANT SELECT, INSERT, UPDATE, CREATE, REPLICATION SLAVE ON *.* TO test;
{% if id > 1 %}
CHANGE MASTER TO MASTER_HOST = 'n1', MASTER_USER = 'test', MASTER_PASSWORD = 'secret', MASTER_CONNECT_RETRY = 1;
START SLAVE;
{% endif %}
"""
"#;

    #[test]
    #[ignore = "needs MariaDB; run make test-systems"]
    fn a_writable_mariadb_replica_gets_no_writes() {
        let workspace = Workspace::new();
        workspace.write("system.toml", MARIADB);
        workspace.expect("run system.toml --rate 50 --time-limit 3s --seed 1", 0);
        workspace.write(
            "system.toml",
            &format!("leader = false\nstart-timeout = '30s'{MARIADB}"),
        );
        assert_contains(
            &workspace.expect("run system.toml", 4),
            &["cannot replicate them"],
        );
    }

    #[test]
    #[ignore = "needs MariaDB; run make test-systems"]
    fn a_rejected_login_is_not_a_failed_recovery() {
        let workspace = Workspace::with_faults(&["kill all 1s 2s"]);
        workspace.write("system.toml", MARIADB);
        let run = "run system.toml --nodes 1 --option on_restart=LOCK --schedule faults.toml --rate 50 --time-limit 6s";
        assert_contains(&workspace.expect(run, 3), &["the driver cannot use n1", "locked"]);
    }

    /// A kill would race with its journal, which it flushes only after it has acknowledged a write.
    #[test]
    #[ignore = "needs conda-forge; run make test-systems"]
    fn a_standalone_mongodb_server_survives_a_pause() {
        let workspace = Workspace::with_faults(&["pause all 2s 3s"]);
        workspace.expect("init mongodb", 0);
        workspace.write(
            "system.toml",
            &workspace
                .read("system.toml")
                .replace(r#""--replSet", "rs", "#, "")
                .replace("failover = true", ""),
        );
        workspace.expect(
            "run system.toml --nodes 1 --schedule faults.toml --rate 100 --time-limit 15s --seed 1",
            0,
        );
    }
}
