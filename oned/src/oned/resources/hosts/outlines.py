"""Reads the few facts of a host that the leader needs for each report, without an XML parser.

With 1,250 hosts, parsing their bodies for this costs a tenth of an idle leader's CPU time.
"""

from __future__ import annotations

from typing import NamedTuple

from oned.model.pools.paths import BodyFields
from oned.model.tables.entry import Reader
from oned.model.tables.orders import Target
from oned.resources.hosts.model import Host, target_of

_HEAD = BodyFields(Host.KIND, "NAME", "STATE", "VM_MAD", "CLUSTER_ID")
_VMS = BodyFields(Host.KIND, "VMS")


class Outline(NamedTuple):
    """Attributes of a ``Host``. Its VMs are read from ``body`` on demand."""

    name: str
    state: int
    vm_mad: str
    cluster_id: int
    body: str

    @property
    def vms(self) -> list[int]:
        return sorted(_VMS.read(self.body)[0])

    @property
    def target(self) -> Target | None:
        return target_of(self.name, self.vm_mad)


def parse(body: str) -> Outline:
    return Outline._make((*_HEAD.read(body), body))


def load(reader: Reader, oid: int) -> Outline | None:
    found = Host.KIND.rows.read(reader, (oid,))
    return parse(str(found[2])) if found else None
