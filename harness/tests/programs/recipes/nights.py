"""Runs a recipe of deploy/ in a user's repository: two consecutive nights, and then one that fails.

usage: nights.py github|kubernetes|slurm, in an empty directory, with the path of the program in $BINARY
"""

import json
import os
import re
import shutil
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import unquote

import github

PROGRAMS = Path(__file__).resolve().parent.parent
ROOT = Path.cwd()
REPOSITORY = ROOT / "repository"
# Replaces Splitbrain's own repository and its releases.
UPSTREAM = ROOT / "upstream"
COMMIT = "git add -A; git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m change"
# While this file exists, the server crashes. It is not part of the build, so the crash looks intermittent.
CRASH = ROOT / "crash"

SYSTEM = """name = '{name}'
command = ['python3', '-S', '{{dir}}/build/{name}.py', '{{client}}', '{{dir}}/bugs']
nodes = 1
versions = 'none'
[[read-mode]]
name = 'any'
claim = 'linearizable'
"""
CAMPAIGN = """name = 'store'
[[matrix]]
systems = ['store.toml']
repeats = {repeats}
time-limit = '2s'
run = {{ rate = 200, keys = 2, mix = 'read=1,write=1,cas=0' }}
"""
HUNT = "[[hunt]]\nsystems = ['raft']\nnemesis = ['pause']\nworkloads = ['register']\nnodes = 3\nbudget = '45s'\n"


def sh(script: str, directory: Path = REPOSITORY) -> str:
    return subprocess.check_output(["sh", "-ec", script], cwd=directory, text=True).strip()


def install(name: str, script: str) -> None:
    path = ROOT / "bin" / name
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


def create_repository(recipe: str) -> None:
    shutil.copytree(PROGRAMS.parents[2] / "deploy", REPOSITORY / "deploy")
    shutil.copytree(REPOSITORY / "deploy/github/action", REPOSITORY / ".github/actions/splitbrain")
    server = (PROGRAMS / "commits.py").read_text()
    crash = f"    if writes == 10 and Path('{CRASH}').exists():\n        __import__('os')._exit(70)\n"
    files = {
        "store.py": server.replace("    writes += 1\n", "    writes += 1\n" + crash),
        "bugs": "loss" if recipe == "slurm" else "",
        "Makefile": "all:\n\tmkdir -p build && cp store.py build/\n",
        ".gitignore": "build\n",
        "known-issues.toml": "",
        "store.toml": SYSTEM.format(name="store"),
        # Only GitHub has to transfer the corpus. The other recipes leave it in the shared directory.
        "campaign.toml": CAMPAIGN.format(repeats=1) + HUNT if recipe == "github" else CAMPAIGN.format(repeats=2),
    }
    for name, text in files.items():
        (REPOSITORY / name).write_text(text)
    sh("git init -q")


def begin_night(days_ago: int) -> tuple[str, str]:
    """Sets the date that the recipes see, and adds a commit. Returns the night's label and the commit."""
    date = (datetime.now(UTC) - timedelta(days=days_ago)).date()
    install("date", f'exec /bin/date -d "{date} 01:17 UTC" "$@"')
    sh(COMMIT)
    return f"{date}.0117", sh("git rev-parse HEAD")


def publish_release() -> None:
    """Tags a new commit, and attaches a tarball with the layout of scripts/package."""
    sh(f"""{COMMIT}; git tag v1.0.0
        tree=splitbrain-1.0.0-$(uname -m)-linux
        install -D ../bin/wrapper "$tree/bin/splitbrain"
        mkdir -p releases/download/v1.0.0
        tar -czf "releases/download/v1.0.0/$tree.tar.gz" "$tree"
    """, UPSTREAM)


def run_github(number: int) -> tuple[bool, Path]:
    if number == 3:
        publish_release()
    workflow = github.Workflow(REPOSITORY, UPSTREAM, ROOT / "github", number)
    assert workflow.job("plan")
    assert (ROOT / "builds").read_text() == "built\n", "later jobs must use the cached build or the release"
    # The last shard is empty, and returns the previous corpus. On the third night, all runners are lost.
    for shard in range(3 if number < 3 else 0):
        assert workflow.job("run", shard, 3), "a finding must not fail its shard"
    if number == 1:
        assert not workflow.job("report")
        CRASH.unlink()
        workflow.attempt += 1
        assert workflow.job("run", 0, 3)
    passed = workflow.job("report")
    sh("tar -xzf nights.tar.gz/nights.tar.gz", workflow.artifacts)
    return passed, workflow.artifacts / "nights"


def run_kubernetes(number: int) -> tuple[bool, Path]:
    if number == 1:
        sh("sh deploy/kubernetes/nightly.sh init")
    code = subprocess.call(["sh", "deploy/kubernetes/nightly.sh", "registry.example/store"], cwd=REPOSITORY)
    if number == 1:
        assert (ROOT / "restarts").exists(), "exit code 4 must restart the pod"
        validator = Path(sys.executable).with_name("kubernetes-validate")
        sh(f"'{validator}' --strict --kubernetes-version 1.33 jobs/*.yaml", ROOT)
    return code == 0, ROOT / "volume"


