"""A node for any of Maelstrom's workloads, which its argument names: n1 has everything, and the others pass requests on to it.

With the second argument `bug` it has one that each of the workloads must notice. With `hang` n3 soon answers no more, and with `end`
no node ever does.
"""

import itertools
import json
import sys

WORKLOAD, BUG, HANGS = sys.argv[1], "bug" in sys.argv, "hang" in sys.argv
if "end" in sys.argv:
    sys.exit("that was all")
numbers = itertools.count(1)
waiting = {}  # number of a request that was passed on: (client, number of its request)
asked = itertools.count(1)
elements, total, logs, objects = [], 0, {}, {}
me = None


def send(dest, body):
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)


def transact(steps):
    done = []
    for kind, key, value in steps:
        match kind:
            case "r":
                held = objects.get(key)
                value = list(held) if isinstance(held, list) else held
            case "w":
                objects[key] = value
            case "append":
                objects.setdefault(key, []).append(value)
        done.append([kind, key, value])
    return done


def answer(body):
    global total
    # Every twentieth request that changes something is acknowledged, and forgotten. Forgotten deltas must not cancel out.
    changes = body["type"] not in ("read", "poll", "commit_offsets", "list_committed_offsets") and body.get("delta", 1) > 0
    forgets = BUG and changes and next(asked) % 20 == 0
    match body["type"]:
        case "topology" | "commit_offsets":
            return {}
        case "list_committed_offsets":
            return {"offsets": None}
        case "echo":
            return {"echo": "something else" if forgets else body["echo"]}
        case "generate":
            return {"id": 7 if forgets else next(numbers)}
        case "add" | "broadcast":
            if not forgets:
                elements.append(body.get("element", body.get("message")))
                total += body.get("delta", 0)
            return {}
        case "read":
            return {"messages": elements} if WORKLOAD == "broadcast" else {"value": total if "counter" in WORKLOAD else elements}
        case "send":
            log = logs.setdefault(body["key"], [])
            log.append(body["msg"])
            offset = len(log) - 1
            if forgets:
                log[offset] = -1
            return {"offset": offset}
        case "poll":
            return {"msgs": {key: [[at, log] for at, log in enumerate(logs.get(key, []))][first:first + 100]
                             for key, first in body["offsets"].items()}}
        case "txn":
            return {"txn": body["txn"] if forgets else transact(body["txn"])}


for line in sys.stdin:
    message = json.loads(line)
    src, body = message["src"], message["body"]
    if HANGS and me == "n3" and next(asked) > 40:
        continue
    if body["type"] == "init":
        me = body["node_id"]
        send(src, {"type": "init_ok", "in_reply_to": body["msg_id"]})
    elif "in_reply_to" in body:
        client, number = waiting.pop(body["in_reply_to"])
        send(client, body | {"in_reply_to": number})
    elif me == "n1":
        send(src, answer(body) | {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]})
    else:
        number = next(numbers)
        waiting[number] = src, body["msg_id"]
        send("n1", body | {"msg_id": number})
