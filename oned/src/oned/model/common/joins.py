"""Adds the ID sets that are stored as separate rows, such as an image's VMs, to an object's XML."""

from oned.model.pools import reference_sets
from oned.model.pools.objects import Kind, path_in
from oned.model.pools.reference_sets import ReferenceSet
from oned.model.tables.entry import Reader


def joined(reader: Reader, kind: Kind, oid: int, body: str) -> str:
    """Return the XML ``body`` of the object ``oid``, with the IDs from those rows inserted.

    Elements that count the IDs are updated too. The body is edited as text, without parsing it.
    """
    for relation, element in kind.relations.items():
        if members := reference_sets.members(reader, relation, oid):
            written = [other for other in kind.elements if other.name == element.name]
            members.update(map(int, path_in(kind.type, f"{element.tag}/ID").texts(body)))
            for related in written:  # the ids, and an element that counts them
                body = path_in(kind.type, related.tag).replace(
                    body, related.write(ReferenceSet(members))
                )
    return body
