"""Tests import their neighbours by bare names, and all their directories share one ``sys.path``."""

import re
from collections import Counter
from pathlib import Path

from tests import parts

ROOT = Path(__file__).resolve().parents[2]
IMPORT = re.compile(r"^ *(?:from|import) (\w+)(?![\w.])", re.MULTILINE)


def test_no_test_imports_a_name_that_two_modules_have():
    """Which of the two it got would depend on what else the run has collected."""
    files = [file for suite in (*parts.SUITES, "tools") for file in (ROOT / suite).rglob("*.py")]
    counts = Counter(file.stem for file in files)
    ambiguous = [
        f"{file.relative_to(ROOT)} imports {name}"
        for file in files
        for name in IMPORT.findall(file.read_text())
        if counts[name] > 1
    ]
    assert ambiguous == []
