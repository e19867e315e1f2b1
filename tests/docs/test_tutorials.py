"""The runner of tutorials executes only commands, and notices output that differs from the page."""

import subprocess

import pytest

from tests.docs import tutorials


def follow(printed: str, shown: str) -> str:
    page = f"```sh\necho earlier\n```\n\n```sh\necho {printed}\n```\n\n```text\n{shown}\n```\n"
    return tutorials.follow(page, subprocess.getoutput)


def test_numbers_ages_and_spacing_may_differ_and_output_is_not_executed():
    assert follow("zone-2 3/3 ok 2m4s", "zone-0   3/3 … 26s") == "earlier\nzone-2 3/3 ok 2m4s"


@pytest.mark.parametrize("shown", ["web poff 3/3", "web runn 2/3", "web runn", "earlier"])
def test_other_output_fails(shown: str):
    with pytest.raises(AssertionError, match="the page shows"):
        follow("web runn 3/3", shown)
