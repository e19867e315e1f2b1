"""The declared attributes of a template or vector, and the check of input against them.

Only what a call adds or changes is checked, so objects that an older release stored can still be
updated. Values are stored as they were sent, since clients compare them; ``Schema.tidy`` makes the
few exceptions.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, TypeAlias

from oned.errors import TemplateError
from oned.template.attributes import Value, Vector
from oned.template.model import Template
from oned.template.types import BadValue, NotSupported, Text, Type, Unsupported, bare

Values: TypeAlias = Mapping[str, str] | Template
Fields: TypeAlias = "Mapping[str, Type[Any] | Schema | Repeated]"

_SPELLINGS_MAX = 4
"""Of a single attribute that is given repeatedly: each one is parsed, to compare them."""

_OWN_NAME = re.compile(r"([0-9]|^GATEWAY_[A-Z]|^SI[DT]E|^[PW]?LAN_ID)$")
"""Members of a series (GATEWAY2, GATEWAY_B), and ordinary words that resemble a known name."""


class InvalidAttribute(TemplateError):
    """An attribute is refused. The text names it and the allowed forms."""


class UnsupportedAttribute(InvalidAttribute):
    """An attribute asks for a feature that this release lacks."""


def refusal(name: str, error: BadValue) -> InvalidAttribute:
    """Turn a type's complaint into a sentence about the attribute ``name``."""
    if not isinstance(error, NotSupported):
        return InvalidAttribute(f"{name} must be {error}")
    other = f" other than {' and '.join(error.supported)}" if error.supported else ""
    return UnsupportedAttribute(f"{name}{other} is not supported yet")


@dataclass(frozen=True)
class Repeated:
    """An attribute that may occur several times, with different values."""

    each: Type[Any] | Schema
    most: int | None = None


@dataclass(frozen=True)
class Schema:
    """The attributes of a template. Inside another schema, the items of a vector.

    Attributes:
        fields: the type of each name. Only a ``Repeated`` one may have several values.
        closed: refuse other names. By default they are the user's own, and are kept.
        guarded: names whose misspellings are refused although the schema is open, because
            ignoring one would silently drop a limit or a protection.
        rewritten: names that ``tidy`` makes canonical, because hosts or older releases read them.
        hinted: names whose misspellings only get a warning.
        ignored: unsupported attributes that are harmless, and get a warning. A schema stands for a
            vector and refuses its unsafe items; a plain value of that name is the user's own.
    """

    fields: Fields
    closed: bool = False
    guarded: tuple[str, ...] = ()
    rewritten: tuple[str, ...] = ()
    hinted: tuple[str, ...] = ()
    ignored: Mapping[str, Unsupported | Schema] = field(default_factory=dict)

    def check(self, given: Values, *stored: Values) -> None:
        """Check the values of ``given`` that none of ``stored`` has. Empty values always pass.

        Raises:
            InvalidAttribute: for the first value that is refused.
        """
        if self.fields or self.closed:
            self._check(given, _by_name(stored))

    def concerns(self, name: str) -> bool:
        """Whether ``check`` may refuse an attribute of this name."""
        if self.closed or name in self.fields or name in self.ignored:
            return True
        return bool(self.guarded and _misspelt(name, self.guarded))

    def warnings(self, template: Template) -> Iterator[str]:
        """Describe the attributes that are accepted but have no effect."""
        for name in sorted(template.names()):
            if kind := self.ignored.get(name):
                if any(_asks_for_feature(kind, value) for value in template.values(name)):
                    yield f"{name} is not supported yet, and has no effect."
            elif name not in self.fields and (meant := _misspelt(name, self.hinted)):
                yield f"{name} has no effect. Did you mean {meant}?"

    def canonical(self, values: Mapping[str, str]) -> dict[str, str]:
        """Rewrite declared items with ``Type.canonical``; others stay as they are."""
        return {
            name: kind.canonical(text) if isinstance(kind := self.fields.get(name), Type) else text
            for name, text in values.items()
        }

    def tidy(self, template: Template, stored: Template | None = None) -> None:
        """Apply ``tidied`` to the value that readers take of each attribute that has changed."""
        for name in filter(template.__contains__, self.fields):
            first, *others = values = template.values(name)
            if isinstance(first, str) and (stored is None or stored.values(name) != values):
                template.set(name, self.tidied(name, first))
                for value in others:
                    template.add(name, value)

    def tidied(self, name: str, text: str) -> str:
        """The value to store: without stray quotes and blanks, and canonical if ``rewritten``."""
        kind = self.fields.get(name)
        if not isinstance(kind, Type) or isinstance(kind, Text):
            return text
        return kind.canonical(text) if name in self.rewritten else bare(text)

    def _check(self, given: Values, stored: Mapping[str, _Occurrences]) -> None:
        for name in given.names() if isinstance(given, Template) else given:
            if not self.concerns(name):
                continue
            new: list[Value] = given.values(name) if isinstance(given, Template) else [given[name]]
            old = stored.get(name, _NOTHING)
            if new == old.values:
                continue
            if name in self.fields:
                _check_field(name, self.fields[name], new, old)
            elif isinstance(items := self.ignored.get(name), Schema):
                vectors = [value for value in new if isinstance(value, Vector)]
                _check_field(name, Repeated(items), vectors, old)
            elif not old.values and not all(map(_is_empty, new)):
                self._check_unknown(name)

    def _check_unknown(self, name: str) -> None:
        if meant := near_miss(name, self.fields) if self.closed else _misspelt(name, self.guarded):
            raise InvalidAttribute(f"Unknown attribute {name}. Did you mean {meant}?")
        if self.closed:
            raise InvalidAttribute(f"Unknown attribute {name}. Known are {', '.join(self.fields)}")


