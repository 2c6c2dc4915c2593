//! The driver for MongoDB: a replica set, a router or a single server.

mod client;
mod document;
mod membership;
mod scram;
mod sharding;
#[cfg(test)]
mod tests;
mod wire;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize};

use async_trait::async_trait;
use serde_json::{Map, Value, json};
use splitbrain_consensus::{NodeId, Role};

use crate::client::{Calls, unavailable, within};
use crate::connector::Connector;
use crate::driver::{Action, Connection, Driver, Endpoint, ReadMode, not_configured};
use crate::membership::Membership;
use crate::optimistic::{RequestError, without_effect};
use crate::padding::{Padding, VALUE_BYTES_MAX};
use crate::settings::{Hosts, SettingError, Settings, scalar};
use crate::status::{NodeStatus, StatusError};
use crate::transcript;
use client::MongoClient;
use scram::Account;
use std::borrow::Cow;
use wire::{Link, accepted};

const COLLECTION: &str = "objects";
const NAMESPACE_EXISTS: i64 = 48;
/// The read mode that reads at the client's own node.
const SECONDARY: &str = "secondary";

/// The workloads in which each operation accesses one document at a time, and those that need transactions.
const DOCUMENTS: &[&str] = &[
    "register",
    "set",
    "counter",
    "pn-counter",
    "log",
    "queue",
    "fifo-queue",
    "unique-ids",
];
const TRANSACTIONS: &[&str] = &["list-append", "rw-register", "bank"];

/// The driver for MongoDB.
#[derive(Debug)]
pub struct MongoDb(Option<Arc<Config>>);

/// The driver before it is configured.
pub const MONGODB: MongoDb = MongoDb(None);

#[derive(Debug)]
struct Config {
    hosts: Hosts,
    removed: membership::Removed,
    connector: Connector,
    account: Option<Account>,
    database: String,
    collection: String,
    write_concern: Value,
    padding: Padding,
    /// The `settings` of a new replica set.
    replica_set: Map<String, Value>,
    /// The last transaction number. One counter serves all sessions, which outlive their connections.
    transactions: AtomicI64,
    /// The shards that a router is to add, each as `SET/HOST:PORT,...`.
    shards: Vec<String>,
    /// How many migrations of chunks were requested.
    migrations: AtomicUsize,
}

impl MongoDb {
    fn config(&self) -> io::Result<&Arc<Config>> {
        self.0.as_ref().ok_or_else(not_configured)
    }
}

impl Config {
    /// Connects to a server and authenticates.
    async fn open(&self, addr: SocketAddr) -> Result<Link, RequestError> {
        let mut link = Link::open(&self.connector, addr).await?;
        if let Some(account) = &self.account {
            transcript::unless_ok(account.log_in(&mut link))
                .await
                .map_err(without_effect)?;
        }
        Ok(link)
    }

    /// The primary, according to the server at `at`.
    async fn locate(&self, link: &mut Link, at: Endpoint) -> Result<(NodeId, SocketAddr), RequestError> {
        let hello = link.hello().await?;
        match hello["primary"].as_str() {
            _ if hello["ismaster"] == true => Ok((at.node, at.addr)),
            Some(primary) => self.hosts.resolve(primary).map_err(unavailable),
            None => Err(unavailable(format!("{} knows no primary", at.node))),
        }
    }

    /// Initiates the replica set if it has no configuration, and creates the collection once there is a primary.
    async fn prepare(&self, at: Endpoint) -> Result<(), RequestError> {
        let mut link = self.open(at.addr).await?;
        let hello = link.hello().await?;
        if !self.shards.is_empty() {
            return self.shard(&mut link).await;
        }
        let options =
            match self.hosts.is_external() || hello.get("setName").or(hello.get("isreplicaset")).is_none() {
                true => Value::Null,
                false => {
                    link.run("getCmdLineOpts", &json!({"getCmdLineOpts": 1, "$db": "admin"}))
                        .await?
                }
            };
        let role = &options["parsed"]["sharding"]["clusterRole"];
        let is_first = self
            .hosts
            .initial_members()
            .next()
            .is_some_and(|host| host.id == at.node);
        if hello.get("setName").is_none() && is_first && !options.is_null() {
            let options = accepted(options.clone())?;
            let replication = &options["parsed"]["replication"];
            let members = self
                .hosts
                .initial_members()
                .map(|host| json!({"_id": host.id.0, "host": format!("{}:{}", host.id, at.addr.port())}));
            let mut config = json!({
                "_id": replication.get("replSet").unwrap_or(&replication["replSetName"]),
                "members": members.collect::<Vec<_>>(),
                "settings": self.replica_set,
            });
            if role == "configsvr" {
                config["configsvr"] = true.into();
            }
            link.succeed(
                "replSetInitiate",
                &json!({"replSetInitiate": config, "$db": "admin"}),
            )
            .await?;
        }
        let (_, primary) = self.locate(&mut link, at).await?;
        if !role.is_null() {
            // A router creates the collection.
            return Ok(());
        }
        let create =
            json!({"create": self.collection, "$db": self.database, "writeConcern": {"w": "majority"}});
        let response = self.open(primary).await?.run("create", &create).await?;
        match response["code"].as_i64() {
            Some(NAMESPACE_EXISTS) => Ok(()),
            _ => accepted(response).map(drop),
        }
    }
}

