"""Reads and replaces parts of bodies, the stored XML of objects, without parsing them.

No other code may search a body, because users' text can look like markup. A path consists of steps,
the tags between its slashes.

For speed, regular expressions are generated from the elements that a kind declares. For example,
take a kind with the elements ID, NAME and TEMPLATE, and this body, which is stored as one line::

    <VM><ID>7</ID><NAME>web</NAME><TEMPLATE>
    <CPU><![CDATA[1]]></CPU><MEMORY><![CDATA[512]]></MEMORY></TEMPLATE></VM>

``BodyPath(kind, "TEMPLATE/MEMORY").text(body)`` returns "512" after one match of ``_first_text``.
That pattern joins the following pieces, which are slightly simplified here::

    piece                             built by      matches in the example
    <[^>]*>                           _lead         <VM>
    (?:<ID>-?[0-9]+</ID>|<ID/>|)      _skipping     <ID>7</ID>
    (?:<NAME>[^<&]*</NAME>|<NAME/>|)  _skipping     <NAME>web</NAME>
    (?:(?!<TEMPLATE>)SIBLING)*        _others       nothing
    <TEMPLATE>                        _first_text   <TEMPLATE>
    (?:(?!<MEMORY>)SIBLING)*          _others       <CPU><![CDATA[1]]></CPU>
    <MEMORY>                          _first_text   <MEMORY>
    (?:CDATA|([^<&]*))</              _first_text   <![CDATA[512]]></

CDATA stands for ``markup.USUAL_CDATA``, which captures the text. SIBLING stands for a complete
element that holds either text, or one level of children with text. Siblings are consumed entirely,
so a ``<MEMORY>`` inside a user's text or a vector is never mistaken for the wanted one. A real VM's
pattern has over a thousand characters, because each element before TEMPLATE adds a piece.
Possessive quantifiers (``*+``) and atomic groups (``(?>...)``) limit backtracking.

If a pattern does not match, for example because a value contains ``]`` or another release has added
nested elements, ``markup`` walks the body instead, with equal results.
"""

import re
from collections.abc import Container, Iterable, Iterator, Sequence
from functools import cache, cached_property
from itertools import takewhile
from typing import Any, Protocol

from oned.model.pools import markup, xml
from oned.model.pools.elements import Element
from oned.model.pools.markup import Span

_ANY_DEPTH = "**/"
_ATTRIBUTE = re.compile(
    r"<(\w++)>(?:<!\[CDATA\[[^\]]*+\]\]>|(?:<[A-Z][^\[]*+\[CDATA\[[^\]]*+\]\]></[^>]*+>)++)</\1>"
)
"""Matches an attribute of a template whose values are CDATA without ``]``."""
_SINGLE = re.compile(r"><!\[CDATA\[[0-9]*+\]\]></(\w++)>\Z")
"""Matches the end of an attribute whose value is a number, from the end of its start tag."""
_TRAIL_MAX = 4096
"""How many characters at a body's end ``_from_end`` examines. Beyond that, searching is faster."""


class Declared(Protocol):
    """What is needed of a ``Kind``."""

    @property
    def root(self) -> str:
        """The root XML tag of a kind's bodies, such as "VM"."""

    @property
    def elements(self) -> Sequence[Element]:
        """The declared children of the root, in the order in which they are stored."""


def _uncaptured(pattern: str) -> str:
    """Return the pattern with its first group made non-capturing."""
    return pattern.replace("(", "(?:", 1)


def _pattern(element: Element) -> str:
    """Return a regular expression with one group that matches ``element``.

    This is the element's usual form if it has one. Otherwise the group captures the whole element.
    """
    if element.usual:
        return element.usual.pattern
    # Outside of CDATA, the next mention of its name must be its end tag.
    tag = element.tag
    cdata = _uncaptured(markup.USUAL_CDATA).removeprefix("<")
    return rf"(<{tag}>(?:[^!{tag[0]}]++|(?!{tag}>){tag[0]}|{cdata})*(?<=</){tag}>)"


