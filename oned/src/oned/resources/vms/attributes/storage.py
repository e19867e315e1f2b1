"""The choice of a system datastore's backend."""

from __future__ import annotations

from oned.resources.vms.attributes.topic import Topic
from oned.template.types import Unsupported

_MODE = Unsupported("ssh", "local", "shared", "qcow2", "ceph")

TOPIC = Topic(
    singles={"TM_MAD_SYSTEM": _MODE}, devices={"DISK": {"TM_MAD_SYSTEM": _MODE.lenient()}}
)
