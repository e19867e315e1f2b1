"""Reads the commands of the manual's pages on bare metal, and what they print."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from tests.hosts.installed import Computer

FOLDER = Path(__file__).resolve().parents[2] / "docs" / "how-to"
KEY = re.compile(r"AGE-SECRET-KEY-1\w+")
JOIN = re.compile(r"echo \S+ \| oned join \S+")
_PART = re.compile(
    r"^#+ (?P<heading>[^\n]*)$"
    r"|[Oo]n (?P<hosts>`[\w-]+`(?:(?:,| and) `[\w-]+`)*)"
    r"|^```(?P<kind>\w*)\n(?P<text>.*?)^```",
    re.DOTALL | re.MULTILINE,
)


class Block(NamedTuple):
    """What somebody types, and on which machines."""

    heading: str
    hosts: list[str]
    text: str


def blocks(page: str, host: str = "") -> Iterator[Block]:
    """Yield a page's commands, each for the machines that were named last, at first ``host``."""
    heading = ""
    hosts = host and f"`{host}`"
    for part in _PART.finditer((FOLDER / page).read_text()):
        heading, hosts = part["heading"] or heading, part["hosts"] or hosts
        if part["kind"] == "sh" and hosts:
            yield Block(heading, re.findall(r"`(.*?)`", hosts), part["text"])


def states(computer: Computer) -> list[str]:
    """What the servers are, as an administrator sees it."""
    shown = computer.shell("onezone show 0").partition("SYNC STATUS")[2]
    return sorted(re.findall(r"^ *\d+ \w+-\d +(\w+)", shown, re.MULTILINE))


def problems(computer: Computer) -> set[str]:
    """The names of the problems that ``onezone check --all`` lists."""
    said = computer.shell("onezone check --all || true")
    print(said)

    return set(re.findall(r" \[(\w+)\]$", said, re.MULTILINE))
