"""A virtual network as it is stored."""

from collections.abc import Collection, Mapping, MutableSequence, Sequence
from dataclasses import dataclass, field
from typing import ClassVar, NamedTuple, Self

from oned.model.access.acl import ObjectType
from oned.model.calls.draft import Reactions, derive
from oned.model.calls.failures import internal_error
from oned.model.pools.elements import (
    ID,
    LOCK,
    NAME,
    OWNER,
    PERMISSIONS,
    TEMPLATE,
    Element,
    constant,
    flag,
    ids,
    number,
    quoted,
    text,
)
from oned.model.pools.objects import Kind
from oned.model.pools.paths import BodyPath
from oned.model.tables.table import Table
from oned.resources.clusters import Member
from oned.resources.networks.attributes import (
    EXPLICIT_ACCESS,
    GATEWAY_SETTINGS,
    GUEST,
    LINK,
    NETWORK_ADDRESS,
    closes,
)
from oned.resources.networks.ranges import DERIVED, Range
from oned.resources.networks.stored_ranges import StoredRanges
from oned.template import Template

_READY = "1"
"""The only stored state: a bridge is created on a host when the first VM needs it there."""

ATTRIBUTES_MAX = 1024
SIZE_MAX = 64 * 1024

_PARSED_AT_ONCE = 4096

DEFINED = Reactions()
"""A network is new, or has other settings or address ranges. The table has the former ones."""


def _write_ranges(ranges: Sequence[Range]) -> str:
    """Render address ranges as the stored ``AR_POOL`` element."""
    if isinstance(ranges, StoredRanges):
        return f"<AR_POOL>{ranges.stored()}</AR_POOL>"
    return f"<AR_POOL>{''.join([each.stored() for each in ranges])}</AR_POOL>"


_RANGES = Element(
    "ranges",
    "AR_POOL",
    _write_ranges,
    lambda body: [Range.read(each) for each in body.nested("AR_POOL")],
)
_PARENT = Element(
    "parent_id",
    "PARENT_NETWORK_ID",
    lambda oid: (
        f"<PARENT_NETWORK_ID>{oid}</PARENT_NETWORK_ID>" if oid >= 0 else "<PARENT_NETWORK_ID/>"
    ),
    lambda body: body.integer("PARENT_NETWORK_ID", -1),
    is_immutable=True,
)


class Reservation(NamedTuple):
    """A network whose addresses are leased from another."""

    oid: int
    parent_id: int


RESERVATIONS = Table("reservations", Reservation, indexes=(("parent_id",),), shared=False)


class Closed(NamedTuple):
    """A network with EXPLICIT_ACCESS."""

    oid: int


CLOSED = Table("closed_networks", Closed, shared=False)


def _vlan(name: str) -> Element:
    """Declare the XML element for a VLAN ID, which is self-closing when there is none."""
    full = quoted(name)
    return full._replace(write=lambda value: full.write(value) if value else f"<{full.tag}/>")


