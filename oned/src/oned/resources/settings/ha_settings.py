"""Declares and validates the attributes that configure fencing and the restart of VMs.

The checks compare a ``new`` template with the ``old`` one. Below level 4, some servers may ignore
HA_POLICY, HA_BLOCKLIST and FENCE_AGENT.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from oned.config.kinds import HA_POLICY
from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.tables.levels import Level
from oned.template import Template, types
from oned.template.schema import Fields, Schema

OPTIONS = {"FENCE_IP": "ip", "FENCE_USERNAME": "username", "FENCE_PASSWORD": "password"}
"""The fence agent's options that have host attributes of their own."""

_OPTIONS_MAX = 32
_REFUSED_OPTION = re.compile(
    r"ACTION|OPTION|OPERATION|METHOD|HELP|VERSION|DEBUG|MISSING_AS_OFF|PASSW(OR)?D|SSH_OPTIONS"
    r"|.*_(SCRIPT|PATH)|DEBUG_FILE"
)
"""These report success without a power-off, name programs and files, or would expose a secret."""


@dataclass(frozen=True)
class _Line(types.Text):
    def parse(self, text: str) -> str:
        """Return the text. Raise ``BadValue`` if it is too long, or is not one printable line."""
        if not text.isprintable():
            raise types.BadValue("one line of text")
        return super().parse(text)


_LINE = _Line(1024)

POLICY: Mapping[str, types.Type[Any]] = {"HA_POLICY": HA_POLICY, "HA_BLOCKLIST": types.BOOLEAN}
"""The attributes of VMs and clusters that decide about restarts."""

DEVICE: Fields = {
    "FENCE_AGENT": types.Pattern(r"fence_\w{1,64}", "the name of an agent, such as fence_ipmilan"),
    **dict.fromkeys(OPTIONS, _LINE),
    "FENCE_OPTIONS": Schema({}),
}
"""The attributes of a host that describe its fence device."""


def check_level(call: Call, new: Template, old: Template) -> None:
    """Raise ``Failure`` if ``new`` sets HA_POLICY, HA_BLOCKLIST or FENCE_AGENT below level 4.

    Unchanged values pass, and so do invalid values of the first two, which have no effect.
    """
    for name in (*POLICY, "FENCE_AGENT"):
        is_label = name in POLICY and POLICY[name].read(new.get(name), None) is None
        if not is_label and new.get(name) not in ("", old.get(name)):
            call.require(Level.OPERATIONS, name)


def check_cluster(call: Call, new: Template, old: Template) -> None:
    """Raise ``Failure`` if a cluster's template sets FENCE_PASSWORD, or HA attributes below level
    4.

    Only changed values count. A cluster would store the password unencrypted.
    """
    check_level(call, new, old)
    if new.get("FENCE_PASSWORD") not in ("", old.get("FENCE_PASSWORD")):
        raise internal_error("FENCE_PASSWORD belongs to a host, not to a cluster")


def check_host(call: Call, new: Template, old: Template) -> None:
    """Validate a host's HA attributes, and its fence device if it has a FENCE_AGENT.

    Raises:
        Failure: the zone's level is too low for a changed attribute, FENCE_PASSWORD would be stored
            unencrypted, or FENCE_OPTIONS has too many, unsafe or malformed items.
    """
    check_level(call, new, old)
    if not new.get("FENCE_AGENT"):
        return
    is_listed = "FENCE_PASSWORD" in call.config.encrypted_attributes.get("HOST", ())
    if new.get("FENCE_PASSWORD") and not (is_listed or call.has(Level.SHARED_FAULTS)):
        raise internal_error(
            "FENCE_PASSWORD would be stored in clear text. Add it to HOST_ENCRYPTED_ATTR in"
            " oned.conf"
        )
    options = dict(new.vector("FENCE_OPTIONS") or {})
    if len(options) > _OPTIONS_MAX:
        raise internal_error(f"FENCE_OPTIONS has more than {_OPTIONS_MAX} items")
    for name, value in options.items():
        if _REFUSED_OPTION.fullmatch(name.replace("-", "_")):
            raise internal_error(
                f"FENCE_OPTIONS must not have {name}",
                attribute="FENCE_OPTIONS",
                reason=f"The option {name.lower()} is not allowed",
            )
        if value and _LINE.read(value, None) is None:
            raise internal_error(f"FENCE_OPTIONS/{name} must be one line of at most 1024 bytes")
