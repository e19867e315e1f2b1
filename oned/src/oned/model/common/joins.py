"""Puts an object's reference rows into its XML."""

from __future__ import annotations

from functools import cache

from oned.model.access.acl import ObjectType
from oned.model.pools import reference_sets
from oned.model.pools.objects import MODELS, Kind
from oned.model.pools.paths import BodyPath
from oned.model.pools.reference_sets import ReferenceSet
from oned.model.tables.entry import Reader


def joined(reader: Reader, kind: Kind, oid: int, body: str) -> str:
    """Return a stored body with all members of its reference sets, without parsing it."""
    for relation, element in kind.relations.items():
        if members := reference_sets.members(reader, relation, oid):
            written = [each for each in kind.elements if each.name == element.name]
            members.update(map(int, _path(kind.type, f"{element.tag}/ID").texts(body)))
            for each in written:  # the ids, and an element that counts them
                body = _path(kind.type, each.tag).replace(body, each.write(ReferenceSet(members)))
    return body


@cache
def _path(of: ObjectType, path: str) -> BodyPath:
    return BodyPath(MODELS[of].KIND, path)
