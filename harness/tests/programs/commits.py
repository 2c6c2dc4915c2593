"""A register server whose bugs are named in the file `commit` of its working copy.

usage: commits.py ADDRESS COMMIT_FILE
"""

import json
import math
import socketserver
import sys
import threading
import time
from pathlib import Path
from typing import Any

BUGS = Path(sys.argv[2]).read_text().split()
if "no-start" in BUGS:
    sys.exit("unknown setting")
LOCK = threading.Lock()
values: dict[str, int] = {}
writes = 0
# The first request that follows the first write by this long raises `late-alarm`.
LATE_SECONDS = 3.5
alarm_time = math.inf


def alarm() -> None:
    print("ERROR index out of step", file=sys.stderr, flush=True)


def respond(request: dict[str, Any]) -> dict[str, Any]:
    global writes, alarm_time
    key = str(request.get("key"))
    if request["type"] == "status":
        return {"role": "leader", "term": 1, "committed": 0, "applied": 0, "last": 0}
    if time.monotonic() >= alarm_time:
        alarm_time = math.inf
        alarm()
    if request["type"] == "read":
        return {"value": values.get(key)}
    writes += 1
    if "alarm" in BUGS and writes == 10:
        alarm()
    if "late-alarm" in BUGS and writes == 1:
        alarm_time = time.monotonic() + LATE_SECONDS
    if "loss" not in BUGS or writes % 2 == 1:
        values[key] = request["value"]
    return {}


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            message = json.loads(line)
            request = message["body"]
            with LOCK:
                body = respond(request)
            body.update(type=request["type"] + "_ok", in_reply_to=request["msg_id"], version=0)
            self.wfile.write(json.dumps({"src": "n1", "dest": message["src"], "body": body}).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True

    def handle_error(self, request: Any, client_address: Any) -> None:
        # A traceback is written in parts, which must not become part of an alarm's line.
        with LOCK:
            super().handle_error(request, client_address)


host, port = sys.argv[1].split(":")
Server((host, int(port)), Handler).serve_forever()
