"""A client of the conformance suite's HTTP mock. It is both a program for the `command` driver and a workload."""

from __future__ import annotations

import os
import ssl
from http.client import HTTPConnection, HTTPSConnection
from typing import Any

import splitbrain


class Client(splitbrain.Store):
    def __init__(self, node: splitbrain.Node) -> None:
        self.prefix = node.prefix
        self.connection = HTTPConnection(node, node.port)
        if authority := os.environ["CA"]:
            self.connection = HTTPSConnection(node, node.port, context=ssl.create_default_context(cafile=authority))
        self.connection.connect()

    def request(self, method: str, key: int, body: str | None = None, **headers: str) -> bytes | None:
        """Returns None for a missing key or a failed condition."""
        self.connection.request(method, f"/{self.prefix}{key}", body, headers)
        response = self.connection.getresponse()
        content = response.read()
        if response.status not in (200, 404, 412):
            raise OSError(f"HTTP {response.status}: {content.decode()}")
        return content if response.status == 200 else None

    def get(self, key: int) -> Any:
        """Like many client libraries, it returns bytes if it cannot decode a value."""
        content = self.request("GET", key)
        return int(content) if content and content.isdigit() else content

    def read(self, key: int, read_mode: str) -> Any:
        value = self.get(key)
        return value.decode(errors="replace") if isinstance(value, bytes) else value

    def write(self, key: int, value: int) -> None:
        self.request("PUT", key, str(value))

    def cas(self, key: int, expected: int, value: int) -> bool:
        return self.request("PUT", key, str(value), **{"if-value": str(expected)}) is not None

    def invoke(self, op: splitbrain.Op) -> Any:
        return self.get(1) if op.f == "get" else self.request("PUT", 1, str(op.value)) is not None


if __name__ == "__main__":
    splitbrain.run_client(Client)
