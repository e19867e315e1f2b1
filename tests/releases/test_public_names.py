"""No name that a release made public is lost: see docs/reference/versions.md."""

import pytest

from tools.releases import public_names


@pytest.fixture(scope="module")
def present():
    return public_names.present()


def test_no_public_name_is_lost(present):
    lost = public_names.render(public_names.recorded() - present)
    assert not lost, f"keep these names working:\n{lost}"


def test_new_names_are_recorded(present):
    new = present - public_names.recorded()
    assert not new, "run: .venv/bin/python -m tools.releases.public_names"
