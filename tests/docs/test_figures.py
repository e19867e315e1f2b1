"""The tables of the performance page quote the results that their sections link to."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PAGE = (ROOT / "docs/reference/performance.md").read_text()
SECTIONS = dict(re.findall(r"^###? ([^\n]+)\n(.*?)(?=^##|\Z)", PAGE, re.DOTALL | re.MULTILINE))
RESULTS = re.compile(r"\]\(\.\./\.\./(benchmarks/results/[\w-]+\.md)\)")


def figures(text):
    """Return the numbers in the bodies of a text's tables, except those of the first column."""
    bodies = re.findall(r"^\|[-:|]+\n((?:\|.*\n)+)", text, re.MULTILINE)
    rows = [row.split("|", 2)[2] for body in bodies for row in body.splitlines()]
    return re.findall(r"\d+(?:\.\d+)?", re.sub(r"(?<=\d),(?=\d{3})", "", " ".join(rows)))


def is_rounding_of(quoted, measured):
    decimals = len(quoted.partition(".")[2])
    return abs(float(quoted) - float(measured)) <= 0.5001 * 10**-decimals


def test_figures_are_read_from_the_bodies_of_tables():
    table = "| a | 2,000 VMs |\n|---|--:|\n| 8% die | 1,250 and 0.5 s |\n\nAfter 7 s."
    assert figures(table) == ["1250", "0.5"]
    assert is_rounding_of("0.5", "0.54")
    assert not is_rounding_of("0.5", "0.56")


@pytest.mark.parametrize("title", [title for title in SECTIONS if title != "Other benchmarks"])
def test_a_section_quotes_the_results_that_it_links_to(title):
    files = RESULTS.findall(SECTIONS[title])
    assert files
    measured = [each for file in files for each in figures((ROOT / file).read_text())]
    unfounded = [
        quoted
        for quoted in figures(SECTIONS[title])
        if not any(is_rounding_of(quoted, each) for each in measured)
    ]
    assert unfounded == []
