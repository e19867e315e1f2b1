"""Fits settings to OpenNebula's schema of ``one.system.config``.

oned.conf keeps the settings that this server does not use, without validating them. Typed clients
such as pyone reject the whole answer if one of them has the wrong type.
"""

from oned.template import Attribute, Template, Vector
from oned.template.types import BOOLEAN, Integer, bare

_INTEGER = Integer(-(2**63), 2**63 - 1)

_INTEGERS = frozenset(
    {
        *("ACTION_TIMEOUT", "AUTH_MAD_CONF/MAX_TOKEN_TIME", "DS_MONITOR_VM_DISK", "GRPC_PORT"),
        *("IM_MAD/THREADS", "MANAGER_TIMER", "MONITORING_INTERVAL_VM", "NETWORK_SIZE"),
    }
)
"""The schema's integers that ``Config`` does not declare."""

_BOOLEANS = frozenset(
    {
        *("DS_MAD_CONF/PERSISTENT_ONLY", "MARKET_MAD_CONF/PUBLIC", "VM_MAD/COLD_NIC_ATTACH"),
        *("VM_MAD/DS_LIVE_MIGRATION", "VM_MAD/KEEP_SNAPSHOTS", "VM_MAD/LIVE_RESIZE"),
    }
)
"""Likewise, the elements that must be YES or NO."""


def fit_to_schema(settings: Template) -> Template:
    """Return a copy of ``settings`` in which the schema's integers and booleans are normalized.

    Those whose value cannot be parsed are left out.
    """
    fitted = []
    for name, value, _ in settings:
        if isinstance(value, str):
            if (text := _fit(name, value)) is not None:
                fitted.append(Attribute(name, text))
        elif name not in _INTEGERS:
            items = {key: _fit(f"{name}/{key}", value[key]) for key in value}
            kept = {key: text for key, text in items.items() if text is not None}
            fitted.append(Attribute(name, Vector.stored(kept)))
    return Template.stored(fitted)


def _fit(path: str, text: str) -> str | None:
    """Return the value of the setting ``path`` in the schema's spelling, or None if it is
    invalid.
    """
    try:
        if path in _INTEGERS:
            return str(_INTEGER.parse(bare(text)))
        if path in _BOOLEANS and text.upper() not in {"YES", "NO"}:
            return BOOLEAN.format(BOOLEAN.parse(bare(text)))
    except ValueError:
        return None
    return text
