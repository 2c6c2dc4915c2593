//! Decides where each message goes, and when. It performs no I/O except for its journal.

use std::collections::{BTreeMap, HashMap};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Value, json};
use splitbrain_service::wire::ErrorCode;

use super::journal::{Journal, NO_SUCH_NODE, NOT_A_RESPONSE, Step};
use super::packet::{Envelope, Header, Packet};
use super::services;
use super::settings::Settings;

/// How much of an invalid line is shown.
const SHOWN_CHARS_MAX: usize = 200;
/// The `msg_id` of the request that follows `init`.
const GREETING_ID: u64 = 2;

/// A message that the host must send.
#[derive(Debug)]
pub(super) enum Output {
    Program(String),
    Services(String),
    /// To the host with this index.
    Peer(usize, Packet),
    /// The body of a response to the client with this number.
    Client(u64, Box<RawValue>),
}

/// Which response the start of the program waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaited {
    Init,
    Greeting,
    Nothing,
}

/// The router of one host. Client `cN` is connected to the host with index N modulo the number of nodes, and the first client of each
/// host is the host itself.
pub(super) struct Router {
    settings: Settings,
    me: usize,
    awaited: Awaited,
    /// Messages of peers that wait until the program knows its name.
    held: Option<Vec<Packet>>,
    /// Messages that wait for their latency, by the time at which they are due and at which they were sent.
    delayed: BTreeMap<(u64, u64), Packet>,
    /// The `msg_id` of the last request of each client of this host.
    last_requests: HashMap<u64, u64>,
    rng: ChaCha8Rng,
    delivered: u64,
    now_ns: u64,
    pub(super) journal: Journal,
    pub(super) outputs: Vec<Output>,
}

impl Router {
    /// The router of the node with index `me`, which begins by sending `init`.
    pub(super) fn new(settings: Settings, me: usize, journal: Journal, now_ns: u64) -> Self {
        let init =
            json!({"type": "init", "msg_id": 1, "node_id": settings.names[me], "node_ids": settings.names});
        let mut router = Self {
            rng: ChaCha8Rng::seed_from_u64(settings.seed.wrapping_add(me as u64)),
            settings,
            me,
            awaited: Awaited::Init,
            held: Some(Vec::new()),
            delayed: BTreeMap::new(),
            last_requests: HashMap::new(),
            delivered: 0,
            now_ns,
            journal,
            outputs: Vec::new(),
        };
        router.take_request(me as u64, &init);
        router
    }

    /// The type of the request that the program must respond to before clients may connect.
    pub(super) fn awaited(&self) -> Option<&str> {
        match self.awaited {
            Awaited::Init => Some("init"),
            Awaited::Greeting => self.settings.greeting.as_ref()?.get("type")?.as_str(),
            Awaited::Nothing => None,
        }
    }

    /// When the next delayed message is due.
    pub(super) fn next_due_ns(&self) -> Option<u64> {
        self.delayed.first_key_value().map(|((due_ns, _), _)| *due_ns)
    }

    /// Sets the time, and passes on the messages that are due.
    pub(super) fn advance(&mut self, now_ns: u64) -> Result<(), String> {
        self.now_ns = self.now_ns.max(now_ns);
        while let Some(due) = self.delayed.first_entry().filter(|due| due.key().0 <= now_ns) {
            let packet = due.remove();
            self.route(packet)?;
        }
        Ok(())
    }

    /// Takes a request of a client of this host.
    pub(super) fn take_request(&mut self, client: u64, body: &Value) {
        self.last_requests
            .insert(client, body["msg_id"].as_u64().unwrap_or(0));
        let (src, body) = (format!("c{client}"), to_raw_value(body).expect("it is JSON"));
        let packet = self.sent(src.clone(), src, self.name().to_owned(), body);
        self.give_to_program(&packet);
    }

    /// Takes a line that the program printed.
    pub(super) fn take_from_program(&mut self, line: &str) -> Result<(), String> {
        if line.trim().is_empty() {
            return Ok(());
        }
        let envelope = serde_json::from_str::<Envelope<'_>>(line).map_err(|error| error.to_string());
        let envelope = envelope.and_then(|envelope| match envelope.body.get().starts_with('{') {
            true => Ok(envelope),
            false => Err("`body` is not an object".to_owned()),
        });
        let Envelope { src, dest, body, .. } = envelope.map_err(|error| {
            let shown: String = line.trim_end().chars().take(SHOWN_CHARS_MAX).collect();
            format!(
                "the program printed a line that is not a message: {shown} ({error}). Standard output is only for JSON objects with \
                 `src`, `dest` and `body`, one per line, so log to standard error"
            )
        })?;
        // A program that sends to a peer may need its response to complete `init`.
        if dest != self.name() && self.settings.names.contains(&dest) {
            self.release_held();
        }
        let packet = self.sent(src, self.name().to_owned(), dest, body.to_owned());
        self.delay(packet)
    }

    /// Takes a response of a service.
    pub(super) fn take_from_service(&mut self, line: &str) -> Result<(), String> {
        let Envelope { src, dest, body, .. } =
            serde_json::from_str(line).map_err(|error| format!("invalid response of a service: {error}"))?;
        let packet = self.sent(src.clone(), src, dest, body.to_owned());
        self.delay(packet)
    }

    /// Takes a message that another host sent to the program or to a client of this host.
    pub(super) fn take_from_peer(&mut self, packet: Packet) -> Result<(), String> {
        match &mut self.held {
            Some(held) => held.push(packet),
            None => self.route(packet)?,
        }
        Ok(())
    }

