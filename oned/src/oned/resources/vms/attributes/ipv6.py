"""The IPv6 addresses that a NIC may ask for."""

from oned.resources.networks.attributes import IP6
from oned.resources.networks.ranges import SLAAC
from oned.resources.vms.attributes.topic import Topic

_FIELDS = {"IP6": IP6, **dict.fromkeys(SLAAC, IP6.lenient())}

TOPIC = Topic(devices=dict.fromkeys(("NIC", "NIC_ALIAS", "PCI"), _FIELDS))
