//! Operations as MongoDB commands. Each object is a document with a number `v` or a list `l`.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use splitbrain_consensus::NodeId;
use splitbrain_service::objects::{Content, Kind, Step};
use splitbrain_service::wire::ErrorCode;
use tokio::time::{Instant, timeout_at};

use super::document::UUID;
use super::wire::Link;
use super::{Config, SECONDARY};
use crate::client::{
    Client, Context, MALFORMED, ROUTE_INTERVAL, before_write, integer, malformed, register_name, unavailable,
    unsupported,
};
use crate::driver::Endpoint;
use crate::optimistic::{RequestError, name, without_effect};
use crate::padding::Padding;
use crate::transcript;

/// How many messages a poll returns of each log.
const POLLED_MAX: u64 = 100;

pub(super) struct MongoClient {
    config: Arc<Config>,
    at: Endpoint,
    /// The session is the same after a reconnection, so the next transaction aborts one that timed out and still holds locks.
    session: Value,
    local: Option<Link>,
    /// The primary, and when the client's own node last confirmed it.
    primary: Option<(NodeId, Link, Instant)>,
    server: Option<NodeId>,
}

impl MongoClient {
    pub(super) fn new(config: Arc<Config>, at: Endpoint, client: &str) -> Self {
        // A server remembers the last transaction number of a session. On an existing cluster, the collection names the run.
        let hash = Sha256::digest(format!("{} {client}", config.collection));
        let id = format!("{:.16}", STANDARD.encode(hash));
        Self {
            config,
            at,
            session: json!({"id": {UUID: id}}),
            local: None,
            primary: None,
            server: None,
        }
    }

    /// What a register holds for this value: the number, or text if values are padded.
    fn stored(&self, value: i64) -> Value {
        match self.config.padding {
            Padding::NONE => value.into(),
            padding => padding.encode(value).into(),
        }
    }

    async fn local(&mut self) -> Result<&mut Link, RequestError> {
        let link = match self.local.take() {
            Some(link) => link,
            None => self.config.open(self.at.addr).await?,
        };
        Ok(self.local.insert(link))
    }

    /// The connection for an operation.
    async fn link(&mut self, context: Context<'_>) -> Result<&mut Link, RequestError> {
        if context.read_mode == SECONDARY {
            self.server = Some(self.at.node);
            return self.local().await;
        }
        let primary = match self.primary.take() {
            Some(primary) if primary.2.elapsed() < ROUTE_INTERVAL => primary,
            known => {
                let route = self.route(known.map(|(_, link, _)| link));
                before_write(context, transcript::unless_ok(route)).await?
            }
        };
        self.server = Some(primary.0);
        Ok(&mut self.primary.insert(primary).1)
    }

    async fn route(&mut self, known: Option<Link>) -> Result<(NodeId, Link, Instant), RequestError> {
        let (config, at) = (Arc::clone(&self.config), self.at);
        let (node, addr) = config.locate(self.local().await?, at).await?;
        let link = match known {
            Some(link) if link.addr == addr => link,
            _ => {
                // A paused server accepts connections. A write to it would have an unknown outcome.
                let mut link = config.open(addr).await?;
                link.hello().await?;
                link
            }
        };
        Ok((node, link, Instant::now()))
    }

    /// Runs one command outside a transaction.
    async fn run(
        &mut self,
        (name, mut fields): Request,
        context: Context<'_>,
    ) -> Result<Value, RequestError> {
        fields[name] = self.config.collection.as_str().into();
        fields["$db"] = self.config.database.as_str().into();
        let write_concern = self.config.write_concern.clone();
        let link = self.link(context).await?;
        if name != "find" {
            fields["writeConcern"] = write_concern;
            return link.succeed(name, &fields).await;
        }
        let left = context.deadline.saturating_duration_since(Instant::now());
        fields["maxTimeMS"] = (left.as_millis() as u64 + 1).into();
        match context.read_mode {
            SECONDARY => fields["$readPreference"] = json!({"mode": "secondaryPreferred"}),
            "linearizable" | "majority" if link.is_standalone => return durable_find(link, &fields).await,
            level => fields["readConcern"] = json!({"level": level}),
        }
        link.succeed(name, &fields).await
    }

