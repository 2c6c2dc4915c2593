//! How a server of a cluster is started, the first time and after a failure.
//!
//! Nobody is told to begin a cluster. Every server keeps the members of the last primary component that it belonged to, and Galera forms
//! that component anew once all of these are there (`pc.recovery`). At first, what a server finds is such a component of all members, and
//! equal data. Where that is not enough, the server is started anew, see `lookout.sh`.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use splitbrain_consensus::NodeId;

use crate::external::sql::{mariadb, programs};
use crate::installation::Missing;
use crate::system::{NodeSpec, PEER_PORT};

/// Where distributions put the library.
const LIBRARIES: [&str; 4] = [
    "/usr/lib/galera/libgalera_smm.so",
    "/usr/lib/libgalera_smm.so",
    "/usr/lib64/galera-4/libgalera_smm.so",
    "/usr/lib64/galera/libgalera_smm.so",
];

/// Where a server that was away is sent what it lacks.
const TRANSFER_PORT: u16 = PEER_PORT + 1;

/// What the group communication is told besides. By default a server that does not answer is put out after five seconds, and nobody can
/// commit until then: a run of half a minute would see little else. A server waits for the others for as long as it takes.
const GROUP: &str = "evs.keepalive_period=PT0.2S;evs.inactive_check_period=PT0.1S;evs.suspect_timeout=PT1.5S;\
                     evs.inactive_timeout=PT4S;evs.install_timeout=PT4S;gmcast.time_wait=PT1S;pc.wait_prim_timeout=PT1H";

const START: &str = include_str!("start.sh");
const TRANSFER: &str = include_str!("transfer.sh");
const LOOKOUT: &str = include_str!("lookout.sh");

/// The library of Galera, if it is installed.
fn library() -> Option<PathBuf> {
    LIBRARIES.iter().map(PathBuf::from).find(|file| file.is_file())
}

/// What is missing if it is not.
pub(super) fn missing_library() -> Option<Missing> {
    library().is_none().then(|| Missing {
        problem: "galera needs the library libgalera_smm.so, which is not in any of the usual directories"
            .to_owned(),
        mend: "sudo apt-get install galera-4".to_owned(),
        or: None,
    })
}

/// The name of a server in one of its lives, three hexadecimal digits; or that of the history that all servers share, by number 0.
fn uuid(number: u16, life: &str) -> String {
    format!("9d8a{number:04x}-c0de-11ef-8{life}-f00dfacade00")
}

/// The file `grastate.dat`: the history that all servers share, before its first transaction.
fn history() -> String {
    format!(
        "# GALERA saved state\nversion: 2.1\nuuid: {}\nseqno: 0\nsafe_to_bootstrap: 1",
        uuid(0, "000")
    )
}

/// The file `gvwstate.dat` of a server: the component that it is to form, of all members. `LIFE` stands for the life of the server.
fn component(id: NodeId, members: &[NodeId]) -> String {
    let first = members.first().map_or(id.0, |first| first.0);
    let mut text = format!(
        "my_uuid: {}\n#vwbeg\nview_id: 3 {} 1\nbootstrap: 0\n",
        uuid(id.0, "LIFE"),
        uuid(first, "000")
    );
    for member in members {
        let _ = writeln!(text, "member: {} 0", uuid(member.0, "000"));
    }
    text + "#vwend"
}

/// The command that runs a server.
pub(super) fn command(spec: &NodeSpec<'_>) -> Command {
    let data = spec.data.join("galera");
    let mut command = programs::as_nobody(&[]);
    command
        .env("SPLITBRAIN_MEMBERS", spec.members.len().to_string())
        .args(["sh", "-c", START, "galera"])
        .arg(mariadb::server(spec.program).unwrap_or_else(|| "mariadbd".into()))
        .arg(&data)
        .args([mariadb::SCHEMA, &history(), &component(spec.id, spec.members)])
        .args([TRANSFER, LOOKOUT])
        .args(configuration(spec, &data));
    command
}

/// What the server is told.
fn configuration(spec: &NodeSpec<'_>, data: &Path) -> Vec<String> {
    let peer = spec.addrs().peer;
    let members = spec.nodes.iter().filter(|node| spec.members.contains(&node.id));
    let members: Vec<_> = members.map(|node| node.peer.to_string()).collect();
    let library = library().unwrap_or_else(|| LIBRARIES[0].into());
    let mut told = mariadb::configuration(spec, data);
    told.extend([
        "--binlog-format=ROW".to_owned(),
        "--innodb-autoinc-lock-mode=2".to_owned(),
        "--wsrep-on=ON".to_owned(),
        format!("--wsrep-provider={}", library.display()),
        "--wsrep-cluster-name=splitbrain".to_owned(),
        format!("--wsrep-cluster-address=gcomm://{}", members.join(",")),
        format!("--wsrep-node-name={}", spec.id),
        format!("--wsrep-node-address={peer}"),
        format!("--wsrep-node-incoming-address={}", spec.addrs().client),
        // Both are found in a folder of the server's own.
        "--wsrep-sst-method=lacking".to_owned(),
        "--wsrep-notify-cmd=splitbrain-lookout".to_owned(),
        format!(
            "--wsrep-provider-options=gmcast.listen_addr=tcp://{peer};ist.recv_addr={}:{TRANSFER_PORT};{GROUP}",
            peer.ip()
        ),
    ]);
    told
}
