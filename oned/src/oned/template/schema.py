"""Declares the attributes of a template or vector, and validates input against them.

An attribute is applied, kept with a warning, or refused. Only what a call adds or changes can be
refused, so objects with invalid stored values can still be updated. Values are stored as they were
sent, since clients compare them; ``Schema.tidy`` makes the few exceptions. Readers therefore take
the first value of an attribute, through ``Type.read`` or ``canonical``.

Validation yields findings. Each is either a fault, which can be refused, or only a warning. A
value's *shape* is plain text or vector. In the private functions, ``old`` has the values that the
object already stores, and ``skips_stored`` says not to validate those again.

A schema refuses the misspellings of its guarded names, and warns of those of its *hinted* names. A
closed schema refuses all undeclared names.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Flag, auto
from functools import cached_property, lru_cache
from typing import Any, NamedTuple

from oned.base.errors import TemplateError
from oned.template.attributes import NAMES_MAX, Value, Vector
from oned.template.model import Template
from oned.template.types import BadValue, NotSupported, Text, Type, Unsupported, bare

type Values = Mapping[str, str] | Template
type Fields = "Mapping[str, Type[Any] | Schema | Repeated]"
type _Stored = Callable[[str], Counter[Value]]

_OWN_NAME = re.compile(r"([0-9]|^GATEWAY_[A-Z]|^SI[DT]E|^[PW]?LAN_ID)$")
"""Members of a series (GATEWAY2, GATEWAY_B), and ordinary words that resemble a known name."""


class InvalidAttribute(TemplateError):
    """An attribute is refused. The text names it and the allowed forms."""


class UnsupportedAttribute(InvalidAttribute):
    """An attribute asks for an unsupported feature."""


def refusal(name: str, error: BadValue) -> InvalidAttribute:
    """Convert a type's error to an exception whose message names the attribute."""
    if not isinstance(error, NotSupported):
        return InvalidAttribute(
            f"{name} must be {error}", attribute=name, reason=f"{name} must be {error.brief}"
        )
    other = f" other than {' and '.join(error.supported)}" if error.supported else ""
    return UnsupportedAttribute(f"{name}{other} is not supported yet", attribute=name)


