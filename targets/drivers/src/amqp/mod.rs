//! The driver for RabbitMQ and other AMQP 0-9-1 brokers: one durable queue, with publisher confirms and manual acknowledgements.

mod wire;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use serde_json::{Map, Value, json};
use splitbrain_consensus::Role;
use splitbrain_service::objects::{Content, Kind, Step};
use splitbrain_service::wire::ErrorCode;

use crate::client::{Calls, Client, Context, integer, unavailable, unsupported, within};
use crate::connector::Connector;
use crate::driver::{Connection, Driver, Endpoint, ReadMode, not_configured};
use crate::optimistic::{RequestError, without_effect};
use crate::padding::{Padding, VALUE_BYTES_MAX};
use crate::settings::{SettingError, Settings};
use crate::status::{NodeStatus, StatusError};
use crate::transcript;
use wire::{Arguments, FRAME_BYTES_MAX, Link, Method};

const START: Method = (10, 10);
const START_OK: Method = (10, 11);
const TUNE: Method = (10, 30);
const TUNE_OK: Method = (10, 31);
const OPEN: Method = (10, 40);
const OPEN_OK: Method = (10, 41);
const CLOSE: Method = (10, 50);
const CLOSE_OK: Method = (10, 51);
const CHANNEL_OPEN: Method = (20, 10);
const CHANNEL_OPEN_OK: Method = (20, 11);
const DECLARE: Method = (50, 10);
const DECLARE_OK: Method = (50, 11);
const PUBLISH: Method = (60, 40);
const RETURN: Method = (60, 50);
const GET: Method = (60, 70);
const GET_OK: Method = (60, 71);
const GET_EMPTY: Method = (60, 72);
const ACK: Method = (60, 80);
const NACK: Method = (60, 120);
const CONFIRM: Method = (85, 10);
const CONFIRM_OK: Method = (85, 11);

/// The driver for AMQP 0-9-1.
#[derive(Debug)]
pub struct Amqp(Option<Arc<Config>>);

/// The driver before it is configured.
pub const AMQP: Amqp = Amqp(None);

#[derive(Debug)]
struct Config {
    connector: Connector,
    user: String,
    password: String,
    vhost: String,
    queue: String,
    padding: Padding,
    /// The arguments with which the queue is declared.
    arguments: Map<String, Value>,
}

fn arguments() -> Arguments {
    Arguments::default()
}

impl Config {
    async fn log_in(&self, addr: SocketAddr) -> Result<Link, RequestError> {
        let mut link = Link::open(&self.connector, addr).await?;
        link.expect(&[START]).await?;
        // Without this capability, RabbitMQ closes the connection without saying that the password is wrong.
        let capabilities =
            json!({"authentication_failure_close": true, "publisher_confirms": true, "basic.nack": true});
        let properties = Map::from_iter([("capabilities".to_owned(), capabilities)]);
        let login = format!("\0{}\0{}", self.user, self.password);
        link.push(
            START_OK,
            &arguments()
                .table(&properties)
                .short("PLAIN")
                .long(login.as_bytes())
                .short("en_US"),
        );
        let (_, offered) = link.expect(&[TUNE]).await?;
        let offered = offered
            .get(2..6)
            .and_then(|bytes| bytes.try_into().ok())
            .map(u32::from_be_bytes);
        let frame_max = offered
            .filter(|bytes| *bytes > 0)
            .map_or(FRAME_BYTES_MAX, |bytes| bytes.min(FRAME_BYTES_MAX));
        // One channel, and no heartbeats.
        link.push(
            TUNE_OK,
            &arguments()
                .bytes(&[0, 1])
                .bytes(&frame_max.to_be_bytes())
                .bytes(&[0, 0]),
        );
        link.push(OPEN, &arguments().short(&self.vhost).bytes(&[0, 0]));
        link.expect(&[OPEN_OK]).await?;
        Ok(link)
    }

