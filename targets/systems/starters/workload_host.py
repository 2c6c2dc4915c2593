"""Runs a workload that is written in Python: `FILE client` performs its operations, and `FILE model` does the rest.

Splitbrain embeds this program. docs/reference/python.md describes the file, and docs/reference/protocol.md the
messages.
"""

from __future__ import annotations

import ast
import dataclasses
import functools
import hashlib
import importlib.util
import inspect
import itertools
import json
import linecache
import os
import re
import signal
import sys
import time
import traceback
from collections import OrderedDict, deque
from collections.abc import Callable, Collection, Generator, Iterable, Iterator
from decimal import Decimal
from enum import Enum, EnumMeta
from fractions import Fraction
from random import Random
from types import (
    CellType,
    CodeType,
    FunctionType,
    GeneratorType,
    MethodType,
    ModuleType,
)
from typing import Any, NoReturn

import splitbrain
from splitbrain import UNKNOWN, Message, Op

SCALARS = (type(None), bool, int, float, str, bytes, Decimal, Fraction, Enum)
LONG_NUMBER = re.compile(r"\d{19}")
# `check` is repeated, to detect nondeterminism, only if that takes no noticeable part of the time limit.
REPEATED_CHECK_SECONDS_MAX = 0.1
# Each rotation of a dictionary costs another call of `step`.
ROTATED_ITEMS_MAX = 6
NOT_JSON = "cannot be compared with JSON; return finite numbers, strings, lists, and dictionaries with simple keys"


class WorkloadError(Exception):
    """The workload does not follow its interface."""


class Interruption(BaseException):
    """It passes through the workload's own `except Exception`."""


class NeedsProcess(Interruption):
    """`step` read `op.process`. It is sent only then, because it multiplies the number of distinct transitions."""


class UnavailableField(Interruption):
    """The workload read a field of an operation that has no value there."""


class Unavailable:
    """Stands for such a field if the operation is unpacked or printed."""

    def __repr__(self) -> str:
        return "<unavailable>"

    def __bool__(self) -> NoReturn:
        raise UnavailableField("this field of the operation is available only in `check(history)`")


UNAVAILABLE: Any = Unavailable()


def checked_field(name: str) -> Any:
    index = Op._fields.index(name)
    return property(lambda op: op[index])


class PartialOp(Op):
    """An operation that lacks some fields."""

    __slots__ = ()
    outcome, process, start_ns, end_ns, position = map(checked_field, Op._fields[4:])

    def __getitem__(self, index: Any) -> Any:
        value = tuple.__getitem__(self, index)
        if isinstance(index, slice):
            return tuple(self[at] for at in range(len(self))[index])
        if value is UNAVAILABLE:
            name = Op._fields[index]
            places = "`step`, `partition` and " if name in ("outcome", "process") else ""
            raise UnavailableField(f"`op.{name}` is available only in {places}`check(history)`")
        return value

    def _asdict(self) -> dict[str, Any]:
        return {name: value for name, value in zip(Op._fields, self) if value is not UNAVAILABLE}


class AnonymousOp(PartialOp):
    """An operation whose process was not sent."""

    __slots__ = ()

    def __getitem__(self, index: Any) -> Any:
        fields = Op._fields[index]
        if "process" in (fields if isinstance(index, slice) else [fields]):
            raise NeedsProcess
        return super().__getitem__(index)

    def __iter__(self) -> NoReturn:
        raise NeedsProcess


def model_op(op: Message) -> Op:
    """The operation that `step` and `partition` receive."""
    kind, outcome = PartialOp if "process" in op else AnonymousOp, "ok" if "result" in op else "info"
    known = op["f"], op["value"], op.get("result", UNKNOWN), op.get("key"), outcome, op.get("process", UNAVAILABLE)
    return kind(*known, UNAVAILABLE, UNAVAILABLE, UNAVAILABLE)


def load(path: str) -> ModuleType:
    spec = importlib.util.spec_from_file_location("splitbrain_workload", path)
    if spec is None or spec.loader is None or not os.path.isfile(path):
        raise WorkloadError(f"{path} is not a Python file; correct the path")
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    sys.path.insert(0, os.path.dirname(os.path.abspath(path)))
    spec.loader.exec_module(module)
    return module


