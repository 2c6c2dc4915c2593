"""A service that keeps stock levels in etcd, and updates each under a lock: inventory.py FENCED HOST:PORT..."""

import base64
import contextlib
import http.client
import json
import random
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

FENCED, *ENDPOINTS = sys.argv[1:]
LOCK_SECONDS = 3


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def etcd(path: str, **request: Any) -> Any:
    """Sends one request to the JSON gateway of any member. It is never retried."""
    with contextlib.closing(http.client.HTTPConnection(random.choice(ENDPOINTS), timeout=1)) as connection:
        connection.request("POST", f"/v3/{path}", json.dumps(request))
        response = connection.getresponse()
        if response.status != 200:
            raise OSError(f"etcd responded with {response.status}")
        return json.load(response)


def read(item: str) -> str | None:
    found = etcd("kv/range", key=encode(f"stock/{item}")).get("kvs")
    return base64.b64decode(found[0]["value"]).decode() if found else None


def update(item: str, level: str, expected: str) -> int:
    """Sets a level if it has the expected value, or if none is given. Returns the HTTP status."""
    lock, lease = encode(f"lock/{item}"), etcd("lease/grant", TTL=LOCK_SECONDS)["ID"]
    try:
        is_free = {"key": lock, "target": "CREATE", "create_revision": 0}
        acquired = etcd("kv/txn", compare=[is_free], success=[{"request_put": {"key": lock, "lease": lease}}])
        if not acquired.get("succeeded"):
            return 503
        if expected and read(item) != expected:
            return 412
        is_still_held = {"key": lock, "target": "CREATE", "create_revision": acquired["header"]["revision"]}
        put = {"request_put": {"key": encode(f"stock/{item}"), "value": encode(level)}}
        written = etcd("kv/txn", compare=[is_still_held] if FENCED == "true" else [], success=[put])
        return 200 if written.get("succeeded") else 503
    finally:
        # Otherwise the lock expires with its lease.
        with contextlib.suppress(OSError):
            etcd("kv/lease/revoke", ID=lease)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        level = read(self.path.removeprefix("/stock/"))
        self.respond(404 if level is None else 200, level or "")

    def do_PUT(self) -> None:
        item, _, expected = self.path.removeprefix("/stock/").partition("?expected=")
        level = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.respond(update(item, level, expected), "")

    def respond(self, status: int, body: str) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_: Any) -> None:
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 128

    def handle_error(self, *_: Any) -> None:
        """Logs one line. The connection is closed, so the client does not know the outcome."""
        sys.stderr.write(f"request failed: {sys.exc_info()[1]}\n")


Server(("", 8080), Handler).serve_forever()