    async fn open_channel(&self, addr: SocketAddr) -> Result<Link, RequestError> {
        let mut link = self.log_in(addr).await?;
        link.push(CHANNEL_OPEN, &arguments().short(""));
        link.expect(&[CHANNEL_OPEN_OK]).await?;
        link.push(CONFIRM, &arguments().bytes(&[0]));
        link.expect(&[CONFIRM_OK]).await?;
        Ok(link)
    }

    async fn declare(&self, addr: SocketAddr) -> Result<(), RequestError> {
        const DURABLE: u8 = 0b10;
        let mut link = self.open_channel(addr).await?;
        link.push(
            DECLARE,
            &arguments()
                .bytes(&[0, 0])
                .short(&self.queue)
                .bytes(&[DURABLE])
                .table(&self.arguments),
        );
        link.expect(&[DECLARE_OK]).await?;
        close(link).await
    }
}

/// Closes a connection properly, because brokers log a warning otherwise.
async fn close(mut link: Link) -> Result<(), RequestError> {
    link.push(CLOSE, &arguments().bytes(&[0, 200]).short("").bytes(&[0; 4]));
    link.expect(&[CLOSE_OK]).await.map(drop)
}

impl Amqp {
    fn config(&self) -> io::Result<&Arc<Config>> {
        self.0.as_ref().ok_or_else(not_configured)
    }
}

#[async_trait]
impl Driver for Amqp {
    fn name(&self) -> &'static str {
        "amqp"
    }

    fn port(&self) -> u16 {
        5672
    }

    fn versions(&self) -> Option<&'static str> {
        Some("none")
    }

    fn reports_leader(&self) -> bool {
        false
    }

    fn workloads(&self) -> &[&'static str] {
        &["queue"]
    }

    fn read_modes(&self) -> &'static [ReadMode] {
        // AMQP delivers at least once.
        const {
            &[ReadMode::new(
                "get",
                "eventual",
                "basic.get at the client's own node, followed by basic.ack",
            )]
        }
    }

    fn configure(&self, settings: &Settings<'_>) -> Result<Option<Box<dyn Driver>>, SettingError> {
        let table = &settings.table;
        table.only(&[
            "user",
            "password",
            "vhost",
            "queue",
            "arguments",
            "tls",
            VALUE_BYTES_MAX,
        ])?;
        Ok(Some(Box::new(Self(Some(Arc::new(Config {
            connector: Connector::new(settings)?,
            user: table.text_or("user", "guest")?,
            password: table.text_or("password", "guest")?,
            vhost: table.text_or("vhost", "/")?,
            queue: settings.hosts.key_prefix() + &table.text_or("queue", "splitbrain")?,
            padding: Padding::read(settings)?,
            arguments: table.values("arguments")?,
        }))))))
    }

    async fn connect(&self, to: Endpoint, _client: &str) -> io::Result<Box<dyn Connection>> {
        let config = Arc::clone(self.config()?);
        let link = within(to.timeout, config.open_channel(to.addr))
            .await
            .map_err(io::Error::other)?;
        Ok(Calls::of(AmqpClient { config, link }))
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        let config = self.config()?;
        within(of.timeout, async { close(config.log_in(of.addr).await?).await }).await?;
        Ok(NodeStatus::new(Role::Follower, 1))
    }

    async fn prepare(&self, at: Endpoint) -> Result<(), StatusError> {
        within(at.timeout, self.config()?.declare(at.addr)).await
    }
}

struct AmqpClient {
    config: Arc<Config>,
    link: Link,
}

impl AmqpClient {
    async fn enqueue(&mut self, value: i64) -> Result<Content, RequestError> {
        const MANDATORY: u8 = 1;
        let queue = &self.config.queue;
        transcript::sent(|| format!("basic.publish {value} to {queue}, mandatory and persistent"));
        self.link.push(
            PUBLISH,
            &arguments()
                .bytes(&[0, 0])
                .short("")
                .short(queue)
                .bytes(&[MANDATORY]),
        );
        self.link.push_content(&self.config.padding.encode(value));
        match self.link.expect(&[ACK, NACK, RETURN]).await?.0 {
            ACK => {
                transcript::received(|| "basic.ack".to_owned());
                Ok(Content::Nothing)
            }
            RETURN => Err(unavailable("basic.return: the message was routed to no queue")),
            _ => Err((
                ErrorCode::CRASH,
                "basic.nack: the message may or may not be in the queue".to_owned(),
            )),
        }
    }

