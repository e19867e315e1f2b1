"""Removes an object's secrets for callers who may only use it: USE reads, MANAGE sees secrets.

An *onlooker* of an object neither owns it nor may manage it. A resource declares what onlookers do
not see as ``Resource.conceal``, and ``shown`` applies that to the finished XML of ``info`` and of
lists. The XML is parsed only for onlookers.
"""

from collections.abc import Callable, Iterable, Mapping
from functools import cache

from lxml import etree

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.pools import xml
from oned.model.pools.objects import MODELS, Header, PoolObject
from oned.model.pools.paths import BodyFields, BodyPath
from oned.template import secret_names

type Conceal = Callable[[Call, str], str]
"""Returns an object's XML as an onlooker sees it."""


def is_onlooker(call: Call, target: PoolObject | Header, of: ObjectType) -> bool:
    """Return True if the caller neither owns nor may manage ``target``, of the type ``of``."""
    if is_owner(call, target.uid):
        return False
    return not call.may(access.needs(Right.MANAGE, target, MODELS[of].KIND, lock=False))


def is_owner(call: Call, uid: int) -> bool:
    """Return True if the caller is the user ``uid``, in a session for all their groups."""
    return uid == call.caller.uid and not call.caller.restricted


def shown(call: Call, of: ObjectType, conceal: Conceal | None, body: str) -> str:
    """Return an object's XML, concealed if the caller is an onlooker of it."""
    if conceal is None or call.caller.is_admin:
        return body
    return conceal(call, body) if is_onlooker_of(call, of, body) else body


def is_onlooker_of(call: Call, of: ObjectType, body: str) -> bool:
    """Return True if the caller is an onlooker of the object with this XML, which is not parsed."""
    return is_onlooker(call, Header(*_header(of).read(body)), of)


@cache
def _header(of: ObjectType) -> BodyFields:
    return BodyFields(MODELS[of].KIND, "ID", "UID", "GID", "PERMISSIONS")


def remove(elements: Iterable[etree._Element]) -> None:
    """Remove these elements from their parents."""
    for element in list(elements):
        if (parent := element.getparent()) is not None:
            parent.remove(element)


def named_secrets(template: etree._Element) -> list[etree._Element]:
    """Return the texts in a template, also those in vectors, whose names say that they are secret.

    Switches such as TOKEN = YES and the questions in USER_INPUTS are no secrets.
    """
    return [
        element
        for attribute in template
        if attribute.tag != "USER_INPUTS"
        for element in list(attribute) or [attribute]
        if secret_names.is_secret(str(element.tag))
        and (element.text or "").upper() not in ("YES", "NO")
    ]


def without_named_secrets(_call: Call, body: str) -> str:
    """Return an object's XML without the ``named_secrets`` of its TEMPLATE."""
    root = xml.tree(body)
    for template in root.iterfind("TEMPLATE"):
        remove(named_secrets(template))
    return xml.text_of(root)


def only_visible(lists: Mapping[str, ObjectType]) -> Conceal:
    """Return a ``Conceal`` that removes the IDs of objects which the caller may not see.

    ``lists`` has the elements that list IDs, each with the type of its objects.
    """
    paths = {tag: (BodyPath(None, tag), BodyPath(None, "ID")) for tag in lists}

    def conceal(call: Call, body: str) -> str:
        for tag, (path, members) in paths.items():
            if oids := {int(oid) for it in path.elements(body) for oid in members.texts(it)}:
                body = path.replace(body, xml.ids(tag, visible_ids(call, oids, lists[tag])))
        return body

    return conceal


def visible_ids(call: Call, oids: set[int], of: ObjectType = ObjectType.VM) -> set[int]:
    """Return the IDs of those objects of type ``of`` that the caller may see."""
    kind = MODELS[of].KIND
    may_see = access.visible(call.caller, kind, call.rules, call.reader)
    if not may_see.sql:
        return oids
    sql = (
        f"SELECT oid FROM {kind.table} INDEXED BY {kind.table}_access"  # noqa: S608  # constants
        f" WHERE oid IN (SELECT value FROM json_each(?)) AND ({may_see.sql})"
    )
    return {int(oid or 0) for (oid,) in call.reader.rows(sql, (str([*oids]), *may_see.parameters))}
