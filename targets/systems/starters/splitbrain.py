"""Splitbrain's client protocol for Python 3.9 and later, with no dependencies.

Subclass `Store`, and pass it to `run_client` (driver = "command") or to `serve` (driver = "json-lines"). A workload of
your own (docs/guides/your-own-workload.md) uses `Op`, `Violation` and `UNKNOWN`.

An exception makes the outcome of a write unknown, which is always safe. Raise `Rejected` only if the request had no
effect and never will. Turn off the client library's retries of writes: a write that is applied twice looks like a bug
of the server. If a stored value cannot be decoded, return it as text instead of raising: that is a finding.
"""

from __future__ import annotations

import functools
import io
import json
import os
import socketserver
import sys
import traceback
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

Message = dict[str, Any]

NOT_SUPPORTED = 10
UNAVAILABLE = 11
UNKNOWN_OUTCOME = 13
PRECONDITION_FAILED = 22


class Rejected(Exception):
    """The request certainly had no effect."""


class ClientError(Exception):
    """The client itself is wrong. That ends the run with an error."""


class Unsupported(Exception):
    """The store does not implement the request."""


@dataclass(frozen=True)
class Status:
    """The role of a node: "leader", "follower", or "candidate" if it knows no leader."""

    role: str
    term: int = 0
    """Its election term, or 0 if it has none. Two leaders of one term are a violation."""


class Node(str):
    """The host name of a client's node."""

    port = 0
    """Its `port` in the system file."""
    _prefix = ""
    _ignores_prefix = False

    @property
    def prefix(self) -> str:
        """On a cluster that Splitbrain did not start, what the names of this run's keys and tables must begin with."""
        self._ignores_prefix = False
        return self._prefix


class _Unknown:
    def __repr__(self) -> str:
        return "UNKNOWN"

    def __bool__(self) -> bool:
        return False


UNKNOWN: Any = _Unknown()
"""The result of an operation that did not succeed, or has not been performed yet."""


class Op(NamedTuple):
    """An operation of a workload. Reading a field that is not available raises an error.

    `Client.invoke` has the fields up to `key`, `step` and `partition` those up to `process`, and `check` has all.
    """

    f: str
    value: Any = None
    result: Any = UNKNOWN
    key: Any = None
    """Its key, if the history records one apart from the value."""
    outcome: str = "info"
    """One of "ok", "fail" if it had no effect, or "info" if that is unknown."""
    process: Any = None
    start_ns: int = 0
    end_ns: int | None = None
    """None if its outcome is unknown."""
    position: int = -1
    """Its index in the history."""


@dataclass(frozen=True)
class Violation:
    """What is wrong with a history, and the operations that show it. The last one is marked in the report."""

    reason: str
    ops: Sequence[Op]
    rule: str | None = None
    """The name of the violated rule. Each rule is a bug of its own. By default, it is derived from the calling statement."""
    callers: list[tuple[str, str, int]] = field(init=False, repr=False, compare=False)
    """The file, function and line of each call that led to it, the innermost first."""

    def __post_init__(self) -> None:
        frames = traceback.walk_stack(sys._getframe(2))
        object.__setattr__(self, "callers", [(it.f_code.co_filename, it.f_code.co_name, line) for it, line in frames])


class Store:
    """The operations of a system. Override those that it has."""

    def read(self, key: int, read_mode: str) -> int | str | None:
        """Returns the value of a register, None if it was never written, or its text if it is damaged."""
        raise Unsupported("read")

    def write(self, key: int, value: int) -> None:
        """Sets a register."""
        raise Unsupported("write")

    def cas(self, key: int, expected: int, value: int) -> bool:
        """Sets a register if it holds `expected`, atomically. Returns whether it did."""
        raise Unsupported("cas")

    def status(self) -> Status:
        """Returns the role of the node. It is needed unless the system file has `leader = false`."""
        raise Unsupported("status")

    def other(self, request: Message) -> Message:
        """Returns the fields of the response to a request of another workload (docs/reference/protocol.md)."""
        raise Unsupported(request["type"])


def run_client(connect: Callable[[Node], Store]) -> None:
    """Serves one client on standard input and output.

    `connect` gets the host name of the client's node. It is called again after any exception of unknown outcome.
    """
    _serve_lines(connect, sys.stdin.buffer, _reserve_output())


