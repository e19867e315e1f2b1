"""Declares and validates the attributes that configure fencing and the restart of VMs."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from oned.config.kinds import HA_POLICY
from oned.model.calls.failures import internal_error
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


def check_cluster(new: Template, old: Template) -> None:
    """Raise ``Failure`` if a cluster's ``new`` template sets FENCE_PASSWORD.

    Only a changed value counts. A cluster would store the password unencrypted.
    """
    if new.get("FENCE_PASSWORD") not in ("", old.get("FENCE_PASSWORD")):
        raise internal_error("FENCE_PASSWORD belongs to a host, not to a cluster")


def check_host(new: Template) -> None:
    """Validate a host's fence device, if its ``new`` template has a FENCE_AGENT.

    Raises:
        Failure: FENCE_OPTIONS has too many, unsafe or malformed items.
    """
    if not new.get("FENCE_AGENT"):
        return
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
