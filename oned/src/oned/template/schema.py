"""Declares the attributes of a template or vector, and validates input against them.

An attribute is applied, kept with a warning, or refused. Only what a call adds or changes can be
refused, so objects with invalid stored values can still be updated. Values are stored as they were
sent, since clients compare them; ``Schema.tidy`` makes the few exceptions. Readers therefore take
the first value of an attribute, through ``Type.read`` or ``canonical``.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Flag, auto
from functools import cached_property, lru_cache
from typing import Any, NamedTuple, TypeAlias

from oned.errors import TemplateError
from oned.template.attributes import NAMES_MAX, Value, Vector
from oned.template.model import Template
from oned.template.types import BadValue, NotSupported, Text, Type, Unsupported, bare

Values: TypeAlias = Mapping[str, str] | Template
Fields: TypeAlias = "Mapping[str, Type[Any] | Schema | Repeated]"
_Stored: TypeAlias = Callable[[str], Counter[Value]]

_OWN_NAME = re.compile(r"([0-9]|^GATEWAY_[A-Z]|^SI[DT]E|^[PW]?LAN_ID)$")
"""Members of a series (GATEWAY2, GATEWAY_B), and ordinary words that resemble a known name."""


class InvalidAttribute(TemplateError):
    """An attribute is refused. The text names it and the allowed forms."""


class UnsupportedAttribute(InvalidAttribute):
    """An attribute asks for an unsupported feature."""


def refusal(name: str, error: BadValue) -> InvalidAttribute:
    """Turn a type's error into a sentence about the attribute ``name``."""
    if not isinstance(error, NotSupported):
        return InvalidAttribute(
            f"{name} must be {error}", attribute=name, reason=f"{name} must be {error.brief}"
        )
    other = f" other than {' and '.join(error.supported)}" if error.supported else ""
    return UnsupportedAttribute(f"{name}{other} is not supported yet", attribute=name)


def nth(vector: str, position: int, count: int) -> str:
    """Name a vector in a failure's attribute: ``DISK``, or ``DISK[1]`` if there are several."""
    return f"{vector}[{position}]" if count > 1 else vector


@dataclass(frozen=True)
class Repeated:
    """An attribute that may occur several times, with different values.

    Without ``has_labels`` a value of the wrong shape is refused, since one would be missing.
    """

    each: Type[Any] | Schema
    most: int | None = None
    has_labels: bool = False


class Fault(Flag):
    """The kinds of refusals."""

    VALUE = auto()
    NAME = auto()
    """A misspelt guard, or an unknown name in a closed schema."""

    NONE = 0
    ANY = VALUE | NAME


class _Finding(NamedTuple):
    """A fault, or else a warning. ``is_stored`` if the object already had the value."""

    text: str
    fault: Fault = Fault.NONE
    is_stored: bool = False
    error: type[InvalidAttribute] = InvalidAttribute
    attribute: str = ""

    @property
    def sentence(self) -> str:
        return self.text if self.text.endswith((".", "?")) else f"{self.text}."


