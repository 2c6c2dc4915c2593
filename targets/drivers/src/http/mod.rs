//! The driver for any HTTP API whose requests and responses a system file declares.

mod client;
pub(crate) mod mapping;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use splitbrain_consensus::Role;

use crate::client::{Calls, within};
use crate::connector::Connector;
use crate::driver::{Connection, Driver, Endpoint, not_configured};
use crate::http_client::{HttpClient, Request};
use crate::secrets;
use crate::settings::{Hosts, SettingError, Settings, Table};
use crate::status::{NodeStatus, StatusError};
use crate::versions::Versions;
use client::DeclaredClient;
use mapping::{Condition, Declared, Selector};

/// The requests that a file can declare: the key, the variables besides `read_mode`, and the keys that interpret the response.
const OPERATIONS: [(&str, &[&str], &[&str]); 10] = [
    ("read", &["key"], &["value", "version", "missing"]),
    ("write", &["key", "value"], &[]),
    ("cas", &["key", "from", "to", "value"], &["mismatch"]),
    ("set-add", &["value"], &[]),
    ("set-read", &[], &["value", "missing"]),
    ("counter-add", &["value"], &[]),
    ("counter-read", &[], &["value", "missing"]),
    ("enqueue", &["value"], &[]),
    ("dequeue", &[], &["value", "missing"]),
    ("generate", &[], &["value"]),
];

/// Each workload, and the requests that it needs.
const WORKLOADS: [(&str, &[&str]); 7] = [
    ("register", &["read", "write"]),
    ("set", &["set-add", "set-read"]),
    ("counter", &["counter-add", "counter-read"]),
    ("pn-counter", &["counter-add", "counter-read"]),
    ("queue", &["enqueue", "dequeue"]),
    ("fifo-queue", &["enqueue", "dequeue"]),
    ("unique-ids", &["generate"]),
];

pub use self::client::limits;

/// The driver for HTTP.
#[derive(Debug)]
pub struct Http(Option<Arc<Config>>);

/// The driver before it is configured.
pub const HTTP: Http = Http(None);

#[derive(Debug)]
struct Config {
    hosts: Hosts,
    connector: Connector,
    authorization: Option<(String, String)>,
    operations: BTreeMap<&'static str, Operation>,
    workloads: Vec<&'static str>,
    /// The read mode of the read before a cas.
    first_read_mode: String,
    /// The versions that reads in that mode have returned.
    versions: Versions<serde_json::Value>,
}

impl Config {
    fn version_selector(&self) -> Option<&Selector> {
        self.operations.get("read")?.version.as_ref()
    }
}

#[derive(Debug)]
struct Operation {
    request: Declared,
    /// Success; by default, any 2xx status.
    ok: Option<Condition>,
    /// Errors that had no effect.
    definite: Condition,
    /// There is no value, or a cas found another one.
    negative: Condition,
    value: Selector,
    version: Option<Selector>,
}

impl Operation {
    fn read(
        table: &Table<'_>,
        settings: &Settings<'_>,
        names: &[&str],
        keys: &[&str],
    ) -> Result<Self, SettingError> {
        let mut variables = settings.hosts.0[0].variables.clone();
        variables.set(
            "read_mode",
            &settings.read_modes.first().cloned().unwrap_or_default().into(),
        );
        for name in names {
            variables.set(name, &1.into());
        }
        let condition = |table, key| Condition::read(table, key, &variables);
        let request = Declared::read(
            table,
            &[&["ok", "definite"], keys].concat(),
            &settings.table,
            &variables,
        )?;
        let negative = condition(table, "missing")?.or(condition(table, "mismatch")?);
        if keys.contains(&"mismatch") && negative.is_none() {
            let message =
                "`cas` needs `mismatch`, the response when the comparison fails, such as mismatch = 412";
            return Err(table.error("mismatch", message));
        }
        request.check_variables(table, names, &variables)?;
        Ok(Self {
            request,
            ok: condition(table, "ok")?,
            definite: (condition(table, "definite")?.or(condition(&settings.table, "definite")?))
                .unwrap_or_default(),
            negative: negative.unwrap_or_default(),
            value: Selector::read(table, "value", &variables)?.unwrap_or_else(|| Selector("body".to_owned())),
            version: Selector::read(table, "version", &variables)?,
        })
    }
}

