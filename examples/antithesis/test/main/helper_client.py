"""The client of the test commands. As the workload's entrypoint, it sends the setup signal."""

import signal
import time
from http.client import HTTPException
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from antithesis.lifecycle import setup_complete


def status(method: str, host: str, key: str, attempts: int = 1) -> int | None:
    """The status of a request, or None if there is no response."""
    for _ in range(attempts):
        try:
            urlopen(Request(f"http://{host}/{key}", method=method), timeout=1).close()
        except HTTPError as error:
            return error.code
        except (OSError, HTTPException):
            time.sleep(0.1)
        else:
            return 200
    return None


if __name__ == "__main__":
    while status("PUT", "primary", "ready") != 200 or status("GET", "backup", "ready") != 200:
        time.sleep(0.1)
    setup_complete({})
    signal.pause()
