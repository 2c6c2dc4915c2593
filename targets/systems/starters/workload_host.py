"""Runs a workload that is written in Python: `FILE client` performs its operations, and `FILE model` does the rest.

Splitbrain embeds this program. docs/guides/your-own-workload.md describes the file, and docs/reference/protocol.md the
messages.
"""

from __future__ import annotations

import dataclasses
import importlib.util
import json
import os
import re
import signal
import sys
import traceback
from collections import deque
from collections.abc import Callable, Generator, Iterator
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from random import Random
from types import GeneratorType, ModuleType
from typing import Any

import splitbrain
from splitbrain import UNKNOWN, Message, Op

SCALARS = (type(None), bool, int, float, str, bytes, Decimal, Fraction, Enum)
LONG_NUMBER = re.compile(r"\d{19}")


class WorkloadError(Exception):
    """The workload does not follow its interface."""


def load(path: str) -> ModuleType:
    spec = importlib.util.spec_from_file_location("splitbrain_workload", path)
    if spec is None or spec.loader is None or not os.path.isfile(path):
        raise WorkloadError(f"{path} is not a Python file; correct the path")
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    sys.path.insert(0, os.path.dirname(os.path.abspath(path)))
    spec.loader.exec_module(module)
    return module


def explain(error: BaseException) -> str:
    """The traceback, without the frames of this program."""
    if isinstance(error, WorkloadError):
        return str(error)
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if not frame.filename.startswith("<")]
    last = [] if isinstance(error, KeyboardInterrupt) else traceback.format_exception_only(type(error), error)
    return "".join(["Traceback (most recent call last):\n", *traceback.format_list(frames[-10:]), *last]).rstrip()


def misuse(function: Callable[..., Any], problem: str) -> WorkloadError:
    code = getattr(function, "__code__", None)
    place = f'  File "{code.co_filename}", line {code.co_firstlineno}, in {code.co_name}\n' if code else ""
    return WorkloadError(f"Traceback (most recent call last):\n{place}{problem}")


def canonical(value: Any) -> Any:
    """A deep copy in which equal sets have the same order, so that `repr` identifies it."""
    if isinstance(value, SCALARS):
        return value
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        return type(value)(*map(canonical, value))
    if isinstance(value, deque):
        return deque(map(canonical, value), value.maxlen)
    if isinstance(value, (tuple, list)):
        return type(value)(map(canonical, value))
    if isinstance(value, (set, frozenset)):
        return type(value)(sorted(map(canonical, value), key=repr))
    if isinstance(value, dict):
        # A model may depend on the order of the keys.
        copy = value.copy()
        copy.clear()
        for key, item in value.items():
            copy[key] = canonical(item)
        return copy
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        fields = dataclasses.fields(value)
        if all(field.repr and field.init for field in fields) and hasattr(type(value).__repr__, "__wrapped__"):
            return type(value)(**{field.name: canonical(getattr(value, field.name)) for field in fields})
    raise TypeError(
        f"a state contains a {type(value).__name__}; use numbers, strings, tuples, lists, sets, dictionaries, and "
        "dataclasses with the default `repr`"
    )


def to_json(value: Any) -> Any:
    if value is UNKNOWN:
        return None
    if isinstance(value, (set, frozenset)):
        return sorted(value)
    raise TypeError(f"{value!r} is not a JSON value; return numbers, strings, lists and dictionaries")


def check_integers(value: Any) -> None:
    """Splitbrain would round a larger integer, so that two different ones could seem equal."""
    if isinstance(value, int) and not -(2**63) <= value < 2**64:
        raise WorkloadError(f"the integer {value} does not fit into 64 bits; convert it to a string")
    if isinstance(value, (list, tuple, set, frozenset, dict)):
        for item in value.values() if isinstance(value, dict) else value:
            check_integers(item)


