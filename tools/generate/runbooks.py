"""Generates the console's copy of the runbooks that it links to.

The wheel has no docs/, and the console loads nothing from other sites.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path

from oned.fitness import problems
from tools import commands

CONSOLE = commands.ROOT / "oned" / "src" / "oned" / "console"
TARGET = CONSOLE / "static" / "runbooks.json"
RUNBOOKS = commands.ROOT / "docs" / "runbooks"

_BLOCK = re.compile(r"```\w*\n(.*?)\n```|(\S.*?)(?=\n\n|\n?\Z)", re.DOTALL)
_LINK = re.compile(r"\[([^]]+)\]\(([^)#]*)[^)]*\)")


def _sentence(text: str) -> str:
    """Join the lines, and turn each link into the name of its page in the manual."""

    def named(link: re.Match[str]) -> str:
        page = (RUNBOOKS / link[2]).resolve().relative_to(commands.ROOT)
        return f"{link[1]} (`{page}`)" if link[2] else link[1]

    return _LINK.sub(named, " ".join(text.split())).replace("**", "")


def _blocks(page: str) -> Iterator[tuple[str, str | list[str]]]:
    for code, text in _BLOCK.findall(page):
        if code:
            yield "code", code
        elif text.startswith("## "):
            yield "heading", text.removeprefix("## ")
        elif text.startswith("|"):
            rows = [line.strip("| ").split(" | ") for line in text.splitlines()[2:]]
            yield "list", [_sentence(f"{first}: {' '.join(rest)}") for first, *rest in rows]
        elif len(items := re.split(r"^(?:\d+\.|-) ", text, flags=re.MULTILINE)) > 1:
            yield "list", [_sentence(item) for item in items if item]
        elif not text.startswith("# "):
            yield "text", _sentence(text)


def files() -> Iterator[tuple[Path, str]]:
    sources = [CONSOLE / "problems.py", *CONSOLE.rglob("*.js")]
    names = {it for path in sources for it in re.findall(r"OneZone[A-Z]\w+", path.read_text())}
    names |= {problem.runbook for problem in problems.ALL.values() if problem.runbook}
    books = {name: list(_blocks((RUNBOOKS / f"{name}.md").read_text())) for name in sorted(names)}
    yield TARGET, json.dumps(books, indent=1, ensure_ascii=False) + "\n"
