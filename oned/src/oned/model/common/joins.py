"""Adds the ID sets that are stored as separate rows, such as an image's VMs, to an object's XML."""

from oned.model.access.acl import ObjectType
from oned.model.calls.call import Call
from oned.model.common import lists
from oned.model.pools import reference_sets
from oned.model.pools.objects import Kind, path_in
from oned.model.pools.reference_sets import ReferenceSet
from oned.model.tables.entry import Reader

_CONCEALED = {"VMS": ObjectType.VM, "IMAGES": ObjectType.IMAGE}
"""The sets of which onlookers are shown only the members that they may see."""


def joined(reader: Reader, kind: Kind, oid: int, body: str, onlooker: Call | None = None) -> str:
    """Return the XML ``body`` of the object ``oid``, with the IDs from those rows inserted.

    Elements that count the IDs are updated too. The body is edited as text, without parsing it.
    Objects that will be concealed from ``onlooker`` may be left out, but are counted.
    """
    for relation, element in kind.relations.items():
        of = _CONCEALED.get(element.tag) if onlooker else None
        count = reference_sets.count(reader, relation, oid) if of else 0
        among = lists.few_visible(onlooker, of) if onlooker and of and count > lists.SHORT else None
        members = reference_sets.members(reader, relation, oid, among)
        hidden = 0 if among is None else count - len(members)
        if members or hidden:
            written = [other for other in kind.elements if other.name == element.name]
            members.update(map(int, path_in(kind.type, f"{element.tag}/ID").texts(body)))
            for related in written:  # the ids, and an element that counts them
                ids = members if related.has_rows else range(len(members) + hidden)
                body = path_in(kind.type, related.tag).replace(
                    body, related.write(ReferenceSet(ids))
                )
    return body
