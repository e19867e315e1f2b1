"""Attributes and vectors, and the validation of their names and values."""

import re
from collections.abc import ItemsView, Iterable, Iterator, KeysView, Mapping, ValuesView
from functools import lru_cache
from typing import TYPE_CHECKING, NamedTuple

from oned.base.errors import TemplateError

NAME = re.compile(r"[A-Za-z0-9_]+")

NAMES_MAX = 4096
"""The most attributes of a template, including the items of its vectors.

Each costs a few microseconds of the event loop whenever its object is read or changed. The largest
templates that OpenNebula's own programs write have a few hundred.
"""

NAME_LENGTH_MAX = 256
"""The longest name. XML parsers have limits, too."""

_LONG_VALUE = 1024
"""From this length on, the check of a value's bytes is faster."""

_MAPPINGS = (dict, Mapping)
"""``dict`` comes first, because the check for the abstract class is slow."""

_CONTROLS = bytes(set(range(0x20)) - set(b"\t\n\r"))
_UNREPRESENTABLE = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")


class Vector(Mapping[str, str]):
    """The value of a vector attribute: names, upper-cased, to values. Immutable.

    Build a changed one with ``Vector({**vector, "ID": "3"})``. When a name is given twice the
    first one counts, as in OpenNebula.
    """

    __slots__ = ("_lines", "_values", "_xml")

    def __init__(
        self,
        values: Mapping[str, str] | Iterable[tuple[str, str]] = (),
        *,
        lines: Mapping[str, int] | None = None,
    ) -> None:
        """Validate the items, and upper-case their names.

        ``lines`` has their source line numbers.
        """
        pairs = [*(values.items() if isinstance(values, _MAPPINGS) else values)]
        check_value(" ".join([value for _, value in pairs]))
        self._values: dict[str, str] = {normal_item_name(name): value for name, value in pairs}
        if len(self._values) < len(pairs):
            self._values |= {normal_item_name(name): value for name, value in reversed(pairs)}
        self._lines = dict(lines or {})
        self._xml = ""

    @classmethod
    def stored(cls, values: dict[str, str]) -> Vector:
        """Build a vector from stored items, without validating them again."""
        vector = cls.__new__(cls)
        vector._values, vector._lines, vector._xml = values, {}, ""  # noqa: SLF001 - its own class
        return vector

    def __getitem__(self, name: str) -> str:
        return self._values[name.upper()]

    if not TYPE_CHECKING:  # Mapping's signature applies; its implementation is slow.

        def get(self, name: str, default: object = None) -> object:
            """Return the item ``name``, ignoring case, or ``default``."""
            return self._values.get(name.upper(), default)

    def pick(self, names: Iterable[str]) -> tuple[str | None, ...]:
        """Return the value of each of these upper-case names, with None for a missing one."""
        return tuple(map(self._values.get, names))

    def keys(self) -> KeysView[str]:
        return self._values.keys()

    def items(self) -> ItemsView[str, str]:
        return self._values.items()

    def values(self) -> ValuesView[str]:
        return self._values.values()

    def __iter__(self) -> Iterator[str]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and name.upper() in self._values

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Vector) and self._values == other._values

    def __hash__(self) -> int:
        return hash(frozenset(self._values.items()))

    def __repr__(self) -> str:
        return f"Vector({self._values!r})"

    def to_xml(self) -> str:
        """The items as elements with CDATA, in alphabetical order."""
        if not self._xml:
            items = sorted(self._values.items())
            self._xml = "".join([f"<{key}><![CDATA[{value}]]></{key}>" for key, value in items])
        return self._xml

    def line(self, name: str) -> int:
        """Return the line of ``name`` in the parsed text, or 0 if it is unknown."""
        return self._lines.get(name.upper(), 0)


type Value = str | Vector


class Attribute(NamedTuple):
    """One attribute of a template.

    Attributes:
        name: upper-cased name.
        value: a plain value or a vector.
        line: line of the parsed text, 0 when it did not come from a text.
    """

    name: str
    value: Value
    line: int = 0


@lru_cache(maxsize=2048)
def normal_name(name: str) -> str:
    """Return an attribute's name in upper case, or raise ``TemplateError`` if it is invalid.

    As in OpenNebula, a name that starts with a digit or with XML gets the prefix ``ONE_``.
    """
    name = normal_item_name(name)
    return f"ONE_{name}" if name.startswith("XML") else name


@lru_cache(maxsize=2048)
def normal_item_name(name: str) -> str:
    """Return an item's name in upper case, or raise ``TemplateError`` if it is invalid.

    A name that starts with a digit gets the prefix ``ONE_``, to be a valid XML tag. Items may begin
    with XML: RAFT/XMLRPC_TIMEOUT_MS does.
    """
    if not NAME.fullmatch(name):
        raise TemplateError(
            f"Parse error: {name!r} is not an attribute name (letters, digits and underscores)"
        )
    if len(name) > NAME_LENGTH_MAX:
        raise TemplateError(
            f"Parse error: an attribute's name has {NAME_LENGTH_MAX} characters at most"
        )
    name = name.upper()
    return f"ONE_{name}" if name[0].isdigit() else name


def too_many_names() -> TemplateError:
    """Build the error for a template with more than ``NAMES_MAX`` attributes and items."""
    return TemplateError(
        f"Parse error: a template has {NAMES_MAX} attributes at most, items of vectors included"
    )


def check_value(value: str) -> None:
    """Raise ``TemplateError`` if a value contains ``]]>``, or a character that XML forbids."""
    if "]]>" in value:
        raise _not_allowed("]]>")
    if value.isprintable() if len(value) < _LONG_VALUE else _is_surely_representable(value):
        return
    unrepresentable = _UNREPRESENTABLE.search(value)
    if unrepresentable:
        raise _not_allowed(f"the character U+{ord(unrepresentable.group()):04X}")


def _not_allowed(what: str) -> TemplateError:
    """Build the error for a value that contains ``what``."""
    reason = f"a value may not contain {what}"
    return TemplateError(f"Parse error: {reason}", reason=reason)


def _is_surely_representable(value: str) -> bool:
    """Whether XML can hold ``value``. On megabytes, this is ten times as fast as a regex search."""
    try:
        data = value.encode()
    except UnicodeEncodeError:  # a surrogate
        return False
    return (
        len(data.translate(None, _CONTROLS)) == len(data)
        and "\ufffe" not in value
        and "\uffff" not in value
    )
