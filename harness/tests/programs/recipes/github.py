"""Executes the jobs of deploy/github/nightly.yml. Only the runner and its actions are emulated."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import yaml


class Workflow:
    """One run of the workflow. The cache in `root` is shared with the other runs."""

    def __init__(self, repository: Path, root: Path, run_id: int) -> None:
        self.definition = yaml.safe_load((repository / "deploy/github/nightly.yml").read_text())
        self.repository, self.root, self.attempt = repository, root, 1
        self.workspace, self.artifacts = root / "workspace", root / f"artifacts-{run_id}"
        commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=repository, text=True).strip()
        self.context = {"github.sha": commit, "github.run_id": run_id, "vars.SPLITBRAIN_GIT": "unused"}

    def expand(self, values: dict) -> dict[str, str]:
        return {
            name: re.sub(r"\$\{\{ (\S+) }}", lambda match: str(self.context[match[1]]), str(value))
            for name, value in values.items()
        }

    def holds(self, condition: str | None, has_failed: bool) -> bool:
        if condition is None:
            return not has_failed
        match = re.fullmatch(r"always\(\) && (\S+) == 'success'", condition)
        assert match, f"the condition `{condition}` is not emulated; add it here"
        return self.context[match[1]] == "success"

    def job(self, name: str, index: int = 0, total: int = 1) -> bool:
        """Runs a job in an empty workspace, and returns whether it succeeded."""
        job = self.definition["jobs"][name]
        assert self.holds(job.get("if"), has_failed=False)
        shutil.rmtree(self.workspace, ignore_errors=True)
        self.workspace.mkdir(parents=True)
        self.context |= {"github.run_attempt": self.attempt, "strategy.job-index": index, "strategy.job-total": total}
        env = self.expand(self.definition["env"] | job.get("env", {}))
        self.context |= {f"env.{key}": value for key, value in env.items()}
        env, has_failed, caches = os.environ | env, False, []
        for step in job["steps"]:
            outcome = "skipped"
            if self.holds(step.get("if"), has_failed):
                if "run" in step:
                    outcome = self.shell(step, env)
                else:
                    outcome = "success"
                    self.action(step["uses"], self.expand(step.get("with", {})), caches)
            self.context[f"steps.{step.get('id')}.outcome"] = outcome
            has_failed |= outcome == "failure"
        self.context[f"needs.{name}.result"] = "failure" if has_failed else "success"
        if not has_failed:
            for inputs in caches:
                self.action("actions/cache/save@v4", inputs, [])
            outputs = self.expand(job.get("outputs", {}))
            self.context |= {f"needs.{name}.outputs.{key}": value for key, value in outputs.items()}
        return not has_failed

    def shell(self, step: dict, env: dict[str, str]) -> str:
        files = {name: self.root / name for name in ["GITHUB_OUTPUT", "GITHUB_PATH", "GITHUB_STEP_SUMMARY"]}
        for file in files.values():
            file.write_text("")
        step_env = env | self.expand(files | step.get("env", {}))
        code = subprocess.call(["bash", "-ec", self.expand(step)["run"]], cwd=self.workspace, env=step_env)
        env["PATH"] = ":".join([*files["GITHUB_PATH"].read_text().splitlines(), env["PATH"]])
        for line in files["GITHUB_OUTPUT"].read_text().splitlines():
            key, value = line.split("=", 1)
            self.context[f"steps.{step['id']}.outputs.{key}"] = value
        return "failure" if code else "success"

    def action(self, action: str, inputs: dict[str, str], caches: list[dict[str, str]]) -> None:
        path = self.workspace / inputs.get("path", "")
        match action:
            case "actions/checkout@v4":
                subprocess.check_call(["git", "clone", "-q", self.repository, path])
            case "actions/upload-artifact@v4":
                artifact = self.artifacts / inputs["name"]
                shutil.rmtree(artifact, ignore_errors=True)
                copy_contents(path, artifact)
            case "actions/download-artifact@v4" if "name" in inputs:
                copy_contents(self.artifacts / inputs["name"], path)
            case "actions/download-artifact@v4":
                for artifact in self.artifacts.glob(inputs["pattern"]):
                    copy_contents(artifact, path if "merge-multiple" in inputs else path / artifact.name)
            case "actions/cache@v4" | "actions/cache/restore@v4":
                entries = sorted(self.root.glob(f"{inputs['restore-keys']}*.tar"), key=os.path.getmtime)
                assert entries or "fail-on-cache-miss" not in inputs
                if entries:
                    subprocess.check_call(["tar", "-xf", entries[-1]], cwd=self.workspace)
                if action == "actions/cache@v4":
                    caches.append(inputs)
            case "actions/cache/save@v4":
                entry = self.root / f"{inputs['key']}.tar"
                assert not entry.exists(), f"cache entries are immutable; {inputs['key']} needs another key"
                subprocess.check_call(["tar", "-cf", entry, inputs["path"]], cwd=self.workspace)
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
