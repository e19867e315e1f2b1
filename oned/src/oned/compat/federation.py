"""Released names of federation that now follow from declarations."""

from __future__ import annotations

from oned.model.tables.table import DECLARED
from oned.resources.catalogue import MODELS

_KINDS = [model.KIND for model in MODELS if not model.KIND.shared]

LOCAL = frozenset(
    {
        *(table.name for table in DECLARED.values() if not table.shared),
        *(name for kind in _KINDS for name in (kind.table, *kind.relations)),
        *("db_versioning", "zone_server"),
    }
)
"""The tables, relations and counters that each zone of a federation has for itself."""
