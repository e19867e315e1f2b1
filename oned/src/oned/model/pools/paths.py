"""Reads and replaces parts of stored bodies without parsing them. No other code may search a body.

A kind's declaration becomes patterns that step over its elements in their usual form. Whatever else
a body holds, such as the elements of another release, is walked by ``markup``, with equal results.
Without the patterns, the writes of 64 clients in ``benchmarks.together`` cost 15 % more CPU time.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from itertools import islice, takewhile
from typing import Any, Protocol

from oned.model.pools import markup, xml
from oned.model.pools.elements import Element
from oned.model.pools.markup import Span

_ANY_DEPTH = "**/"
_TRAIL_MAX = 4096
"""Over more characters, searching is quicker than a pattern."""


class Declared(Protocol):
    """What is needed of a ``Kind``."""

    @property
    def root(self) -> str: ...

    @property
    def elements(self) -> Sequence[Element]: ...


def _uncaptured(pattern: str) -> str:
    return pattern.replace("(", "(?:", 1)


def _pattern(element: Element) -> str:
    """Match an element in its usual form, with one group."""
    if element.usual:
        return element.usual.pattern
    tag = element.tag  # Without a namesake inside, the first end tag is its own.
    piece = rf"<(?!/?{tag}>|!)|{_uncaptured(markup.USUAL_CDATA)}"
    return rf"(<{tag}>[^<]*+(?:(?:{piece})[^<]*+)*</{tag}>)"


def _skipping(elements: Sequence[Element]) -> str:
    """Match those of the elements that come next, as far as they have their usual form."""
    forms = ((it, f"{_uncaptured(_pattern(it))}|<{it.tag}/>") for it in elements)
    return "".join(f"(?:{form})*" if it.is_repeated else f"(?:{form}|)" for it, form in forms)


def _position(kind: Declared, tag: str) -> int:
    for at, each in enumerate(kind.elements):
        if each.tag == tag:
            return at
    raise ValueError(f"{kind.root} declares no element {tag}")


class _Step:
    """Chooses children by their names. ``others`` matches siblings that are small and usual."""

    def __init__(self, step: str) -> None:
        self.names = step.split("|")
        value = rf"(?:{_uncaptured(markup.USUAL_CDATA)}|[^<]*+)"
        items = rf"(?:<\w++>{value}</\w++>)+"
        self.others = rf"(?>(?:<(?!(?:{step})>)\w++>(?:{value}|{items})</\w++>)*)"
        self.opening = f"<(?:{step})>"

    @cached_property
    def _skip(self) -> Any:
        return re.compile(self.others).match

    def spans(self, body: str, at: int) -> Iterator[Span]:
        while found := markup.element_at(body, self._skip(body, at).end()):
            if found[0] in self.names:
                yield found[1]
            at = found[1][3]


class BodyPath:
    """Elements below the root of a body, such as ``BACKUPS/BACKUP_CONFIG/MODE``.

    A step may be ``A|B``. ``**/NAME`` is at any depth, so it also finds what users have named so.
    Without a kind, the path applies to any stored XML, and is a little slower. Methods raise
    ``ValueError`` if they come to a place where a body is cut off.
    """

    def __init__(self, kind: Declared | None, path: str) -> None:
        self._steps = [_Step(each) for each in path.removeprefix(_ANY_DEPTH).split("/")]
        self._anywhere = re.compile(self._steps[0].opening) if path[:3] == _ANY_DEPTH else None
        self._openings = [f"<{name}" for name in self._steps[-1].names]
        self._elements: Sequence[Element] = ()
        self._at, self._is_last = 0, False
        if kind and not self._anywhere:
            (tag,) = self._steps[0].names
            self._elements, self._at = kind.elements, _position(kind, tag)
            templates = [at for at, each in enumerate(kind.elements) if each.is_template]
            is_single = not kind.elements[self._at].is_repeated
            self._is_last = is_single and self._at > max(templates, default=self._at)

    @cached_property
    def _lead(self) -> re.Pattern[str]:
        """Steps over the elements before the first step's. Searching is quicker in templates."""
        before = takewhile(lambda it: not it.is_template, self._elements[: self._at])
        return re.compile(rf"<[^>]*+>(?>{_skipping([*before])})")

    @cached_property
    def _trail(self) -> re.Pattern[str]:
        """Matches from the first step's element to the end of the body."""
        element, *after = self._elements[self._at :]
        own = rf"{_pattern(element)}|<{element.tag}/>"
        return re.compile(rf"({own}){_skipping(after)}</\w++>\Z")

    @cached_property
    def _first_text(self) -> re.Pattern[str]:
        """Matches up to the path's first text, if all before it is usual."""
        steps = "".join(each.others + each.opening for each in self._steps)
        lead = "" if self._is_last else self._lead.pattern
        return re.compile(rf"{lead}{steps}(?:{markup.USUAL_CDATA}|([^<&\r]*+))</")

    def _from_end(self, body: str) -> re.Match[str] | None:
        """Find the first step's element behind the templates, without reading these."""
        at = body.rfind(f"<{self._steps[0].names[0]}")
        if at < 0 or len(body) - at > _TRAIL_MAX or markup.is_text(body, at):
            return None
        return self._trail.match(body, at)

    def _tops(self, body: str) -> Iterable[Span]:
        if self._is_last and (found := self._from_end(body)):
            return (markup.span_of(body, *found.span(1)),)
        at = lead.end() if (lead := self._lead.match(body)) else 0
        spans = self._steps[0].spans(body, at)
        is_single = self._elements and not self._elements[self._at].is_repeated
        return islice(spans, 1) if is_single else spans

    def spans(self, body: str) -> Iterable[Span]:
        """Return the places of the elements, in the body's order."""
        if self._anywhere:
            return markup.descendants(body, self._anywhere)
        if len(self._steps) == 1:
            return self._tops(body)
        return self._below(body, self._tops(body), 1) if self.may_be_in(body) else ()

    def _below(self, body: str, parents: Iterable[Span], depth: int) -> Iterator[Span]:
        for _, start, end, _ in parents:
            if self.may_be_in(body[start:end]):
                found = self._steps[depth].spans(body, start)
                is_deepest = depth == len(self._steps) - 1
                yield from found if is_deepest else self._below(body, found, depth + 1)

    def first(self, body: str) -> Span | None:
        return next(iter(self.spans(body)), None)

    def may_be_in(self, stored: str) -> bool:
        """A quick test of any piece of stored XML. Only the answer False is certain."""
        return any(map(stored.__contains__, self._openings))

    def texts(self, body: str) -> Iterator[str]:
        """Yield the texts that are not empty."""
        return filter(None, (markup.text(body[it[1] : it[2]]) for it in self.spans(body)))

    def text(self, body: str) -> str:
        """Return the first text that is not empty, if any."""
        at = 0 if not self._is_last else last.start() if (last := self._from_end(body)) else -1
        found = at >= 0 and not self._anywhere and self._first_text.match(body, at)
        return (found and (found[1] or found[2])) or next(self.texts(body), "")

    def number(self, body: str, default: int = -1) -> int:
        return int(self.text(body) or default)

    def elements(self, body: str) -> Iterator[str]:
        """Yield the XML of each element."""
        return (body[span[0] : span[3]] for span in self.spans(body))

    def replace(self, body: str, new: str) -> str:
        """Put XML in the place of the first element. A body without one stays as it is."""
        span = self.first(body)
        return f"{body[: span[0]]}{new}{body[span[3] :]}" if span else body

    def cut(self, body: str) -> tuple[str, str]:
        """Return the body without the first element's content, and that content."""
        _, start, end, _ = self.first(body) or (0, 0, 0, 0)
        return body[:start] + body[end:], body[start:end]

    def rewrite(self, body: str, new: str, *, except_for: str = "") -> str:
        """Put XML in the place of each element, except for those with the given XML."""
        found = [
            (it[0], it[3], new) for it in self.spans(body) if body[it[0] : it[3]] != except_for
        ]
        return markup.spliced(body, found) if found else body

    def substitute(self, body: str, old: str, new: str) -> str | None:
        """Replace a known piece of XML in the first element. None if it is not there."""
        span = self.first(body)
        if span is None or (at := body.find(old, span[0], span[3])) < 0:
            return None
        return f"{body[:at]}{new}{body[at + len(old) :]}"

    def insert(self, body: str, *, first: str = "", last: str = "", behind: str = "") -> str:
        """Add children before and after those that the first element has.

        The children whose names sort before ``behind`` stay ahead of ``first``.
        """
        if not (first or last) or not (span := self.first(body)):
            return body
        start, at, close, end = span
        if close == end:
            name = body[start + 1 : end - len("/>")]
            return f"{body[:start]}<{name}>{first}{last}</{name}>{body[end:]}"
        if first and behind:
            at = markup.sorted_place(body, at, behind)
        return f"{body[:at]}{first}{body[at:close]}{last}{body[close:]}"

    def written(self, value: Any) -> str:
        """Return XML that a body contains if the path has this value. Others may contain it too."""
        element, name = self._elements[self._at], self._steps[-1].names[0]
        if len(self._steps) == 1:
            return element.write(value)
        encode = xml.cdata if element.is_template else xml.escape
        return f"<{name}>{encode(str(value))}</{name}>"

    def number_in_sql(self, column: str) -> str:
        """Return an SQL expression for a number that no user's markup can precede."""
        forms = [it.usual for it in self._elements[: self._at + 1]]
        if len(self._steps) > 1 or not all(it and it.is_escaped for it in forms):
            raise ValueError("SQL cannot tell this element from a user's text")
        tag = f"<{self._elements[self._at].tag}>"
        return f"CAST(substr({column}, instr({column}, '{tag}') + {len(tag)}, 20) AS INTEGER)"