def nth(vector: str, position: int, count: int) -> str:
    """Return the name by which an error refers to one of ``count`` vectors called ``vector``.

    That is ``DISK`` if there is only one, and otherwise has the ``position``, as in ``DISK[1]``.
    """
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
        """The finding's text, with a full stop added unless it ends in "." or "?"."""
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
        """Validate ``given``, and raise an error at the first fault. Empty values always pass.

        Args:
            given: the input.
            stored: the values that the object already has.
            new: the kinds of faults to refuse in values that are not in ``stored``.
            old: the kinds of faults to refuse in values that are in ``stored``.

        Raises:
            InvalidAttribute: for the first refused fault.
        """
        if self.fields or self.closed:
            for finding in self._findings(given, self._by_name(stored), skips_stored=not old):
                if finding.fault & (old if finding.is_stored else new):
                    raise finding.error(finding.text, attribute=finding.attribute)

    def review(self, given: Values, *stored: Values, old: Fault = Fault.NONE) -> Iterator[str]:
        """Yield the warnings about ``given``, and raise ``InvalidAttribute`` at its first fault.

        Values that the object already has in ``stored`` are skipped, unless ``old`` names kinds of
        faults to refuse in them too. Conflicting values of one name are reported even if they are
        stored.
        """
        for finding in self._findings(given, self._by_name(stored), skips_stored=not old):
            if finding.fault & (old if finding.is_stored else Fault.ANY):
                raise finding.error(finding.text, attribute=finding.attribute)
            if finding.fault in Fault.NAME and (old or not finding.is_stored):
                yield finding.sentence

    def concerns(self, name: str) -> bool:
        """Whether an attribute of this name may be refused, or get a warning."""
        return self.closed or name in self.fields or bool(self._meant(name))

    def warnings(self, given: Values, *stored: Values, also: Fault = Fault.NAME) -> Iterator[str]:
        """Yield a warning for each attribute that does not apply as written.

        Values in ``stored`` are skipped, but conflicting values of one name are still reported. The
        faults in ``also`` are yielded as warnings too, for callers that do not refuse them.
        """
        for finding in self._findings(given, self._by_name(stored), skips_stored=True):
            if finding.fault in also and not finding.is_stored:
                yield finding.sentence

    def lenient(self) -> Schema:
        """Return a copy that only warns of invalid values and unknown names.

        A ``Repeated`` attribute can still be refused for its count or shape. Code that reads the
        values must use ``Type.read``, since they may be invalid.
        """
        known = (*self.guarded, *self.hinted, *(self.fields if self.closed else ()))
        return Schema(lenient(self.fields), hinted=known, rewritten=self.rewritten)

    def canonical(self, values: Mapping[str, str]) -> dict[str, str]:
        """Return a copy of ``values`` with each declared one in its type's standard spelling.

        If ``is_idle`` says that the vector is not in use, invalid values become empty.
        """
        if self.is_idle and self.is_idle(values):
            values = {
                key: "" if self._refuses(key, value) else value for key, value in values.items()
            }
        return {
            name: kind.canonical(text) if isinstance(kind := self.fields.get(name), Type) else text
            for name, text in values.items()
        }

    def tidy(self, template: Template, stored: Template | None = None) -> None:
        """Strip stray quotes and blanks from the first value of each declared plain attribute, in
        place.

        Attributes listed in ``rewritten`` get their standard spelling. Free text, and attributes
        that are equal in ``stored``, are left alone.
        """
        for name in filter(template.__contains__, self.fields):
            first, *others = values = template.values(name)
            if isinstance(first, str) and (stored is None or stored.values(name) != values):
                template.set(name, self.tidied(name, first))
                for value in others:
                    template.add(name, value)

    def tidied(self, name: str, text: str) -> str:
        """Return the value to store for an attribute, without stray quotes and blanks.

        A valid value of a name in ``rewritten`` gets its standard spelling. Free text and
        undeclared attributes stay unchanged.
        """
        kind = self.fields.get(name)
        if not isinstance(kind, Type) or isinstance(kind, Text):
            return text
        is_rewritten = name in self.rewritten and (
            kind.is_empty(text) or kind.read(text, None) is not None
        )
        return kind.canonical(text) if is_rewritten else bare(text)

    def _refuses(self, name: str, text: str) -> bool:
        """Return True if the declared type of ``name`` neither reads nor tolerates ``text``."""
        kind = self.fields.get(name)
        if not isinstance(kind, Type):
            return False
        return kind.read(text, None) is None and kind.fallback(text) is None

    def _by_name(self, sources: Iterable[Values]) -> _Stored:
        """Return a function that gives an attribute's effective values in the stored ``sources``.

        Of an attribute that is not ``Repeated``, only the first plain value and the first vector
        count. Later ones were never validated, so they exempt no new input from validation.
        """
        sources = tuple(sources)
        cached = dict[str, Counter[Value]]()

        def values_of(name: str) -> Counter[Value]:
            """Return the effective stored values of the attribute ``name``, with counts.

            This is cached.
            """
            if name not in cached:
                cached[name] = Counter()
                is_repeated = isinstance(self.fields.get(name), Repeated)
                for source in filter(lambda it: name in it, sources):
                    values = _values(source, name)
                    cached[name].update(values if is_repeated else _firsts(values))
            return cached[name]

        return values_of if sources else lambda _name: _NOTHING

    @cached_property
    def _meant(self) -> Callable[[str], str | None]:
        """A function that maps a misspelling to its guarded or hinted name, or to None."""
        return _misspellings(self.guarded + self.hinted)

    def _findings(
        self, given: Values, stored: _Stored, *, skips_stored: bool
    ) -> Iterator[_Finding]:
        """Yield the faults and warnings for all attributes of ``given``."""
        for name in filter(self.concerns, given.names() if isinstance(given, Template) else given):
            values = _values(given, name)
            if (field := self.fields.get(name)) is None:
                if not all(map(_is_empty, values)):
                    yield self._unknown(name)._replace(is_stored=bool(stored(name)), attribute=name)
                continue
            if isinstance(field, Repeated):
                findings = _of_repeated(
                    name, field, values, stored(name), skips_stored=skips_stored
                )
            else:
                findings = self._of_single(
                    name, field, values, stored(name), skips_stored=skips_stored
                )
            for finding in findings:
                yield finding if finding.attribute else finding._replace(attribute=name)

    def _unknown(self, name: str) -> _Finding:
        """Build the finding for an undeclared name, which suggests a similar name if there is one.

        It is a fault, unless the schema is open and the similar name is only ``hinted``.
        """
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
        """Yield the findings for an attribute that should occur only once."""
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
    """Return a copy of the field declarations that ignores bad values, with a warning."""
    return {
        name: replace(field, each=field.each.lenient())
        if isinstance(field, Repeated)
        else field.lenient()
        for name, field in fields.items()
    }


