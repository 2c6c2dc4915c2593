"""Checks a history with `splitbrain check`, against a model that stays in this process."""

from __future__ import annotations

import html
import os
import selectors
import shlex
import socket
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from splitbrain import _host
from splitbrain.testing import _arguments, binary

Verdict = Literal["valid", "invalid", "unknown"]
VERDICTS: dict[int, Verdict] = {0: "valid", 1: "invalid", 3: "unknown"}

# Splitbrain starts this as the model. It only hands its connection over to the test.
_RELAY = "import socket, sys; socket.send_fds(socket.socket(fileno=int(sys.argv[1])), [b'.'], [0])"


class ModelError(Exception):
    """The model raised an exception, or does not follow its interface. There is no verdict."""


@dataclass(frozen=True)
class Report:
    """The result of a check. It converts to the text that `splitbrain check` prints."""

    verdict: Verdict
    text: str
    # What `splitbrain check` needs to write the page, if the verdict is its own.
    _input: tuple[str, object, Mapping[str, object]] | None = field(default=None, repr=False)

    def __str__(self) -> str:
        return self.text

    def assert_valid(self) -> None:
        """Fails a test with the counterexample, or with the reason why the verdict is unknown."""
        __tracebackhide__ = True
        if self.verdict != "valid":
            raise AssertionError(self.text)

    def write_html(self, path: str | os.PathLike[str]) -> None:
        """Writes a self-contained page with the history and its counterexample."""
        if self._input is None:
            page = f'<!doctype html><meta charset="utf-8"><title>{self.verdict}</title><p>{html.escape(self.text)}</p>\n'
            Path(path).write_text(page, encoding="utf-8")
            return
        events, model, options = self._input
        check_events(events, model, {**options, "html": os.fspath(path)})


def check_events(events: str, model: object, options: Mapping[str, object]) -> Report:
    """Checks the JSON lines of a history."""
    __tracebackhide__ = True
    if not events:
        return Report("unknown", "unknown: no operation was recorded, so nothing was checked")
    ours, theirs = socket.socketpair()
    with ours, theirs, tempfile.TemporaryDirectory() as directory, tempfile.TemporaryFile() as output:
        relay = shlex.join([sys.executable, "-I", "-S", "-c", _RELAY, str(theirs.fileno())])
        Path(directory, "model").write_text(f"#!/bin/sh\nexec {relay}\n")
        Path(directory, "model").chmod(0o700)
        Path(directory, "history").write_text(events)
        command = [str(binary()), "check", f"--model={directory}/model", "--format=elle-json", f"{directory}/history"]
        for name, value in options.items():
            command += _arguments("--" + name.replace("_", "-"), value)
        with subprocess.Popen(command, stdout=output, stderr=output, pass_fds=[theirs.fileno()]) as process:
            theirs.close()
            try:
                has_failed = _serve(ours, model)
            except BaseException:
                process.kill()
                raise
        output.seek(0)
        text = output.read().decode().replace(f"{directory}/", "").strip()
    if process.returncode not in VERDICTS:
        raise ModelError(text) if has_failed else ValueError(text)
    return Report(VERDICTS[process.returncode], text, (events, model, options))


def _serve(relays: socket.socket, model: object) -> bool:
    """Responds to each connection that a relay hands over, until Splitbrain has exited. Returns whether the model failed."""
    has_failed = False
    with selectors.DefaultSelector() as selector:
        selector.register(relays, selectors.EVENT_READ)
        try:
            while True:
                for key, _ in selector.select():
                    if key.data is not None:
                        response = key.data.respond()
                        has_failed |= response.startswith(b'{"error"')
                        if not response:
                            selector.unregister(key.fileobj).data.close()
                        continue
                    _, descriptors, _, _ = socket.recv_fds(relays, 1, 1)
                    if not descriptors:
                        return has_failed
                    selector.register(descriptors[0], selectors.EVENT_READ, _Connection(descriptors[0], model))
        finally:
            for key in selector.get_map().values():
                if key.data is not None:
                    key.data.close()


class _RecordedModel(_host.Model):
    def describe(self) -> dict[str, object]:
        # A recorder stores what each operation returned, even if that is its argument.
        return {**super().describe(), "exact_results": True}


class _Connection:
    def __init__(self, descriptor: int, model: object) -> None:
        self.socket = socket.socket(fileno=descriptor)
        self.requests = self.socket.makefile("rb")
        self.model = _RecordedModel(model)

    def respond(self) -> bytes:
        """Responds to one request, and returns the response, which is empty at the end."""
        try:
            line = self.requests.readline()
            response = _host.respond(lambda: self.model, line, Exception) if line.endswith(b"\n") else b""
            self.socket.sendall(response)
        except ConnectionError:
            return b""
        return response

    def close(self) -> None:
        self.requests.close()
        self.socket.close()
