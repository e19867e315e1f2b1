"""Declares how each attribute of an object is written to and read from its stored XML body.

The functions that declare an element take the attribute's ``name``, and most take the XML ``tag``,
which defaults to the name in capitals.
"""

import re
from collections.abc import Callable, Sequence
from functools import lru_cache, partial
from operator import attrgetter, call, methodcaller
from typing import Any, NamedTuple

from oned.model.access.permissions import Lock, Permissions
from oned.model.pools import markup, xml
from oned.model.pools.reference_sets import ReferenceSet
from oned.model.pools.xml import Body
from oned.template import Template

_DIGITS = re.compile("[0-9]+")


class Usual(NamedTuple):
    """The form in which a server writes an element, unless its value is unusual.

    Attributes:
        pattern: matches the whole element and nothing else. Its first ``(`` opens its only group.
        read: converts the text of that group to the value.
        is_escaped: no user's text in the element can look like markup, in any form.
    """

    pattern: str
    read: Callable[[str], Any]
    is_escaped: bool = True

    @classmethod
    def of(cls, *forms: str, read: Callable[[list[str]], Any]) -> Usual:
        """Build a usual form from the regular expressions ``forms``, any of which may match.

        In them, ``{}`` stands for a non-empty text. ``read`` gets the list of all texts in the
        matched XML, and returns the attribute's value.
        """
        text = r"[^<>&\r]++"
        either = "|".join(forms).replace("{}", text)
        texts = re.compile(f">({text})").findall
        return cls(f"({either})", lambda stored: read(texts(stored)))


class Element(NamedTuple):
    """One attribute of a model.

    Attributes:
        name: of the attribute; empty for a constant.
        tag: of its XML element.
        write: renders a value as the complete element.
        read: extracts the value from a parsed body.
        is_column: the value is also stored in an integer column, by which lists are filtered.
        has_rows: its value is a ``ReferenceSet``.
        usual: lets ``paths`` read it without a parser, with the same result as ``read``.
        is_immutable: copies of an object may share its value.
        is_template: it is a ``Template``, which may be large.
        is_repeated: a body may have several.
        copy: returns what ``reread`` does for a mutable value, but faster.
    """

    name: str
    tag: str
    write: Callable[[Any], str]
    read: Callable[[Body], Any]
    is_column: bool = False
    has_rows: bool = False
    usual: Usual | None = None
    is_immutable: bool = False
    is_template: bool = False
    is_repeated: bool = False
    copy: Callable[[Any], Any] | None = None

    def reread(self, value: Any) -> Any:
        """Write a value and read it again, which gives an independent copy of its stored form."""
        return self.parse(self.write(value))

    def parse(self, stored: str) -> Any:
        """Parse ``stored``, the XML of just this element, and return the attribute's value.

        Pass "" to get the value for a body that lacks the element.
        """
        return self.read(Body(f"<BODY>{stored}</BODY>"))


def writer(elements: Sequence[Element]) -> Callable[[object], str]:
    """Return a function that takes an object, and returns the joined XML of its ``elements``.

    ``elements`` must have at least two items.
    """
    writes = [it.write for it in elements]
    values = attrgetter(*[it.name or "oid" for it in elements])
    return lambda instance: "".join(map(call, writes, values(instance), strict=False))


def number(name: str, tag: str = "", *, column: bool = False) -> Element:
    """Declare an integer element. With ``column``, the value also gets a table column."""
    tag = tag or name.upper()
    return Element(
        name,
        tag,
        f"<{tag}>{{}}</{tag}>".format,
        lambda body: body.integer(tag),
        column,
        usual=Usual(f"<{tag}>(-?[0-9]++)</{tag}>", int),
        is_immutable=True,
    )


def flag(name: str, tag: str = "") -> Element:
    """Declare a boolean element, written as 1 or 0."""
    tag = tag or name.upper()
    return Element(
        name,
        tag,
        f"<{tag}>{{:d}}</{tag}>".format,
        lambda body: body.integer(tag) == 1,
        usual=Usual(f"<{tag}>([01])</{tag}>", "1".__eq__),
        is_immutable=True,
    )


def text(name: str, tag: str = "") -> Element:
    """Declare a text element that is escaped with XML entities, as OpenNebula writes names."""
    tag = tag or name.upper()
    return Element(
        name,
        tag,
        partial(xml.leaf, tag),
        lambda body: body.text(tag),
        usual=Usual(f"<{tag}>([^<&\r]*+)</{tag}>", str),
        is_immutable=True,
    )


