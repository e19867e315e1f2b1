"""Decides which journals a host no longer needs."""

from __future__ import annotations

import re
from collections.abc import Iterable

from oned.model import comparison
from oned.model.access.acl import ObjectType
from oned.model.calls.call import Call
from oned.model.pools.objects import MODELS
from oned.model.tables import rows
from oned.resources.zone.restores import differences

_NAME = re.compile(r"([a-z]+)-([0-9]{1,10})-[0-9]+(\.stored-[0-9]+)?")
_SUBJECTS = (ObjectType.VM, ObjectType.IMAGE, ObjectType.MARKETPLACEAPP, ObjectType.HOST)


def ended(call: Call, host: str, names: Iterable[str]) -> list[str]:
    """Return the journals of terminated VMs and of deleted objects.

    A VM that a restored zone does not know may still be reclaimed, so it keeps its journal.
    """
    if comparison.is_open(call.reader) or comparison.source(call.reader, host):
        return []
    kinds = {MODELS[subject].KIND.root.lower(): MODELS[subject].KIND for subject in _SUBJECTS}

    def has_ended(name: str) -> bool:
        match = _NAME.fullmatch(name)
        if match is None or (kind := kinds.get(match[1])) is None:
            return False
        oid = int(match[2])
        exists = rows.loose(kind.table, f"SELECT oid FROM {kind.live_rows} AND oid = ?")  # noqa: S608
        if call.reader.rows(*exists(oid)):
            return False
        return kind.type is not ObjectType.VM or differences.load(call.reader, oid) is None

    return list(filter(has_ended, names))
