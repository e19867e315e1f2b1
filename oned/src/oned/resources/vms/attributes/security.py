"""The security groups and spoofing filters of NICs."""

from __future__ import annotations

from oned.resources.networks import filtering
from oned.resources.vms.attributes.topic import Topic

TOPIC = Topic(devices={"NIC": filtering.FIELDS, "NIC_ALIAS": filtering.FIELDS})
