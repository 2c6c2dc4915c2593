"""A server of registers that outlives runs, and prints its port. With the argument `shared`, it ignores their prefixes.

With `distant`, the first request of each connection takes 0.7 s, as a login in another region does.
"""

import socket
import sys
import time
from collections import defaultdict

import splitbrain


class Registers(splitbrain.Store):
    def __init__(self):
        self.values = {}

    def read(self, key, read_mode):
        return self.values.get(key)

    def write(self, key, value):
        self.values[key] = value


def connect(node):
    time.sleep(0.7 if "distant" in sys.argv else 0)
    return stores[node.prefix]


stores = defaultdict(Registers)
with socket.create_server(("127.0.0.1", 0)) as probe:
    port = probe.getsockname()[1]
store = Registers() if "shared" in sys.argv else connect
print(port, flush=True)
splitbrain.serve(store, "127.0.0.1", port)
