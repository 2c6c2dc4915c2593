"""Executes the jobs of deploy/github/nightly.yml. Only the runner and GitHub's own actions are emulated."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import yaml


class Workflow:
    """One run of the workflow. The cache and the releases in `root` are shared with the other runs."""

    def __init__(self, repository: Path, upstream: Path, root: Path, run_id: int) -> None:
        self.definition = yaml.safe_load((repository / "deploy/github/nightly.yml").read_text())
        self.repository, self.root, self.attempt = repository, root, 1
        self.workspace, self.artifacts = root / "workspace", root / f"artifacts-{run_id}"
        commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=repository, text=True).strip()
        self.temp = root / "temp"
        self.context = {"github.sha": commit, "github.run_id": run_id, "runner.temp": self.temp}
        self.context |= {"vars.SPLITBRAIN_GIT": upstream.as_uri(), "vars.SPLITBRAIN_VERSION": ""}
        self.context |= {"github.token": "token", "github.event.repository.default_branch": "main"}
        self.context |= {"inputs.new-database": ""}
        self.env = {"GITHUB_REPOSITORY": "me/store", "GITHUB_EVENT_NAME": "schedule", "GITHUB_RUN_NUMBER": str(run_id)}
        self.env |= {"RUNNER_TEMP": str(self.temp), "RELEASES": str(root / "releases")}

    def expand(self, values: dict) -> dict[str, str]:
        return {
            name: re.sub(r"\$\{\{ (\S+) }}", lambda match: str(self.context[match[1]]), str(value))
            for name, value in values.items()
        }

    def holds(self, condition: str | None, has_failed: bool) -> bool:
        terms = condition.split(" && ") if condition else []
        result = "always()" in terms or not has_failed
        for term in terms:
            if term != "always()":
                match = re.fullmatch(r"(\S+) ([=!])= '(\w*)'", term)
                assert match, f"the condition `{condition}` is not emulated; add it here"
                # An output that was not set is empty.
                value = self.context.get(match[1], "") if ".outputs." in match[1] else self.context[match[1]]
                result &= (value == match[3]) == (match[2] == "=")
        return result

    def job(self, name: str, index: int = 0, total: int = 1) -> bool:
        """Runs a job in an empty workspace, and returns whether it succeeded."""
        job = self.definition["jobs"][name]
        assert self.holds(job.get("if"), has_failed=False)
        for directory in [self.workspace, self.temp]:
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir(parents=True)
        self.context = {key: value for key, value in self.context.items() if not key.startswith("steps.")}
        self.context |= {"github.run_attempt": self.attempt, "strategy.job-index": index, "strategy.job-total": total}
        env = self.expand(self.definition["env"] | job.get("env", {}))
        self.context |= {f"env.{key}": value for key, value in env.items()}
        has_failed = not self.steps(job["steps"], os.environ | env | self.env)
        self.context[f"needs.{name}.result"] = "failure" if has_failed else "success"
        if not has_failed:
            outputs = self.expand(job.get("outputs", {}))
            self.context |= {f"needs.{name}.outputs.{key}": value for key, value in outputs.items()}
        return not has_failed

    def steps(self, steps: list[dict], env: dict[str, str]) -> bool:
        has_failed = False
        for step in steps:
            if not self.holds(step.get("if"), has_failed):
                outcome = "skipped"
            elif "run" in step:
                outcome = self.shell(step, env)
            elif step["uses"].startswith("./"):
                outcome = self.composite(step, env)
            else:
                outcome = "success"
                self.action(step)
            self.context[f"steps.{step.get('id')}.outcome"] = outcome
            has_failed |= outcome == "failure"
        return not has_failed

    def composite(self, step: dict, env: dict[str, str]) -> str:
        action = yaml.safe_load((self.workspace / step["uses"] / "action.yml").read_text())
        self.context |= {f"inputs.{key}": value for key, value in self.expand(step["with"]).items()}
        if not self.steps(action["runs"]["steps"], env):
            return "failure"
        outputs = {f"steps.{step.get('id')}.outputs.{key}": it["value"] for key, it in action["outputs"].items()}
        self.context |= self.expand(outputs)
        return "success"

    def shell(self, step: dict, env: dict[str, str]) -> str:
        files = {name: self.root / name for name in ["GITHUB_OUTPUT", "GITHUB_PATH", "GITHUB_STEP_SUMMARY"]}
        for file in files.values():
            file.write_text("")
        step_env = env | self.expand(files | step.get("env", {}))
        options = ["-o", "pipefail"] if step.get("shell") == "bash" else []
        code = subprocess.call(["bash", *options, "-ec", self.expand(step)["run"]], cwd=self.workspace, env=step_env)
        env["PATH"] = ":".join([*files["GITHUB_PATH"].read_text().splitlines(), env["PATH"]])
        for line in files["GITHUB_OUTPUT"].read_text().splitlines():
            key, value = line.split("=", 1)
            self.context[f"steps.{step['id']}.outputs.{key}"] = value
        return "failure" if code else "success"

    def action(self, step: dict) -> None:
        action, inputs = step["uses"], self.expand(step.get("with", {}))
        path = self.workspace / inputs.get("path", "")
        match action:
            case "actions/checkout@v7":
                subprocess.check_call(["git", "clone", "-q", self.repository, path])
            case "actions/upload-artifact@v7":
                artifact = self.artifacts / inputs["name"]
                shutil.rmtree(artifact, ignore_errors=True)
                copy_contents(path, artifact)
            case "actions/download-artifact@v8" if "name" in inputs:
                copy_contents(self.artifacts / inputs["name"], path)
            case "actions/download-artifact@v8":
                for artifact in self.artifacts.glob(inputs["pattern"]):
                    copy_contents(artifact, path if "merge-multiple" in inputs else path / artifact.name)
            case "actions/cache/restore@v6":
                entry = self.root / f"{inputs['key']}.tar"
                if entry.exists():
                    subprocess.check_call(["tar", "-xf", entry], cwd=path.parent)
                    self.context[f"steps.{step.get('id')}.outputs.cache-hit"] = "true"
            case "actions/cache/save@v6":
                entry = self.root / f"{inputs['key']}.tar"
                assert not entry.exists(), f"cache entries are immutable; {inputs['key']} needs another key"
                subprocess.check_call(["tar", "-cf", entry, path.name], cwd=path.parent)
            case _:
                raise AssertionError(f"the action {action} is not emulated; add it here")


def copy_contents(source: Path, target: Path) -> None:
    """Copies as artifacts do: without permissions, times, hidden files and empty directories."""
    base = source if source.is_dir() else source.parent
    for file in source.rglob("*") if source.is_dir() else [source]:
        name = file.relative_to(base)
        assert not re.search(r'[":<>|*?]', str(name)), f"artifacts reject the name {name}"
        if file.is_file() and not any(part.startswith(".") for part in name.parts):
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(file, target / name)
