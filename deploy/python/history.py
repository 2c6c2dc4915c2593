"""Records the operations of threads or tasks in a test, and checks them against a model."""

from __future__ import annotations

import asyncio
import itertools
import json
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, TypeVar

from splitbrain import Rejected
from splitbrain._host import check_integers, to_json
from splitbrain.checking import Report, check_events

Result = TypeVar("Result")

# These usually mean a wrong result or a mistake in the test, and not a lost response.
_BUGS = (AssertionError, AttributeError, LookupError, NameError, TypeError)


@dataclass
class Pending:
    """An operation in progress. Set its `result` before its block ends."""

    result: Any = None


class Recorder:
    """A history that any number of threads and asyncio tasks share. Values and results must be JSON values."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._events: list[str] = []
        self._origin_ns, self._last_ns = time.monotonic_ns(), 0
        self._numbers = itertools.count()
        # The process of each thread or task that has no operation in progress.
        self._idle: weakref.WeakKeyDictionary[object, int] = weakref.WeakKeyDictionary()
        # A thread pool hides exceptions, so `check` raises this one again.
        self._error: Exception | None = None
        # Why the history cannot pass, for the same reason.
        self._gap: str | None = None

    def record(self, f: str, value: Any, perform: Callable[[], Result]) -> Result:
        """Records the operation `f` with its argument, calls `perform`, and records and returns its result."""
        with self.begin(f, value) as pending:
            result = pending.result = perform()
        return result

    @contextmanager
    def begin(self, f: str, value: Any = None) -> Iterator[Pending]:
        """Records the operation of a `with` block, which may await. Exceptions propagate.

        `Rejected` means that the operation had no effect. After any other exception, it may still take effect.
        """
        caller, argument, pending = _caller(), self._encode(value), Pending()
        with self._lock:
            process = self._idle.pop(caller) if caller in self._idle else next(self._numbers)
        self._append(process, "invoke", f, argument)
        try:
            yield pending
        except Rejected:
            self._append(process, "fail", f, argument, caller)
            raise
        except BaseException as error:
            self._append(process, "info", f, argument)
            if isinstance(error, _BUGS) and self._gap is None:
                self._gap = f"`{f}` raised {error!r}, which may hide a wrong result; fix that, or return it as a result"
            raise
        self._append(process, "ok", f, self._encode(pending.result), caller)

    def check(self, model: object, **options: object) -> Report:
        """Checks the history against a module or an object with the definitions of docs/reference/python.md.

        Each keyword is an option of `splitbrain check`, such as `check_time_limit="10s"`. A model that raises an
        exception causes a `ModelError`.
        """
        __tracebackhide__ = True
        if self._error is not None:
            raise ValueError(f"an operation could not be recorded: {self._error}") from self._error
        with self._lock:
            events = "".join(self._events)
        report = check_events(events, model, options)
        if report.verdict != "invalid" and self._gap is not None:
            return Report("unknown", f"unknown: {self._gap}")
        return report

    def _append(self, process: int, kind: str, f: str, value: str, idle: object = None) -> None:
        with self._lock:
            self._last_ns = max(time.monotonic_ns() - self._origin_ns, self._last_ns + 1)
            head = f'"time": {self._last_ns}, "process": {process}, "type": "{kind}", "f": {json.dumps(f)}'
            self._events.append(f'{{{head}, "value": {value}}}\n')
            if idle is not None:
                self._idle[idle] = process

    def _encode(self, value: Any) -> str:
        try:
            check_integers(value)
            return json.dumps(value, default=to_json, allow_nan=False)
        except Exception as error:
            self._error = error
            raise


def _caller() -> object:
    try:
        return asyncio.current_task() or threading.current_thread()
    except RuntimeError:
        return threading.current_thread()
