"""Reads what programs and shared libraries need from the machine that runs them."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tools import commands


@dataclass(frozen=True)
class Needs:
    """The libraries that a file is linked to, and the newest version of glibc that it uses."""

    libraries: frozenset[str]
    glibc: tuple[int, ...]


def files(folder: Path) -> Iterator[Path]:
    """Yield the ELF files below a folder, without links to them."""
    for path in sorted(folder.rglob("*")):
        if path.is_file() and not path.is_symlink():
            with path.open("rb") as file:
                if file.read(4) == b"\x7fELF":
                    yield path


def needs(path: Path) -> Needs:
    shown = commands.output("env", "LC_ALL=C", "readelf", "--dynamic", "--version-info", path)
    versions = re.findall(r"Name: GLIBC_([\d.]+) +Flags", shown)
    return Needs(
        frozenset(re.findall(r"Shared library: \[(.*)\]", shown)),
        max((tuple(map(int, each.split("."))) for each in versions), default=()),
    )