class Model:
    """Responds to the requests for operations and for the model. Each method is named after its request."""

    def __init__(self, workload: ModuleType) -> None:
        self.workload = workload
        self.randoms: dict[int, Random] = {}
        self.clients: dict[int, Generator[Any, Any, Any]] = {}
        # The name of a state is the `repr` of its canonical form.
        self.states: dict[str, Any] = {}
        self.names: dict[str, str] = {}

    def describe(self) -> Message:
        defined = {name for name in vars(self.workload) if callable(getattr(self.workload, name))}
        is_sequential = {"initial", "step"} <= defined
        if is_sequential == ("check" in defined):
            raise WorkloadError("define either `initial()` and `step(state, op)`, or `check(history)`")
        reads = getattr(self.workload, "READS", ())
        if isinstance(reads, str) or not all(isinstance(name, str) for name in reads):
            raise WorkloadError('READS must list the names of operations, as in READS = {"balance"}')
        return {
            "reads": sorted(reads),
            "sequential": is_sequential,
            "partitioned": "partition" in defined,
            "runnable": {"generate", "Client"} <= defined,
        }

    def generate(self, client: int, seed: int, result: Any = UNKNOWN) -> Message:
        generate = self.workload.generate
        if client in self.clients:
            try:
                return self.request(generate, self.clients[client].send(result))
            except StopIteration:
                del self.clients[client]
        op = generate(self.randoms.setdefault(client, Random(f"{seed} {client}")))
        if isinstance(op, GeneratorType):
            self.clients[client] = op
            op = next(op, None)
        return self.request(generate, op)

    def final(self) -> Message:
        final = getattr(self.workload, "final", list)
        return {"ops": [self.request(final, op) for op in final()]}

    @staticmethod
    def request(function: Callable[..., Any], op: Any) -> Message:
        if not (isinstance(op, tuple) and len(op) == 2 and isinstance(op[0], str)):
            raise misuse(function, f'it produced {op!r}; an operation is a name and a value, such as ("balance", 3)')
        return {"f": op[0], "value": op[1]}

    def partition(self, ops: list[Message]) -> Message:
        partition = self.workload.partition
        keys = [partition(Op(**op)) for op in ops]
        if keys != [partition(Op(**op)) for op in ops]:
            raise misuse(partition, "it is not deterministic; make the key depend only on the operation")
        return {"keys": [repr(canonical(key)) for key in keys]}

    def initial(self) -> Message:
        initial = self.workload.initial
        first, second = (self.name(initial, initial()) for _ in range(2))
        if first != second:
            raise misuse(initial, f"it is not deterministic: it returned {first}, and then {second}")
        return {"state": first}

    def name(self, function: Callable[..., Any], state: Any) -> str:
        text = repr(state)
        if text not in self.names:
            try:
                state = canonical(state)
            except TypeError as error:
                raise misuse(function, str(error)) from None
            self.names[text] = repr(state)
            self.states.setdefault(self.names[text], state)
        return self.names[text]

    def outcomes(self, state: Any, op: Op) -> list[Any]:
        outcomes = self.workload.step(state, op)
        return list(outcomes) if isinstance(outcomes, (list, Iterator)) else [outcomes]

    def step(self, state: str, op: Message) -> Message:
        step, before, call = self.workload.step, self.states[state], Op(**op)
        arguments = repr((before, op))
        outcomes = self.outcomes(before, call)
        if repr((before, op)) != arguments:
            raise misuse(step, f"it modified its arguments in the state {state}; return a modified copy instead")
        if (again := self.outcomes(before, call)) != outcomes:
            raise misuse(
                step,
                f"it is not deterministic: in the state {state} it returned {outcomes}, and then {again}; "
                "to allow several outcomes, yield each of them",
            )
        if not all(type(outcome) is tuple and len(outcome) == 2 for outcome in outcomes):
            raise misuse(step, f"it returned {outcomes}; return the next state and the result")
        return {"outcomes": [(state if new is before else self.name(step, new), result) for new, result in outcomes]}

    def check(self, history: list[Message]) -> Message:
        check, ops = self.workload.check, tuple(Op(**op, position=index) for index, op in enumerate(history))
        arguments = repr(history)
        violation = check(ops)
        if repr(history) != arguments:
            raise misuse(check, "it modified the history; work on a copy instead")
        if violation != check(ops):
            raise misuse(check, "it is not deterministic; make its result depend only on the history")
        if violation is None:
            return {}
        if not isinstance(violation, splitbrain.Violation) or not violation.ops:
            raise misuse(check, f"it returned {violation!r}; return None, or a Violation with at least one operation")
        return {"violation": {"reason": violation.reason, "ops": [op.position for op in violation.ops]}}


def serve_model(path: str) -> None:
    # Whatever the workload prints must not reach the protocol.
    responses = os.fdopen(os.dup(sys.stdout.fileno()), "wb", buffering=0)
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
    encode = json.JSONEncoder(default=to_json, allow_nan=False, check_circular=False).encode
    # A background job inherits an ignored SIGINT, by which Splitbrain asks for the traceback of a hang.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    model = None
    for line in sys.stdin.buffer:
        request = json.loads(line)
        try:
            model = model or Model(load(path))
            fields = getattr(model, request.pop("type"))(**request)
            response = encode(fields)
            if LONG_NUMBER.search(response):
                check_integers(fields)
        except BaseException as error:  # noqa: BLE001 - Splitbrain interrupts a workload that hangs, to get its traceback
            response = encode({"error": explain(error)})
        responses.write(response.encode() + b"\n")


class Client(splitbrain.Store):
    """The workload's `Client` behind the client protocol."""

    def __init__(self, client: Any) -> None:
        self.client = client

    def status(self) -> splitbrain.Status:
        status: splitbrain.Status = getattr(self.client, "status", super().status)()
        return status

    def other(self, request: Message) -> Message:
        if request["type"] == "setup":
            getattr(self.client, "setup", lambda: None)()
            return {}
        try:
            result = self.client.invoke(Op(request["f"], request["value"]))
        except NameError as error:
            raise splitbrain.ClientError(explain(error)) from error
        except (AttributeError, TypeError, LookupError) as error:
            # A lost connection can cause these too. If the client is wrong, the message alone does not locate the mistake.
            print(explain(error), file=sys.stderr)
            raise
        try:
            check_integers(result)
            return {"value": json.loads(json.dumps(result, default=to_json, allow_nan=False))}
        except Exception as error:
            # As a failed operation, the result would never be checked.
            raise splitbrain.ClientError(f"the result of `{request['f']}` cannot be recorded: {error}") from error


def main() -> None:
    path, role = sys.argv[1:]
    if role == "client":
        workload = load(path)
        splitbrain.run_client(lambda node: Client(workload.Client(node)))
    else:
        try:
            serve_model(path)
        except (KeyboardInterrupt, BrokenPipeError):
            pass


if __name__ == "__main__":
    main()