@dataclass(frozen=True)
class Schema:
    """The attributes of a template. Inside another schema, the items of a vector.

    Attributes:
        fields: the type of each name. Of several values the first counts, unless it is
            ``Repeated``. A value of the wrong shape, such as OS = linux, is the user's label.
        closed: refuse other names. By default they are the user's own, and are kept.
        guarded: names whose misspellings and wrong shapes are refused, because ignoring one would
            lose data or leave something unprotected.
        hinted: names whose misspellings get a warning.
        once: names that may not have different values, as in OpenNebula.
        rewritten: names that ``tidy`` makes canonical, because hosts or older servers read them.
        is_idle: whether nothing applies a vector now. Its bad values are then ignored, with a
            warning.
    """

    fields: Fields
    closed: bool = False
    guarded: tuple[str, ...] = ()
    hinted: tuple[str, ...] = ()
    once: tuple[str, ...] = ()
    rewritten: tuple[str, ...] = ()
    is_idle: Callable[[Values], bool] | None = None

    def check(
        self, given: Values, *stored: Values, new: Fault = Fault.ANY, old: Fault = Fault.NONE
    ) -> None:
        """Refuse the faults of ``given``. Empty values always pass.

        Args:
            given: the input.
            stored: what the object has already.
            new: the faults that are refused unless one of ``stored`` has them.
            old: those that are refused even then.

        Raises:
            InvalidAttribute: for the first one.
        """
        if self.fields or self.closed:
            for each in self._findings(given, self._by_name(stored), skips_stored=not old):
                if each.fault & (old if each.is_stored else new):
                    raise each.error(each.text, attribute=each.attribute)

    def review(self, given: Values, *stored: Values, old: Fault = Fault.NONE) -> Iterator[str]:
        """Do ``check``, and yield the ``warnings``, in one pass. With ``old``, yield all."""
        for each in self._findings(given, self._by_name(stored), skips_stored=not old):
            if each.fault & (old if each.is_stored else Fault.ANY):
                raise each.error(each.text, attribute=each.attribute)
            if each.fault in Fault.NAME and (old or not each.is_stored):
                yield each.sentence

    def concerns(self, name: str) -> bool:
        """Whether an attribute of this name may be refused, or get a warning."""
        return self.closed or name in self.fields or bool(self._meant(name))

    def warnings(self, given: Values, *stored: Values, also: Fault = Fault.NAME) -> Iterator[str]:
        """Describe what does not apply as written, except for what one of ``stored`` has.

        ``also`` are the faults to describe, since the caller does not refuse all of them.
        """
        for each in self._findings(given, self._by_name(stored), skips_stored=True):
            if each.fault in also and not each.is_stored:
                yield each.sentence

    def lenient(self) -> Schema:
        """A copy that refuses no value and no name. Its readers must use ``Type.read``."""
        known = (*self.guarded, *self.hinted, *(self.fields if self.closed else ()))
        return Schema(lenient(self.fields), hinted=known, rewritten=self.rewritten)

    def canonical(self, values: Mapping[str, str]) -> dict[str, str]:
        """Rewrite declared items with ``Type.canonical``; others stay as they are."""
        if self.is_idle and self.is_idle(values):
            values = {key: "" if self._refuses(key, it) else it for key, it in values.items()}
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
        is_rewritten = name in self.rewritten and (
            kind.is_empty(text) or kind.read(text, None) is not None
        )
        return kind.canonical(text) if is_rewritten else bare(text)

    def _refuses(self, name: str, text: str) -> bool:
        kind = self.fields.get(name)
        if not isinstance(kind, Type):
            return False
        return kind.read(text, None) is None and kind.fallback(text) is None

    def _by_name(self, sources: Iterable[Values]) -> _Stored:
        """Look up the stored values that readers use.

        Others were never checked, so they excuse nothing.
        """
        sources = tuple(sources)
        found = dict[str, Counter[Value]]()

        def values_of(name: str) -> Counter[Value]:
            if name not in found:
                found[name], is_repeated = (
                    Counter(),
                    isinstance(self.fields.get(name), Repeated),
                )
                for source in filter(lambda it: name in it, sources):
                    values = _values(source, name)
                    found[name].update(values if is_repeated else _firsts(values))
            return found[name]

        return values_of if sources else lambda _name: _NOTHING

    @cached_property
    def _meant(self) -> Callable[[str], str | None]:
        """Finds the known name that a name misspells, unless it is probably the user's own."""
        return _misspellings(self.guarded + self.hinted)

    def _findings(
        self, given: Values, stored: _Stored, *, skips_stored: bool
    ) -> Iterator[_Finding]:
        for name in filter(self.concerns, given.names() if isinstance(given, Template) else given):
            values = _values(given, name)
            if (field := self.fields.get(name)) is None:
                if not all(map(_is_empty, values)):
                    yield self._unknown(name)._replace(is_stored=bool(stored(name)), attribute=name)
                continue
            if isinstance(field, Repeated):
                found = _of_repeated(name, field, values, stored(name), skips_stored=skips_stored)
            else:
                found = self._of_single(
                    name, field, values, stored(name), skips_stored=skips_stored
                )
            for each in found:
                yield each if each.attribute else each._replace(attribute=name)

    def _unknown(self, name: str) -> _Finding:
        meant = near_miss(name, self.fields) if self.closed else self._meant(name)
        if not meant:
            known = ", ".join(self.fields)
            return _Finding(f"Unknown attribute {name}. Known are {known}", Fault.NAME)
        if self.closed or meant in self.guarded:
            return _Finding(f"Unknown attribute {name}. Did you mean {meant}?", Fault.NAME)
        return _Finding(f"{name} has no effect. Did you mean {meant}?")

    def _of_single(
        self,
        name: str,
        kind: Type[Any] | Schema,
        values: Sequence[Value],
        old: Counter[Value],
        *,
        skips_stored: bool,
    ) -> Iterator[_Finding]:
        for value in _firsts(values):
            if _is_empty(value) or (skips_stored and value in old):
                continue
            if shape := _wrong_shape(name, kind, value):
                is_guard = name in self.guarded
                yield _Finding(shape, Fault.NAME, value in old) if is_guard else _label(shape)
            else:
                yield from _of_value(name, kind, value, old, skips_stored=skips_stored)
        if len(values) > 1 and _differ(name, kind, values):
            if name in self.once:
                yield _Finding(f"Only one {name} attribute can be defined.", Fault.VALUE)
            else:
                yield _Finding(f"{name} is given more than once: the first one counts")


def lenient(fields: Fields) -> Fields:
    """Declare that the bad values of all these attributes are ignored, with a warning."""
    return {
        name: replace(it, each=it.each.lenient()) if isinstance(it, Repeated) else it.lenient()
        for name, it in fields.items()
    }


_NOTHING = Counter[Value]()


