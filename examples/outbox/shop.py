"""A shop that keeps its orders in etcd, and ships them through a NATS queue: shop.py OUTBOX ETCD,... NATS,..."""

import base64
import contextlib
import http.client
import json
import random
import socket
import sys
import threading
import time
import uuid
from collections import Counter
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

OUTBOX, ETCD, NATS = sys.argv[1] == "true", sys.argv[2].split(","), sys.argv[3].split(",")
SEATS = 3


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def etcd(path: str, **request: Any) -> Any:
    with contextlib.closing(http.client.HTTPConnection(random.choice(ETCD), timeout=1)) as connection:
        connection.request("POST", f"/v3/kv/{path}", json.dumps(request))
        response = connection.getresponse()
        if response.status != 200:
            raise OSError(f"etcd responded with {response.status}")
        return json.load(response)


def names(directory: str) -> list[str]:
    """The keys that begin with `directory/`, without that."""
    found = etcd("range", key=encode(f"{directory}/"), range_end=encode(f"{directory}0"), keys_only=True)
    return [base64.b64decode(it["key"]).decode().removeprefix(f"{directory}/") for it in found.get("kvs", [])]


def put(key: str) -> dict[str, Any]:
    return {"request_put": {"key": encode(key)}}


def has_version(key: str, version: int) -> dict[str, Any]:
    return {"key": encode(key), "target": "VERSION", "version": version}


def connect(timeout: float) -> socket.socket:
    host, port = random.choice(NATS).split(":")
    connection = socket.create_connection((host, int(port)), timeout)
    connection.sendall(b'CONNECT {"verbose": false}\r\n')
    return connection


def publish(orders: list[str]) -> None:
    with connect(timeout=0.3) as connection:
        connection.sendall("".join(f"PUB orders {len(it)}\r\n{it}\r\n" for it in orders).encode() + b"PING\r\n")
        if b"PONG\r\n" not in connection.makefile("rb"):
            raise OSError("the queue closed the connection")


def order(number: str, show: str) -> bool:
    for seat in range(SEATS):
        key = f"seat/{show}/{seat}"
        writes = [put(key), put(f"outbox/{number}")] if OUTBOX else [put(key)]
        if etcd("txn", compare=[has_version(key, 0)], success=writes).get("succeeded"):
            # The seat is sold, even if the queue cannot be reached.
            with contextlib.suppress(OSError):
                publish([number])
            return True
    return False


def ship(number: str) -> None:
    shipment = put(f"shipment/{number}/{uuid.uuid4()}")
    if OUTBOX:
        entry = f"outbox/{number}"
        etcd("txn", compare=[has_version(entry, 1)], success=[shipment, {"request_delete_range": {"key": encode(entry)}}])
    else:
        etcd("txn", success=[shipment])


def consume() -> None:
    with connect(timeout=5) as connection:
        connection.sendall(b"SUB orders shippers 1\r\n")
        for line in (lines := connection.makefile()):
            if line.startswith("MSG"):
                ship(next(lines).strip())
            elif line.startswith("PING"):
                connection.sendall(b"PONG\r\n")


def relay() -> None:
    publish(names("outbox"))
    time.sleep(1)


def repeat(task: Callable[[], None]) -> None:
    while True:
        with contextlib.suppress(OSError, StopIteration, http.client.HTTPException):
            task()
        time.sleep(0.1)


REQUESTS: dict[str, Callable[..., Any]] = {
    "order": order,
    "sold": lambda show: len(names(f"seat/{show}")),
    "shipments": lambda: Counter(name.partition("/")[0] for name in names("shipment")),
}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        _, name, *arguments = self.path.split("/")
        body = json.dumps(REQUESTS[name](*arguments)).encode()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 128

    def handle_error(self, *_: Any) -> None:
        """Logs one line. The connection is closed, so the client does not know the outcome."""
        sys.stderr.write(f"request failed: {sys.exc_info()[1]}\n")


for task in [consume, relay] if OUTBOX else [consume]:
    threading.Thread(target=repeat, args=[task], daemon=True).start()
Server(("", 8080), Handler).serve_forever()
