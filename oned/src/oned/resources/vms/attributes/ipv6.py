"""The IPv6 addresses that a NIC may ask for."""

from __future__ import annotations

from oned.resources.networks.attributes import IP6
from oned.resources.networks.ranges import SLAAC
from oned.resources.vms.attributes.topic import Topic

TOPIC = Topic(
    devices={name: dict.fromkeys(("IP6", *SLAAC), IP6) for name in ("NIC", "NIC_ALIAS", "PCI")}
)
