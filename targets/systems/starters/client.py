"""One client of the system. Replace the HTTP requests with calls to your client library."""

from __future__ import annotations

from http.client import HTTPConnection

import splitbrain


class Client(splitbrain.Store):
    def __init__(self, node: str) -> None:
        # Without a timeout, a client of a paused node would wait until the node resumes.
        self.connection = HTTPConnection(node, 9000, timeout=5)
        self.connection.connect()

    def request(self, method: str, key: int, body: str | None = None) -> bytes | None:
        self.connection.request(method, f"/kv/{key}", body)
        response = self.connection.getresponse()
        content = response.read()
        if response.status == 404 and method == "GET":
            return None
        if response.status != 200:
            raise OSError(f"HTTP {response.status}")
        return content

    def read(self, key: int, read_mode: str) -> int | str | None:
        content = self.request("GET", key)
        try:
            return None if content is None else int(content)
        except ValueError:
            # An exception would only fail the read. A damaged value must be reported.
            return repr(content)

    def write(self, key: int, value: int) -> None:
        self.request("PUT", key, str(value))


if __name__ == "__main__":
    splitbrain.run_client(Client)