#[async_trait]
impl Driver for MongoDb {
    fn name(&self) -> &'static str {
        "mongodb"
    }

    fn routes_requests(&self) -> bool {
        true
    }

    fn port(&self) -> u16 {
        27017
    }

    fn versions(&self) -> Option<&'static str> {
        Some("none")
    }

    fn workloads(&self) -> &[&'static str] {
        &[
            "register",
            "list-append",
            "rw-register",
            "set",
            "counter",
            "pn-counter",
            "log",
            "queue",
            "fifo-queue",
            "bank",
            "unique-ids",
        ]
    }

    fn read_modes(&self) -> &'static [ReadMode] {
        const {
            &[
                ReadMode::new(
                    "linearizable",
                    "linearizable",
                    "read concern linearizable, at the primary",
                )
                .only(DOCUMENTS),
                ReadMode::new("majority", "legal", "read concern majority, at the primary").only(DOCUMENTS),
                ReadMode::new("local", "legal", "read concern local, at the primary").only(DOCUMENTS),
                ReadMode::new(SECONDARY, "legal", "read concern local, at the client's own node")
                    .only(DOCUMENTS),
                ReadMode::new(
                    "snapshot",
                    "snapshot-isolation",
                    "transactions with read concern snapshot",
                )
                .only(TRANSACTIONS),
            ]
        }
    }

    fn configure(&self, settings: &Settings<'_>) -> Result<Option<Box<dyn Driver>>, SettingError> {
        let table = &settings.table;
        table.only(&[
            "database",
            "write-concern",
            "replica-set",
            "shards",
            "user",
            "password",
            "auth-database",
            "tls",
            VALUE_BYTES_MAX,
        ])?;
        let w = scalar(table.text_or("write-concern", "majority")?);
        if w == 0 {
            return Err(table.error(
                "write-concern",
                "with w=0, a response says nothing about the outcome of a write, so none can be checked; use 1 or \"majority\"",
            ));
        }
        let auth_database = table.text_or("auth-database", "admin")?;
        Ok(Some(Box::new(Self(Some(Arc::new(Config {
            connector: Connector::new(settings)?,
            account: table.login()?.map(|login| Account::new(login, auth_database)),
            hosts: settings.hosts.clone(),
            removed: membership::Removed::default(),
            collection: settings.hosts.key_prefix() + COLLECTION,
            database: table.text_or("database", "splitbrain")?,
            write_concern: json!({"w": w}),
            padding: Padding::read(settings)?,
            replica_set: table.values("replica-set")?,
            transactions: AtomicI64::new(0),
            shards: table
                .text_or("shards", "")?
                .split_whitespace()
                .map(str::to_owned)
                .collect(),
            migrations: AtomicUsize::new(0),
        }))))))
    }

    async fn connect(&self, to: Endpoint, client: &str) -> io::Result<Box<dyn Connection>> {
        Ok(Calls::of(MongoClient::new(
            Arc::clone(self.config()?),
            to,
            client,
        )))
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        // This command needs no login.
        let connector = self
            .0
            .as_ref()
            .map_or(Connector::PLAIN, |config| config.connector.clone());
        let hello = within(of.timeout, async {
            Link::open(&connector, of.addr).await?.hello().await
        })
        .await?;
        let role = match hello.get("primary") {
            _ if hello["ismaster"] == true => Role::Leader,
            Some(_) if hello["secondary"] == true => Role::Follower,
            _ => Role::Candidate,
        };
        let last = &hello["lastWrite"]["opTime"];
        let term = last["t"].as_u64().unwrap_or(0);
        Ok(NodeStatus::new(role, term).at(last["ts"].as_u64().unwrap_or(0)))
    }

    fn membership(&self) -> Option<&dyn Membership> {
        Some(&**self.0.as_ref()?)
    }

    fn actions(&self) -> &'static [Action] {
        if self.0.as_ref().is_some_and(|config| !config.shards.is_empty()) {
            return &[Action {
                name: Cow::Borrowed(sharding::MOVE_CHUNK),
                on: None,
            }];
        }
        &[
            Action {
                name: Cow::Borrowed("step-down"),
                on: Some(Role::Leader),
            },
            Action {
                name: Cow::Borrowed("checkpoint"),
                on: None,
            },
        ]
    }

    async fn act(&self, name: &str, at: Endpoint, _leader: Endpoint) -> Result<String, StatusError> {
        let config = self.config()?;
        if name == sharding::MOVE_CHUNK {
            return within(at.timeout, async {
                config.move_chunk(&mut config.open(at.addr).await?).await
            })
            .await;
        }
        let (command, fields) = match name {
            // The period in which it cannot be elected again must exceed the wait for a secondary.
            "step-down" => (
                "replSetStepDown",
                json!({"replSetStepDown": 3, "secondaryCatchUpPeriodSecs": 2, "$db": "admin"}),
            ),
            _ => ("fsync", json!({"fsync": 1, "$db": "admin"})),
        };
        within(at.timeout, async {
            config.open(at.addr).await?.succeed(command, &fields).await
        })
        .await?;
        Ok(format!("{} executed {command}", at.node))
    }

    async fn prepare(&self, at: Endpoint) -> Result<(), StatusError> {
        within(at.timeout, self.config()?.prepare(at)).await
    }
}
