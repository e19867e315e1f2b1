"""Puts an object's reference rows into its XML."""

from __future__ import annotations

import re

from oned.model.pools import reference_sets
from oned.model.pools.elements import TEMPLATE, Element
from oned.model.pools.objects import Kind
from oned.model.pools.reference_sets import ReferenceSet
from oned.model.tables.entry import Reader

_ID = re.compile(r"<ID>(\d+)</ID>")


def joined(reader: Reader, kind: Kind, oid: int, body: str) -> str:
    """Return a stored body with all members of its reference sets, without parsing it."""
    for relation, element in kind.relations.items():
        if members := reference_sets.members(reader, relation, oid):
            members.update(map(int, _ID.findall(body, *_span(kind, element, body))))
            for each in kind.elements:
                if each.name == element.name:  # the ids, and an element that counts them
                    start, end = _span(kind, each, body)
                    body = body[:start] + each.write(ReferenceSet(members)) + body[end:]
    return body


def _span(kind: Kind, element: Element, body: str) -> tuple[int, int]:
    """Locate an element. Users' text may look like it, in the template and in any CDATA section."""
    opening, closing = f"<{element.tag}>", f"</{element.tag}>"
    if kind.elements.index(element) > kind.elements.index(TEMPLATE):
        start = body.rindex(opening)
    else:
        found = re.finditer(rf"<!\[CDATA\[.*?\]\]>|{opening}", body, re.DOTALL)
        start = next(each.start() for each in found if each[0] == opening)
    return start, body.index(closing, start) + len(closing)
