"""Collects Zensical's input: the manual, and everything in the repository that it links to.

The site does not know where the repository is hosted. So a linked file, such as an example, becomes
a page that shows it, and a linked folder becomes a page that lists it.
"""

import re
import shutil
from pathlib import Path

from tools import commands

_PAGES = ("*.md", "docs/**/*.md", "oned/README.md", "operator/README.md")
_IMAGES = (".png", ".svg")
_CODE_OR_TARGET = re.compile(
    r"(?<![`\\])(`+)(?!`).+?(?<!`)\1(?!`)"
    r"|(?:(?<=\]\()|(?<=src=\"))(?!\w+:)(?P<target>[^\s\")#]+)",
    re.DOTALL,
)
"""Matches code, which has no links, or the relative path of a link or an image."""
_ALERT_TITLE = re.compile(r"\A# OneZone([A-Z]\w+)$", re.MULTILINE)
_WORD_BREAK = re.compile(r"(?<=[a-z])(?=[A-Z])|\B(?=[A-Z][a-rt-z])")
"""Matches between the words of a name. A plural such as ``VMs`` stays whole."""
_NOT_SEARCHED = "---\nsearch: {exclude: true}\n---\n"


def copy_manual(root: Path, destination: Path) -> None:
    """Write Zensical's input to ``destination``. Exits if a link's target is not below ``root``."""
    pages = sorted(page for pattern in _PAGES for page in root.glob(pattern))
    queue = list(pages)
    broken: list[str] = []

    def follow_link(match: re.Match[str]) -> str:
        """Queue the target of a link in ``source``, and return its relative path on the site."""
        if not match["target"]:
            return match[0]
        target = (source.parent / match[0]).resolve()
        if not target.exists() or root not in target.parents:
            broken.append(f"{source.relative_to(root)}: broken link to {match[0]}")
        elif target not in queue:
            queue.append(target)
        return _site_path(match[0])

    for source in queue:
        name = str(source.relative_to(root))
        copy = destination / _site_path(name)
        copy.parent.mkdir(parents=True, exist_ok=True)
        if source.suffix in _IMAGES:
            shutil.copy(source, copy)
        else:
            text = _CODE_OR_TARGET.sub(follow_link, _as_markdown(source, name))
            copy.write_text(text if source in pages else _NOT_SEARCHED + text)
    if broken:
        commands.fail("\n".join(broken))


def _site_path(path: str) -> str:
    """Return the path of a page or an image unchanged, and any other path with ``.md`` appended."""
    return path if path.endswith((".md", *_IMAGES)) else f"{path.rstrip('/')}.md"


def _title_in_words(title: re.Match[str]) -> str:
    """Return a runbook's title, preceded by its separate words so that a search finds them."""
    return f"# {_WORD_BREAK.sub(' ', title[1])} (OneZone{title[1]})"


def _as_markdown(source: Path, title: str) -> str:
    """Return a page's text, a list of links to a folder's entries, or a file as a code block."""
    if source.suffix == ".md":
        return _ALERT_TITLE.sub(_title_in_words, source.read_text())
    if source.is_dir():
        names = sorted({entry.name for entry in source.glob("[!.]*")} - {"__pycache__"})
        body = "\n".join(f"- [`{name}`]({source.name}/{name})" for name in names)
    else:
        body = f"`````{source.suffix[1:]}\n{source.read_text().rstrip()}\n`````"
    return f"# `{title}`\n\n{body}\n"
