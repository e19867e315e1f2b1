"""The XML elements of a body, each declared once for writing and for reading."""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from typing import Any, NamedTuple

from oned.model.access.permissions import Lock, Permissions
from oned.model.pools import xml
from oned.model.pools.reference_sets import ReferenceSet
from oned.model.pools.xml import Body
from oned.template import Template


class Plain(NamedTuple):
    """The usual form of an element: a pattern with one group, and the reader of that group."""

    pattern: str
    read: Callable[[str], Any]


class Element(NamedTuple):
    """One attribute of a model.

    Attributes:
        name: of the attribute; empty for a constant.
        tag: of its XML element.
        write: the whole element for a value.
        read: the value in a body.
        is_column: it also has a column of its own, which lists are chosen by. A number.
        has_rows: its value is a ``ReferenceSet``.
        plain: lets ``plain_bodies`` read it, with the same result as ``read``.
        is_immutable: copies of an object may share its value.
    """

    name: str
    tag: str
    write: Callable[[Any], str]
    read: Callable[[Body], Any]
    is_column: bool = False
    has_rows: bool = False
    plain: Plain | None = None
    is_immutable: bool = False


def number(name: str, tag: str = "", *, column: bool = False) -> Element:
    tag = tag or name.upper()
    return Element(
        name,
        tag,
        lambda value: f"<{tag}>{value}</{tag}>",
        lambda body: body.integer(tag),
        column,
        plain=Plain(f"<{tag}>(-?[0-9]++)</{tag}>", int),
    )


def flag(name: str, tag: str = "") -> Element:
    """A boolean, as 1 or 0."""
    tag = tag or name.upper()
    return Element(
        name,
        tag,
        lambda value: f"<{tag}>{int(value)}</{tag}>",
        lambda body: body.integer(tag) == 1,
    )


def text(name: str, tag: str = "") -> Element:
    """A text with XML entities, as OpenNebula writes names."""
    tag = tag or name.upper()
    return Element(
        name,
        tag,
        lambda value: f"<{tag}>{xml.escape(value)}</{tag}>",
        lambda body: body.text(tag),
        plain=Plain(f"<{tag}>([^<&\r]*+)</{tag}>", str),
    )


def quoted(name: str, tag: str = "", *, default: str = "") -> Element:
    """A text in CDATA."""
    tag = tag or name.upper()
    return Element(
        name,
        tag,
        lambda value: f"<{tag}>{xml.cdata(value)}</{tag}>",
        lambda body: body.text(tag, default),
    )


def ids(name: str, tag: str = "") -> Element:
    """A set of ids of other objects that stays small."""
    tag = tag or name.upper()
    return Element(name, tag, lambda value: xml.ids(tag, value), lambda body: body.integers(tag))


def references(name: str) -> Element:
    """A set of ids that grows with the cloud. Its members are rows of their own."""
    tag = name.upper()
    return Element(
        name,
        tag,
        lambda value: xml.ids(tag, value.inline),
        lambda body: ReferenceSet(body.integers(tag)),
        has_rows=True,
    )


def constant(tag: str, content: str = "") -> Element:
    """An element that clients expect, and that is the same in all objects."""
    written = f"<{tag}>{content}</{tag}>" if content else f"<{tag}/>"
    return Element("", tag, lambda _: written, lambda _: None)


def _read_permissions(body: Body) -> Permissions:
    return Permissions.from_fields(body.fields("PERMISSIONS") or {})


@lru_cache(maxsize=512)
def _parse_permissions(element: str) -> Permissions:
    return _read_permissions(Body(f"<BODY>{element}</BODY>"))


def _read_lock(body: Body) -> Lock | None:
    fields = body.fields("LOCK")
    return Lock.from_fields(fields) if fields else None


_PERMISSIONS_LENGTH = 9 * len("<OWNER_U>1</OWNER_U>")

ID = number("oid", "ID")
NAME = text("name")
OWNER = (number("uid"), number("gid"), text("uname"), text("gname"))
PERMISSIONS = Element(
    "permissions",
    "PERMISSIONS",
    Permissions.to_xml,
    _read_permissions,
    plain=Plain(f"(<PERMISSIONS>.{{{_PERMISSIONS_LENGTH}}}</PERMISSIONS>)", _parse_permissions),
)
LOCK = Element(
    "lock",
    "LOCK",
    lambda lock: lock.to_xml() if lock else "",
    _read_lock,
    plain=Plain("()", lambda _: None),
)
EGID = Element(
    "egid",
    "EGID",
    lambda gid: f"<EGID>{gid}</EGID>" if gid >= 0 else "",
    lambda body: body.integer("EGID", -1),
)
"""The one group whose rights the leader uses when it acts for the owner; absent for all groups."""
TEMPLATE = Element(
    "template",
    "TEMPLATE",
    lambda value: value.to_xml(),
    Body.template,
    plain=Plain("<TEMPLATE>(.*)</TEMPLATE>", Template.from_stored_xml),
)
