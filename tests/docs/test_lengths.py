"""The guides stay short, and so does what somebody must read to reach production."""

import re
from collections.abc import Iterable
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
GUIDES = ROOT / "docs/how-to"
GUIDES_MAX = 36_000
"""Without the upgrade guide, whose length depends on the number of releases."""


def count_words(pages: Iterable[Path]) -> int:
    return sum(len(page.read_text().split()) for page in pages)


def required_by(page: Path) -> set[Path]:
    """Return a page, and the pages that its steps link to."""
    steps = page.read_text().partition("\n## Further reading\n")[0]
    return {page, *((page.parent / name).resolve() for name in re.findall(r"\]\((\S+\.md)", steps))}


@pytest.mark.parametrize("installation", ["install-bare-metal.md", "install.md"])
def test_the_way_to_production_has_at_most_6000_words(installation: str):
    pages = required_by(GUIDES / installation) | required_by(GUIDES / "production.md")
    assert GUIDES / "survive-host-failures.md" in pages
    assert count_words([ROOT / "README.md", *pages]) <= 6000


def test_the_guides_stay_short():
    assert count_words(set(GUIDES.glob("*.md")) - {GUIDES / "upgrade.md"}) <= GUIDES_MAX