def constants(roots: list[Any]) -> set[Any]:
    """The strings that these functions use, directly or through other definitions, and `UNKNOWN` if they use that."""
    found: set[Any] = set()
    seen: dict[int, Any] = {}
    while roots:
        item = roots.pop()
        if id(item) in seen:
            continue
        seen[id(item)] = item
        if isinstance(item, str) or item is UNKNOWN:
            found.add(item)
        elif isinstance(item, FunctionType):
            codes, names = [item.__code__], set()
            for code in codes:
                codes += [it for it in code.co_consts if isinstance(it, CodeType)]
                roots += code.co_consts
                names |= set(code.co_names)
            used = [item.__globals__.get(name) for name in names]
            roots += used + [vars(it).get(name) for it in used if isinstance(it, ModuleType) for name in names]
            roots += [item.__defaults__, getattr(item, "__wrapped__", None)]
            roots += [cell.cell_contents for cell in item.__closure__ or () if cell != CellType()]
        elif isinstance(item, (staticmethod, classmethod, MethodType)):
            roots += [item.__func__, getattr(item, "__self__", None)]
        elif isinstance(item, EnumMeta):
            roots += [member.value for member in item.__members__.values()]  # type: ignore[var-annotated]
        elif isinstance(item, type):
            roots += [*vars(item).values(), *item.__bases__]
        elif isinstance(item, dict):
            roots += item.items()
        elif isinstance(item, (tuple, list, set, frozenset, deque)):
            roots += item
        elif dataclasses.is_dataclass(item):
            roots += [getattr(item, field.name) for field in dataclasses.fields(item)]
        elif hasattr(item, "__dict__") and not isinstance(item, ModuleType):
            roots += [type(item), *vars(item).values()]
    return found


def explain(error: BaseException) -> str:
    """The traceback, without the frames of this program."""
    if isinstance(error, WorkloadError):
        return str(error)
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if not frame.filename.startswith("<") and frame.filename != explain.__code__.co_filename]
    last = [] if isinstance(error, KeyboardInterrupt) else traceback.format_exception_only(type(error), error)
    return "".join(["Traceback (most recent call last):\n", *traceback.format_list(frames[-10:]), *last]).rstrip()


def misuse(function: Callable[..., Any], problem: str) -> WorkloadError:
    code = getattr(function, "__code__", None)
    place = f'  File "{code.co_filename}", line {code.co_firstlineno}, in {code.co_name}\n' if code else ""
    return WorkloadError(f"Traceback (most recent call last):\n{place}{problem}")


def canonical(value: Any, order: Callable[[list[Any]], list[Any]] = list) -> Any:
    """A deep copy in which equal sets have the same order. `order` rearranges the items of each dictionary."""
    if isinstance(value, SCALARS) or value is UNKNOWN or value is UNAVAILABLE:
        return value
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        return type(value)(*(canonical(item, order) for item in value))
    if isinstance(value, deque):
        return deque((canonical(item, order) for item in value), value.maxlen)
    if isinstance(value, (tuple, list)):
        return type(value)(canonical(item, order) for item in value)
    if isinstance(value, (set, frozenset)):
        return type(value)(sorted(map(canonical, value), key=repr))
    if isinstance(value, dict):
        copy = value.copy()
        copy.clear()
        for key, item in value.items() if isinstance(value, OrderedDict) else order(list(value.items())):
            copy[key] = canonical(item, order)
        return copy
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        fields = dataclasses.fields(value)
        has_defaults = hasattr(type(value).__repr__, "__wrapped__") and type(value).__eq__ is not object.__eq__
        if has_defaults and all(field.repr and field.init for field in fields):
            return type(value)(**{field.name: canonical(getattr(value, field.name), order) for field in fields})
    raise TypeError(
        f"a state contains a {type(value).__name__}; use numbers, strings, tuples, lists, sets, dictionaries, and "
        "dataclasses with the default `repr` and `eq`"
    )