def _values(source: Values, name: str) -> Sequence[Value]:
    return source.values(name) if isinstance(source, Template) else (source[name],)


def _firsts(values: Sequence[Value]) -> Sequence[Value]:
    """The first plain value and the first vector, which ``get`` and ``vector`` return."""
    if len(values) == 1:
        return values
    return list({type(value): value for value in reversed(values)}.values())


def _is_empty(value: Value) -> bool:
    return not bare(value) if isinstance(value, str) else not any(map(bare, value.values()))


@lru_cache(maxsize=64)
def _misspellings(known: tuple[str, ...]) -> Callable[[str], str | None]:
    @lru_cache(maxsize=2 * NAMES_MAX if known else 0)
    def meant(name: str) -> str | None:
        return near_miss(name, known) if known and not _OWN_NAME.search(name) else None

    return meant


def _wrong_shape(name: str, kind: Type[Any] | Schema, value: Value) -> str:
    if isinstance(kind, Schema):
        is_plain = isinstance(value, str)
        return f"{name} must be a vector: {name} = [ KEY = value, ... ]" if is_plain else ""
    if isinstance(value, str) or isinstance(kind, Unsupported):
        return ""
    return f"{name} must be a single value, not a vector"


def _label(shape: str) -> _Finding:
    return _Finding(f"{shape}. It has no effect")


def _differ(name: str, kind: Type[Any] | Schema, values: Sequence[Value]) -> bool:
    """Whether a later value says something other than the one that counts."""
    shaped = list(dict.fromkeys(it for it in values if not _wrong_shape(name, kind, it)))
    others = [value for value in shaped[1:] if not _is_empty(value)]
    if len(others) == 1 and isinstance(kind, Type):  # 2G and 2048; more are not worth parsing
        return kind.canonical(str(shaped[0])) != kind.canonical(str(others[0]))
    return bool(others)


def _of_repeated(
    name: str,
    field: Repeated,
    values: Sequence[Value],
    old: Counter[Value],
    *,
    skips_stored: bool,
) -> Iterator[_Finding]:
    given = [(number, value) for number, value in enumerate(values) if not _is_empty(value)]
    if field.most is not None and len(given) > field.most:
        text = f"Too many {name} attributes: {field.most} at most"
        yield _Finding(text, Fault.VALUE, len(given) <= old.total())
    items: _Stored | None = None
    for position, (number, value) in enumerate(given):
        if skips_stored and value in old:
            continue
        if shape := _wrong_shape(name, field.each, value):
            yield _label(shape) if field.has_labels else _Finding(shape, Fault.VALUE, value in old)
        elif isinstance(field.each, Schema) and isinstance(value, Vector):
            items = items or _items(field.each, old)
            for each in _of_vector(f"{name} {number}", field.each, value, items, skips_stored):
                vector = nth(name, position, len(given))
                yield each._replace(attribute=f"{vector}/{each.attribute}")
        else:
            yield from _of_value(name, field.each, value, old, skips_stored=skips_stored)


def _items(schema: Schema, old: Iterable[Value]) -> _Stored:
    return schema._by_name(it for it in old if isinstance(it, Vector))  # noqa: SLF001


def _of_value(
    name: str,
    kind: Type[Any] | Schema,
    value: Value,
    old: Counter[Value],
    *,
    skips_stored: bool,
) -> Iterator[_Finding]:
    if isinstance(kind, Schema):
        assert isinstance(value, Vector)
        for each in _of_vector(name, kind, value, _items(kind, old), skips_stored):
            yield each._replace(attribute=f"{name}/{each.attribute}")
        return
    text = value if isinstance(value, str) else "[]"  # a vector asks for an unsupported feature
    try:
        kind.parse(text)
    except BadValue as error:
        if (fallback := kind.fallback(text)) is None:
            refused = refusal(name, error)
            yield _Finding(str(refused), Fault.VALUE, value in old, type(refused))
        else:
            yield _Finding(_doubt(name, error, text, fallback))


def _of_vector(
    place: str,
    schema: Schema,
    vector: Vector,
    old: _Stored,
    skips_stored: bool,
) -> Iterator[_Finding]:
    for each in schema._findings(vector, old, skips_stored=skips_stored):  # noqa: SLF001
        if each.fault is Fault.VALUE and schema.is_idle and schema.is_idle(vector):
            yield _Finding(f"{place}: {each.text}. It is ignored")
        else:
            yield each._replace(text=f"{place}: {each.text}")


def _doubt(name: str, error: BadValue, text: str, fallback: str) -> str:
    if isinstance(error, NotSupported):
        return f"{refusal(name, error)}, and has no effect"
    if fallback.lower() in {text.lower(), bare(text).lower()}:
        return f"{name} is used as written, but should be {error}"
    return f"{name} is {f'read as {fallback}' if fallback else 'ignored'}: it must be {error}"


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
        one = one[1:]
        other = other[1:]
    return one[1:] in {other, other[1:]} or one in {other[1:], other[1::-1] + other[2:]}
