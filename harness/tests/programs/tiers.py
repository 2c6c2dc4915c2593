"""A counter in a store, and a stateless service in front of it: tiers.py store | tiers.py plain|retry STORE."""

import json
import os
import sys
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

mode, *store = sys.argv[1:]
lock = threading.Lock()
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def serve_from_disk(path):
    with lock, open("journal", "a+") as journal:
        if path.startswith("/add/"):
            print(path.removeprefix("/add/"), file=journal, flush=True)
            os.fsync(journal)
        journal.seek(0)
        total = sum(map(int, journal))
    if path.startswith("/add/"):
        # Some update always awaits its response.
        time.sleep(0.3)
    return total


def forward(path):
    while True:
        try:
            return json.load(opener.open(f"http://{store[0]}:8080{path}", timeout=0.6))
        except OSError:
            if mode != "retry":
                raise
            time.sleep(0.05)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = json.dumps(serve_from_disk(self.path) if mode == "store" else forward(self.path)).encode()
        self.send_response(200)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


if mode != "store":
    # Like many services, it exits unless its store is there.
    opener.open(f"http://{store[0]}:8080/sum", timeout=30)
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer.handle_error = lambda *_: None
ThreadingHTTPServer(("", 8080), Handler).serve_forever()