def quoted(name: str, tag: str = "", *, default: str = "") -> Element:
    """Declare a text element that is written as CDATA. A missing one reads as ``default``."""
    tag = tag or name.upper()
    return Element(
        name,
        tag,
        lambda value: f"<{tag}>{xml.cdata(value)}</{tag}>",
        lambda body: body.text(tag, default),
        usual=Usual(f"<{tag}>{markup.USUAL_CDATA}</{tag}>", str, is_escaped=False),
        is_immutable=True,
    )


def ids(name: str, tag: str = "") -> Element:
    """Declare a small set of object IDs, stored in the body as ``<ID>`` children."""
    tag = tag or name.upper()
    return Element(
        name,
        tag,
        lambda value: xml.ids(tag, value),
        lambda body: body.integers(tag),
        usual=Usual(
            f"<{tag}>([<>/ID0-9]*)</{tag}>", lambda content: {*map(int, _DIGITS.findall(content))}
        ),
        copy=set,
    )


def references(name: str) -> Element:
    """Declare a set of IDs that may grow large: a ``ReferenceSet``, with a row for each member."""
    tag = name.upper()
    return Element(
        name,
        tag,
        lambda value: xml.ids(tag, value.inline),
        lambda body: ReferenceSet(body.integers(tag)),
        has_rows=True,
        copy=lambda value: ReferenceSet(value.inline),
    )


def constant(tag: str, content: str = "") -> Element:
    """Declare an element that clients expect, and that is the same in all objects."""
    written = f"<{tag}>{content}</{tag}>" if content else f"<{tag}/>"
    usual = Usual(f"({re.escape(written)})", lambda _: content)
    return Element("", tag, written.format, lambda _: content, usual=usual)


def attributes(name: str, tag: str = "") -> Element:
    """Declare an element that holds a ``Template``.

    Its usual form matches only at the end of a body, where its end tag needs no search.
    """
    tag = tag or name.upper()
    return Element(
        name,
        tag,
        methodcaller("to_xml", tag),
        lambda body: body.template(tag),
        usual=Usual(
            rf"<{tag}>((?s:.*))</{tag}>(?=</\w++>\Z)", Template.from_stored_xml, is_escaped=False
        ),
        is_template=True,
        copy=Template.as_stored,
    )


def _read_permissions(body: Body) -> Permissions:
    return Permissions.from_fields(body.fields("PERMISSIONS") or {})


@lru_cache(maxsize=512)
def _parse_permissions(element: str) -> Any:
    """Parse the XML of a PERMISSIONS element into ``Permissions``, with a cache."""
    return PERMISSIONS.parse(element)


def _read_lock(body: Body) -> Lock | None:
    fields = body.fields("LOCK")
    return Lock.from_fields(fields) if fields else None


def _parse_lock(element: str) -> Any:
    """Parse the XML of a LOCK element into a ``Lock``; None if it is empty."""
    return LOCK.parse(element) if element else None


_PERMISSIONS_LENGTH = 9 * len("<OWNER_U>1</OWNER_U>")

ID = number("oid", "ID")
NAME = text("name")
OWNER = (number("uid"), number("gid"), text("uname"), text("gname"))
PERMISSIONS = Element(
    "permissions",
    "PERMISSIONS",
    Permissions.to_xml,
    _read_permissions,
    usual=Usual(f"(<PERMISSIONS>.{{{_PERMISSIONS_LENGTH}}}</PERMISSIONS>)", _parse_permissions),
    is_immutable=True,
)
LOCK = Element(
    "lock",
    "LOCK",
    lambda lock: lock.to_xml() if lock else "",
    _read_lock,
    usual=Usual(r"(<LOCK>(?:<\w++>[^<]*+</\w++>)*</LOCK>|(?!<LOCK))", _parse_lock),
    is_immutable=True,
)
EGID = Element(
    "egid",
    "EGID",
    lambda gid: f"<EGID>{gid}</EGID>" if gid >= 0 else "",
    lambda body: body.integer("EGID", -1),
    is_immutable=True,
)
"""The one group whose rights the leader uses when it acts for the owner; absent for all groups."""
TEMPLATE = attributes("template")