class BodyFields:
    """Several children of the root, which one pattern reads or replaces. Name them in order."""

    def __init__(self, kind: Declared, *tags: str) -> None:
        self._paths = [BodyPath(kind, tag) for tag in tags]
        places = [_position(kind, tag) for tag in tags]
        self._elements = [kind.elements[at] for at in places]
        starts = [0, *(at + 1 for at in places)]
        self._gaps = [_skipping(kind.elements[a:b]) for a, b in zip(starts, places, strict=False)]
        self._readers = [it.usual.read if it.usual else it.parse for it in self._elements]

    @cached_property
    def _values(self) -> re.Pattern[str]:
        pairs = zip(self._gaps, map(_pattern, self._elements), strict=True)
        return re.compile(r"<\w++>" + "".join(f"(?>{gap}){it}" for gap, it in pairs))

    @cached_property
    def _between(self) -> re.Pattern[str]:
        pairs = zip(self._gaps, map(_pattern, self._elements), strict=True)
        return re.compile(r"(<\w++>)" + "".join(f"((?>{a})){_uncaptured(b)}" for a, b in pairs))

    def read(self, body: str) -> list[Any]:
        """Return the values that the parsed object would have."""
        if found := self._values.match(body):
            return [read(it) for read, it in zip(self._readers, found.groups(), strict=True)]
        pairs = zip(self._elements, self._paths, strict=True)
        return [element.parse("".join(path.elements(body))) for element, path in pairs]

    def replace(self, body: str, *new: str) -> str:
        """Put XML in the place of each element that the body has."""
        if found := self._between.match(body):
            root, *gaps = found.groups()
            return "".join((root, *map(str.__add__, gaps, new), body[found.end() :]))
        for path, each in zip(self._paths, new, strict=True):
            body = path.replace(body, each)
        return body


class UsualBodies:
    """Reads whole objects with one pattern, if every element of their kind has a usual form."""

    def __init__(self, root: str, elements: Sequence[Element]) -> None:
        forms = [(each.name, each.usual) for each in elements if each.usual]
        self._readers = [(at, name, it.read) for at, (name, it) in enumerate(forms, 1) if name]
        self._pattern = None
        if len(forms) == len(elements):
            self._pattern = re.compile(f"<{root}>{''.join(it.pattern for _, it in forms)}</{root}>")

    def read(self, body: str) -> dict[str, Any] | None:
        """Return the attributes of an object, or None if its body needs the XML parser."""
        if self._pattern is None or not (found := self._pattern.fullmatch(body)):
            return None
        return {name: read(found[at]) for at, name, read in self._readers}