def _skipping(elements: Sequence[Element]) -> str:
    """Return a pattern that skips these elements in order, as far as they have their usual form.

    Each element is optional, and nothing is captured.
    """
    forms = (
        (element, f"{_uncaptured(_pattern(element))}|<{element.tag}/>") for element in elements
    )
    return "".join(
        f"(?:{form})*" if element.is_repeated else f"(?:{form}|)" for element, form in forms
    )


def _position(kind: Declared, tag: str) -> int:
    """Return the index of ``tag`` among the kind's elements.

    Raise ``ValueError`` if it is absent.
    """
    for index, element in enumerate(kind.elements):
        if element.tag == tag:
            return index
    raise ValueError(f"{kind.root} declares no element {tag}")


@cache
def _others(step: str) -> str:
    """Return a pattern that skips sibling elements, up to one whose tag matches ``step``.

    It also stops at an element that is not an ordinary text value, or a vector of such values.
    """
    start, end = "<[A-Z][^>]*+(?<!/)>", "</[^>]*+>"  # Several times as quick as \w.
    value = rf"(?:{_uncaptured(markup.USUAL_CDATA)}|[^<]*+){end}"
    return rf"(?>(?:(?!<(?:{step})>){start}(?:{value}|(?:{start}{value})+{end}))*)"


def _only(body: str, at: int, names: Container[str]) -> tuple[str, int]:
    """Return the XML of the attributes ``names`` from ``at`` on, and where the last of all ends."""
    kept = list[str]()
    while True:
        if usual := _ATTRIBUTE.match(body, at):
            name, end = usual[1], usual.end()
        elif element := markup.element_at(body, at):
            name, end = element[0], element[1][3]
        else:
            return "".join(kept), at
        if name in names:
            kept.append(body[at:end])
        at = end