def serve(store: Store | Callable[[Node], Store], host: str, port: int = 7000) -> None:
    """Serves clients over TCP, forever. Each connection calls `store` from a thread of its own.

    A server that outlives runs passes a function instead, which returns the store for `node.prefix`.
    """
    connect = (lambda _: store) if isinstance(store, Store) or not callable(store) else store

    class Handler(socketserver.StreamRequestHandler):
        disable_nagle_algorithm = True

        def handle(self) -> None:
            try:
                _serve_lines(connect, self.rfile, self.wfile.write)
            except ConnectionError:
                pass

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = True
        daemon_threads = True
        request_queue_size = 1024

    with Server((host, port), Handler) as server:
        server.serve_forever()


def _reserve_output() -> Callable[[bytes], object]:
    """Returns the function that sends a response. Anything that is printed from now on goes to the log instead."""
    responses = os.fdopen(os.dup(sys.stdout.fileno()), "wb", buffering=0)
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
    if isinstance(sys.stdout, io.TextIOWrapper):
        # Otherwise, it would be written at the exit, after the reason for that exit.
        sys.stdout.reconfigure(line_buffering=True)
    if sys.excepthook is sys.__excepthook__:
        sys.excepthook = functools.partial(_report_exception, responses.fileno())
    return responses.write


def _report_exception(responses: int, *error: Any) -> None:
    sys.__excepthook__(*error)
    # Close the pipe, because a thread of the client library could keep the process alive.
    os.dup2(sys.stderr.fileno(), responses)


def _serve_lines(connect: Callable[[Node], Store], lines: Iterable[bytes], send: Callable[[bytes], object]) -> None:
    store: Store | None = None
    node = Node()
    for line in lines:
        message = json.loads(line)
        request = message["body"]
        try:
            if request["type"] == "init":
                node = Node(request.get("host", message["dest"]))
                node.port, node._prefix = request.get("port", 0), request.get("prefix", "")
                node._ignores_prefix = "prefix" in request
                response: Message = {"prefix": request["prefix"]} if "prefix" in request else {}
            else:
                store = store if store is not None else _connect(connect, node)
                response = _dispatch(store, request)
        except Rejected as error:
            response = _error(UNAVAILABLE, str(error))
        except Unsupported as error:
            response = _error(NOT_SUPPORTED, f"`{error}` is not implemented")
        except ClientError:
            raise
        except Exception as error:  # noqa: BLE001 - any failure leaves the outcome unknown
            # A late response could still arrive on the store's connection.
            store = None
            response = _error(UNKNOWN_OUTCOME, _describe(error))
        body = {"type": request["type"] + "_ok", "in_reply_to": request["msg_id"], "version": 0, **response}
        send(json.dumps({"src": message["dest"], "dest": message["src"], "body": body}).encode() + b"\n")


def _connect(connect: Callable[[Node], Store], node: Node) -> Store:
    try:
        store = connect(node)
    except ClientError:
        raise
    except Exception as error:
        raise Rejected(f"cannot connect: {_describe(error)}") from error
    if node._ignores_prefix:
        raise Rejected("on an existing cluster, the client must read `node.prefix` when it connects, and begin its keys with it")
    return store


def _dispatch(store: Store, request: Message) -> Message:
    kind = request["type"]
    if kind == "read" and "workload" not in request:
        return {"value": store.read(request["key"], request.get("read_mode", ""))}
    if kind == "write":
        store.write(request["key"], request["value"])
        return {}
    if kind == "cas":
        was_set = store.cas(request["key"], request["from"], request["to"])
        if not isinstance(was_set, bool):
            raise ClientError("cas must return True or False")
        return {} if was_set else _error(PRECONDITION_FAILED, "the register holds another value")
    if kind == "status":
        status = store.status()
        return {"role": status.role, "term": status.term, "committed": 0, "applied": 0, "last": 0}
    return store.other(request)


def _describe(error: Exception) -> str:
    """Unlike `repr`, it does not escape the message, which would keep a secret in it from being masked."""
    return f"{type(error).__name__}: {error}".removesuffix(": ")


def _error(code: int, text: str) -> Message:
    return {"type": "error", "code": code, "text": text}
