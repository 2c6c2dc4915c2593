//! The `status` of a `[client]` table: an HTTP request or a command that reports whether a node is the leader.

use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;
use splitbrain_consensus::Role;

use crate::client::{UNAUTHORIZED, malformed, unavailable, within};
use crate::connector::Connector;
use crate::driver::Endpoint;
use crate::http::authorization;
use crate::http::mapping::{Declared, Received, Selector, as_integer};
use crate::http_client::{HttpClient, Response};
use crate::optimistic::RequestError;
use crate::settings::{Host, Hosts, Program, SettingError, Settings, Table};
use crate::status::{NodeStatus, StatusError};
use crate::template::Variables;
use crate::transcript;

/// A command must start first, so it gets more time than a request.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);

/// The status check of one node.
#[derive(Debug)]
pub(crate) struct StatusCheck {
    source: Source,
    variables: Variables,
    role: Option<Selector>,
    /// The role of the leader. Without a selector, the text that its response contains.
    leader: Option<String>,
    term: Option<Selector>,
    /// The position up to which the node has applied its log, and a checksum of its data there.
    version: Option<Selector>,
    digest: Option<Selector>,
}

#[derive(Debug)]
enum Source {
    Request {
        request: Declared,
        port: Option<u16>,
        connector: Connector,
        authorization: Option<(String, String)>,
    },
    Command(Program),
}

impl StatusCheck {
    pub(crate) fn read(
        table: &Table<'_>,
        settings: &Settings<'_>,
        host: &Host,
    ) -> Result<Self, SettingError> {
        let variables = host.variables.clone();
        let source = match table.raw("command") {
            Some(_) => {
                table.only(&["command", "role", "leader", "term", "version", "digest"])?;
                Source::Command(table.command("command", host, settings.dir)?)
            }
            None => {
                let keys = [
                    "port", "tls", "command", "role", "leader", "term", "version", "digest",
                ];
                let (client, port) = (&settings.table, table.number("port")?);
                // Another port is often a plain one for monitoring.
                let inherits_tls =
                    port.is_none() && table.raw("tls").is_none() || table.flag("tls") == Ok(Some(true));
                let is_http = client.text("driver")?.is_some_and(|driver| driver == "http");
                // Nodes may share an IP address, and the status port does not identify one.
                let only_host = Hosts(vec![host.clone()]);
                let own = Settings {
                    hosts: &only_host,
                    ..settings.clone()
                };
                Source::Request {
                    request: Declared::read(table, &keys, client, &variables)?,
                    port,
                    connector: match Connector::new(&own)? {
                        shared if inherits_tls && shared.tls().is_some() => shared,
                        _ => Connector::read(table, &own)?,
                    },
                    authorization: if is_http { authorization(client)? } else { None },
                }
            }
        };
        let (role, leader) = (Selector::read(table, "role", &variables)?, table.text("leader")?);
        if role.is_some() && leader.is_none() {
            return Err(table.error(
                "role",
                "`role` needs `leader`, the value that it has at the leader",
            ));
        }
        if table.raw("digest").is_some() && table.raw("version").is_none() {
            return Err(table.error("digest", "digests are compared at equal versions; add `version`"));
        }
        Ok(Self {
            version: Selector::read(table, "version", &variables)?,
            digest: Selector::read(table, "digest", &variables)?,
            source,
            role,
            leader,
            term: Selector::read(table, "term", &variables)?,
            variables,
        })
    }

    pub(crate) fn reports_leader(&self) -> bool {
        self.leader.is_some()
    }

    pub(crate) fn reports_term(&self) -> bool {
        self.term.is_some()
    }

    pub(crate) async fn run(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        let timeout = match self.source {
            Source::Request { .. } => of.timeout,
            Source::Command(_) => COMMAND_TIMEOUT,
        };
        within(timeout, async { self.interpret(self.fetch(of.addr).await?) }).await
    }

    async fn fetch(&self, addr: SocketAddr) -> Result<Response, RequestError> {
        let program = match &self.source {
            Source::Request {
                request,
                port,
                connector,
                authorization,
            } => {
                let mut request = request.render(&self.variables)?;
                request.headers.extend(authorization.clone());
                let addr = SocketAddr::new(addr.ip(), port.unwrap_or(addr.port()));
                return HttpClient::new(connector, addr).send(&request).await;
            }
            Source::Command(program) => program,
        };
        transcript::sent(|| program.words.join(" "));
        let output = program.command().stdin(Stdio::null()).output().await;
        let output = output.map_err(|error| {
            malformed(format!(
                "cannot run `{}`: {error}; correct `status` in [client]",
                program.words[0]
            ))
        })?;
        transcript::received(|| transcript::excerpt(&output.stdout));
        if !output.status.success() {
            let text = transcript::excerpt(&[output.stderr, output.stdout].concat());
            return Err(unavailable(format!(
                "the status command failed ({}): {text}",
                output.status
            )));
        }
        Ok(Response {
            status: 200,
            body: String::from_utf8_lossy(&output.stdout).into_owned(),
            ..Response::default()
        })
    }

    fn interpret(&self, response: Response) -> Result<NodeStatus, RequestError> {
        let received = Received::new(response, self.variables.clone());
        let response = &received.response;
        // Some servers report a follower's role with an error status, so a selected role counts whatever the status is.
        let is_leader = match (
            self.role.as_ref().map(|role| (role, role.select(&received))),
            &self.leader,
        ) {
            (Some((_, Some(Value::String(role)))), Some(leader)) => role == *leader,
            (Some((_, Some(role))), Some(leader)) => {
                leader.parse::<Value>().is_ok_and(|leader| leader == role)
            }
            _ if [401, 403].contains(&response.status) => {
                let fix = "correct `token`, or `user` and `password`, in [client]";
                return Err((UNAUTHORIZED, format!("{}; {fix}", response.describe())));
            }
            _ if !response.is_success() => return Err(unavailable(response.describe())),
            (Some((role, _)), _) => {
                return Err(malformed(format!(
                    "`{}` selects nothing from {}; correct `role` of `status` in [client]",
                    role.0,
                    response.describe()
                )));
            }
            (None, leader) => leader
                .as_ref()
                .is_some_and(|leader| response.body.contains(leader)),
        };
        let number = |selector: &Option<Selector>| {
            u64::try_from(as_integer(&selector.as_ref()?.select(&received)?)?).ok()
        };
        let role = if is_leader { Role::Leader } else { Role::Follower };
        let version = number(&self.version);
        if let (Some(selector), None) = (&self.version, version) {
            return Err(malformed(format!(
                "`{}` selects no integer from {}; correct `version` of `status` in [client]",
                selector.0,
                response.describe()
            )));
        }
        // A node omits its digest while it restores its data.
        let digest = self.digest.as_ref().and_then(|digest| digest.select(&received));
        Ok(NodeStatus {
            digest: digest
                .filter(|digest| digest != "")
                .and_then(|digest| serde_json::from_value(digest).ok()),
            ..NodeStatus::new(role, number(&self.term).unwrap_or(0)).at(version.unwrap_or(0))
        })
    }
}