    /// Returns the delivery tag and the value of the next message.
    async fn get(&mut self) -> Result<Option<(Vec<u8>, i64)>, RequestError> {
        transcript::sent(|| format!("basic.get from {}", self.config.queue));
        self.link.push(
            GET,
            &arguments().bytes(&[0, 0]).short(&self.config.queue).bytes(&[0]),
        );
        let (method, mut tag) = self.link.expect(&[GET_OK, GET_EMPTY]).await?;
        if method == GET_EMPTY {
            transcript::received(|| "basic.get-empty".to_owned());
            return Ok(None);
        }
        tag.truncate(8);
        let body = self.link.content().await?;
        let body = self.config.padding.strip_text(&body);
        transcript::received(|| format!("basic.get-ok {body}"));
        Ok(Some((tag, integer(body)?)))
    }

    async fn dequeue(&mut self) -> Result<Content, RequestError> {
        // The broker requeues an unacknowledged message only once it knows that the channel is closed. Until then, a `basic.get`
        // that the client gave up on hides a message from all others, so its outcome is unknown.
        let got = self.get().await.map_err(|error| {
            if self.link.is_closed {
                without_effect(error)
            } else {
                error
            }
        });
        let Some((tag, value)) = got? else {
            return Ok(Content::Nothing);
        };
        transcript::sent(|| "basic.ack".to_owned());
        self.link.push(ACK, &arguments().bytes(&tag).bytes(&[0]));
        // The message was delivered. If the acknowledgement is lost, it is delivered again.
        let _ = self.link.flush().await;
        Ok(Content::Number(value))
    }
}

#[async_trait]
impl Client for AmqpClient {
    async fn execute(&mut self, steps: &[Step], _context: Context<'_>) -> Result<Vec<Content>, RequestError> {
        Ok(vec![match steps {
            [Step::Append(queue, value)] if queue.kind == Kind::Queue => self.enqueue(*value).await?,
            [Step::Take(_)] => self.dequeue().await?,
            _ => return Err(unsupported()),
        }])
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use splitbrain_service::wire::{Outcome, RequestBody};
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;

    use super::*;
    use crate::call::Call;

    /// The outcome of a dequeue to which the broker responds with these bytes, and then nothing more.
    async fn dequeue(response: &[u8], timeout: Duration) -> Outcome {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let link = Link::open(&Connector::PLAIN, listener.local_addr().unwrap())
            .await
            .unwrap();
        let (mut broker, _) = listener.accept().await.unwrap();
        broker.write_all(response).await.unwrap();
        let config = Arc::new(Config {
            connector: Connector::PLAIN,
            user: String::new(),
            password: String::new(),
            vhost: String::new(),
            queue: "q".to_owned(),
            padding: Padding::NONE,
            arguments: Map::new(),
        });
        let body = RequestBody::Other {
            body: Map::from_iter([("type".to_owned(), json!("dequeue"))]),
            is_read: false,
        };
        Calls::of(AmqpClient { config, link })
            .call(&Call { body, timeout })
            .await
            .outcome
    }

    #[tokio::test]
    async fn a_get_fails_only_if_the_broker_closed_its_channel() {
        let (empty, not_found) = (
            b"\x01\0\x01\0\0\0\x05\0\x3c\0\x48\0\xce",
            b"\x01\0\x01\0\0\0\x07\0\x14\0\x28\x01\x94\0\xce",
        );
        assert_eq!(dequeue(empty, Duration::from_secs(60)).await, Outcome::Ok);
        assert_eq!(dequeue(not_found, Duration::from_secs(60)).await, Outcome::Fail);
        assert_eq!(dequeue(b"", Duration::from_millis(10)).await, Outcome::Info);
    }
}
