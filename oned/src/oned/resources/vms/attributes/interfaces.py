"""NIC aliases, and the bandwidth limits of NICs."""

from oned.config.restricted import BANDWIDTH_LIMITS
from oned.resources.vms.attributes.core import CORE
from oned.resources.vms.attributes.topic import Topic
from oned.resources.vms.attributes.unsupported import OF_ALIAS_AND_PCI
from oned.template.types import TEXT, Integer, is_off

ALIASES_MAX = 32


class _Limit(Integer):
    """KiB, or KiB per second. NO stands for 0."""

    def parse(self, text: str) -> int:
        """Parse a bandwidth limit, and return 0 for a value that means "off", such as NO."""
        return 0 if is_off(text) else super().parse(text)


TOPIC = Topic(
    devices={
        "NIC": dict.fromkeys(BANDWIDTH_LIMITS, _Limit(0, 2**32 - 1)),
        "NIC_ALIAS": {**CORE.devices["NIC"], **OF_ALIAS_AND_PCI, "PARENT": TEXT},
    },
    most={"NIC_ALIAS": ALIASES_MAX},
)
