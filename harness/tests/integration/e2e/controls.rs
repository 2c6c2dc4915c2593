//! `doctor --controls` through every driver, against the real server.

/// Servers start slowly on a busy machine, so no other test runs beside these.
mod exclusive {
    use crate::support::{Workspace, assert_contains, concurrently, with_exclusive_commits};

    /// The starter to write, if any, and the system with its options. One node is enough to test a driver.
    const DRIVERS: [(&str, &str); 12] = [
        ("", "rabbitmq --nodes 1 --workload queue"),
        // A set overwrites no object, which MinIO could lose on a healthy cluster.
        ("minio", "system.toml --workload set"),
        ("", "mongodb --nodes 1 --workload register"),
        (
            "",
            "consul --nodes 1 --option raft_multiplier=1 --workload register",
        ),
        ("", "zookeeper --workload register"),
        ("", "etcd --nodes 1 --workload register"),
        ("postgres", "system.toml --workload list-append"),
        ("mysql", "system.toml --workload list-append"),
        ("nats", "system.toml --nodes 1 --workload log"),
        ("", "valkey-sentinel --workload register"),
        ("json-lines", "system.toml --workload register"),
        ("command", "system.toml --nodes 1 --workload register"),
    ];

    /// The server that the starter of `command` leaves to the user. It keeps each key in a file.
    const SERVER: &str = "
import http.server, os, pathlib, uuid
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        file = pathlib.Path(self.path[4:])
        status, body = (200, file.read_bytes()) if file.exists() else (404, b'')
        self.send_response(status)
        self.send_header('Content-Length', len(body))
        self.end_headers()
        self.wfile.write(body)
    def do_PUT(self):
        new = uuid.uuid4().hex
        pathlib.Path(new).write_bytes(self.rfile.read(int(self.headers['Content-Length'])))
        os.rename(new, self.path[4:])
        self.send_response(200)
        self.end_headers()
http.server.HTTPServer.request_queue_size = 128
http.server.ThreadingHTTPServer(('', 9000), Handler).serve_forever()
";

    #[test]
    #[ignore = "needs conda-forge, etcd, ZooKeeper, NATS and MariaDB; run make test-systems"]
    fn a_rollback_and_an_outage_are_noticed_through_every_driver() {
        concurrently(3, &DRIVERS, |(starter, system)| {
            let workspace = Workspace::new();
            if !starter.is_empty() {
                workspace.expect(&format!("init {starter}"), 0);
                workspace.write("server.py", SERVER);
                let mut file = with_exclusive_commits(&workspace.read("system.toml"));
                if *starter == "minio" {
                    // The lost elements of its set are reported only after this time.
                    file.insert_str(0, "recovery-time = '30s'\n");
                }
                workspace.write(
                    "system.toml",
                    &file.replace("\"my-server\"", "'python3', '{{ dir }}/server.py'"),
                );
            }
            let output = workspace.expect(&format!("doctor {system} --controls"), 0);
            assert_contains(&output, &["rollback: noticed", "outage: noticed"]);
        });
    }
}
