"""The rules of the shop: no show is oversold, and every accepted order is shipped exactly once."""

import contextlib
import http.client
import itertools
import json
from collections.abc import Iterator, Sequence
from random import Random
from typing import Any

from splitbrain import Node, Op, Violation

SEATS, READS = 3, {"sold", "shipments"}
numbers = itertools.count()


def generate(random: Random) -> tuple[str, list[int]]:
    number = next(numbers)
    # Each show is on sale for a few requests, so that there are always seats to compete for.
    show = number // 8
    return ("order", [number, show]) if random.random() < 0.7 else ("sold", [show])


def final() -> list[tuple[str, list[int]]]:
    return [("shipments", [])]


class Client:
    def __init__(self, node: Node) -> None:
        self.node = node

    def invoke(self, op: Op) -> Any:
        with contextlib.closing(http.client.HTTPConnection(self.node, self.node.port, timeout=5)) as connection:
            connection.request("POST", "/".join(["", op.f, *map(str, op.value)]))
            return json.load(connection.getresponse())


def initial() -> int:
    return 0


def partition(op: Op) -> Any:
    return op.value[-1] if op.value else None


def step(sold: int, op: Op) -> tuple[int, Any]:
    if op.f == "order":
        return min(sold + 1, SEATS), sold < SEATS
    return sold, sold if op.f == "sold" else op.result


def audits(history: Sequence[Op]) -> list[Op]:
    return [op for op in history if op.f == "shipments" and op.outcome == "ok"]


def check(history: Sequence[Op]) -> Iterator[Violation]:
    for audit in audits(history):
        for number, count in audit.result.items():
            if count > 1:
                yield Violation(f"order {number} was shipped {count} times", [audit], "shipped-twice")


def eventually(history: Sequence[Op]) -> Iterator[Violation]:
    for audit in audits(history)[-1:]:
        for op in history:
            if op.f == "order" and op.result and str(op.value[0]) not in audit.result:
                yield Violation(f"order {op.value[0]} was accepted, but never shipped", [op, audit], "not-shipped")