@dataclass(frozen=True)
class _Occurrences:
    """The values of one name, in order and as a set, which keeps the check linear."""

    values: Sequence[Value]
    distinct: frozenset[Value]


_NOTHING = _Occurrences((), frozenset())


def _by_name(sources: Iterable[Values]) -> dict[str, _Occurrences]:
    found: dict[str, list[Value]] = {}
    for source in sources:
        for pair in source if isinstance(source, Template) else source.items():
            found.setdefault(pair[0], []).append(pair[1])
    return {name: _Occurrences(values, frozenset(values)) for name, values in found.items()}


def _is_empty(value: Value) -> bool:
    return not bare(value) if isinstance(value, str) else not any(map(bare, value.values()))


def _asks_for_feature(kind: Unsupported | Schema, value: Value) -> bool:
    if _is_empty(value):
        return False
    return isinstance(value, Vector) or (isinstance(kind, Type) and kind.read(value, None) is None)


@lru_cache(maxsize=2048)
def _misspelt(name: str, known: tuple[str, ...]) -> str | None:
    """Like ``near_miss``, but not for names that are probably the user's own."""
    return None if _OWN_NAME.search(name) else near_miss(name, known)


def _check_field(
    name: str, field: Type[Any] | Schema | Repeated, values: Sequence[Value], old: _Occurrences
) -> None:
    kind = field.each if isinstance(field, Repeated) else field
    old_items = None
    if not isinstance(field, Repeated) and not isinstance(kind, Unsupported):
        values = list(dict.fromkeys(values))
        if len(values) > _SPELLINGS_MAX:
            raise _ambiguous(name)
    for number, value in enumerate(values):
        if value in old.distinct or _is_empty(value):
            continue
        if isinstance(kind, Type):
            _check_plain(name, kind, value)
            continue
        if isinstance(value, str):
            raise InvalidAttribute(f"{name} must be a vector: {name} = [ KEY = value, ... ]")
        if old_items is None:
            old_items = _by_name(each for each in old.values if isinstance(each, Vector))
        try:
            kind._check(value, old_items)  # noqa: SLF001 - the other half of Schema's recursion
        except InvalidAttribute as error:
            place = f"{name} {number}" if isinstance(field, Repeated) else name
            raise type(error)(f"{place}: {error}") from None
    if isinstance(field, Repeated):
        count = sum(not _is_empty(value) for value in values)
        if field.most is not None and count > max(field.most, len(old.values)):
            raise InvalidAttribute(f"Too many {name} attributes: {field.most} at most")
    elif len(values) > 1 and not isinstance(kind, Unsupported):
        _check_single(name, kind, values)


def _check_plain(name: str, kind: Type[Any], value: Value) -> None:
    if isinstance(value, Vector):
        if isinstance(kind, Unsupported):
            raise refusal(name, NotSupported(kind.neutral))
        raise InvalidAttribute(f"{name} must be a single value, not a vector")
    try:
        kind.parse(value)
    except BadValue as error:
        raise refusal(name, error) from None


def _check_single(name: str, kind: Type[Any] | Schema, values: Sequence[Value]) -> None:
    """Readers take the first value, so the others must be empty or mean the same."""
    first, *others = (
        kind.canonical(value) if isinstance(kind, Type) and isinstance(value, str) else value
        for value in values
    )
    if any(other != first and not _is_empty(other) for other in others):
        raise _ambiguous(name)


def _ambiguous(name: str) -> InvalidAttribute:
    return InvalidAttribute(f"Only one {name} attribute can be defined.")


def near_miss(name: str, known: Iterable[str]) -> str | None:
    """The known name that ``name`` misspells: by underscores, and by one letter or one swap."""
    letters = _letters(name)
    similar = _of_length(tuple(known), len(letters))
    return next((each for each, theirs in similar if _within_one_edit(letters, theirs)), None)


@lru_cache(maxsize=1024)
def _of_length(known: tuple[str, ...], length: int) -> list[tuple[str, str]]:
    """The names that have about ``length`` letters. Cached: a template has thousands of names."""
    return [(each, _letters(each)) for each in known if abs(len(_letters(each)) - length) <= 1]


def _letters(name: str) -> str:
    # OpenNebula's own names are not consistent: RESERVED_MEM, but RUNNING_MEMORY.
    return name.replace("_MEMORY", "_MEM").replace("_", "")


def _within_one_edit(one: str, other: str) -> bool:
    if len(one) > 3 and one[0] != other[:1] and one[-1] != other[-1:]:  # noqa: PLR2004
        return False  # the usual case: one edit cannot change both ends
    while one and other and one[0] == other[0]:
        one, other = one[1:], other[1:]
    return one[1:] in {other, other[1:]} or one in {other[1:], other[1::-1] + other[2:]}
