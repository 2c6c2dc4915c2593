"""Emulates the commands of podman and kubectl that deploy/kubernetes/nightly.sh uses.

usage: kubernetes.py ROOT podman|kubectl ARGUMENT...
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import yaml

ROOT = Path(sys.argv[1])
IMAGE, JOBS, VOLUME = ROOT / "image", ROOT / "jobs", ROOT / "volume"


def build(containerfile: str) -> None:
    """Copies the build context, and executes the instructions that follow that in the Containerfile."""
    shutil.rmtree(IMAGE, ignore_errors=True)
    shutil.copytree(".", IMAGE)
    _, instructions = Path(containerfile).read_text().split("COPY . .\n")
    for command in re.findall(r"^RUN (.*)", instructions, re.MULTILINE):
        if subprocess.call(command, shell=True, cwd=IMAGE):
            sys.exit(f"the build failed at `{command}`")


def run_index(spec: dict, index: int) -> bool:
    """Runs the pods of one index according to the Job's failure policy, and returns whether one succeeded."""
    (container,) = spec["template"]["spec"]["containers"]
    (mount,) = container["volumeMounts"]
    (rule,) = spec["podFailurePolicy"]["rules"]
    assert rule["action"] == "FailIndex"

    def mounted(text: str) -> str:
        return re.sub(rf"(?<!\S){mount['mountPath']}", str(VOLUME), text)

    env = {variable["name"]: mounted(variable["value"]) for variable in container["env"]}
    env |= {"PATH": os.environ["PATH"], "JOB_COMPLETION_INDEX": str(index)}
    directory = IMAGE if container["image"].startswith("registry.example/") else ROOT
    for _ in range(spec["backoffLimitPerIndex"] + 1):
        code = subprocess.call([mounted(word) for word in container["command"]], cwd=directory, env=env)
        if code == 0 or code in rule["onExitCodes"]["values"]:
            break
        # The tested system no longer crashes, so a unit that ran again would pass.
        (ROOT / "crash").unlink(missing_ok=True)
        (ROOT / "restarts").touch()
    return code == 0


def create(manifest: str) -> None:
    JOBS.mkdir(exist_ok=True)
    VOLUME.mkdir(exist_ok=True)
    job = yaml.safe_load(manifest)
    name, spec = job["metadata"]["name"], job["spec"]
    assert re.fullmatch(r"[a-z0-9-]{1,61}", name), f"{name} is not a valid name for an Indexed Job"
    with (JOBS / f"{name}.yaml").open("x") as file:
        file.write(manifest)
    results = [run_index(spec, index) for index in range(spec["completions"])]
    (JOBS / name).write_text("SuccessCriteriaMet Complete" if all(results) else "FailureTarget Failed")


match sys.argv[2:]:
    case ["podman", "build", "-f", containerfile, "-t", _, "."]:
        build(containerfile)
    case ["kubectl", "create", "-f", "-"]:
        create(sys.stdin.read())
    case ["kubectl", "get", "job", name, "-o", _]:
        print((JOBS / name).read_text())
    case ["podman", "push", _] | ["kubectl", "logs", *_]:
        pass
    case command:
        sys.exit(f"{command} is not emulated; add it to {__file__}")