@dataclass(slots=True, kw_only=True)
class Network(Member):
    """A virtual network; ``bridge``, ``vn_mad`` and ``phydev`` repeat what its template says."""

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.NET,
        root="VNET",
        elements=(
            *(ID, *OWNER, NAME, LOCK, PERMISSIONS, ids("clusters"), quoted("bridge")),
            *(text("bridge_type"), constant("STATE", _READY)),
            *(constant("PREV_STATE", _READY), _PARENT),
            *(number("template_id"), quoted("vn_mad"), quoted("phydev")),
            *(_vlan("vlan_id"), _vlan("outer_vlan_id"), flag("vlan_id_automatic")),
            *(flag("outer_vlan_id_automatic"), constant("USED_LEASES")),
            *(constant("VROUTERS"), constant("UPDATED_VMS"), constant("OUTDATED_VMS")),
            *(constant("UPDATING_VMS"), constant("ERROR_VMS"), TEMPLATE, _RANGES),
        ),
        has_sizes=True,
        taken_by="NET",
        per_owner=True,
        called="virtual network",
        private_in=(RESERVATIONS.name, CLOSED.name),
        stored_in="network_pool",
        shared=False,
    )

    bridge: str = ""
    vn_mad: str = ""
    phydev: str = ""
    bridge_type: str = ""
    vlan_id: str = ""
    outer_vlan_id: str = ""
    vlan_id_automatic: bool = False
    outer_vlan_id_automatic: bool = False
    template_id: int = -1
    parent_id: int = -1
    ranges: MutableSequence[Range] = field(default_factory=list)

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse a network's XML. A large one's template and ranges are parsed on first use."""
        parse_fully = super(Network, cls).parse  # A dataclass with slots needs the arguments.
        if len(text) <= _PARSED_AT_ONCE:
            return parse_fully(text)
        rest, attributes = _TEMPLATE.cut(text)
        rest, pool = _POOL.cut(rest)
        if (ranges := StoredRanges.split(pool)) is None:
            return parse_fully(text)
        network = parse_fully(rest)
        network.template = Template.from_stored_xml(attributes)
        network.ranges = ranges
        return network

    def remember(self, body: str, former: str = "") -> None:
        """Cache a small network's body. ``parse`` never looks for a large one's."""
        if len(body) <= _PARSED_AT_ONCE:
            Member.remember(self, body, former)

    @property
    def is_reservation(self) -> bool:
        """Whether the network's addresses are reserved from a parent network."""
        return self.parent_id >= 0

    @property
    def is_closed(self) -> bool:
        """Whether EXPLICIT_ACCESS is on: ACL rules for all networks or a cluster do not apply."""
        return closes(self.template.get(EXPLICIT_ACCESS))

    @property
    def is_private(self) -> bool:
        """Whether the network is a reservation or has EXPLICIT_ACCESS.

        ACL rules for all networks, or for a cluster, do not apply to such a network.
        """
        return self.is_reservation or self.is_closed

    def find_range(self, range_id: int) -> Range | None:
        if isinstance(self.ranges, StoredRanges):
            return self.ranges.find(range_id)
        return next((each for each in self.ranges if each.id == range_id), None)

    def attribute(self, range_id: int, name: str) -> str:
        """Return an attribute of a range, or else of the network, in canonical form; "" if unset.

        NETWORK_MASK defaults to the prefix length in NETWORK_ADDRESS. A network's gateway supplies
        further defaults, and is always its DNS.
        """
        text = self._given(range_id, name)
        if name == "NETWORK_MASK" and not text:
            address = self._given(range_id, "NETWORK_ADDRESS")
            if "/" in address and (subnet := NETWORK_ADDRESS.read(address, None)):
                return str(subnet.netmask)
        if (not text or name == "DNS") and (offered := self._of_gateway().get(name)):
            return offered
        return LINK.canonical({name: text})[name] if text else ""

    def upstream_dns(self, range_id: int) -> str:
        """Return the DNS that a range or the network names itself, for its gateway to ask."""
        return self._given(range_id, "DNS")

    def _of_gateway(self) -> Mapping[str, str]:
        """Return the settings that the network's gateway gives to guests, if it has one."""
        offered = self.template.vector(GATEWAY_SETTINGS)
        return {key: it for key, it in offered.items() if key in GUEST} if offered else {}

    def attributes(self, range_id: int, names: Collection[str]) -> dict[str, str]:
        """Return the canonical values of the attributes ``names`` for one address range.

        A value of the range overrides the network's. Unset attributes are left out.
        """
        part = self.find_range(range_id)
        defined = {*self.template.names(), *DERIVED, *(part.attributes if part else ())}
        defined |= self._of_gateway().keys()
        defined |= {"VLAN_ID"} if self.vlan_id else set()
        defined |= {"NETWORK_MASK"} if "NETWORK_ADDRESS" in defined else set()
        present = filter(defined.__contains__, names)
        return {name: text for name in present if (text := self.attribute(range_id, name))}

    def _given(self, range_id: int, name: str) -> str:
        """Return an attribute's raw value in a range, or else in the network, or else ""."""
        part = self.find_range(range_id)
        values = (part.values() if name in DERIVED else part.attributes) if part else {}
        return values.get(name) or (self.vlan_id if name == "VLAN_ID" else self.template.get(name))


_TEMPLATE = BodyPath(Network.KIND, "TEMPLATE")
_POOL = BodyPath(Network.KIND, "AR_POOL")

derive(Network, CLOSED, lambda _call, it: Closed(it.oid) if it.is_closed else None)


def check_size(network: Network) -> None:
    """Refuse a network with too many or too long attributes. Leases do not count."""
    texts = [key + value for each in network.ranges for key, value in each.attributes.items()]
    if network.template.count() + len(texts) > ATTRIBUTES_MAX:
        raise internal_error(f"A virtual network has {ATTRIBUTES_MAX} attributes at most")
    if len(network.template.to_xml()) + sum(map(len, texts)) > SIZE_MAX:
        raise internal_error(
            f"The attributes of a virtual network have {SIZE_MAX >> 10} KiB at most"
        )
