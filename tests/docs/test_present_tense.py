"""The manual describes today's product: no history of releases, and no results of single runs."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
ABOUT_RELEASES = {ROOT / "CHANGELOG.md", ROOT / "docs/how-to/upgrade.md"}
PAGES = sorted({*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")} - ABOUT_RELEASES)

RELEASE = r"0\.[1-9](?![\d%]|\.\d|\ (?:s|ms|seconds?|to|of|times|and\ \d+\ s)\b)"
"""A number that may name a release, because neither a unit nor more digits follow it."""
HISTORY = re.compile(
    rf"""\b(?:releases?|OneZone|by|in|of|since|from|before|under|than|with|that)\ {RELEASE}
    | \b0\.\d(?:'s|\ (?:and|or)\ (?:earlier|later))
    | \|\ 0\.\d\ \|\ 0\.\d\ \|(?:\ \w+\ \|)?\ \|-  # the head of a table of releases
    | \b(?:earlier|past)\ (?:releases?|versions\ of\ OneZone)\b
    | \blevel\ [1-9]\b""",
    re.IGNORECASE | re.VERBOSE,
)
RESULT = re.compile(
    r"""\|\ \**(?:met|missed)\**\ \| | \*\*missed\*\*
    | \bcommit\ (?=[a-f]*\d)(?=\d*[a-f])[0-9a-f]{7,40}\b
    | <!--\ \w+:\ begin\ -->""",
    re.VERBOSE,
)


def found(pattern: re.Pattern[str], pages: list[Path]) -> list[tuple[str, str]]:
    return [
        (str(page.relative_to(ROOT)), text)
        for page in pages
        for text in pattern.findall(" ".join(page.read_text().split()))
    ]


def test_only_the_changelog_and_the_upgrade_guide_speak_of_releases():
    assert found(HISTORY, PAGES) == []


def test_no_page_is_a_scorecard_or_the_log_of_a_run():
    assert found(RESULT, PAGES) == []


@pytest.mark.parametrize(
    ("text", "is_refused"),
    [
        ("Unlike release 0.2, it is kept.", True),
        ("This needs zone level 4.", True),
        ("It has no effect since 0.8.", True),
        ("It takes half of 0.6's time.", True),
        ("Earlier releases kept it.", True),
        ("| Figure | 0.6 | 0.7 | Ratio | |---|", True),
        ("From 0.5 s, it takes a CPU share such as 0.5.", False),
        ("| failover | 0.4 | **missed** |", True),
        ("Measured on commit 280eebb.", True),
        ("It reopens its files after 0.2 s.", False),
        ("A missed event does no harm; commit 1234567 is an index.", False),
    ],
)
def test_patterns_tell_history_from_the_present(text: str, is_refused: bool):
    assert bool(HISTORY.search(text) or RESULT.search(text)) is is_refused