def reordered(state: Any) -> list[Any]:
    """Equal states whose dictionaries are reversed or rotated. Small ones begin with each other key."""
    twins, shift, shifts = [], 0, 1

    def rotate(items: list[Any]) -> list[Any]:
        nonlocal shifts
        if len(items) > 2:
            shifts = max(shifts, len(items) if len(items) <= ROTATED_ITEMS_MAX else 2)
        return items[shift:] + items[:shift] if shift else items[::-1]

    while shift < shifts:
        twins.append(canonical(state, rotate))
        shift += 1
    return twins


def identity(value: Any, is_ordered: bool) -> Any:
    """A hashable value that is equal for equal states. With `is_ordered`, the order of dictionaries counts too."""
    if isinstance(value, SCALARS):
        return value
    if isinstance(value, (tuple, list, deque)):
        return type(value), tuple([identity(item, is_ordered) for item in value])
    if isinstance(value, (set, frozenset)):
        return frozenset(value)
    if isinstance(value, dict):
        items = [(key, identity(item, is_ordered)) for key, item in value.items()]
        return type(value), tuple(items) if is_ordered or isinstance(value, OrderedDict) else frozenset(items)
    if dataclasses.is_dataclass(value):
        fields = [field.name for field in dataclasses.fields(value) if field.compare]
        return type(value), tuple([identity(getattr(value, name), is_ordered) for name in fields])
    return canonical(value)


class RecordedSet(list):  # type: ignore[type-arg]
    """The elements of a set in a history, which need not be hashable."""


def from_typed(value: Any, set_type: type = list) -> Any:
    """Decodes a `typed_value` or a `typed_result`."""
    if isinstance(value, list):
        return [from_typed(item, set_type) for item in value]
    if not isinstance(value, dict):
        return value
    if "map" in value:
        return {key: from_typed(item, set_type) for key, item in value["map"].items()}
    return Decimal(value["decimal"]) if "decimal" in value else set_type(from_typed(value["set"], set_type))


def with_decimals(op: Message) -> Message:
    """The operation with exact decimals in its value and its result."""
    plain = {name: item for name, item in op.items() if not name.startswith("typed_")}
    return {**plain, **{name: from_typed(op[f"typed_{name}"]) for name in ("value", "result") if f"typed_{name}" in op}}


def has_elements(result: Collection[Any], recorded: list[Any]) -> bool:
    """Whether a result has exactly the recorded elements, in any order."""
    rest: set[Any] | list[Any]
    try:
        rest = set(result)
    except TypeError:
        rest = list(result)
    for item in recorded:
        is_plain = isinstance(item, SCALARS) and item in rest
        found = item if is_plain else next((own for own in rest if is_recorded_as(own, item)), UNKNOWN)
        if found is UNKNOWN:
            return False
        rest.remove(found)
    return len(result) == len(recorded)


def is_recorded_as(result: Any, recorded: Any) -> bool:
    """Whether a result equals a JSON value, which has lists for tuples and sets, and strings for keys."""
    if result == recorded:
        return True
    if isinstance(result, (tuple, list, deque, set, frozenset)) and isinstance(recorded, list):
        if isinstance(result, (set, frozenset)) or isinstance(recorded, RecordedSet):
            return has_elements(result, recorded)
        return len(result) == len(recorded) and all(map(is_recorded_as, result, recorded))
    if isinstance(result, dict) and isinstance(recorded, dict):
        named = {key if isinstance(key, str) else json.dumps(key, default=repr): it for key, it in result.items()}
        return named.keys() == recorded.keys() and all(is_recorded_as(named[key], recorded[key]) for key in named)
    # An exact number is rounded only if the other one was.
    if isinstance(result, (Decimal, Fraction, float)) and isinstance(recorded, (Decimal, float)):
        return (isinstance(result, float) or isinstance(recorded, float)) and float(result) == float(recorded)
    return result is UNKNOWN and recorded is None


def with_returned(generator: Generator[Any, Any, Any]) -> Generator[Any, Any, None]:
    """What a generator yields, and then what it returns: one item, or a list of them."""
    last = yield from generator
    for item in last if isinstance(last, list) else [] if last is None else [last]:  # noqa: UP028 - a list has no `send`
        yield item


