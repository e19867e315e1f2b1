"""``one.system.*``: version and configuration."""

import re

from oned.base.constants import OPENNEBULA_VERSION
from oned.config import driver_defaults
from oned.config.published import fit_to_schema
from oned.model.access.callers import ONEADMIN
from oned.model.calls.call import Call
from oned.model.calls.registry import Registry, Where
from oned.model.zones import Zone
from oned.template import Attribute, Template, Value, Vector

_MASKS = dict.fromkeys(("BACKEND", "SERVER", "USER", "PASSWD", "DB_NAME"), "***") | {"PORT": "0"}
"""What users are shown of DB; clients such as ``pyone`` cannot read a port that is no number."""

_SECRET = re.compile(r"(PASS(WD|WORD|PHRASE)?|PWD|SECRET|TOKEN|_KEY)$")
"""Unknown attributes are shown too, such as a misspelt DB/PASSWORD or an add-on's credentials."""


def register(registry: Registry) -> None:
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
    """Return the version of OpenNebula whose API this server implements."""
    return OPENNEBULA_VERSION


def _config(call: Call) -> str:
    """Return the effective oned.conf as XML, with the zone's actual federation role and ID.

    Secrets are masked unless the caller's primary group is oneadmin.
    """
    template = fit_to_schema(call.config.to_template())
    for attribute in driver_defaults():
        if attribute.name not in call.config.attributes:
            template.add(attribute.name, attribute.value)
    federation = dict(template.vector("FEDERATION") or {})
    if not call.config.federation.solo:
        federation["SERVER_ID"] = str(call.servers.status().server_id)
    if (own := call.membership).epoch or own.zone_id:
        # Clients take the zone's ID and role from here, whatever oned.conf says.
        federation |= {"MODE": own.role.upper(), "ZONE_ID": str(own.zone_id)}
        if own.epoch and own.is_slave and (master := call.peek(Zone, own.epoch.master.zone_id)):
            federation["MASTER_ONED"] = master.template.get("ENDPOINT")
    template.set("FEDERATION", Vector(federation))
    if call.caller.gid != ONEADMIN:
        template = Template.stored(
            Attribute(name, _masked(name, value)) for name, value, _ in template
        )
    return template.to_xml("OPENNEBULA_CONFIGURATION")


def _masked(name: str, value: Value) -> Value:
    """Return an attribute's value with its secrets and database connection details masked."""
    if isinstance(value, str):
        return _unless_secret(name, value)
    masks = _MASKS if name == "DB" else {}
    return Vector.stored({key: masks.get(key, _unless_secret(key, value[key])) for key in value})


def _unless_secret(name: str, text: str) -> str:
    """Return ``text``, or asterisks if ``name`` suggests a password, token or key."""
    return "***" if _SECRET.search(name) else text
