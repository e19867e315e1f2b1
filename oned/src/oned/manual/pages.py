"""Finds the manual's pages by name or by words.

A page's *path* is that of its file below docs/, without ``.md``, such as ``how-to/tls``. Any ending
of a path is a *name* of the page, such as ``tls``, unless an earlier page has the same ending.
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from functools import cache
from pathlib import Path

from oned.manual import attachments

FOLDERS = {
    "tutorial": "Tutorials",
    "how-to": "Guides",
    "runbooks": "Runbooks",
    "explanation": "Explanations",
    "reference": "Reference",
}
"""The folders that are installed, with their headings, in the order in which names are resolved."""

CONTENTS = "README"
"""The path of the table of contents."""

_CODE = re.compile(r"^ *```.*?^ *```", re.DOTALL | re.MULTILINE)
_HEADING = re.compile(r"^#+ (.*)", re.MULTILINE)
_KEYWORDS = re.compile(r"^<!-- Keywords: (.*) -->$", re.MULTILINE)
_LINK = re.compile(r"\[([^]]*)\]\([^)]*\)")


@cache
def _files() -> dict[str, Path]:
    """Map each page's path to its file."""
    root = attachments.repository() / "docs"
    files = list(root.glob(f"{CONTENTS}.md"))
    for folder in FOLDERS:
        files += sorted((root / folder).rglob("*.md"), key=lambda file: (len(file.parts), file))
    return {file.relative_to(root).as_posix().removesuffix(".md"): file for file in files}


@cache
def _names() -> dict[str, str]:
    """Map each name, in lower case, to its page's path."""
    names: dict[str, str] = {}
    for path in _files():
        parts = path.lower().split("/")
        for start in range(len(parts)):
            names.setdefault("/".join(parts[start:]), path)
    return names


def paths() -> list[str]:
    """Return the paths of all pages."""
    return list(_files())


def find(name: str) -> str | None:
    """Return the path of the page called ``name``, or None.

    A file's name such as ``docs/how-to/tls.md`` is accepted too, as alerts and older releases use
    that form.
    """
    return _names().get(name.lower().removeprefix("docs/").removesuffix(".md"))


def short_name(path: str) -> str:
    """Return the shortest name of a page."""
    parts = path.split("/")
    endings = ("/".join(parts[start:]) for start in reversed(range(len(parts))))
    return next(name for name in endings if find(name) == path)


def folder_of(path: str) -> str:
    """Return the heading of a page's folder."""
    return FOLDERS.get(path.partition("/")[0], "Contents")


def read(path: str) -> str:
    """Return a page's Markdown."""
    return _files()[path].read_text(encoding="utf-8")


def anchors(headings: Iterable[str]) -> list[str]:
    """Return the anchor that GitHub gives to each of a page's headings."""
    repeats: Counter[str] = Counter()
    result = []
    for heading in headings:
        slug = re.sub(r"[^\w\- ]", "", heading.strip().lower()).replace(" ", "-")
        result.append(f"{slug}-{repeats[slug]}" if repeats[slug] else slug)
        repeats[slug] += 1
    return result


def headings(path: str) -> dict[str, str]:
    """Map the anchors of a page to its headings, the title first. This needs no parser."""
    lines = _HEADING.findall(_CODE.sub("", read(path)))
    texts = [_LINK.sub(r"\1", line).replace("`", "") for line in lines]
    return dict(zip(anchors(texts), texts, strict=True))


@cache
def _summary(path: str) -> tuple[str, str, list[tuple[str, str]]]:
    """Return a page's title, its keywords, and the anchors and headings of its sections."""
    (_, first), *sections = headings(path).items() or [("", path)]
    return first, keywords_of(read(path)), sections


def title(path: str) -> str:
    """Return a page's title."""
    return _summary(path)[0]


def keywords_of(markdown: str) -> str:
    """Return the words by which people look for a page, which a comment at its end lists."""
    return " ".join(_KEYWORDS.findall(markdown))


def search(words: Sequence[str]) -> list[tuple[str, str, str]]:
    """Return (path, anchor, heading) of each page or section that has all ``words``.

    A page matches by its path, title and keywords, and then has the anchor "". Otherwise its
    sections match by their headings, together with those three. A word matches the beginning of a
    word, or any part of a name such as OneZoneNoLeader. Without words, every page matches.
    If nothing matches, the pages that have all words anywhere in their text are returned.

    The best hit comes first, and the hits of each folder stay together.
    """
    patterns = [
        re.compile(rf"(?:(?<![^\W_])|(?<=[a-z])(?=[A-Z]))(?i:{re.escape(word)})") for word in words
    ]
    hits = []
    for path in paths():
        first, keywords, sections = _summary(path)
        subject = f"{path} {first} {keywords}"
        missing = [pattern for pattern in patterns if not pattern.search(subject)]
        if not missing:
            hits.append((path, "", first))
            continue
        hits += [
            (path, anchor, heading)
            for anchor, heading in sections
            if all(pattern.search(heading) for pattern in missing)
        ]
    hits = hits or [
        (path, "", title(path))
        for path in paths()
        if (text := read(path)) and all(pattern.search(text) for pattern in patterns)
    ]
    if not words:
        return hits
    hits.sort(key=lambda hit: _rank(hit[0], hit[1], words))
    folders = list(dict.fromkeys(folder_of(path) for path, _, _ in hits))
    return sorted(hits, key=lambda hit: folders.index(folder_of(hit[0])))


def _rank(path: str, anchor: str, words: Sequence[str]) -> tuple[bool, bool, int, int]:
    """Return a hit's sort key, which is lowest for the best hit.

    Pages come before sections, and guides before other pages. Then a page is better if the question
    is exactly its name or one of its keywords, and next if its title has the words. Last, the page
    with the shorter title wins, because it is about little else.
    """
    first, keywords, _ = _summary(path)
    asked, titled = _terms(" ".join(words)), _terms(first)
    if asked in map(_terms, [path.rpartition("/")[2], *keywords.split(",")]):
        fit = 0
    else:
        fit = 1 if set(asked) <= set(titled) else 2
    return bool(anchor), not path.startswith("how-to/"), fit, len(titled)


def _terms(text: str) -> list[str]:
    """Return the words of a text in lower case, each without the "s" of a plural."""
    return [word.removesuffix("s") for word in re.findall(r"[^\W_]+", text.lower())]
