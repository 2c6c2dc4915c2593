"""A set of keys over HTTP. The primary acknowledges a key only when its backup has it, unless BUG is set."""

import os
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import Request, urlopen

from antithesis.assertions import sometimes

BACKUP = os.environ.get("BACKUP")


def store(key: str) -> None:
    file = os.open(f"/data/{key}", os.O_CREAT | os.O_WRONLY)
    try:
        os.fsync(file)
    finally:
        os.close(file)


def replicate(key: str) -> bool:
    try:
        urlopen(Request(f"http://{BACKUP}/{key}", method="PUT"), timeout=0.3).close()
    except (OSError, HTTPException):
        return False
    return True


class Handler(BaseHTTPRequestHandler):
    def do_PUT(self) -> None:
        key = os.path.basename(self.path)
        store(key)
        is_safe = not BACKUP or replicate(key)
        if BACKUP:
            sometimes(not is_safe, "Replication fails", {"key": key})
        self.respond(200 if is_safe or os.environ.get("BUG") else 503)

    def do_GET(self) -> None:
        self.respond(200 if os.path.basename(self.path) in os.listdir("/data") else 404)

    def respond(self, status: int) -> None:
        self.send_response(status)
        self.end_headers()


ThreadingHTTPServer(("", 80), Handler).serve_forever()
