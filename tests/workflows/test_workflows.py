"""The workflows for GitHub Actions pass actionlint, and call what the Makefile has."""

from __future__ import annotations

import json
import os
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from lab.goprograms import ACTIONLINT
from tests.parts import SLOW
from tools.artifacts import images, plugin
from tools.commands import ROOT
from tools.releases import public_names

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


def test_the_schedule_lists_every_part_of_test_all(tmp_path: Path):
    jobs = yaml.safe_load((ROOT / ".github/workflows/all-tests.yaml").read_text())["jobs"]
    step, output = jobs["parts"]["steps"][-1], tmp_path / "output"
    subprocess.run(
        ["sh", "-c", step["run"]],
        cwd=ROOT,
        env=os.environ | {"GITHUB_OUTPUT": str(output)},
        check=True,
    )
    assert json.loads(output.read_text().removeprefix("names=")) == [it.name for it in SLOW]


def test_the_oldest_and_the_newest_python_are_tested_and_the_images_have_the_newest():
    oldest, *_, newest = plugin.PYTHONS
    jobs = yaml.safe_load((ROOT / ".github/workflows/tests.yaml").read_text())["jobs"]
    assert jobs["quick"]["strategy"]["matrix"]["python"] == [oldest, newest]
    assert f"python:{newest}-slim" == images.DEFAULT_BASE_IMAGE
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