    /// Records that a message is lost.
    pub(super) fn drop_message(&mut self, packet: &Packet, reason: &str) {
        self.journal.add(self.now_ns, Step::Drop, packet, reason);
    }

    fn name(&self) -> &str {
        &self.settings.names[self.me]
    }

    fn sent(&mut self, src: String, from: String, dest: String, body: Box<RawValue>) -> Packet {
        // The time identifies the message.
        self.now_ns += 1;
        let packet = Packet {
            involves_client: client_number(&src).or(client_number(&dest)).is_some(),
            kind: Header::of(&body).kind.as_str().unwrap_or_default().to_owned(),
            sent_ns: self.now_ns,
            src,
            from,
            dest,
            body,
        };
        self.journal
            .add(self.now_ns, Step::Send, &packet, packet.body.get());
        packet
    }

    fn received(&mut self, packet: &Packet) {
        let body = if self.settings.repeats_bodies {
            packet.body.get()
        } else {
            ""
        };
        self.journal
            .add(self.now_ns.max(packet.sent_ns), Step::Receive, packet, body);
    }

    /// As in Maelstrom, clients have no latency, which would only hide anomalies.
    fn delay(&mut self, packet: Packet) -> Result<(), String> {
        let latency_ns = self.settings.latency.sample_ns(self.rng.next_u64());
        if latency_ns == 0 || packet.involves_client {
            return self.route(packet);
        }
        self.delayed
            .insert((packet.sent_ns + latency_ns, packet.sent_ns), packet);
        Ok(())
    }

    fn route(&mut self, packet: Packet) -> Result<(), String> {
        let (names, client) = (&self.settings.names, client_number(&packet.dest));
        let host = client.map(|client| (client % names.len() as u64) as usize);
        match (
            host.or_else(|| names.iter().position(|name| *name == packet.dest)),
            client,
        ) {
            (Some(host), _) if host != self.me => self.outputs.push(Output::Peer(host, packet)),
            (Some(_), Some(client)) => self.give_to_client(client, packet)?,
            (Some(_), None) => self.give_to_program(&packet),
            (None, _) if services::has(&packet.dest) => {
                self.received(&packet);
                self.outputs.push(Output::Services(packet.line(0)));
            }
            (None, _) => self.refuse(&packet),
        }
        Ok(())
    }

    fn give_to_program(&mut self, packet: &Packet) {
        self.received(packet);
        let id = self.delivered * self.settings.names.len() as u64 + self.me as u64;
        self.delivered += 1;
        self.outputs.push(Output::Program(packet.line(id)));
    }

    fn give_to_client(&mut self, client: u64, packet: Packet) -> Result<(), String> {
        let request = Header::of(&packet.body).in_reply_to.as_u64();
        if client == self.me as u64 {
            self.received(&packet);
            return self.continue_start(&packet, request);
        }
        match (request, self.last_requests.get(&client)) {
            (Some(request), Some(last)) if request <= *last => {
                self.received(&packet);
                self.outputs.push(Output::Client(client, packet.body));
            }
            (_, Some(_)) => self.drop_message(&packet, NOT_A_RESPONSE),
            (_, None) => self.drop_message(&packet, "the client has disconnected"),
        }
        Ok(())
    }

    /// Takes a response to one of the host's own requests.
    fn continue_start(&mut self, response: &Packet, request: Option<u64>) -> Result<(), String> {
        let is_awaited = self.awaited == Awaited::Init || request == Some(GREETING_ID);
        let Some(kind) = self.awaited().filter(|_| is_awaited) else {
            return Ok(());
        };
        if response.kind != format!("{kind}_ok") {
            let body = response.body.get();
            return Err(format!(
                "the program responded to `{kind}` with {body}; it must respond with `{kind}_ok`"
            ));
        }
        let greeting: Option<Map<String, Value>> = self.settings.greeting.clone();
        match greeting.filter(|_| self.awaited == Awaited::Init) {
            Some(mut greeting) => {
                self.awaited = Awaited::Greeting;
                greeting.insert("msg_id".to_owned(), GREETING_ID.into());
                self.take_request(self.me as u64, &greeting.into());
            }
            None => self.awaited = Awaited::Nothing,
        }
        self.release_held();
        Ok(())
    }

    fn release_held(&mut self) {
        for packet in self.held.take().into_iter().flatten() {
            match client_number(&packet.dest) {
                // No client has connected to this incarnation of the host yet.
                Some(_) => self.drop_message(&packet, "the client has disconnected"),
                None => self.give_to_program(&packet),
            }
        }
    }

    /// Drops a message to an unknown destination, and responds to it if it is a request.
    fn refuse(&mut self, packet: &Packet) {
        self.drop_message(packet, NO_SUCH_NODE);
        let request = Header::of(&packet.body).msg_id;
        if request.is_null() {
            return;
        }
        let text = format!(
            "unknown destination {}: expected a node, a client, or one of the services lin-kv, seq-kv, lww-kv and lin-tso",
            packet.dest
        );
        let body = json!({"type": "error", "in_reply_to": request, "code": ErrorCode::NOT_SUPPORTED.0, "text": text});
        let (src, body) = (packet.dest.clone(), to_raw_value(&body).expect("it is JSON"));
        let response = self.sent(src.clone(), src, self.name().to_owned(), body);
        self.give_to_program(&response);
    }
}

fn client_number(name: &str) -> Option<u64> {
    name.strip_prefix('c')?.parse().ok()
}

#[cfg(test)]
mod tests;
