"""Floating addresses, which only the NICs of virtual routers may have."""

from oned.resources.vms.attributes.topic import Topic
from oned.template.types import BOOLEAN

TOPIC = Topic(devices={"NIC": {"FLOATING_IP": BOOLEAN, "FLOATING_ONLY": BOOLEAN}})