_NOTHING = Counter[Value]()


def _values(source: Values, name: str) -> Sequence[Value]:
    """Return all values of ``name`` in a template, or its single value in a mapping."""
    return source.values(name) if isinstance(source, Template) else (source[name],)


def _firsts(values: Sequence[Value]) -> Sequence[Value]:
    """The first plain value and the first vector, which ``get`` and ``vector`` return."""
    if len(values) == 1:
        return values
    return list({type(value): value for value in reversed(values)}.values())


def _is_empty(value: Value) -> bool:
    """Return True if a text, or every item of a vector, is empty apart from blanks and quotes."""
    return not bare(value) if isinstance(value, str) else not any(map(bare, value.values()))


@lru_cache(maxsize=64)
def _misspellings(known: tuple[str, ...]) -> Callable[[str], str | None]:
    """Return a cached function that maps a misspelt name to the ``known`` one, or to None."""

    @lru_cache(maxsize=2 * NAMES_MAX if known else 0)
    def meant(name: str) -> str | None:
        """Return the known name that ``name`` misspells; None if it is probably the user's own."""
        return near_miss(name, known) if known and not _OWN_NAME.search(name) else None

    return meant


def _wrong_shape(name: str, kind: Type[Any] | Schema, value: Value) -> str:
    """Return an error message if a vector is given for a plain value or vice versa; else ""."""
    if isinstance(kind, Schema):
        is_plain = isinstance(value, str)
        return f"{name} must be a vector: {name} = [ KEY = value, ... ]" if is_plain else ""
    if isinstance(value, str) or isinstance(kind, Unsupported):
        return ""
    return f"{name} must be a single value, not a vector"


def _label(shape: str) -> _Finding:
    """Build a warning that a value has no effect, from the message about its wrong shape."""
    return _Finding(f"{shape}. It has no effect")


def _differ(name: str, kind: Type[Any] | Schema, values: Sequence[Value]) -> bool:
    """Return True if a later non-empty value differs from the first, effective one."""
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
    """Yield the findings for a repeatable attribute: too many values, and those of each value."""
    non_empty = [(number, value) for number, value in enumerate(values) if not _is_empty(value)]
    if field.most is not None and len(non_empty) > field.most:
        text = f"Too many {name} attributes: {field.most} at most"
        yield _Finding(text, Fault.VALUE, len(non_empty) <= old.total())
    items: _Stored | None = None
    for position, (number, value) in enumerate(non_empty):
        if skips_stored and value in old:
            continue
        if shape := _wrong_shape(name, field.each, value):
            yield _label(shape) if field.has_labels else _Finding(shape, Fault.VALUE, value in old)
        elif isinstance(field.each, Schema) and isinstance(value, Vector):
            items = items or _items(field.each, old)
            for finding in _of_vector(f"{name} {number}", field.each, value, items, skips_stored):
                vector = nth(name, position, len(non_empty))
                yield finding._replace(attribute=f"{vector}/{finding.attribute}")
        else:
            yield from _of_value(name, field.each, value, old, skips_stored=skips_stored)


def _items(schema: Schema, old: Iterable[Value]) -> _Stored:
    """Return a function that gives an item's values in the stored vectors ``old``, by its name."""
    return schema._by_name(it for it in old if isinstance(it, Vector))  # noqa: SLF001


