"""Reads the few facts of a host that the leader needs for each report, without an XML parser.

With 1,250 hosts, parsing their bodies for this costs a tenth of an idle leader's CPU time.
"""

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
        """The sorted IDs of the host's VMs."""
        return sorted(_VMS.read(self.body)[0])

    @property
    def target(self) -> Target | None:
        """The driver and name by which the leader reaches the host; None for an unknown VM_MAD."""
        return target_of(self.name, self.vm_mad)


def parse(body: str) -> Outline:
    """Extract the name, state, driver and cluster from a host's XML body."""
    return Outline._make((*_HEAD.read(body), body))


def load(reader: Reader, oid: int) -> Outline | None:
    """Return the name, state, driver and cluster of host ``oid``, or None if it is missing."""
    row = Host.KIND.rows.read(reader, (oid,))
    return parse(str(row[2])) if row else None
