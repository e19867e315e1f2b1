"""No name that a release made public is lost: see docs/reference/versions.md."""

from __future__ import annotations

import importlib
import sys
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tools"))
public_names = importlib.import_module("public_names")


@pytest.fixture(scope="module")
def present():
    return public_names.present()


def test_no_public_name_is_lost(present):
    lost = public_names.render(public_names.recorded() - present)
    assert not lost, f"keep these names working, with an alias if need be:\n{lost}"


def test_new_names_are_recorded(present):
    """A new module alone does not fail this test; the next run of the tool records it."""
    new = {each for each in present - public_names.recorded() if not each[0].startswith("import")}
    assert not new, "run: .venv/bin/python tools/public_names.py"
