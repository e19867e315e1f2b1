"""The format of the records in tests/releases: a line is a group, a colon, and its names."""

from itertools import groupby
from pathlib import Path

Names = set[tuple[str, str]]
"""Pairs of group and name."""


def read(path: Path) -> Names:
    groups = (line.split(": ") for line in path.read_text().splitlines())
    return {(group, name) for group, names in groups for name in names.split()}


def render(names: Names) -> str:
    groups = groupby(sorted(names), key=lambda pair: pair[0])
    return "".join(f"{group}: {' '.join(name for _, name in pairs)}\n" for group, pairs in groups)
