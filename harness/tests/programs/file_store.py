"""An HTTP store that keeps each register in a file that all nodes share, with the flaw that its second argument names."""

import contextlib
import http.server
import itertools
import os
import pathlib
import sys
import tempfile
import time

NODE, FLAW = sys.argv[1:]
FILES = pathlib.Path("/dev/shm/files")
COUNTER = FILES / "counter"
updates = itertools.count(1)


def add(amount):
    with COUNTER.open("a") as log:
        log.write(f"{amount}\n")


def read(key):
    if key == "counter":
        return 200, sum(map(int, COUNTER.read_text().split()))
    with contextlib.suppress(OSError):
        return 200, (FILES / key).read_text()
    return 404, ""


def update(key, value):
    number = next(updates)
    if FLAW == "read-only" and NODE == "n2":
        return 500, "no route to the primary"
    if FLAW == "exits" and number == 20 and not (FILES / "exited").exists():
        (FILES / "exited").touch()
        print("the index has a hole", file=sys.stderr, flush=True)
        os._exit(1)
    if FLAW == "slows-down" and number > 20:
        time.sleep(0.8)
    if FLAW == "queues" and number % 4 == 0:
        return 202, ""
    if key == "counter":
        if number % 5 == 0:
            return 503, "overloaded"
        add(value)
        if FLAW == "duplicates" and number == 42:
            add(value)
    elif FLAW != "drops" or int(key) % 3:
        with tempfile.NamedTemporaryFile("w", dir=FILES, delete=False) as file:
            file.write(value)
        os.replace(file.name, FILES / key)
    return 200, ""


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def respond(self, status, body):
        self.wfile.write(f"HTTP/1.1 {status} -\r\nContent-Length: {len(str(body))}\r\n\r\n{body}".encode())

    def do_GET(self):
        self.respond(*read(self.path[1:]))

    def do_PUT(self):
        self.respond(*update(*self.path[1:].split("/")))


if any(name.lower().endswith("_proxy") for name in os.environ):
    sys.exit("the proxy is unreachable")
FILES.mkdir(exist_ok=True)
COUNTER.touch()
http.server.ThreadingHTTPServer.request_queue_size = 64
http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()