class BodyPath:
    """Elements below the root of a body, such as ``BACKUPS/BACKUP_CONFIG/MODE``.

    A step may be ``A|B``. ``**/NAME`` is at any depth, so it also finds what users have named so.
    Without a kind, the path applies to any stored XML, and is a little slower. ``<NAME/>`` counts
    only as a child of a kind's root. Methods raise ``ValueError`` where a body is cut off.
    """

    def __init__(self, kind: Declared | None, path: str) -> None:
        """Prepare to find the elements at ``path`` below the root of a body of ``kind``.

        A step may be ``A|B``, and ``**/NAME`` matches at any depth. If ``kind`` is None, the path
        applies to any stored XML. Otherwise, raise ``ValueError`` if the kind does not declare the
        first step.
        """
        self._steps = path.removeprefix(_ANY_DEPTH).split("/")
        self._names = [step.split("|") for step in self._steps]
        self._openings = [f"<{name}>" for name in self._names[-1]]
        self._anywhere = re.compile("|".join(self._openings)) if _ANY_DEPTH in path else None
        self._elements = kind.elements if kind else ()
        self._at = _position(kind, self._steps[0]) if kind else 0
        self._is_single = bool(kind) and not self._elements[self._at].is_repeated
        self._is_top = self._is_single and len(self._steps) == 1
        templates = [at for at, each in enumerate(self._elements) if each.is_template]
        self._is_behind = self._is_single and self._at > max(templates, default=self._at)
        self._opening = f"<{self._steps[0]}>"
        self._empty = f"<{self._steps[0]}/>"
        self._root_end = f"</{kind.root if kind else ''}>"
        self._ending = f"</{self._steps[0]}></{kind.root if kind else ''}>"

    @cached_property
    def _lead(self) -> re.Pattern[str]:
        """A pattern for the root's start tag and the elements before the path's first step.

        It stops at a template, which is faster to skip by searching.
        """
        before = takewhile(lambda it: not it.is_template, self._elements[: self._at])
        return re.compile(rf"(?:<[^>]*+>(?>{_skipping([*before])}))?")

    @cached_property
    def _trail(self) -> re.Pattern[str]:
        """A pattern that matches from the element of the path's first step to the end of the body.

        Group 1 captures that element.
        """
        element, *after = self._elements[self._at :]
        own = rf"{_uncaptured(_pattern(element))}|<{element.tag}/>"
        return re.compile(rf"({own}){_skipping(after)}</\w++>\Z")

    @cached_property
    def _skips(self) -> list[Any]:
        """For each step, a ``match`` function that skips the siblings with other tags."""
        return [re.compile(_others(step)).match for step in self._steps]

    @cached_property
    def _first_text(self) -> re.Pattern[str]:
        """A pattern that captures the path's first text, if everything before has its usual form.

        Group 1 is the text if it is CDATA, and group 2 otherwise. The module's docstring has an
        example.
        """
        steps = "".join(f"{_others(step)}<(?:{step})>" for step in self._steps)
        lead = "" if self._is_behind else f"(?>{self._lead.pattern})"
        return re.compile(rf"{lead}{steps}(?:{markup.USUAL_CDATA}|([^<&\r]*+))</")

    @cached_property
    def _literals(self) -> re.Pattern[str]:
        """A pattern that captures the text after the first step's start tag, at any depth.

        It is only safe for a body that passes ``markup.is_literal``.
        """
        return re.compile(rf"<(?:{self._steps[0]})>(?:<!\[CDATA\[)?+([^<\]]*+)")

    def _from_end(self, body: str) -> re.Match[str] | None:
        """Find the first step's element from the body's end, to avoid scanning the templates.

        Return a match whose group 1 is the element, or None if this shortcut fails.
        """
        at = body.rfind(self._opening[:-1], -_TRAIL_MAX)
        match = self._trail.match(body, at) if at >= 0 else None
        return None if match is None or markup.is_text(body, at) else match

    def _start(self, body: str) -> int:
        """Return an offset between the root's children, at or before the first step's element."""
        match = self._from_end(body) if self._is_behind else None
        return match.start() if match else self._lead.match(body).end()  # type: ignore[union-attr]

    def _walk(self, body: str, at: int, depth: int, last: int) -> Iterator[Span]:
        """Yield the spans that match the path from step ``depth`` on, among the siblings at ``at``.

        The search ends beyond the offset ``last``, after which no match can start.
        """
        skip = self._skips[depth]
        names = self._names[depth]
        is_deepest = depth + 1 == len(self._steps)
        while at <= last and (element := markup.element_at(body, skip(body, at).end())):
            name, (_, inner, _, at) = element
            if name in names and is_deepest and (inner < at or self._is_top):
                yield element[1]
            elif name in names and inner < at:
                yield from self._walk(body, inner, depth + 1, last)

    def spans(self, body: str) -> Iterable[Span]:
        """Return the spans of the elements at this path, in document order.

        A self-closing element, such as ``<A/>``, counts only if the kind declares it as a single
        child of the root.
        """
        if self._is_top:
            return [span] if (span := self.first(body)) else []
        if len(self._openings) == 1 and self._openings[0] not in body:
            return ()
        rest = max(body.find(self._opening), 0) if self._is_single else 0
        if (last := max([body.rfind(each, rest) for each in self._openings])) < 0:
            return ()
        if self._anywhere:
            return markup.descendants(body, self._anywhere)
        if body.startswith(self._opening, at := self._start(body)) and self._is_single:
            return self._walk(body, at + len(self._opening), 1, last)
        return self._walk(body, at, 0, last)

    def first(self, body: str) -> Span | None:
        """Return the span of the first element at this path, or None."""
        if not self._is_top:
            return next(iter(self.spans(body)), None)
        size = len(self._opening)
        if self._is_behind and (match := self._from_end(body)):
            at, end = match.span(1)
            close = end - size - 1
            return (at, at + size, close, end) if close > at else (at, end, end, end)
        at = self._lead.match(body).end()  # type: ignore[union-attr]
        if not body.startswith(self._opening, at):
            at = self._skips[0](body, at).end()
        if not body.startswith(self._opening, at):
            return next(self._walk(body, at, 0, len(body)), None)
        if body.endswith(self._ending):
            close = len(body) - len(self._ending)
            return at, at + size, close, close + size + 1
        return element[1] if (element := markup.element_at(body, at)) else None

    def may_be_in(self, stored: str) -> bool:
        """Return True if the last step's start tag occurs anywhere in ``stored``.

        This is a quick test for any piece of XML. Only False is certain.
        """
        for opening in self._openings:  # noqa: SIM110  # Twice as quick as ``any``.
            if opening in stored:
                return True
        return False

    def texts(self, body: str) -> list[str]:
        """Return the decoded, non-empty texts of all elements at this path."""
        if not self._is_top and not self.may_be_in(body):
            return []
        if self._anywhere and markup.is_literal(body):
            return [*filter(None, self._literals.findall(body))]
        spans = self.spans(body)
        return [text for _, start, end, _ in spans if (text := markup.text(body[start:end]))]

    def text(self, body: str) -> str:
        """Return the first non-empty text at this path, or ""."""
        at = 0 if not self._is_behind else last.start() if (last := self._from_end(body)) else -1
        match = at >= 0 and not self._anywhere and self._first_text.match(body, at)
        text = (match[1] or match[2]) if match else ""
        return text or next(iter(self.texts(body)), "")

    def number(self, body: str, default: int = -1) -> int:
        """Return the first non-empty text at this path as an integer, or ``default``."""
        return int(self.text(body) or default)

    def elements(self, body: str) -> Iterator[str]:
        """Yield the XML of each element at this path."""
        return (body[span[0] : span[3]] for span in self.spans(body))

    def replace(self, body: str, new: str) -> str:
        """Return the body with the first element at this path, if any, replaced by ``new``."""
        if self._is_top and body.endswith(ending := self._empty + self._root_end):
            return f"{body[: -len(ending)]}{new}{self._root_end}"
        span = self.first(body)
        return f"{body[: span[0]]}{new}{body[span[3] :]}" if span else body

    def cut(self, body: str) -> tuple[str, str]:
        """Cut the content out of the first element at this path, and keep its tags.

        Return (remaining body, content), or (body, "") if there is no such element.
        """
        _, start, end, _ = self.first(body) or (0, 0, 0, 0)
        return body[:start] + body[end:], body[start:end]

    def keep(self, body: str, names: Container[str] | None, name: str, added: str) -> str:
        """Return the body with only the attributes ``names`` in a template, and with ``added``.

        The template is the first element at this path. For None, all of its attributes stay.
        ``added`` is the XML of an attribute ``name``, which goes before the last ones that sort
        after it and are numbers.
        """
        start = self._start(body) if names and self._is_top else 0
        if names and start and body.startswith(self._opening, start):
            content, close = _only(body, start := start + len(self._opening), names)
        elif span := self.first(body):
            _, start, close, _ = span
            content = body[start:close] if names is None else _only(body[:close], start, names)[0]
        else:
            return body
        at = len(content)
        while (last := _SINGLE.match(content, content.rfind("><![CDATA[", 0, at), at)) and (
            last[1] > name
        ):
            at = last.start() - len(last[1]) - 1
        return f"{body[:start]}{content[:at]}{added}{content[at:]}{body[close:]}"

    def rewrite(self, body: str, new: str, *, except_for: str = "") -> str:
        """Return the body with each element at this path replaced by ``new``.

        Elements whose XML equals ``except_for`` are kept.
        """
        replacements = [
            (span[0], span[3], new)
            for span in self.spans(body)
            if body[span[0] : span[3]] != except_for
        ]
        return markup.spliced(body, replacements) if replacements else body

    def substitute(self, body: str, old: str, new: str) -> str | None:
        """Return the body with ``old`` replaced once by ``new``, in the first element at this path.

        Return None if ``old`` is not there. With a nested path, ``old`` may also match elsewhere in
        the element of the first step.
        """
        at = body.find(old, start := self._start(body))
        closing = self._opening.replace("<", "</")
        if at < 0 or not body.startswith(self._opening, start) or closing in body[start:at]:
            span = self.first(body)
            if span is None or (at := body.find(old, span[0], span[3])) < 0:
                return None
        return f"{body[:at]}{new}{body[at + len(old) :]}"

    def insert(self, body: str, *, first: str = "", last: str = "", behind: str = "") -> str:
        """Return the body with children added to the first element at this path, if there is one.

        The XML ``first`` goes before the existing children, and ``last`` after them. Leading
        children whose tags sort before ``behind`` stay ahead of ``first``.
        """
        if not (first or last) or not (span := self.first(body)):
            return body
        start, at, close, end = span
        if close == end:
            name = body[start + 1 : end - len("/>")]
            return f"{body[:start]}<{name}>{first}{last}</{name}>{body[end:]}"
        if first and behind:
            at = re.compile(_others(rf"[{behind[0]}-z]\w*")).match(body, at).end()  # type: ignore[union-attr]
            while (child := markup.element_at(body, at)) and child[0] < behind:
                at = child[1][3]
        return f"{body[:at]}{first}{body[at:close]}{last}{body[close:]}"

    def written(self, value: Any) -> str:
        """Return the XML of the path's last element with this value, as a text to search for.

        A body may also contain that text elsewhere, so a hit must be verified.
        """
        element = self._elements[self._at]
        name = self._names[-1][0]
        if len(self._steps) == 1:
            return element.write(value)
        encode = xml.cdata if element.is_template else xml.escape
        return f"<{name}>{encode(str(value))}</{name}>"

    def number_in_sql(self, column: str) -> str:
        """Return an SQL expression that extracts this path's integer from the body in ``column``.

        Raises:
            ValueError: the path is nested, or a user's text that looks like its tag could precede
                it.
        """
        forms = [it.usual for it in self._elements[: self._at + 1]]
        if len(self._steps) > 1 or not all(it and it.is_escaped for it in forms):
            raise ValueError("SQL cannot tell this element from a user's text")
        tag = f"<{self._elements[self._at].tag}>"
        return f"CAST(substr({column}, instr({column}, '{tag}') + {len(tag)}, 20) AS INTEGER)"