def _of_value(
    name: str,
    kind: Type[Any] | Schema,
    value: Value,
    old: Counter[Value],
    *,
    skips_stored: bool,
) -> Iterator[_Finding]:
    """Yield the findings for one value of the right shape, checked against its type or schema."""
    if isinstance(kind, Schema):
        assert isinstance(value, Vector)
        for finding in _of_vector(name, kind, value, _items(kind, old), skips_stored):
            yield finding._replace(attribute=f"{name}/{finding.attribute}")
        return
    text = value if isinstance(value, str) else "[]"  # a vector asks for an unsupported feature
    try:
        kind.parse(text)
    except BadValue as error:
        if (fallback := kind.fallback(text)) is None:
            refused = refusal(name, error)
            yield _Finding(str(refused), Fault.VALUE, value in old, type(refused))
        else:
            yield _Finding(_tolerance_warning(name, error, text, fallback))
    else:
        if caveat := kind.caveat(text):
            yield _Finding(f"{name} = {caveat}")


def _of_vector(
    place: str,
    schema: Schema,
    vector: Vector,
    old: _Stored,
    skips_stored: bool,
) -> Iterator[_Finding]:
    """Yield the findings for a vector's items, with ``place`` before each text.

    Bad values are only warnings if ``schema.is_idle`` says that the vector is not in use.
    """
    for finding in schema._findings(vector, old, skips_stored=skips_stored):  # noqa: SLF001
        if finding.fault is Fault.VALUE and schema.is_idle and schema.is_idle(vector):
            yield _Finding(f"{place}: {finding.text}. It is ignored")
        else:
            yield finding._replace(text=f"{place}: {finding.text}")


def _tolerance_warning(name: str, error: BadValue, text: str, fallback: str) -> str:
    """Return the warning for the invalid value ``text``, which is accepted as ``fallback``."""
    if isinstance(error, NotSupported):
        return f"{refusal(name, error)}, and has no effect"
    if fallback.lower() in {text.lower(), bare(text).lower()}:
        return f"{name} is used as written, but should be {error}"
    return f"{name} is {f'read as {fallback}' if fallback else 'ignored'}: it must be {error}"


def misspelling_hint(given: Iterable[str], *missing: str) -> str:
    """Return ". Did you mean …?" if a ``given`` name resembles a ``missing`` one, or else ""."""
    for name in given:
        if name not in missing and (meant := near_miss(name, missing)):
            return f". Did you mean {meant} instead of {name}?"
    return ""


def near_miss(name: str, known: Iterable[str]) -> str | None:
    """Return the first known name that ``name`` may misspell, or None.

    They may differ in underscores, and by one letter or one swap of adjacent letters.
    """
    letters = _letters(name)
    similar = _of_length(tuple(known), len(letters))
    return next(
        (candidate for candidate, theirs in similar if _within_one_edit(letters, theirs)), None
    )


@lru_cache(maxsize=1024)
def _of_length(known: tuple[str, ...], length: int) -> list[tuple[str, str]]:
    """Return (name, normalized name) for the known names within one letter of ``length``.

    This is cached, because a template may have thousands of names.
    """
    return [(name, _letters(name)) for name in known if abs(len(_letters(name)) - length) <= 1]


def _letters(name: str) -> str:
    """Normalize a name for comparison: shorten ``_MEMORY`` to ``_MEM``, and drop underscores."""
    # OpenNebula's own names are not consistent: RESERVED_MEM, but RUNNING_MEMORY.
    return name.replace("_MEMORY", "_MEM").replace("_", "")


def _within_one_edit(one: str, other: str) -> bool:
    """Return True if the texts differ by at most one letter, or one swap of neighbours."""
    if len(one) > 3 and one[0] != other[:1] and one[-1] != other[-1:]:  # noqa: PLR2004
        return False  # the usual case: one edit cannot change both ends
    while one and other and one[0] == other[0]:
        one = one[1:]
        other = other[1:]
    return one[1:] in {other, other[1:]} or one in {other[1:], other[1::-1] + other[2:]}
