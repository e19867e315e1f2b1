"""``one.system.*``: version and configuration."""

from __future__ import annotations

from oned.config import driver_defaults
from oned.constants import OPENNEBULA_VERSION
from oned.model.access.callers import ONEADMIN
from oned.model.calls.call import Call
from oned.model.calls.registry import Registry, Where
from oned.template import Vector

_MASKS = dict.fromkeys(("BACKEND", "SERVER", "USER", "PASSWD", "DB_NAME"), "***") | {"PORT": "0"}
"""What users are shown of DB; clients such as ``pyone`` cannot read a port that is no number."""


def register(registry: Registry) -> None:
    """Declare the two methods."""
    registry.read(
        "one.system.version", _version, where=Where.LEADER, summary="The OpenNebula version"
    )
    registry.read(
        "one.system.config",
        _config,
        where=Where.LEADER,
        summary="The effective oned.conf as XML, the database's keys masked",
    )


def _version(_call: Call) -> str:
    return OPENNEBULA_VERSION


def _config(call: Call) -> str:
    template = call.config.to_template()
    for attribute in driver_defaults():
        if attribute.name not in call.config.attributes:
            template.add(attribute.name, attribute.value)
    database = template.vector("DB")
    if database and call.caller.gid != ONEADMIN:
        template.set("DB", Vector({name: _MASKS.get(name, database[name]) for name in database}))
    return template.to_xml("OPENNEBULA_CONFIGURATION")
