"""The choice of a system datastore's backend."""

from __future__ import annotations

from oned.resources.vms.attributes.topic import Topic
from oned.template.types import Unsupported

_MODE = {"TM_MAD_SYSTEM": Unsupported("ssh", "local", "shared", "qcow2", "ceph")}

TOPIC = Topic(singles=_MODE, devices={"DISK": _MODE})
