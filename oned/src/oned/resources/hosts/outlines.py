"""Reads the few facts of a host that the leader needs for each report, without an XML parser.

With 1,250 hosts, parsing their bodies for this costs a tenth of an idle leader's CPU time.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from oned.model.tables.entry import Reader
from oned.model.tables.orders import Target
from oned.resources.hosts.model import Host, target_of

_USUAL = re.compile(
    r"<HOST><ID>\d++</ID><NAME>([^<&\r]*+)</NAME><STATE>(\d++)</STATE><PREV_STATE>\d++</PREV_STATE>"
    r"<IM_MAD><!\[CDATA\[\w*+]]></IM_MAD><VM_MAD><!\[CDATA\[(\w*+)]]></VM_MAD>"
    r"<CLUSTER_ID>(\d++)</CLUSTER_ID><CLUSTER>[^<]*+</CLUSTER><HOST_SHARE>"
)
_NUMBER = re.compile(r"\d+")


class Outline(NamedTuple):
    """Attributes of a ``Host``. ``listed`` is any text whose numbers are the IDs of its VMs."""

    name: str
    state: int
    vm_mad: str
    cluster_id: int
    listed: str

    @property
    def vms(self) -> list[int]:
        return sorted(map(int, _NUMBER.findall(self.listed)))

    @property
    def target(self) -> Target | None:
        return target_of(self.name, self.vm_mad)


def parse(body: str) -> Outline:
    """Read a stored body. An unusual one goes through the XML parser."""
    found, start = _USUAL.match(body), body.find("</HOST_SHARE>")
    if found and body.startswith("</HOST_SHARE><VMS>", start):
        listed = body[start : body.index("</VMS>", start)]
        return Outline(found[1], int(found[2]), found[3], int(found[4]), listed)
    host = Host.parse(body)
    return Outline(host.name, host.state, host.vm_mad, host.cluster_id, str(host.vms))


def load(reader: Reader, oid: int) -> Outline | None:
    found = Host.KIND.rows.read(reader, (oid,))
    return parse(str(found[2])) if found else None
