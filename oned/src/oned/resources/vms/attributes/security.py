"""The security groups and spoofing filters of NICs."""

from oned.resources.networks import filtering
from oned.resources.vms.attributes.topic import Topic
from oned.template import types

INHERITED = "INHERITED_SECURITY_GROUPS"
"""The item of a NIC that replaces the groups of its network, its range and NIC_DEFAULT."""
NONE = "NONE"


class _Groups(types.Type[str]):
    def parse(self, text: str) -> str:
        """Return security group IDs joined by commas, or "NONE".

        Raise ``BadValue`` if malformed.
        """
        if types.bare(text).upper() == NONE:
            return NONE
        try:
            ids = filtering.FIELDS[filtering.GROUPS].parse(text)
        except types.BadValue as error:
            raise types.BadValue(f"{NONE}, or {error}") from None
        return ",".join(map(str, ids)) or NONE


TOPIC = Topic(
    devices={"NIC": {**filtering.FIELDS, INHERITED: _Groups()}, "NIC_ALIAS": filtering.FIELDS}
)