/// The header for `user` and `password`, or for `token`.
pub(crate) fn authorization(table: &Table<'_>) -> Result<Option<(String, String)>, SettingError> {
    let value = match (table.login()?, table.text("token")?) {
        (Some(_), Some(_)) => return Err(table.error("token", "set either `user` or `token`, not both")),
        (Some((user, password)), None) => {
            let encoded = STANDARD.encode(format!("{user}:{password}"));
            // Unlike a plain password, this does not occur by chance.
            secrets::add(&encoded);
            Some(format!("Basic {encoded}"))
        }
        (None, token) => token.map(|token| format!("Bearer {token}")),
    };
    Ok(value.map(|value| ("authorization".to_owned(), value)))
}

#[async_trait]
impl Driver for Http {
    fn name(&self) -> &'static str {
        "http"
    }

    fn port(&self) -> u16 {
        8080
    }

    fn versions(&self) -> Option<&'static str> {
        Some("none")
    }

    fn reports_leader(&self) -> bool {
        false
    }

    fn has_cas(&self) -> bool {
        self.0
            .as_ref()
            .is_none_or(|config| config.operations.contains_key("cas"))
    }

    fn workloads(&self) -> &[&'static str] {
        const ALL: [&str; 7] = [
            "register",
            "set",
            "counter",
            "pn-counter",
            "queue",
            "fifo-queue",
            "unique-ids",
        ];
        self.0.as_ref().map_or(&ALL, |config| &config.workloads)
    }

    fn configure(&self, settings: &Settings<'_>) -> Result<Option<Box<dyn Driver>>, SettingError> {
        let table = &settings.table;
        table.only(
            &[
                &OPERATIONS.map(|(key, ..)| key)[..],
                &["headers", "definite", "tls", "user", "password", "token"],
            ]
            .concat(),
        )?;
        let mut operations: BTreeMap<&str, Operation> = BTreeMap::new();
        for (key, names, keys) in OPERATIONS {
            let has_version =
                key == "cas" && operations.get("read").is_some_and(|read| read.version.is_some());
            let names = [names, if has_version { &["version"] } else { &[] }].concat();
            if let Some(declared) = table.table(key)? {
                let operation = Operation::read(&declared, settings, &names, keys)?;
                let has_prefix = operation.request.has_header_with("key_prefix")
                    || table
                        .raw(key)
                        .is_some_and(|raw| raw.to_string().contains("key_prefix"));
                if !has_prefix && settings.hosts.is_external() {
                    let message = format!(
                        "on an existing cluster, each run needs keys of its own; use {{{{ key_prefix }}}} in `{key}`"
                    );
                    return Err(table.error(key, message));
                }
                operations.insert(key, operation);
            }
        }
        let is_served = |needed: &[&str]| needed.iter().all(|key| operations.contains_key(key));
        let workloads = WORKLOADS.into_iter().filter(|(_, needed)| is_served(needed));
        let workloads: Vec<&str> = workloads.map(|(workload, _)| workload).collect();
        if workloads.is_empty() {
            let message = "the http driver needs the requests of a workload; declare at least `read` and `write`, as in \
                           read = { get = \"/kv/{{ key }}\", missing = 404 }";
            return Err(table.error("driver", message));
        }
        Ok(Some(Box::new(Self(Some(Arc::new(Config {
            hosts: settings.hosts.clone(),
            connector: Connector::new(settings)?,
            authorization: authorization(table)?,
            operations,
            workloads,
            first_read_mode: settings.read_modes.first().cloned().unwrap_or_default(),
            versions: Versions::default(),
        }))))))
    }

    async fn connect(&self, to: Endpoint, _client: &str) -> io::Result<Box<dyn Connection>> {
        let config = self.0.as_ref().ok_or_else(not_configured)?;
        Ok(Calls::of(DeclaredClient::new(Arc::clone(config), to)))
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        // Any response shows that the server is running.
        let request = Request {
            target: "/".to_owned(),
            ..Request::default()
        };
        let connector = self
            .0
            .as_ref()
            .map_or(Connector::PLAIN, |config| config.connector.clone());
        within(of.timeout, HttpClient::new(&connector, of.addr).send(&request)).await?;
        Ok(NodeStatus::new(Role::Follower, 1))
    }
}
