"""The workflows for GitHub Actions pass actionlint, and call what the Makefile has."""

import json
import os
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from lab.goprograms import ACTIONLINT
from tests.parts import GROUPS, PARTS, QUICK
from tools.artifacts import images
from tools.commands import ROOT
from tools.releases import public_names
from tools.test_matrix import JOB_MINUTES_MAX, time_limit
from tools.test_status import PASSED, Result

WORKFLOWS = sorted((ROOT / ".github" / "workflows").iterdir())


def actionlint(*files: Path) -> subprocess.CompletedProcess[str]:
    command = [ACTIONLINT.binary(), *files]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)


def test_actionlint_finds_nothing():
    done = actionlint(*WORKFLOWS)
    assert done.returncode == 0, done.stdout + done.stderr


def test_actionlint_finds_a_mistake(tmp_path: Path):
    text = (ROOT / ".github/workflows/tests.yaml").read_text()
    (tmp_path / "wrong.yaml").write_text(text.replace("matrix.runner", "matrix.runer"))
    assert '"runer" is not defined' in actionlint(tmp_path / "wrong.yaml").stdout


def test_every_part_is_in_a_workflow_and_within_githubs_time_limit(tmp_path: Path):
    jobs = yaml.safe_load((ROOT / ".github/workflows/all-tests.yaml").read_text())["jobs"]
    step, output = jobs["parts"]["steps"][-1], tmp_path / "output"
    subprocess.run(
        ["sh", "-c", step["run"]],
        cwd=ROOT,
        env=os.environ | {"GITHUB_OUTPUT": str(output)},
        check=True,
    )
    matrix = json.loads(output.read_text().removeprefix("jobs="))
    assert [job for job in matrix if job["minutes"] > JOB_MINUTES_MAX] == [], "split these parts"
    assert jobs["part"]["with"]["minutes"] == "${{ matrix.minutes }}"

    regular = yaml.safe_load((ROOT / ".github/workflows/tests.yaml").read_text())["jobs"]
    assert regular["quick"]["steps"][-1]["run"] == "make test"
    names = [*regular["system"]["with"]["parts"].split(), *(job["part"] for job in matrix)]
    reached = {part for name in names for part in GROUPS.get(name) or [PARTS[name]]}
    assert {*reached, *QUICK} == set(PARTS.values())


@pytest.mark.parametrize(
    ("result", "minutes"),
    [
        (Result("apparmor", result=PASSED, minutes="93.4", cpu_minutes="150"), 247),
        (Result("sweep", result=PASSED, minutes="400", cpu_minutes="50"), 160),
        (Result("apparmor", result="failed", minutes="0.1"), JOB_MINUTES_MAX),
        (Result("apparmor"), JOB_MINUTES_MAX),
    ],
)
def test_a_time_limit_follows_the_last_run(result: Result, minutes: int):
    assert time_limit(result) == minutes


def test_the_images_have_the_projects_python():
    assert f"ARG BASE_IMAGE={images.DEFAULT_BASE_IMAGE}\n" in (ROOT / "Dockerfile").read_text()


@pytest.mark.parametrize("workflow", WORKFLOWS, ids=lambda path: path.name)
def test_make_knows_the_verbs_and_variables(workflow: Path):
    calls = re.findall(r"run: make ([^#\n]*)", workflow.read_text())
    words = [word for call in calls for word in call.split() if not word.startswith("-")]
    assert words or "uses: ./.github/workflows/" in workflow.read_text()
    makefile = (ROOT / "Makefile").read_text()
    for word in words:
        name, is_variable, _ = word.partition("=")
        assert f"$({name})" in makefile if is_variable else name in public_names.make_verbs()
