"""Records the XML elements of each release, from its own commit.

tests/releases/xml has one file for each release, with what it added. Work on the next release
leaves them alone. To record more, delete them and record again.
"""

import tempfile
from pathlib import Path

from lab import history
from tools import commands
from tools.releases import xml_elements
from tools.releases.records import Names, read, render

RECORDS = commands.ROOT / "tests" / "releases"
SOURCE = "oned/src"

Losses = set[tuple[str, str, str]]
"""The release that recorded something, its group, and what is lost."""


def recorded() -> dict[str, Names]:
    """Return the XML elements that each release added."""
    return {release: read(RECORDS / "xml" / f"{release}.txt") for release in history.RELEASES}


def xml_losses(present: Names) -> Losses:
    return {(at, *each) for at, names in recorded().items() for each in names - present}


def record() -> None:
    """Write the files that are missing."""
    earlier: Names = set()
    for release, commit in history.RELEASES.items():
        path = RECORDS / "xml" / f"{release}.txt"
        if not path.exists():
            with tempfile.TemporaryDirectory() as folder:
                history.extract(commit, Path(folder), SOURCE)
                path.write_text(render(xml_elements.describe(Path(folder) / SOURCE) - earlier))
            commands.say(f"wrote {path.relative_to(commands.ROOT)}")
        earlier |= read(path)
