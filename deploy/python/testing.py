"""Runs Splitbrain from pytest or any other Python program."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path
from typing import Any, Literal, get_args

Verdict = Literal["pass", "violation", "unknown", "harness-error"]

# Executes a command that receives SIGTERM when its parent dies (PR_SET_PDEATHSIG in prctl(2)). `preexec_fn` could
# deadlock in a program with threads.
_FOLLOW_PARENT = """
import ctypes, os, signal, sys
if ctypes.CDLL(None).prctl(1, ctypes.c_ulong(signal.SIGTERM)) != 0:
    sys.exit("prctl(PR_SET_PDEATHSIG) failed; allow that system call")
for ignored in signal.SIGPIPE, signal.SIGXFSZ:
    signal.signal(ignored, signal.SIG_DFL)
if os.getppid() == int(sys.argv[1]):
    os.execv(sys.argv[2], sys.argv[2:])
"""


@dataclass(frozen=True)
class Run:
    """A run that has ended."""

    results: dict[str, Any]
    """The content of its results.json."""
    directory: Path

    @property
    def verdict(self) -> Verdict:
        verdict: Verdict = self.results["verdict"]
        return verdict

    @property
    def report(self) -> Path:
        """Its HTML report."""
        return self.directory / "report.html"

    def __str__(self) -> str:
        lines = [f"{self.verdict}: {self.results['reason']}"]
        ops = (self.results.get("counterexample") or {}).get("ops", [])
        if ops:
            lines += ["", f"  {'from ms':>10} {'to ms':>10}  process  operation"]
        began = min((op["start_ns"] for op in ops), default=0)
        for op in ops:
            start, end = (f"{(ns - began) / 1e6:.3f}" if ns is not None else "?" for ns in (op["start_ns"], op.get("end_ns")))
            lines.append(f"{'✗' if op['culprit'] else ' '} {start:>10} {end:>10}  {op['process']:<7}  {op['text']}")
        return "\n".join([*lines, "", f"report  {self.report}", f"again   {self.results['command']}"])


class RunFailed(AssertionError):
    """A run did not have the expected verdict."""

    def __init__(self, ended: Run, expected: Verdict) -> None:
        super().__init__(str(ended) if expected == "pass" else f"expected {expected}, but got {ended}")
        self.run = ended


def binary() -> Path:
    """The program that was installed with this package."""
    files = metadata.files("splitbrain") or []
    return next(Path(file.locate()).resolve() for file in files if file.parts[-2:] == ("bin", "splitbrain"))


def run(system: str | os.PathLike[str], *, expect: Verdict = "pass", **options: object) -> Run:
    """Runs `splitbrain run`, and raises `RunFailed` unless the verdict is the expected one.

    Each keyword is an option: `time_limit="10s"`, `nemesis=["partition", "kill"]`, `option={"ttl": 5}` or
    `allow_external=True`. `python3` in the system file and its workload mean this interpreter, with its packages.
    If this process is killed, the run heals its faults and ends.
    """
    __tracebackhide__ = True
    if expect not in get_args(Verdict):
        raise ValueError(f"`expect` is {expect!r}; give one of {get_args(Verdict)}")
    command = [sys.executable, "-I", "-S", "-c", _FOLLOW_PARENT, str(os.getpid())]
    command += [str(binary()), "run", "--json", f"--system={os.fspath(system)}"]
    for name, value in options.items():
        command += _arguments("--" + name.replace("_", "-"), value)
    path = os.pathsep.join([os.path.dirname(sys.executable), os.environ.get("PATH", os.defpath)])
    # In a session of its own, Ctrl-C reaches it only once, below. A second signal would end it before it has healed.
    with subprocess.Popen(command, stdout=subprocess.PIPE, env={**os.environ, "PATH": path}, start_new_session=True) as process:
        try:
            output, _ = process.communicate()
        except BaseException:
            # SIGKILL would leave the faults of an existing cluster in effect.
            process.terminate()
            process.communicate()
            raise
    if not output:
        raise RuntimeError(f"the run did not start (exit code {process.returncode}); its standard error has the cause")
    results = json.loads(output)
    ended = Run(results, Path(results.pop("folder")).resolve())
    if ended.verdict != expect:
        raise RunFailed(ended, expect)
    return ended


def _arguments(flag: str, value: object) -> list[str]:
    if isinstance(value, dict):
        return [f"{flag}={name}={_text(item).replace(',', ',,')}" for name, item in value.items()]
    if isinstance(value, (list, tuple)):
        return [f"{flag}={item}" for item in value]
    if value is None or isinstance(value, bool):
        return [flag] if value else []
    return [f"{flag}={value}"]


def _text(value: object) -> str:
    return json.dumps(value) if isinstance(value, bool) else str(value)
