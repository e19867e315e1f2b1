"""The template: an ordered multi-map of attributes.

A name is case-insensitive, and may occur several times. A value is either *plain* text, or a vector
of named items.
"""

from collections.abc import Hashable, Iterable, Iterator, MutableSet, Sequence
from functools import cached_property
from itertools import chain
from typing import Any

from oned.template.attributes import (
    NAMES_MAX,
    Attribute,
    Value,
    Vector,
    check_value,
    normal_name,
    too_many_names,
)
from oned.template.sizes import ceiling
from oned.template.text import assignment, is_xml, parse_text
from oned.template.xml import element, parse_stored, parse_xml

_SEARCHES_MAX = 16
"""Lookups that search a template's unparsed XML for a name. For more, parsing is cheaper."""


class _Stored:
    """A stored template's XML and, once one of its copies has parsed it, its attributes by name."""

    __slots__ = ("by_name", "derived", "xml")

    def __init__(self, xml: str) -> None:
        self.xml = xml
        self.by_name: dict[str, list[Attribute]] | None = None
        self.derived: dict[Hashable, Any] = {}


class Template:
    """An ordered multi-map of attributes. Two templates are equal when their contents are.

    A template keeps its XML until it is changed, and a stored one is parsed only when it is read.

    Attributes:
        notes: warnings about the text that it was parsed from. A copy has none.
        derived: a cache for values that are computed from the attributes alone. Every change
            empties it, and unchanged copies share it.
    """

    notes: Sequence[str] = ()
    _stored: _Stored | None = None

    def __init__(self, attributes: Iterable[Attribute] = ()) -> None:
        self._parsed: dict[str, list[Attribute]] | None = {}
        self._xml: str | None = None
        self._searches_left = 0
        self.derived: dict[Hashable, Any] = {}
        for attribute in attributes:
            self.add(attribute.name, attribute.value, line=attribute.line)

    @classmethod
    def parse(cls, text: str, *, literal: bool = False) -> Template:
        """Read a template; it is XML if its first visible character is ``<``.

        Args:
            text: in either form.
            literal: read the text form as OpenNebula does, so that existing configuration files
                keep their meaning. Single and typographic quotes are part of a value, and ``#``
                ends any unquoted value.

        Raises:
            TemplateError: with OpenNebula's text: what was found and expected, line and columns.
        """
        template = cls()
        for _ in template.read(text, literal=literal):
            pass
        return template

    def read(self, text: str, *, literal: bool = False) -> Iterator[None]:
        """Parse ``text`` into this template. Yields after each attribute, for pauses."""
        notes: list[str] = []
        self.notes = notes
        if is_xml(text):
            for name, value, line in parse_xml(text, notes):
                self.add(name, value, line=line)
                yield
            return
        for attribute in parse_text(text, literal=literal, notes=notes):  # it checks the values
            name = normal_name(attribute.name)
            self._append(attribute if name == attribute.name else attribute._replace(name=name))
            yield

    @classmethod
    def stored(cls, attributes: Iterable[Attribute]) -> Template:
        """Build a template from stored attributes, without validating them again."""
        if isinstance(attributes, Template):
            return attributes.copy()
        template = cls()
        template._parsed = _by_name(attributes)
        return template

    @classmethod
    def from_stored_xml(cls, content: str) -> Template:
        """Wrap the well-formed content of a stored template's root element, without parsing it."""
        return cls._of(_Stored(content))

    @classmethod
    def _of(cls, stored: _Stored) -> Template:
        template = object.__new__(cls)
        template._parsed = None
        template._stored = stored
        template._xml = stored.xml
        template._searches_left = _SEARCHES_MAX
        template.derived = stored.derived
        return template

    def as_stored(self) -> Template:
        """Return an independent template that equals this one after it was stored and loaded."""
        if self._xml is None:
            self.to_xml()
        stored = self._stored
        if stored is None or stored.xml is not self._xml:
            stored = _Stored(self._xml or "")
        return Template._of(stored)

    @property
    def _attributes(self) -> dict[str, list[Attribute]]:
        """The attributes by name. A stored template's XML is parsed at the first access."""
        if self._parsed is None:
            stored = self._stored
            assert stored is not None
            if stored.by_name is None:
                stored.by_name = _by_name(parse_stored(stored.xml))
            self._parsed = stored.by_name.copy()
        return self._parsed

    @cached_property
    def _unshared(self) -> MutableSet[str]:
        """The names whose attribute lists only this template holds, so it may append in place.

        The other lists may be shared with a copy of the template, and are copied on write.
        """
        return set()

    def _named(self, name: str) -> Sequence[Attribute]:
        """Return the attributes called ``name``.

        The first few lookups search the unparsed XML, and avoid parsing it if the name is absent.
        """
        name = name.upper()
        if self._parsed is not None:
            return self._parsed.get(name, ())
        if self._searches_left:
            self._searches_left -= 1
            if f"<{name}" not in (self._xml or ""):
                return ()
        return self._attributes.get(name, ())

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Template) and self._content() == other._content()

    __hash__ = None  # type: ignore[assignment]  # mutable

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and bool(self._named(name))

    def __iter__(self) -> Iterator[Attribute]:
        """Every attribute: names in the order of their first occurrence."""
        return chain.from_iterable(self._attributes.values())

    def __len__(self) -> int:
        """Count the attributes, including repeated names, but not the items of vectors."""
        return sum(map(len, self._attributes.values()))

    def __repr__(self) -> str:
        return f"Template({self._content()!r})"

    def _content(self) -> dict[str, list[Value]]:
        """Return the values by name, without line numbers, for comparison."""
        return {name: self.values(name) for name in self._attributes}

    def names(self) -> list[str]:
        """Names that occur, each once."""
        return list(self._attributes)

    def values(self, name: str) -> list[Value]:
        """All values of ``name``, plain and vector, in their order."""
        attributes = self._named(name)
        return [attribute.value for attribute in attributes] if attributes else []

    def attributes(self, name: str) -> list[Attribute]:
        """All attributes called ``name``, with their lines."""
        return list(self._named(name))

    def get(self, name: str, default: str = "") -> str:
        """The first plain value of ``name``, else ``default``."""
        for _, value, _ in self._named(name):
            if isinstance(value, str):
                return value
        return default

    def pick(self, names: Iterable[str]) -> dict[str, str]:
        """Return the first plain value of each of these upper-case names, unless missing or empty.

        This is faster than ``get`` for many names, of which few occur.
        """
        present = filter(self._attributes.__contains__, names)
        return {name: value for name in present if (value := self.get(name))}

    def vector(self, name: str) -> Vector | None:
        """The first vector of ``name``, if there is one."""
        for _, value, _ in self._named(name):
            if not isinstance(value, str):
                return value
        return None

    def vectors(self, name: str) -> list[Vector]:
        """All vectors of ``name``."""
        attributes = self._named(name)
        return (
            [value for _, value, _ in attributes if not isinstance(value, str)]
            if attributes
            else []
        )

    def line(self, name: str) -> int:
        """Return the line of the first ``name`` in the parsed text, or 0 if it is unknown."""
        attributes = self.attributes(name)
        return attributes[0].line if attributes else 0

    def add(self, name: str, value: Value, *, line: int = 0) -> None:
        """Append one attribute, whether or not the name is there already.

        Raises:
            TemplateError: the name or the value cannot be written as XML.
        """
        if isinstance(value, str):
            check_value(value)
        self._append(Attribute(normal_name(name), value, line))

    def _append(self, attribute: Attribute) -> None:
        """Add an attribute without validating it, and drop the cached XML."""
        by_name = self._attributes if self._parsed is None else self._parsed
        if (existing := by_name.get(name := attribute.name)) is None:
            by_name[name] = [attribute]
        elif name in self._unshared:
            existing.append(attribute)
        else:
            by_name[name] = [*existing, attribute]
            self._unshared.add(name)
        self._xml = None
        self.derived = {}

    def set(self, name: str, value: Value) -> None:
        """Replace all values of ``name`` with ``value``."""
        if isinstance(value, str):
            check_value(value)
        name = normal_name(name)
        self._attributes[name] = [Attribute(name, value)]
        self._xml = None
        self.derived = {}

    def remove(self, name: str) -> None:
        """Remove every attribute called ``name``; nothing happens when there is none."""
        if self._named(name):
            del self._attributes[name.upper()]
            self._xml = None
            self.derived = {}

    def copy(self) -> Template:
        """An independent template with the same attributes."""
        if self._parsed is None:
            return self.as_stored()
        copy = Template()
        copy._parsed = self._parsed.copy()
        copy.derived = self.derived
        copy._xml = self._xml
        copy._stored = self._stored
        self._unshared = set()
        return copy

    def merge(self, other: Template) -> None:
        """Merge ``other`` into this template, as ``update`` with append=1 does.

        Each name in ``other`` replaces all values of that name here. An empty vector only removes
        them.

        Raises:
            TemplateError: there are too many names now, and more than before.
        """
        if not other:
            return
        before = self.count()
        for name in other.names():
            self.remove(name)
            for attribute in other.attributes(name):
                if attribute.value != Vector():
                    self.add(name, attribute.value, line=attribute.line)
        # The margin keeps what the server adds to a full template from raising its limit.
        if self.count() > max(before, ceiling(before - NAMES_MAX // 8, NAMES_MAX)):
            raise too_many_names()

    def count(self) -> int:
        """Count the attributes and the items of vectors."""
        return sum([1 if isinstance(value, str) else 1 + len(value) for _, value, _ in self])

    def to_xml(self, root: str = "TEMPLATE") -> str:
        """One line of XML: names alphabetical, values of one name in order, each in CDATA."""
        if self._xml is None:
            by_name = self._attributes
            self._xml = "".join(
                [
                    element(name, attribute.value)
                    for name in sorted(by_name)
                    for attribute in by_name[name]
                ]
            )
        return f"<{root}>{self._xml}</{root}>"

    def to_text(self) -> str:
        """The text form as the command lines print it, without a newline at the end.

        ``parse`` reads it back as an equal template, and it has no control characters.
        """
        lines = []
        for name in sorted(self._attributes):
            for value in self.values(name):
                if isinstance(value, str):
                    lines.append(assignment(name, value))
                elif value:
                    items = (f"  {assignment(key, value[key])}" for key in sorted(value))
                    lines.append(f"{name}=[\n" + ",\n".join(items) + " ]")
                else:
                    lines.append(f"{name}=[ ]")
        return "\n".join(lines)


def _by_name(attributes: Iterable[Attribute]) -> dict[str, list[Attribute]]:
    """Group attributes by their names, and keep their order."""
    by_name: dict[str, list[Attribute]] = {}
    for attribute in attributes:
        by_name.setdefault(attribute.name, []).append(attribute)
    return by_name