def to_json(value: Any) -> Any:
    if value is UNKNOWN:
        return None
    if isinstance(value, (set, frozenset)):
        try:
            return sorted(value)
        except TypeError:
            return sorted(value, key=repr)
    if isinstance(value, deque):
        return list(value)
    raise TypeError(f"{value!r} is not a JSON value; return numbers, strings, lists and dictionaries")


def expected_json(value: Any) -> Any:
    """A model's result may also be an exact number."""
    return float(value) if isinstance(value, (Decimal, Fraction)) else to_json(value)


def unrounded(digits: str) -> int | str:
    """An integer, or its digits if Splitbrain would round it."""
    return int(digits) if -(2**63) <= int(digits) < 2**64 else digits


def check_integers(value: Any) -> None:
    """Splitbrain would round a larger integer, so that two different ones could seem equal."""
    if isinstance(value, int) and not -(2**63) <= value < 2**64:
        raise WorkloadError(f"the integer {value} does not fit into 64 bits; convert it to a string")
    if isinstance(value, (list, tuple, set, frozenset, dict)):
        for item in value.values() if isinstance(value, dict) else value:
            check_integers(item)


class Model:
    """Responds to the requests for operations and for the model. Each method is named after its request."""

    def __init__(self, workload: Any) -> None:
        self.workload = workload
        self.randoms: dict[int, Random] = {}
        self.clients: dict[int, Generator[Any, Any, Any]] = {}
        self.finals: dict[int, Generator[Any, Any, Any]] = {}
        # The name of a state is the `repr` of the first one that equals it. Each has twins that must behave like it.
        self.states: dict[str, tuple[Any, list[Any]]] = {}
        self.names: dict[Any, str] = {}
        self.partitions: dict[Any, str] = {}
        # Whether two equal states have differed in the order of a dictionary, and whether `step` depends on that order.
        self.has_merged = self.is_ordered = False
        functions = ("initial", "step", "partition", "check", "eventually")
        self.constants = constants([getattr(workload, name, None) for name in functions])

    def decoded(self, op: Message) -> Message:
        """The operation with the name that the model uses, or else with `f`, which released models expect."""
        op = dict(with_decimals(op))
        name = op.pop("recorded_f", op["f"])
        spellings = (it for it in (name, name.lower(), name.upper()) if it in self.constants)
        return {**op, "f": next(spellings, op["f"])}

    def describe(self) -> Message:
        defined = {name for name in dir(self.workload) if callable(getattr(self.workload, name))}
        is_sequential = {"initial", "step"} <= defined
        if len({"initial", "step"} & defined) == 1:
            raise WorkloadError("a model needs both `initial()` and `step(state, op)`; define the other one")
        if not is_sequential and not defined & {"check", "eventually"}:
            raise WorkloadError("define `initial()` and `step(state, op)`, or `check(history)`, or `eventually(history)`")
        reads = getattr(self.workload, "READS", ())
        if isinstance(reads, str) or not all(isinstance(name, str) for name in reads):
            raise WorkloadError('READS must list the names of operations, as in READS = {"balance"}')
        return {
            "reads": sorted(reads),
            "sequential": is_sequential,
            "has_check": "check" in defined,
            "has_eventually": "eventually" in defined,
            "partitioned": "partition" in defined,
            "runnable": {"generate", "Client"} <= defined,
            "has_final": hasattr(self.workload, "final"),
            "stepwise_final": inspect.isgeneratorfunction(inspect.unwrap(getattr(self.workload, "final", list))),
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
            op = self.clients[client] = with_returned(op)
            op = next(op, None)
        return self.request(generate, op)

    def final(self, client: int | None = None, result: Any = UNKNOWN) -> Message:
        final: Any = getattr(self.workload, "final", list)
        if client is None:
            ops = final()
            if isinstance(ops, GeneratorType) and ops.gi_code.co_name != "<genexpr>":
                raise misuse(final, "it returned a generator, which would receive no results; use `yield from`")
            return {"ops": [self.request(final, op) for op in ops]}
        if result is UNKNOWN:
            self.finals[client], result = with_returned(final()), None
        try:
            return {"ops": [self.request(final, self.finals[client].send(result))]}
        except StopIteration:
            return {"ops": []}

    @staticmethod
    def request(function: Callable[..., Any], op: Any) -> Message:
        if not (isinstance(op, tuple) and len(op) == 2 and isinstance(op[0], str)):
            raise misuse(function, f'it produced {op!r}; an operation is a name and a value, such as ("balance", 3)')
        return {"f": op[0], "value": op[1]}

    def partition(self, ops: list[Message]) -> Message:
        partition, ops = self.workload.partition, list(map(self.decoded, ops))
        keys = [partition(model_op(op)) for op in ops]
        if keys != [partition(model_op(op)) for op in ops]:
            raise misuse(partition, "it is not deterministic; make the key depend only on the operation")
        are_pairs = all("key" not in op and isinstance(op["value"], list) and len(op["value"]) == 2 for op in ops)
        if are_pairs and all(key is None for key in keys) and any(op["value"][0] != ops[0]["value"][0] for op in ops):
            raise misuse(
                partition,
                "it returned None for every operation, and each value is a pair, as in `jepsen.independent`; take the "
                "key from `op.value[0]` and the value from `op.value[1]`, or record a `:key`",
            )
        return {"keys": [self.partitions.setdefault(identity(key, False), str(len(self.partitions))) for key in keys]}

    def initial(self) -> Message:
        initial = self.workload.initial
        first, second = (self.name(initial, initial()) for _ in range(2))
        if first != second:
            raise misuse(initial, f"it is not deterministic: it returned {first}, and then {second}")
        return {"state": first}

    def name(self, function: Callable[..., Any], state: Any) -> str:
        try:
            key = identity(state, self.is_ordered)
            if key not in self.names:
                state = canonical(state)
                name = repr(state)
                twins = reordered(state) if self.has_merged and not self.is_ordered else [state]
                name += f" #{len(self.states)}" if name in self.states else ""
                self.names[key], self.states[name] = name, (state, twins)
            elif not self.has_merged and "{" in self.names[key]:
                self.has_merged = identity(state, True) != identity(self.states[self.names[key]][0], True)
        except TypeError as error:
            raise misuse(function, str(error)) from None
        return self.names[key]

    def outcomes(self, state: Any, op: Op) -> list[Any]:
        outcomes = self.workload.step(state, op)
        if isinstance(outcomes, GeneratorType):
            outcomes = with_returned(outcomes)
        return list(outcomes) if isinstance(outcomes, (list, Iterator)) else [outcomes]

    def has_outcomes(self, state: Any, op: Op, outcomes: list[Any]) -> bool:
        try:
            own = self.outcomes(state, op)
        except Exception:  # noqa: BLE001 - the equal state raised none
            return False
        return own == outcomes or (all(it in outcomes for it in own) and all(it in own for it in outcomes))

    def step(self, state: str, op: Message) -> Message:
        recorded = from_typed(op["typed_result"], RecordedSet) if "typed_result" in op else op.get("result")
        op = self.decoded(op)
        step, (before, twins), call = self.workload.step, self.states[state], model_op(op)
        arguments = repr((before, op))
        outcomes = self.outcomes(before, call)
        if repr((before, op)) != arguments:
            raise misuse(step, f"it modified its arguments in the state {state}; return a modified copy instead")
        if not all(self.has_outcomes(twin, call, outcomes) for twin in twins):
            if (again := self.outcomes(before, call)) != outcomes or twins[0] is before:
                raise misuse(
                    step,
                    f"it is not deterministic: in the state {state} it returned {outcomes}, and then {again}; "
                    "to allow several outcomes, yield each of them",
                )
            self.is_ordered = True
            return self.forget_states()
        if not all(type(outcome) is tuple and len(outcome) == 2 for outcome in outcomes):
            raise misuse(step, f"it returned {outcomes}; return the next state and the result")
        had_merged = self.has_merged
        named = [(state if new is before else self.name(step, new), result) for new, result in outcomes]
        if self.has_merged != had_merged:
            # The earlier transitions were not compared with those of reordered states.
            return self.forget_states()
        return {
            "outcomes": named,
            # A model that never mentions `UNKNOWN` treats it as an ordinary value.
            "guessed": "result" not in op
            and UNKNOWN not in self.constants
            and any(new is not before and UNKNOWN in constants([new]) for new, _ in outcomes),
            "matches": ["result" not in op or is_recorded_as(result, recorded) for _, result in outcomes],
        }

    def forget_states(self) -> Message:
        self.names, self.states = {}, {}
        return {"restart": "states"}

    def check(self, history: list[Message], watched: Collection[str] = ()) -> Message:
        return self.evaluate(until_compared(self.workload.check, watched) if watched else self.workload.check, history)

    def eventually(self, history: list[Message]) -> Message:
        return self.evaluate(self.workload.eventually, history)

    def evaluate(self, check: Callable[..., Any], history: list[Message]) -> Message:
        history = list(map(self.decoded, history))
        ops = tuple(Op(**op, position=index) for index, op in enumerate(history))
        arguments, started = repr(history), time.monotonic()
        violations = self.violations(check, ops)
        is_repeated = time.monotonic() - started < REPEATED_CHECK_SECONDS_MAX
        if repr(history) != arguments:
            raise misuse(check, "it modified the history; work on a copy instead")
        if is_repeated and violations != self.violations(check, ops):
            raise misuse(check, "it is not deterministic; make its result depend only on the history")
        return violations

    def violations(self, check: Callable[..., Any], history: tuple[Op, ...]) -> Message:
        """Returns the first violation of each rule. A single `violation` may hide those of other rules."""
        returned = check(history)
        is_several = isinstance(returned, (list, tuple, GeneratorType))
        by_rule: dict[str, Message] = {}
        for found in with_returned(iter_all(returned)) if is_several else [returned]:
            if found is None:
                continue
            ops = list(found.ops) if isinstance(found, splitbrain.Violation) and isinstance(found.ops, Iterable) else []
            if not ops or not all(isinstance(op, Op) for op in ops):
                raise misuse(check, f"it returned {found!r}; return None, or Violations with a nonempty list of operations")
            rule, place = (str(found.rule), "") if found.rule else default_rule(tuple(found.callers))
            by_rule.setdefault(rule, {"rule": rule, "reason": f"{found.reason}{place}", "ops": [op.position for op in ops]})
        return {"violations": list(by_rule.values())} if is_several else {"violation": next(iter(by_rule.values()), None)}


def until_compared(check: Callable[..., Any], watched: Collection[str]) -> Callable[..., Any]:
    """A `check` that omits the violations that it finds after looking for an operation with one of these names."""
    comparisons = []

    class Name(str):
        __slots__ = ()

        def __eq__(self, other: object) -> bool:
            if type(other) is str and other in watched:
                comparisons.append(other)
            return str(self) == other

        def __ne__(self, other: object) -> bool:
            return not self == other

        def __getattribute__(self, method: str) -> Any:
            # A method such as `startswith` may select any name.
            if not method.startswith("__"):
                comparisons.append(method)
            return super().__getattribute__(method)

        def __hash__(self) -> int:
            # So may a set or a dictionary.
            comparisons.append(str(self))
            return super().__hash__()

    def limited(history: tuple[Op, ...]) -> Any:
        comparisons.clear()
        returned = check(tuple(op._replace(f=Name(op.f)) for op in history))
        if isinstance(returned, GeneratorType):
            return list(itertools.takewhile(lambda _: not comparisons, with_returned(returned)))
        return None if comparisons else returned

    return limited


def iter_all(items: Iterable[Any]) -> Generator[Any, None, Any]:
    return (yield from items)


@functools.cache
def default_rule(callers: tuple[tuple[str, str, int], ...]) -> tuple[str, str]:
    """Returns the name of the rule that these calls report, and its place for a message.

    The name depends on the text of the statements, and not on their lines, so that other edits of the file keep it.
    """
    own = list(itertools.takewhile(lambda call: call[0] != default_rule.__wrapped__.__code__.co_filename, callers))
    file, _, line = own[0]
    function = next((name for _, name, _ in own if not name.startswith("<")), "check")
    # Neither the depth of a recursion counts, nor whether this version of Python gives a comprehension a frame.
    innermost = {(path, name): number for path, name, number in reversed(own)}
    statements = sorted({statement_at(path, number) for (path, _), number in innermost.items()})
    digest = hashlib.sha256(repr(statements).encode()).hexdigest()
    return f"{function}#{digest[:6]}", f" ({os.path.basename(file)}:{line})"


def statement_at(path: str, line: int) -> tuple[str, int]:
    """Returns the innermost statement with this line, without spaces, and the number of equal statements before it."""
    source = "".join(linecache.getlines(path))
    nodes = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.stmt) and node.lineno <= line]
    texts = []
    for node in sorted(nodes, key=lambda node: (node.lineno, node.col_offset)):
        text = ast.get_source_segment(source, node) or ""
        texts.append("".join((text.partition("\n")[0] if hasattr(node, "body") else text).split()))
    return (texts[-1], texts.count(texts[-1]) - 1) if texts else ("", line)