def run_slurm(number: int) -> tuple[bool, Path]:
    cluster = ROOT / f"cluster-{number}"
    cluster.mkdir()
    sh("mkdir -p nights && touch nights/nights.sqlite", ROOT)
    script = 'cd "$1"; NIGHTS=$2/nights sh deploy/slurm/nightly.sh; echo $? >"$2/code"'
    subprocess.check_call([PROGRAMS / "with-slurm", "sh", "-c", script, "sh", REPOSITORY, ROOT], cwd=cluster)
    return (ROOT / "code").read_text() == "0\n", ROOT / "nights"


def status(nights: Path) -> dict:
    command = [os.environ["BINARY"], "campaign", "status", nights / "nights.sqlite", "--json"]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=False).stdout)


def links(page: Path) -> set[Path]:
    """The files that a page links to. They must exist."""
    targets = re.findall(r'href="([^"#:]+)["#]', page.read_text())
    files = {(page.parent / unquote(target)).resolve() for target in targets}
    assert all(file.exists() for file in files), f"{page} has a broken link: {files}"
    return files


def check_night(nights: Path, night: str, commit: str, state: str) -> dict:
    report = status(nights)
    assert report["night"] == night and report["tally"]["not-run"] == 0, report
    assert {build["label"] for build in report["builds"]} == {commit}, report["builds"]
    assert [bug["state"] for bug in report["bugs"]] == [state], report["bugs"]
    assert report["units"][0]["verdict"] != "pass", "a restart replaced the finding"
    dashboard = nights / "campaign.html"
    pages = {file for file in links(dashboard) if file.name == "report.html"}
    assert Path(report["bugs"][0]["run"], "report.html").resolve() in pages, pages
    assert all(dashboard in links(page) for page in pages)
    assert report["bugs"][0]["id"] in (nights / "junit.xml").read_text()
    return report


def corpus_runs(nights: Path) -> int:
    return sum(json.loads(file.read_text())["runs"] for file in nights.glob("corpus/*.json"))


def main(recipe: str) -> None:
    (ROOT / "bin").mkdir()
    os.environ.update(PATH=f"{ROOT / 'bin'}:{os.environ['PATH']}", SHARDS="2")
    if recipe == "github":
        install("sudo", "")
        (ROOT / "bin/gh").symlink_to(PROGRAMS / "recipes/gh")
        install("cargo", f"cd '{ROOT}'; echo built >>builds; install -D bin/wrapper \"$6/bin/splitbrain\"")
        install("wrapper", 'exec "$BINARY" "$@"')
        sh(f"git init -q upstream; cd upstream; {COMMIT}", ROOT)
    else:
        (ROOT / "bin/splitbrain").symlink_to(os.environ["BINARY"])
        for tool in ["kubectl", "podman"]:
            install(tool, f"exec '{sys.executable}' -B '{PROGRAMS}/recipes/kubernetes.py' '{ROOT}' {tool} \"$@\"")
    create_repository(recipe)
    run = {"github": run_github, "kubernetes": run_kubernetes, "slurm": run_slurm}[recipe]

    # The runs of the first night are old enough to expire.
    reports, corpus = [], 0
    for number, state in [(1, "new"), (2, "open")]:
        night, commit = begin_night(days_ago=32 - number)
        if recipe != "slurm":
            CRASH.touch()
        passed, nights = run(number)
        assert passed == (state == "open"), f"the gate must fail only for an unlisted bug, but night {number} differs"
        reports.append(check_night(nights, night, commit, state))
        (REPOSITORY / "known-issues.toml").write_text(f"[[issue]]\nid = '{reports[0]['bugs'][0]['id']}'\nlink = 'T-1'")
        if recipe == "github":
            assert corpus_runs(nights) > corpus, "the hunt did not add to the previous corpus"
            corpus = corpus_runs(nights)
            assert len(list(nights.glob(f"{night}/units/*"))) == 2
    first, second = reports
    assert first["bugs"][0]["id"] == second["bugs"][0]["id"]
    assert not {unit["seed"] for unit in first["units"]} & {unit["seed"] for unit in second["units"]}
    assert second["bugs"][0]["failure-rate"]["failed"] > first["bugs"][0]["failure-rate"]["failed"], "no replay"
    assert len(list((nights / first["night"]).glob("**/results.json"))) <= 1, "only the bug's example may remain"

    if recipe != "github":
        (REPOSITORY / "Makefile").write_text("all:\n\tfalse\n")
    night, _ = begin_night(days_ago=29)
    passed, nights = run(3)
    assert not passed
    if recipe == "kubernetes":
        assert not [*nights.glob("campaign.*"), *nights.glob("junit.xml")]
    else:
        summary = json.loads((nights / "campaign.json").read_text())
        assert summary["night"] == night and summary["verdict"] != "pass", summary
    print(f"{recipe}: all three nights are correct")


main(sys.argv[1])
