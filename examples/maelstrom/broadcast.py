#!/usr/bin/env python3
"""A node for Maelstrom's broadcast workload: it resends each message to every peer until it is acknowledged."""

import json
import sys
import threading
import time

AGAIN = 0.2  # seconds between retransmissions

messages = []
missing = {}  # node: messages that it has not acknowledged
lock = threading.Lock()
me = None


def send(dest, body):
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)


def hear(heard):
    for message in heard:
        if message not in messages:
            messages.append(message)
            for others in missing.values():
                others.append(message)


def tell():
    while True:
        with lock:
            for node, others in missing.items():
                if others:
                    send(node, {"type": "gossip", "messages": others})
        time.sleep(AGAIN)


for line in sys.stdin:
    request = json.loads(line)
    src, body = request["src"], request["body"]
    reply = {"in_reply_to": body.get("msg_id")}
    with lock:
        match body["type"]:
            case "init":
                me = body["node_id"]
                missing = {node: [] for node in body["node_ids"] if node != me}
                threading.Thread(target=tell, daemon=True).start()
                send(src, reply | {"type": "init_ok"})
            case "topology":
                send(src, reply | {"type": "topology_ok"})
            case "broadcast":
                hear([body["message"]])
                send(src, reply | {"type": "broadcast_ok"})
            case "read":
                send(src, reply | {"type": "read_ok", "messages": messages})
            case "gossip":
                hear(body["messages"])
                send(src, {"type": "heard", "messages": body["messages"]})
            case "heard":
                missing[src] = [message for message in missing[src] if message not in body["messages"]]
