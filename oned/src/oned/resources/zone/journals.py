"""Decides which journals a host no longer needs."""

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
    """Return those of a host's journal ``names`` that belong to terminated VMs or deleted objects.

    After a restore, the list is empty until the zone has compared its database with its hosts,
    including ``host``. A VM for which that comparison recorded a difference keeps its journal, from
    which it may still be recovered.
    """
    if comparison.is_open(call.reader) or comparison.source(call.reader, host):
        return []
    kinds = {MODELS[subject].KIND.root.lower(): MODELS[subject].KIND for subject in _SUBJECTS}

    def has_ended(name: str) -> bool:
        """Return True if the object of the journal ``name`` is terminated or deleted.

        Returns False for an unknown form of name, and for a VM that may still be recovered after a
        restore.
        """
        match = _NAME.fullmatch(name)
        if match is None or (kind := kinds.get(match[1])) is None:
            return False
        oid = int(match[2])
        exists = rows.loose(kind.table, f"SELECT oid FROM {kind.live_rows} AND oid = ?")  # noqa: S608
        if call.reader.rows(*exists(oid)):
            return False
        return kind.type is not ObjectType.VM or differences.load(call.reader, oid) is None

    return list(filter(has_ended, names))
