"""A key-value store with primary-backup replication and automatic failover.

    GET /kv/KEY   returns {"value": VALUE} with an ETag, or 404
    PUT /kv/KEY   stores the JSON value in the body; with If-Match, returns 412 if the key has another ETag
    GET /status   returns the node's role

Backups redirect clients to the primary. The status 503 means that the request was not executed. After 504, its
outcome is unknown.

A majority elects at most one primary per epoch, and only a node whose data is at least as recent as the voters' own.
The primary executes requests in batches. It responds to a batch, including its reads, when a majority has confirmed
the epoch and has the batch on disk. A backup that cannot continue from the primary's backlog receives a full copy.
"""

import argparse
import asyncio
import contextlib
import json
import logging
import os
import random
import sys
import time
import zlib
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from http import HTTPStatus
from pathlib import Path
from typing import Any, NamedTuple

CLIENT_PORT = 8080
PEER_PORT = 8081

# Times in seconds.
COMMIT_INTERVAL = 0.05
HEARTBEAT_INTERVAL = 0.25
PEER_TIMEOUT = 1.0
FAILURE_TIMEOUT = 2.0
ELECTION_JITTER = 1.0

# Times in heartbeat intervals.
LEASE_TICKS = 4
STEP_DOWN_TICKS = 12

# Sizes in batches.
BACKLOG_SIZE = 32
CHECKPOINT_INTERVAL = 100

BUGS = ["ignored-etag", "stale-promotion", "shrinking-quorum", "paused-lease", "held-out-1", "held-out-2", "held-out-3"]

Message = dict[str, Any]
# An epoch and a sequence number, which identify a batch.
Position = list[int]

log = logging.getLogger("server")


class Response(NamedTuple):
    status: int
    body: Message
    headers: tuple[tuple[str, str], ...] = ()


@dataclass
class Request:
    method: str
    path: str
    headers: dict[str, str]
    body: bytes


@contextlib.contextmanager
def exit_on_disk_error() -> Iterator[None]:
    """Exits at once after an I/O error, because the content of the files is then unknown."""
    try:
        yield
    except OSError as error:
        log.critical("cannot access the data directory: %s; repair the disk and restart the node", error)
        os._exit(1)


class Storage:
    """The durable state: the epoch, a checkpoint of the items, and a journal of the later batches."""

    def __init__(self, directory: Path, bugs: list[str]) -> None:
        self.directory = directory
        self.bugs = bugs
        self.journal_size = 0
        with exit_on_disk_error():
            self.epoch: int = self.read("epoch", 0)
            checkpoint = self.read("checkpoint", {"position": [0, 0], "items": {}})
            self.position: Position = checkpoint["position"]
            self.items: dict[str, Message] = checkpoint["items"]
            self.journal = (directory / "journal").open("a+b")
            self.journal.seek(0)
            for line in self.journal.readlines():
                checksum, _, payload = line.rstrip(b"\n").partition(b" ")
                if checksum != b"%08x" % zlib.crc32(payload) or not payload:
                    break  # A crash interrupted this write.
                batch = json.loads(payload)
                if batch["position"] > self.position:
                    self.apply(batch)
        self.checkpoint()

    def read(self, name: str, default: Any) -> Any:
        try:
            return json.loads((self.directory / name).read_bytes())
        except FileNotFoundError:
            return default

    def replace(self, name: str, content: Any) -> None:
        temporary = self.directory / f"{name}.new"
        with exit_on_disk_error():
            with temporary.open("w") as file:
                file.write(json.dumps(content))
                file.flush()
                # Bug held-out-2: a checkpoint is renamed without being synced.
                if "held-out-2" not in self.bugs or name != "checkpoint":
                    os.fsync(file.fileno())
            temporary.rename(self.directory / name)
            directory = os.open(self.directory, os.O_RDONLY)
            os.fsync(directory)
            os.close(directory)

    def set_epoch(self, epoch: int) -> None:
        self.replace("epoch", epoch)
        self.epoch = epoch

    def copy(self) -> Message:
        return {"position": self.position, "items": dict(self.items)}

    def install(self, copy: Message) -> None:
        self.position, self.items = copy["position"], copy["items"]
        self.checkpoint()

    def checkpoint(self) -> None:
        self.replace("checkpoint", self.copy())
        with exit_on_disk_error():
            self.journal.truncate(0)
            os.fsync(self.journal.fileno())
        self.journal_size = 0

    def apply(self, batch: Message) -> None:
        self.items.update(batch["items"])
        self.position = batch["position"]

    def append(self, batches: list[Message]) -> None:
        with exit_on_disk_error():
            for batch in batches:
                payload = json.dumps(batch).encode()
                self.journal.write(b"%08x %s\n" % (zlib.crc32(payload), payload))
                self.apply(batch)
            self.journal.flush()
            os.fsync(self.journal.fileno())
        self.journal_size += len(batches)
        if self.journal_size >= CHECKPOINT_INTERVAL:
            self.checkpoint()