def respond(model: Callable[[], Model], line: bytes, errors: type[BaseException] = BaseException) -> bytes:
    """The response to a request of the model protocol. An exception among `errors` becomes its message."""
    encode = json.JSONEncoder(default=expected_json, allow_nan=False, check_circular=False).encode
    request = json.loads(line)
    try:
        fields = getattr(model(), request.pop("type"))(**request)
        try:
            response = encode(fields)
        except (TypeError, ValueError):
            if "matches" not in fields:
                raise
            results = [result for _, result in fields["outcomes"]]
            raise misuse(model().workload.step, f"its results {results} {NOT_JSON}") from None
        if LONG_NUMBER.search(response):
            # The results of a step were already compared, and are only displayed.
            if "matches" in fields:
                response = encode(json.loads(response, parse_int=unrounded))
            else:
                check_integers(fields)
    except NeedsProcess:
        response = encode({"restart": "process"})
    except (errors, Interruption) as error:
        response = encode({"error": explain(error)})
    return response.encode() + b"\n"


def serve_model(path: str) -> None:
    # Whatever the workload prints must not reach the protocol.
    responses = os.fdopen(os.dup(sys.stdout.fileno()), "wb", buffering=0)
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
    # Splitbrain interrupts a workload that hangs, to get its traceback. A background job inherits an ignored SIGINT.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    model = functools.cache(lambda: Model(load(path)))
    for line in sys.stdin.buffer:
        responses.write(respond(model, line))


