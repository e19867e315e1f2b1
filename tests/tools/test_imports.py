"""Tests import their helpers as packages, and `make run` starts with nothing installed."""

import re
import subprocess
import sys

from tests import parts
from tools.commands import ROOT

CHANGES_PATH = re.compile(
    r"sys\.path(\.(insert|append|extend)\(|(\[.*\])? \+?= )|syspath_prepend\("
)


def test_no_test_or_tool_changes_the_import_path():
    files = [file for folder in (*parts.SUITES, "tools") for file in (ROOT / folder).rglob("*.py")]
    assert ROOT / "tests/parts.py" in files
    assert [file for file in files if CHANGES_PATH.search(file.read_text())] == []


def test_the_installer_needs_only_the_standard_library():
    command = [sys.executable, "-ES", "-m", "tools.envs.deps", "--help"]
    assert "--runtime" in subprocess.check_output(command, cwd=ROOT, text=True)
