"""Records the exported Python names and the XML elements of each release, from its own commit.

tests/releases/python and tests/releases/xml have one file for each release, with what it added or
changed. Work on the next release leaves them alone. To record more, delete them and record again.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from lab import history
from tools import commands
from tools.releases import python_names, xml_elements
from tools.releases.records import Names, read, render

RECORDS = commands.ROOT / "tests" / "releases"
NOTES = commands.ROOT / "docs" / "reference" / "upgrade-notes" / "removed-names.md"
SOURCES = ("oned/src", "operator/src")

Losses = set[tuple[str, str, str]]
"""The release that recorded something, its group, and what is lost."""


def recorded(kind: str) -> dict[str, Names]:
    """Return the record of each release. ``kind`` is ``python`` or ``xml``."""
    return {release: read(RECORDS / kind / f"{release}.txt") for release in history.RELEASES}


def python_losses() -> Losses:
    return {
        (release, group.removesuffix(".*"), each)
        for release, names in recorded("python").items()
        for group, name in names
        for each in python_names.lost(group, name)
    }


def xml_losses(present: Names) -> Losses:
    return {(at, *each) for at, names in recorded("xml").items() for each in names - present}


def excused(heading: str) -> Losses:
    """Read a table of the upgrade notes, whose first columns are releases, groups and names."""
    section = NOTES.read_text().partition(f"\n## {heading}\n")[2].partition("\n#")[0]
    rows = (line.split("|")[1:4] for line in section.splitlines() if re.match(r"\| \d", line))
    return {
        (release, group, name)
        for releases, groups, names in rows
        for release in re.findall(r"[\d.]+", releases)
        for group in re.findall("`(.*?)`", groups)
        for name in re.findall("`(.*?)`", names)
    }


def _python(checkout: Path) -> Names:
    sources = [str(checkout / each) for each in SOURCES]
    described = subprocess.check_output(
        [sys.executable, "-m", python_names.__name__, *sources],
        cwd=commands.ROOT,
        env=os.environ | {"PYTHONPATH": os.pathsep.join(sources)},
    )
    return {(group, name) for group, name in json.loads(described)}


_DESCRIBERS: dict[str, Callable[[Path], Names]] = {
    "python": _python,
    "xml": lambda checkout: xml_elements.describe(checkout / SOURCES[0]),
}


def record() -> None:
    """Write the files that are missing."""
    for kind, describe in _DESCRIBERS.items():
        earlier: Names = set()
        for release, commit in history.RELEASES.items():
            path = RECORDS / kind / f"{release}.txt"
            if not path.exists():
                with tempfile.TemporaryDirectory() as folder:
                    history.extract(commit, Path(folder), *SOURCES)
                    path.write_text(render(describe(Path(folder)) - earlier))
                commands.say(f"wrote {path.relative_to(commands.ROOT)}")
            earlier |= read(path)