class Connection:
    """A connection to a peer, for one request at a time. It reconnects after an error."""

    def __init__(self, host: str) -> None:
        self.host = host
        self.streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def call(self, message: Message) -> Message | None:
        """Returns the peer's response, or None if there is none in time."""
        try:
            async with asyncio.timeout(PEER_TIMEOUT):
                self.streams = self.streams or await asyncio.open_connection(self.host, PEER_PORT, limit=1 << 26)
                reader, writer = self.streams
                writer.write(json.dumps(message).encode() + b"\n")
                response: Message = json.loads(await reader.readline())
                return response
        except (OSError, ValueError):
            self.close()
            return None

    def close(self) -> None:
        if self.streams:
            self.streams[1].transport.abort()
            self.streams = None


@dataclass
class Backup:
    """What the primary knows about a backup."""

    host: str
    position: Position | None = None
    # The last round that the backup has confirmed, and the tick at which that request was sent.
    round: int = 0
    tick: int = 0
    wake: asyncio.Event = field(default_factory=asyncio.Event)


class Primary:
    """The primary of one epoch. Each round executes a batch of requests, or is a heartbeat."""

    def __init__(self, node: "Node") -> None:
        self.node = node
        self.storage = node.storage
        self.epoch = node.storage.epoch
        self.backups = [Backup(host) for host in node.peers]
        self.backlog: deque[Message] = deque(maxlen=BACKLOG_SIZE)
        self.round = 0
        self.tick = 0
        self.queue: list[tuple[Request, asyncio.Future[Response]]] = []
        self.unconfirmed: deque[tuple[int, asyncio.Future[Response], Response]] = deque()
        # The position of the last batch that a majority has.
        self.committed: Position = [0, 0]
        # An empty batch gives the inherited data a position in this epoch, so that no later election discards it.
        self.append({})
        loops = [self.commit_loop(), self.heartbeat_loop(), *map(self.replicate, self.backups)]
        self.tasks = [asyncio.create_task(loop) for loop in loops]

    def stop(self) -> None:
        for task in self.tasks:
            task.cancel()
        for _, future in self.queue:
            future.set_result(Response(503, {"error": "the primary stepped down; retry after the failover"}))
        for _, future, _ in self.unconfirmed:
            future.set_result(Response(504, {"error": "the primary stepped down; read the key to learn the outcome"}))

    async def submit(self, request: Request) -> Response:
        # Bug paused-lease: reads rely on a lease that is counted in ticks, which stop while the process is paused.
        if "paused-lease" in self.node.bugs and request.method == "GET" and self.has_lease():
            item = self.storage.items.get(request.path)
            if item is None or item["version"][:2] <= self.committed:
                return self.read(item)
        future: asyncio.Future[Response] = asyncio.get_running_loop().create_future()
        self.queue.append((request, future))
        return await future

    def has_lease(self) -> bool:
        recent = sum(self.tick - backup.tick < LEASE_TICKS for backup in self.backups)
        return self.committed[0] == self.epoch and 1 + recent >= self.node.majority

    @staticmethod
    def etag(item: Message) -> str:
        return '"{}.{}.{}"'.format(*item["version"])

    def read(self, item: Message | None) -> Response:
        if item is None:
            return Response(404, {})
        return Response(200, {"value": item["value"]}, (("ETag", self.etag(item)),))

    def execute(self, request: Request, changes: dict[str, Message], number: int) -> Response:
        """Executes a request of the next batch, and adds its effect to the changes of that batch."""
        stored = self.storage.items.get(request.path)
        item = changes.get(request.path, stored)
        if request.method == "GET":
            return self.read(item)
        # Bug ignored-etag: the server does not evaluate If-Match.
        if "if-match" in request.headers and "ignored-etag" not in self.node.bugs:
            # Bug held-out-1: the condition does not see the earlier writes of the same batch.
            current = stored if "held-out-1" in self.node.bugs else item
            if current is None or self.etag(current) != request.headers["if-match"]:
                return Response(412, {})
        changes[request.path] = {"value": json.loads(request.body), "version": [*self.next_position(), number]}
        return Response(200, {})

    def next_position(self) -> Position:
        return [self.epoch, self.storage.position[1] + 1]

    def append(self, changes: dict[str, Message]) -> None:
        batch = {"previous": self.storage.position, "position": self.next_position(), "items": changes}
        self.storage.append([batch])
        self.backlog.append(batch)

    def start_round(self) -> None:
        self.round += 1
        for backup in self.backups:
            backup.wake.set()

    async def commit_loop(self) -> None:
        while True:
            await asyncio.sleep(COMMIT_INTERVAL)
            if not self.queue:
                continue
            self.start_round()
            changes: dict[str, Message] = {}
            for number, (request, future) in enumerate(self.queue):
                self.unconfirmed.append((self.round, future, self.execute(request, changes, number)))
            self.queue.clear()
            if changes:
                self.append(changes)
            self.respond()

    def responsive_backups(self) -> list[Backup]:
        return [backup for backup in self.backups if self.tick - backup.tick < STEP_DOWN_TICKS]

    def quorum(self) -> int:
        # Bug shrinking-quorum: a backup that has timed out no longer counts toward the size of the cluster.
        if "shrinking-quorum" in self.node.bugs:
            return (1 + len(self.responsive_backups())) // 2 + 1
        return self.node.majority

    def respond(self) -> None:
        """Releases the responses of the rounds that a quorum has confirmed."""
        rounds = sorted([self.round, *(backup.round for backup in self.backups)], reverse=True)
        positions = sorted([self.storage.position, *(backup.position or [0, 0] for backup in self.backups)])
        self.committed = positions[-self.quorum()]
        while self.unconfirmed and self.unconfirmed[0][0] <= rounds[self.quorum() - 1]:
            _, future, response = self.unconfirmed.popleft()
            future.set_result(response)

    async def heartbeat_loop(self) -> None:
        while 1 + len(self.responsive_backups()) >= self.quorum():
            self.start_round()
            await asyncio.sleep(HEARTBEAT_INTERVAL)
            self.tick += 1
        self.node.step_down("a majority is unreachable")

    def update_for(self, backup: Backup) -> Message:
        """Returns what a backup needs to reach the primary's position."""
        if backup.position is None or backup.position == self.storage.position:
            return {"batches": []}
        for index, batch in enumerate(self.backlog):
            if batch["previous"] == backup.position:
                return {"batches": list(self.backlog)[index:]}
        # Bug held-out-3: a backup of this epoch receives the backlog even if that begins after its position.
        if "held-out-3" in self.node.bugs and backup.position[0] == self.epoch:
            return {"batches": list(self.backlog)}
        return {"copy": self.storage.copy()}

    async def replicate(self, backup: Backup) -> None:
        with contextlib.closing(Connection(backup.host)) as connection:
            while True:
                await backup.wake.wait()
                backup.wake.clear()
                sent_round, sent_tick, sent_position = self.round, self.tick, self.storage.position
                header = {"type": "replicate", "epoch": self.epoch, "primary": self.node.host}
                response = await connection.call(header | {"after": backup.position} | self.update_for(backup))
                if self.node.primary is not self:
                    return
                if response is None:
                    backup.position = None
                elif response["epoch"] > self.epoch:
                    self.node.observe_epoch(response["epoch"])
                    return
                elif response["position"] == sent_position:
                    backup.position, backup.round, backup.tick = sent_position, sent_round, sent_tick
                    self.respond()
                else:
                    backup.position = response["position"]
                    backup.wake.set()