    async fn transaction(
        &mut self,
        steps: &[Step],
        context: Context<'_>,
    ) -> Result<Vec<Content>, RequestError> {
        let (config, session) = (Arc::clone(&self.config), self.session.clone());
        let number = config.transactions.fetch_add(1, Ordering::Relaxed) + 1;
        let in_transaction = |mut fields: Value, database: &str| {
            fields["lsid"] = session.clone();
            fields["txnNumber"] = number.into();
            fields["autocommit"] = false.into();
            fields["$db"] = database.into();
            fields
        };
        let link = self.link(context).await?;
        if link.is_standalone {
            let text = "a standalone MongoDB server has no transactions; start it with --replSet, or choose another workload";
            return Err((ErrorCode::NOT_SUPPORTED, text.to_owned()));
        }
        let mut contents = Vec::new();
        for step in steps {
            let (name, fields) = request_of(step)?;
            let mut fields = in_transaction(fields, &config.database);
            fields[name] = config.collection.as_str().into();
            if contents.is_empty() {
                fields["startTransaction"] = true.into();
                fields["readConcern"] = json!({"level": "snapshot"});
            }
            // The server aborts the transaction after an error, and nothing is durable before the commit.
            let response = match timeout_at(context.deadline, link.succeed(name, &fields)).await {
                Ok(Err(conflict @ (ErrorCode::TXN_CONFLICT, _))) => return Err(conflict),
                Ok(response) => response.map_err(without_effect)?,
                Err(_) => return Err(unavailable("timed out before the commit")),
            };
            contents.push(content_of(step, &response)?);
        }
        let commit = json!({"commitTransaction": 1, "writeConcern": config.write_concern});
        // No error of a commit is definite: a router reports those of a shard after the others may have committed.
        let committed = link
            .succeed("commitTransaction", &in_transaction(commit, "admin"))
            .await;
        match committed {
            Ok(_) => Ok(contents),
            Err(malformed @ (MALFORMED, _)) => Err(malformed),
            Err((_, text)) => Err((ErrorCode::CRASH, text)),
        }
    }
}

/// A standalone server has only the read concern `local`, which can return a write that a crash then loses. As the read concern
/// `linearizable` does, this waits for a later write to become durable.
async fn durable_find(link: &mut Link, fields: &Value) -> Result<Value, RequestError> {
    let response = link.succeed("find", fields).await?;
    let (name, mut barrier) = update(&json!({"_id": "barrier"}), &json!({"$inc": {"v": 1}}), true);
    barrier[name] = fields["find"].clone();
    barrier["$db"] = fields["$db"].clone();
    barrier["writeConcern"] = json!({"w": 1, "j": true});
    link.succeed(name, &barrier).await.map(|_| response)
}

