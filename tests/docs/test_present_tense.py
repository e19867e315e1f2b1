"""The manual describes today's product: no history of releases, and no results of single runs."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
ABOUT_RELEASES = {"CHANGELOG.md", "upgrade.md", "upgrade-notes.md", "upgrade-notes", "versions.md"}
PAGES = sorted(
    page
    for page in (*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md"))
    if ABOUT_RELEASES.isdisjoint(page.relative_to(ROOT).parts)
)

HISTORY = re.compile(
    r"""\b(?:release|releases|OneZone|created\ (?:before|by))\ 0\.\d
    | \b0\.\d\ (?:and|or)\ (?:earlier|later)
    | \b(?:needs?|requires?)\ \[?(?:zone\ )?level\ \d""",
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


def test_only_the_changelog_and_upgrade_pages_speak_of_releases():
    assert found(HISTORY, PAGES) == []


def test_no_page_is_a_scorecard_or_the_log_of_a_run():
    assert found(RESULT, PAGES) == []


@pytest.mark.parametrize(
    ("text", "is_refused"),
    [
        ("Unlike release 0.2, it is kept.", True),
        ("This needs zone level 4.", True),
        ("| failover | 0.4 | **missed** |", True),
        ("Measured on commit 280eebb.", True),
        ("It reopens its files after 0.2 s.", False),
        ("A missed event does no harm; commit 1234567 is an index.", False),
    ],
)
def test_patterns_tell_history_from_the_present(text: str, is_refused: bool):
    assert bool(HISTORY.search(text) or RESULT.search(text)) is is_refused