class Node:
    """Failure detection, elections, and the role of a backup."""

    def __init__(self, host: str, peers: list[str], storage: Storage, bugs: list[str]) -> None:
        self.host = host
        self.peers = peers
        self.storage = storage
        self.bugs = bugs
        self.majority = (len(peers) + 1) // 2 + 1
        self.primary: Primary | None = None
        self.primary_host: str | None = None
        self.last_contact = time.monotonic()

    def suspects_primary(self) -> bool:
        return self.primary is None and time.monotonic() - self.last_contact > FAILURE_TIMEOUT

    def step_down(self, reason: str) -> None:
        if self.primary:
            log.info("stepping down, because %s", reason)
            self.primary.stop()
            self.primary = None
            self.last_contact = time.monotonic()

    def observe_epoch(self, epoch: int) -> None:
        if epoch > self.storage.epoch:
            self.step_down(f"epoch {epoch} has begun")
            self.storage.set_epoch(epoch)
            self.primary_host = None

    async def monitor(self) -> None:
        """Starts an election when the primary is silent. A pre-vote keeps an isolated node from raising the epoch."""
        while True:
            await asyncio.sleep(random.uniform(0.1, ELECTION_JITTER))
            epoch = self.storage.epoch + 1
            if not self.suspects_primary() or not await self.collect_votes("pre-vote", epoch):
                continue
            if self.suspects_primary() and self.storage.epoch < epoch:
                self.observe_epoch(epoch)
                if await self.collect_votes("vote", epoch) and self.storage.epoch == epoch:
                    log.info("promoted to primary of epoch %d at position %s", epoch, self.storage.position)
                    self.primary = Primary(self)

    async def collect_votes(self, kind: str, epoch: int) -> bool:
        async def ask(peer: str) -> Message | None:
            with contextlib.closing(Connection(peer)) as connection:
                return await connection.call({"type": kind, "epoch": epoch, "position": self.storage.position})

        votes = 1
        for call in asyncio.as_completed([ask(peer) for peer in self.peers]):
            if response := await call:
                self.observe_epoch(response["epoch"])
                votes += response["granted"]
            if votes >= self.majority:
                break
        return votes >= self.majority

    def on_vote(self, message: Message) -> Message:
        # Bug stale-promotion: voters do not check that the candidate has all of their data.
        is_recent = message["position"] >= self.storage.position or "stale-promotion" in self.bugs
        # A vote raises the voter's epoch, so a node votes at most once in each.
        granted = is_recent and self.suspects_primary() and message["epoch"] > self.storage.epoch
        if granted and message["type"] == "vote":
            self.observe_epoch(message["epoch"])
            self.last_contact = time.monotonic()
        return {"epoch": self.storage.epoch, "granted": granted}

    def on_replicate(self, message: Message) -> Message:
        self.observe_epoch(message["epoch"])
        if message["epoch"] == self.storage.epoch:
            self.primary_host = message["primary"]
            self.last_contact = time.monotonic()
            # A delayed request is for an earlier position, and must not be applied.
            if message["after"] == self.storage.position:
                if "copy" in message:
                    log.info("installing a full copy at position %s", message["copy"]["position"])
                    self.storage.install(message["copy"])
                elif message["batches"]:
                    self.storage.append(message["batches"])
        return {"epoch": self.storage.epoch, "position": self.storage.position}

    async def serve_peer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.IncompleteReadError):
            while True:
                message = json.loads(await reader.readuntil())
                handler = self.on_replicate if message["type"] == "replicate" else self.on_vote
                writer.write(json.dumps(handler(message)).encode() + b"\n")
                await writer.drain()

    async def handle(self, request: Request) -> Response:
        if request.path == "/status":
            return Response(200, {"role": "primary" if self.primary else "backup"})
        if not request.path.startswith("/kv/") or request.method not in ("GET", "PUT"):
            return Response(400, {"error": "unknown request; send a GET or PUT to /kv/KEY"})
        if request.method == "PUT":
            try:
                json.loads(request.body)
            except ValueError:
                return Response(400, {"error": "invalid body; send a JSON value"})
        if self.primary:
            return await self.primary.submit(request)
        if self.primary_host is None or self.suspects_primary():
            return Response(503, {"error": "the primary is unknown; retry after the failover"})
        return Response(307, {}, (("Location", f"http://{self.primary_host}:{CLIENT_PORT}{request.path}"),))

    async def serve_client(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, ValueError, asyncio.IncompleteReadError):
            while True:
                writer.write(encode_response(await self.handle(await read_request(reader))))
                await writer.drain()


