"""One node of the system: node.py IP [PEER_IP ...]. Replace the dictionary with your replicated state machine."""

from __future__ import annotations

import sys
import threading

import splitbrain


class Node(splitbrain.Store):
    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.registers: dict[int, int] = {}

    def read(self, key: int, read_mode: str) -> int | None:
        with self.lock:
            return self.registers.get(key)

    def write(self, key: int, value: int) -> None:
        with self.lock:
            self.registers[key] = value

    def cas(self, key: int, expected: int, value: int) -> bool:
        with self.lock:
            if self.registers.get(key) != expected:
                return False
            self.registers[key] = value
            return True


if __name__ == "__main__":
    splitbrain.serve(Node(), sys.argv[1])