/// The name of a command, and its fields except the collection.
type Request = (&'static str, Value);

fn find(id: &str, projection: &Value) -> Request {
    let fields = json!({"filter": {"_id": id}, "projection": projection, "limit": 1, "singleBatch": true});
    ("find", fields)
}

fn update(filter: &Value, change: &Value, upsert: bool) -> Request {
    (
        "update",
        json!({"updates": [{"q": filter, "u": change, "upsert": upsert}]}),
    )
}

fn request_of(step: &Step) -> Result<Request, RequestError> {
    let id = name(step.object());
    let modify = |change: Value, fields: Value, new: bool| {
        let fields = json!({
            "query": {"_id": id}, "update": change, "fields": fields, "new": new, "upsert": true,
        });
        ("findAndModify", fields)
    };
    Ok(match step {
        Step::Read(_) => find(&id, &json!({})),
        Step::ReadFrom(_, from) => find(&id, &json!({"l": {"$slice": [from, POLLED_MAX]}})),
        Step::Write(_, value) => update(&json!({"_id": id}), &json!({"$set": {"v": value}}), true),
        Step::Append(object, value) if object.kind == Kind::Log => modify(
            json!({"$push": {"l": value}, "$inc": {"v": 1}}),
            json!({"v": 1}),
            false,
        ),
        Step::Append(_, value) => update(&json!({"_id": id}), &json!({"$push": {"l": value}}), true),
        // The increment makes it a write even if the queue is empty. A deposed primary can acknowledge a no-op.
        Step::Take(_) => modify(
            json!({"$pop": {"l": -1}, "$inc": {"v": 1}}),
            json!({"l": {"$slice": 1}}),
            false,
        ),
        Step::Add(_, delta) => modify(json!({"$inc": {"v": delta}}), json!({"v": 1}), true),
        _ => return Err(unsupported()),
    })
}

fn content_of(step: &Step, response: &Value) -> Result<Content, RequestError> {
    let content = |value: &Value| match value {
        Value::Null => Some(Content::Nothing),
        Value::Array(list) => list
            .iter()
            .map(Value::as_i64)
            .collect::<Option<_>>()
            .map(Content::List),
        number => number.as_i64().map(Content::Number),
    };
    let content = match step {
        Step::Read(_) | Step::ReadFrom(..) => {
            found(response).and_then(|found| content(found.get("l").unwrap_or(&found["v"])))
        }
        Step::Append(..) => Some(Content::Number(response["value"]["v"].as_i64().unwrap_or(0))),
        Step::Take(_) => response.get("value").and_then(|before| content(&before["l"][0])),
        Step::Add(..) => response["value"]["v"].as_i64().map(Content::Number),
        _ => Some(Content::Nothing),
    };
    content.ok_or_else(|| unexpected(response))
}

/// The document that a `find` returned, or null if there is none.
fn found(response: &Value) -> Option<&Value> {
    let batch = response["cursor"]["firstBatch"].as_array()?;
    Some(batch.first().unwrap_or(&Value::Null))
}

fn unexpected(response: &Value) -> RequestError {
    let response = transcript::excerpt(response.to_string().as_bytes());
    malformed(format!("the response {response} does not match the command"))
}

#[async_trait]
impl Client for MongoClient {
    async fn read(&mut self, key: u64, context: Context<'_>) -> Result<Option<i64>, RequestError> {
        let response = self.run(find(&register_name(key), &json!({})), context).await?;
        let padding = self.config.padding;
        match found(&response).map(|document| (document, &document["v"])) {
            Some((Value::Null, _)) => Ok(None),
            Some((_, number)) if number.is_i64() => Ok(number.as_i64()),
            Some((_, Value::String(text))) if padding != Padding::NONE => {
                integer(padding.strip_text(text)).map(Some)
            }
            _ => Err(unexpected(&response)),
        }
    }

    async fn write(&mut self, key: u64, value: i64, context: Context<'_>) -> Result<(), RequestError> {
        let request = update(
            &json!({"_id": register_name(key)}),
            &json!({"$set": {"v": self.stored(value)}}),
            true,
        );
        self.run(request, context).await.map(drop)
    }

    async fn cas(
        &mut self,
        key: u64,
        from: i64,
        to: i64,
        context: Context<'_>,
    ) -> Result<bool, RequestError> {
        let request = update(
            &json!({"_id": register_name(key), "v": self.stored(from)}),
            &json!({"$set": {"v": self.stored(to)}}),
            false,
        );
        let response = self.run(request, context).await?;
        response["n"]
            .as_i64()
            .map(|matched| matched > 0)
            .ok_or_else(|| unexpected(&response))
    }

    async fn execute(&mut self, steps: &[Step], context: Context<'_>) -> Result<Vec<Content>, RequestError> {
        if steps
            .iter()
            .any(|step| matches!(step.object().kind, Kind::Key | Kind::Account))
        {
            return self.transaction(steps, context).await;
        }
        // Only a poll has several steps, and they only read.
        let mut contents = Vec::new();
        for step in steps {
            contents.push(content_of(step, &self.run(request_of(step)?, context).await?)?);
        }
        Ok(contents)
    }

    fn server(&self) -> Option<NodeId> {
        self.server
    }
}