async def read_request(reader: asyncio.StreamReader) -> Request:
    start, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
    method, path, _ = start.split()
    headers = {name.lower(): value.strip() for name, value in (line.split(":", 1) for line in lines)}
    return Request(method, path, headers, await reader.readexactly(int(headers.get("content-length", 0))))


def encode_response(response: Response) -> bytes:
    body = json.dumps(response.body)
    headers = [*response.headers, ("Content-Type", "application/json"), ("Content-Length", str(len(body)))]
    start = f"HTTP/1.1 {response.status} {HTTPStatus(response.status).phrase}"
    return "\r\n".join([start, *(f"{name}: {value}" for name, value in headers), "", body]).encode()


async def main() -> None:
    parser = argparse.ArgumentParser(description="A key-value store with primary-backup replication.")
    parser.add_argument("--host", required=True, help="this node's address")
    parser.add_argument("--peer", action="append", default=[], help="another node's address; can be repeated")
    parser.add_argument("--data", type=Path, required=True, help="the data directory")
    parser.add_argument("--bug", default="none", help="the deliberate bugs to enable, joined by +")
    options = parser.parse_args()
    bugs = options.bug.split("+")
    if unknown := [name for name in bugs if name not in ("none", *BUGS)]:
        parser.error(f"unknown bug '{unknown[0]}'; set --bug to one or more of none, {', '.join(BUGS)}, joined by +")
    logging.basicConfig(stream=sys.stderr, level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")

    node = Node(options.host, options.peer, Storage(options.data, bugs), bugs)
    async with (
        await asyncio.start_server(node.serve_peer, options.host, PEER_PORT, limit=1 << 26),
        await asyncio.start_server(node.serve_client, options.host, CLIENT_PORT),
    ):
        await node.monitor()


if __name__ == "__main__":
    asyncio.run(main())
