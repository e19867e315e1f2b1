"""Finds elements in stored XML without parsing it. Other modules use this through ``paths``.

Users' text can look like markup, in two ways. A CDATA section may hold anything except its own end,
even the beginning of another, so ``find`` skips these sections. And users name the elements in
templates and vectors, so a name alone identifies nothing: ``element_at`` steps over complete
elements, whatever they contain.
"""

import re
from collections.abc import Iterable, Iterator
from html import unescape

type Span = tuple[int, int, int, int]
"""The positions of an element: its start, the start and the end of its content, and its end."""

USUAL_CDATA = r"<!\[CDATA\[([^\]\r]*+)\]\]>"
"""Matches and captures CDATA without ``]`` or a carriage return. Other sections need ``find``."""

_OPEN = "<![CDATA["
_CLOSE = "]]>"
_TAG = re.compile(rf"[^<]*+<([^\s/>!]++)[^>]*+>()(?:(?:{USUAL_CDATA}|[^<]*+)()</)?")
_ODD_CDATA = re.compile(r"<!\[CDATA\[[^<\]]*+(?!\]\]></)")
_PIECE = re.compile(r"<!\[CDATA\[(.*?)\]\]>|([^<]++)|<.*", re.DOTALL)
_REFERENCE = re.compile(r"&#(x?)(\w+);|&\w+;")


def find(body: str, markup: str, start: int = 0, end: int | None = None) -> int:
    """Like ``str.find``, but skip CDATA sections. ``start`` must be outside of them."""
    while (at := body.find(markup, start, end)) >= 0:
        if body[at - 3 : at] == _CLOSE or not is_text(body, at, start):
            break
        start = body.index(_CLOSE, at)
    return at


def is_text(body: str, at: int, start: int = 0) -> bool:
    """Return True if the offset ``at`` lies inside a CDATA section of ``body``.

    ``start`` is an earlier offset that is known to be outside CDATA. The search begins there.
    """
    return body.find(_OPEN, max(start, body.rfind(_CLOSE, start, at)), at) >= 0


def is_literal(body: str) -> bool:
    """Return True if no text in the body contains ``<`` or ``]``, or needs decoding.

    Then everything that looks like a tag is one, and a plain search is safe.
    """
    return not (_ODD_CDATA.search(body) or "&" in body or "\r" in body) and (
        body.count("]") == 2 * body.count(_CLOSE)
    )


def element_at(body: str, at: int) -> tuple[str, Span] | None:
    """Return the name and span of the next element, or None where its parent ends.

    Raises:
        ValueError: the element has no end.
    """
    if not (tag := _TAG.match(body, at)):
        return None
    name = tag[1]
    start = tag.start(1) - 1
    inner = tag.end(2)
    if body[inner - 2] == "/":
        return name, (start, inner, inner, inner)
    if (end := tag.end(4)) >= 0:  # It has only text.
        return name, (start, inner, end, tag.end() + len(name) + 1)
    opening = f"<{name}>"
    closing = f"</{name}>"
    nested = start
    end = find(body, closing, inner)
    while end >= 0 and (nested := find(body, opening, nested + 1, end)) >= 0:
        end = find(body, closing, end + 1)
    if end < 0:
        raise ValueError(f"body is not XML: {name} has no end")
    return name, (start, inner, end, end + len(closing))


def descendants(body: str, opening: re.Pattern[str]) -> Iterator[Span]:
    """Yield the spans of the elements, at any depth, whose start tag matches ``opening``."""
    at = 0
    while tag := opening.search(body, at):
        if is_text(body, start := tag.start(), at):
            at = body.index(_CLOSE, start)
        elif element := element_at(body, start):
            yield element[1]
            at = start + 1


def text(content: str) -> str:
    """Decode an element's content as a parser does. The text ends at the first child."""
    if "\r" in content:
        content = content.replace("\r\n", "\n").replace("\r", "\n")
    if content.startswith(_OPEN) and content.find(_CLOSE) == len(content) - len(_CLOSE):
        return content[len(_OPEN) : -len(_CLOSE)]
    if "<" not in content and "&" not in content:
        return content
    pieces = _PIECE.findall(content)
    return "".join([quoted or _REFERENCE.sub(_character, rest) for quoted, rest in pieces])


def _character(reference: re.Match[str]) -> str:
    """Decode a matched XML entity or character reference, such as ``&amp;`` or ``&#10;``."""
    return (
        chr(int(reference[2], 16 if reference[1] else 10))
        if reference[2]
        else unescape(reference[0])
    )


def spliced(body: str, changes: Iterable[tuple[int, int, str]]) -> str:
    """Return the body with ranges replaced, each given as (start, end, new XML).

    The ranges must be in ascending order. One that starts inside the previous range is skipped.
    """
    parts = list[str]()
    at = 0
    for start, end, new in changes:
        if start >= at:  # Otherwise it was inside the one before.
            parts += body[at:start], new
            at = end
    return "".join((*parts, body[at:]))


def has_root(stored: str, name: str) -> bool:
    """Return True if the XML ``stored`` begins with the tag ``<name>``."""
    return stored.startswith(f"<{name}>")


def content(element: str) -> str:
    """Return an element's XML without its own tags."""
    return element[element.index(">") + 1 : element.rindex("<")]


def extended(element: str, more: str) -> str:
    """Return the element's XML with ``more`` inserted before its end tag, which it must have."""
    end = element.rindex("</")
    return f"{element[:end]}{more}{element[end:]}"


def count_elements(stored: str) -> int:
    """Estimate the number of elements, as a measure of work. A user's text can only raise it."""
    return stored.count("</")


def count_values(stored: str) -> int:
    """Count the values in a template's XML, as a measure of work."""
    return stored.count(_CLOSE)


def split_vectors(stored: str, name: str, key: str) -> tuple[list[str], list[str]] | None:
    """Split ``stored``, the XML of consecutive vector attributes called ``name``, into the vectors.

    Users' text cannot confuse the search, because it matches on ``]]>``, which no value contains.

    Returns:
        Two parallel lists: each vector's XML, and the digits in its item ``key``. None if
        ``stored`` has any other form.
    """
    *parts, rest = re.split(rf"(\]\]></\w++></{name}>)", stored)
    vectors = list(map(str.__add__, parts[::2], parts[1::2], strict=False))
    keys = re.findall(rf"<{key}><!\[CDATA\[(\d+)\]\]></{key}>", stored)
    return (vectors, keys) if not rest and len(vectors) == len(keys) else None