def call_client(function: Callable[..., Any], *arguments: Any) -> Any:
    """Calls the client's constructor, `setup` or `status`, and ends the process after an exception that no fault can cause."""
    try:
        return function(*arguments)
    except NameError as error:
        # The cleanup after a refused connection can use a variable that was never assigned.
        if isinstance(error, UnboundLocalError) or error.__context__ is not None:
            raise
        raise splitbrain.ClientError(explain(error)) from error


class Client(splitbrain.Store):
    """The workload's `Client` behind the client protocol."""

    def __init__(self, client: Any) -> None:
        self.client = client

    def status(self) -> splitbrain.Status:
        status: splitbrain.Status = call_client(getattr(self.client, "status", super().status))
        return status

    def other(self, request: Message) -> Message:
        if request["type"] == "setup":
            call_client(getattr(self.client, "setup", lambda: None))
            return {}
        try:
            result = self.client.invoke(PartialOp(request["f"], request["value"], UNKNOWN, None, *[UNAVAILABLE] * 5))
        except (NameError, UnavailableField) as error:
            raise splitbrain.ClientError(explain(error)) from error
        except (AssertionError, AttributeError, TypeError, LookupError) as error:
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
        # The workload may print while it is imported.
        send = splitbrain._reserve_output()
        workload = load(path)
        splitbrain._serve_lines(lambda node: Client(call_client(workload.Client, node)), sys.stdin.buffer, send)
    else:
        try:
            serve_model(path)
        except (KeyboardInterrupt, BrokenPipeError):
            pass


if __name__ == "__main__":
    main()
