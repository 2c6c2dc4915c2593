#!/usr/bin/env python3
"""A Maelstrom node that depends on Maelstrom's behavior. It relays each broadcast through n0, once, and never retries."""

import itertools
import json
import sys

if "chatty" in sys.argv:
    print("starting up", flush=True)
me, neighbors, seen, numbers = None, None, [], itertools.count()


def send(dest, body):
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)


for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    assert isinstance(message["id"], int)
    response = {"type": body["type"] + "_ok", "in_reply_to": body.get("msg_id")}
    match body["type"]:
        case "init":
            me, nodes = body["node_id"], body["node_ids"]
            print("hello from", me, file=sys.stderr, flush=True)
        case "topology":
            assert neighbors is None
            neighbors = body["topology"][me]
        case "broadcast" | "relay":
            assert neighbors is not None
            if body["message"] not in seen:
                seen.append(body["message"])
                for node in nodes if me == "n0" else ["n0"]:
                    send(node, {"type": "relay", "message": body["message"]})
        case "read":
            response["messages"] = seen or None
        case "generate":
            number = next(numbers)
            response["id"] = (1 << 100) + number * len(nodes) + nodes.index(me)
            if "refuses" in sys.argv and number % 2:
                response |= {"type": "error", "code": 11}
    if "msg_id" in body:
        send(message["src"], response)
