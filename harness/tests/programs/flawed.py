"""A node with registers and logs in memory, and the flaw that its second argument names.

Its flaws begin after a number of requests, not at a time, so that tests do not depend on the host's speed.
"""

import itertools
import json
import pathlib
import socketserver
import sys

ADDRESS, FLAW, DATA = sys.argv[1:]
HEALTHY_REQUESTS = 150
requests = itertools.count()
offsets = itertools.count()
registers = {}


def respond(body):
    kind = body["type"]
    if kind == "status":
        role = "leader" if ADDRESS.split(":")[0].endswith(".1") else "follower"
        return {"role": role, "term": 1, "committed": 0, "applied": 0, "last": 0}
    if next(requests) > HEALTHY_REQUESTS:
        if FLAW == "malformed":
            return {"value": "text", "version": "none"}
        pathlib.Path(DATA, "loaded").touch()
    if FLAW == "fixed-leader" and not ADDRESS.split(":")[0].endswith(".1"):
        return {"type": "error", "code": 11, "text": "not the leader"}
    if kind == "write":
        if FLAW != "keeps-nothing":
            registers[body["key"]] = body["value"]
        return {"version": 0}
    if kind == "read":
        return {"value": registers.get(body["key"]), "version": 0}
    if kind == "send":
        return {"offset": next(offsets)}
    if kind == "poll":
        return {"msgs": {}}
    return {"type": "error", "code": 10, "text": "not supported"}


class Client(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self):
        for line in self.rfile:
            body = json.loads(line)["body"]
            response = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"], **respond(body)}
            self.wfile.write(json.dumps({"src": "n1", "dest": "c1", "body": response}).encode() + b"\n")


pathlib.Path(DATA).mkdir(parents=True, exist_ok=True)
host, port = ADDRESS.split(":")
socketserver.ThreadingTCPServer.request_queue_size = 64
socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer((host, int(port)), Client).serve_forever()
