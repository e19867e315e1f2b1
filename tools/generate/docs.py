"""Generates the pages of docs/reference that ``tools.docs.pages.PAGES`` lists."""

from collections.abc import Iterator
from pathlib import Path

from tools import commands
from tools.docs import pages


def files() -> Iterator[tuple[Path, str]]:
    for name, build in pages.PAGES.items():
        yield commands.ROOT / "docs" / "reference" / name, pages.HEAD + build()
