"""Builds the Python package: the helper, `run()` and `Recorder` for pytest, and the program itself.

    python3 scripts/build_wheel.py PROGRAM VERSION DIRECTORY
"""

from __future__ import annotations

import base64
import hashlib
import os
import platform
import re
import sys
import time
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
EXPORTS = """

from splitbrain.checking import ModelError as ModelError
from splitbrain.checking import Report as Report
from splitbrain.history import Recorder as Recorder
from splitbrain.testing import Run as Run
from splitbrain.testing import RunFailed as RunFailed
from splitbrain.testing import binary as binary
from splitbrain.testing import run as run
"""
METADATA = """\
Metadata-Version: 2.4
Name: splitbrain
Version: {version}
Summary: A consistency test harness for replicated systems
License-Expression: Apache-2.0 OR MIT
License-File: LICENSE-APACHE
License-File: LICENSE-MIT
Requires-Python: >=3.9
Classifier: Operating System :: POSIX :: Linux
Classifier: Typing :: Typed
"""
# The oldest C library that pip knows a manylinux tag for on every architecture.
GLIBC_MINOR_MIN = 17
# Zip files cannot represent an earlier time.
YEAR_1980 = 315_532_800


def tag(program: bytes) -> str:
    """The program needs only the C library and libgcc, so its newest symbol version determines the tag."""
    minor = max([GLIBC_MINOR_MIN, *map(int, re.findall(rb"GLIBC_2\.(\d+)", program))])
    return f"py3-none-manylinux_2_{minor}_{platform.machine()}"


def record(files: dict[str, bytes], own_name: str) -> bytes:
    def line(name: str, content: bytes) -> str:
        digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
        return f"{name},sha256={digest},{len(content)}\n"

    return ("".join(line(name, content) for name, content in files.items()) + f"{own_name},,\n").encode()


def build(program: bytes, version: str, directory: Path) -> Path:
    name, platform_tag = f"splitbrain-{version}", tag(program)
    script, info = f"{name}.data/scripts/splitbrain", f"{name}.dist-info"
    files = {
        "splitbrain/__init__.py": (ROOT / "targets/systems/starters/splitbrain.py").read_bytes() + EXPORTS.encode(),
        "splitbrain/_host.py": (ROOT / "targets/systems/starters/workload_host.py").read_bytes(),
        **{f"splitbrain/{path.name}": path.read_bytes() for path in sorted(ROOT.glob("deploy/python/*.py"))},
        "splitbrain/py.typed": b"",
        script: program,
        **{f"{info}/licenses/{path.name}": path.read_bytes() for path in sorted(ROOT.glob("LICENSE-*"))},
        f"{info}/METADATA": METADATA.format(version=version).encode(),
        f"{info}/WHEEL": f"Wheel-Version: 1.0\nGenerator: splitbrain\nRoot-Is-Purelib: false\nTag: {platform_tag}\n".encode(),
    }
    files[f"{info}/RECORD"] = record(files, f"{info}/RECORD")
    modified = time.gmtime(max(YEAR_1980, int(os.environ.get("SOURCE_DATE_EPOCH", time.time()))))
    path = directory / f"{name}-{platform_tag}.whl"
    with zipfile.ZipFile(path, "w") as wheel:
        for member, content in files.items():
            entry = zipfile.ZipInfo(member, modified[:6])
            entry.external_attr = (0o100755 if member == script else 0o100644) << 16
            wheel.writestr(entry, content, zipfile.ZIP_DEFLATED)
    return path


if __name__ == "__main__":
    print(build(Path(sys.argv[1]).read_bytes(), sys.argv[2], Path(sys.argv[3])))
