"""Tests import their helpers as packages, and `make run` starts with nothing installed."""

import re
import subprocess
import sys

import pytest

from tests import parts
from tools.commands import ROOT

CHANGES_PATH = re.compile(
    r"sys\.path(\.(insert|append|extend)\(|(\[.*\])? \+?= )|syspath_prepend\("
)
IMPORTS_TESTS = re.compile(
    r"^ *(import (tests|proof)\S*\.test_"
    r"|from (tests|proof|\.)(\S*(?<=\.)test_|\S* import (\([^)]*|.*)\btest_))",
    re.MULTILINE,
)


def test_no_test_or_tool_changes_the_import_path():
    files = [file for folder in (*parts.SUITES, "tools") for file in (ROOT / folder).rglob("*.py")]
    assert ROOT / "tests/parts/part.py" in files
    assert [file for file in files if CHANGES_PATH.search(file.read_text())] == []


@pytest.mark.parametrize(
    ("line", "is_refused"),
    [
        ("from tests.oned.test_a import Zone", True),
        ("    import proof.tests.test_a", True),
        ("from tests.oned import (\n    world,\n    test_a as a,\n)", True),
        ("from .test_a import Zone", True),
        ("from tests.oned.world import latest_a", False),
        ("from aiohttp.test_utils import TestServer", False),
    ],
)
def test_an_import_of_a_test_file_is_recognised(line, is_refused):
    assert bool(IMPORTS_TESTS.search(line)) == is_refused


def test_nothing_imports_a_test_file():
    """What tests share belongs in a module beside them, or in conftest.py."""
    files = [file for suite in parts.SUITES for file in (ROOT / suite).rglob("*.py")]
    assert [file for file in files if IMPORTS_TESTS.search(file.read_text())] == []


def test_the_installer_needs_only_the_standard_library():
    command = [sys.executable, "-ES", "-m", "tools.envs.deps", "--help"]
    assert "--runtime" in subprocess.check_output(command, cwd=ROOT, text=True)