class BodyFields:
    """Several children of the root, which one pattern reads or replaces. Name them in order."""

    def __init__(self, kind: Declared, *tags: str) -> None:
        """Select children of the root by their ``tags``, in the order that the kind declares."""
        self._paths = [BodyPath(kind, tag) for tag in tags]
        places = [_position(kind, tag) for tag in tags]
        self._elements = [kind.elements[at] for at in places]
        starts = [0, *(at + 1 for at in places)]
        self._gaps = [_skipping(kind.elements[a:b]) for a, b in zip(starts, places, strict=False)]
        self._readers = [it.usual.read if it.usual else it.parse for it in self._elements]

    @cached_property
    def _values(self) -> re.Pattern[str]:
        """A pattern that captures each selected element's value, and skips the other elements."""
        pairs = zip(self._gaps, map(_pattern, self._elements), strict=True)
        return re.compile(r"<\w++>" + "".join(f"(?>{gap}){pattern}" for gap, pattern in pairs))

    @cached_property
    def _between(self) -> re.Pattern[str]:
        """A pattern that captures the root tag, and the XML before each selected element."""
        pairs = zip(self._gaps, map(_pattern, self._elements), strict=True)
        return re.compile(
            r"(<\w++>)" + "".join(f"((?>{gap})){_uncaptured(pattern)}" for gap, pattern in pairs)
        )

    def read(self, body: str) -> list[Any]:
        """Return the values of the selected elements in order, as the parsed object has them."""
        if match := self._values.match(body):
            return [read(text) for read, text in zip(self._readers, match.groups(), strict=True)]
        pairs = zip(self._elements, self._paths, strict=True)
        return [element.parse("".join(path.elements(body))) for element, path in pairs]

    def replace(self, body: str, *new: str) -> str:
        """Return the body with each selected element replaced by the corresponding XML in ``new``.

        Elements that the body lacks are skipped.
        """
        if match := self._between.match(body):
            root, *gaps = match.groups()
            return "".join((root, *map(str.__add__, gaps, new, strict=False), body[match.end() :]))
        for path, replacement in zip(self._paths, new, strict=True):
            body = path.replace(body, replacement)
        return body


def number_in_sql(kind: Declared, tag: str) -> str:
    """Return an SQL expression for the number in a child of the root, which precedes any template.

    The search begins at the end of the last CDATA before it. Users' text cannot imitate that end,
    because it never contains ``]]>``.
    """
    before = kind.elements[: _position(kind, tag)]
    assert not any(element.is_template for element in before), tag
    quoted = [it.tag for it in before if it.usual and not it.usual.is_escaped]
    rest = f"substr(body, instr(body, ']]></{quoted[-1]}>'), 512)" if quoted else "body"
    return f"CAST(substr({rest}, instr({rest}, '<{tag}>') + {len(tag) + 2}, 18) AS INTEGER)"
