"""The attributes of networks, address ranges and leases."""

from ipaddress import IPv4Interface, ip_network
from typing import Any

from oned.config import restricted
from oned.resources.networks import drivers, filtering, ipv6, ranges
from oned.template import types
from oned.template.schema import Fields, Repeated, Schema


class _NetworkAddress(types.Type[IPv4Interface]):
    """An address with an optional prefix length. Guests get the address alone."""

    def parse(self, text: str) -> IPv4Interface:
        """Parse an IPv4 address with an optional prefix length, or raise ``BadValue``."""
        try:
            return IPv4Interface(types.bare(text))
        except ValueError:
            raise types.BadValue("an IPv4 address such as 192.0.2.0 or 192.0.2.0/24") from None

    def format(self, value: IPv4Interface) -> str:
        """Return the address without its prefix length."""
        return str(value.ip)


class _OrOff(types.Type[str]):
    """A value for which NO and 0 mean none."""

    def __init__(self, kind: types.Type[Any]) -> None:
        """Wrap the attribute type ``kind``, so that it also accepts "off" values such as NO or
        0.
        """
        self._kind = kind

    def parse(self, text: str) -> str:
        """Return ``text`` in the wrapped type's canonical form, or "" if it means "off"."""
        return "" if self.is_empty(text) else self._kind.format(self._kind.parse(text))

    def is_empty(self, text: str) -> bool:
        """Return True if ``text`` means "off", such as NO or 0."""
        return types.is_off(text)


class _OfNetwork(types.Type[str]):
    """An attribute that an address range cannot override."""

    def parse(self, _text: str, /) -> str:
        """Always raise ``BadValue``: the attribute can be set only on the network."""
        raise types.BadValue("set on the whole network")


class _GuestMtu(types.Integer):
    """An MTU that IPv4 allows, or 0 for the default."""

    def parse(self, text: str) -> int:
        """Parse 0 or an integer within the bounds, or raise ``BadValue``."""
        return 0 if types.Integer().read(text, None) == 0 else super().parse(text)


class _Routes(types.Type[str]):
    """Static routes of a guest, as its context scripts read them."""

    MOST = 128

    def parse(self, text: str) -> str:
        """Validate comma-separated routes of the form "NETWORK via GATEWAY", and return the
        text.
        """
        routes = [part for part in types.bare(text).split(",", self.MOST) if part.strip()]
        if len(routes) > self.MOST or not all(map(self._is_route, routes)):
            raise types.BadValue(
                f'up to {self.MOST} routes such as "198.51.100.0/24 via 192.0.2.1", separated by'
                " commas"
            )
        return types.bare(text)

    @staticmethod
    def _is_route(text: str) -> bool:
        """Return True if ``text`` begins with "NETWORK via GATEWAY" or "default via GATEWAY"."""
        try:
            destination, via, gateway = text.split(maxsplit=3)[:3]
            types.IP.parse(gateway)
            if destination != "default":
                ip_network(destination, strict=False)
        except ValueError:
            return False
        return via == "via"


NETWORK_ADDRESS = _NetworkAddress()
IP6 = _OrOff(types.IP6)
RANGE_ID = types.Integer()
RANGE_TYPE = types.Choice(*ranges.TYPES)
PORT_MAX = 65535

_INTERFACE = types.Pattern(r"\w[\w.-]{0,14}", "an interface name of up to 15 characters")
_GUARDED = ("FILTER_IP_SPOOFING", "FILTER_MAC_SPOOFING", "SECURITY_GROUPS")
_HINTED = (*restricted.BANDWIDTH_LIMITS, "VLAN_ID", "PHYDEV", "NETWORK_MASK", "GATEWAY")
_LATER = (
    *("VLAN_ID", "AUTOMATIC_VLAN_ID", "OUTER_VLAN_ID", "AUTOMATIC_OUTER_VLAN_ID"),
    *("VLAN_TAGGED_ID", "CVLANS", *restricted.FILTERS, *restricted.BANDWIDTH_LIMITS),
    *("CONF", "BRIDGE_CONF", "OVS_BRIDGE_CONF", "IP_LINK_CONF", "EXTERNAL", "IP6"),
)

_GUEST: dict[str, types.Type[Any]] = {
    "NETWORK_ADDRESS": NETWORK_ADDRESS,
    "NETWORK_MASK": types.MASK,
    "GATEWAY": types.IP,
    "GATEWAY6": types.IP6,
    "PREFIX_LENGTH": types.Integer(0, 128),
    "DNS": types.ListOf(types.IP, " ", most=32),
    "SEARCH_DOMAIN": types.ListOf(types.Pattern(r"~?[\w.-]{1,253}", "a domain"), " ", most=64),
    "GUEST_MTU": _GuestMtu(68, 65535),
    "METRIC": types.Integer(0, 2**32 - 1),
    "IP6_METRIC": types.Integer(0, 2**32 - 1),
    "METHOD": types.Choice("static", "dhcp", "skip"),
    "IP6_METHOD": types.Choice("static", "auto", "dhcp", "disable", "skip"),
    "ROUTES": _Routes(),
}
GUEST: Fields = {name: kind.tolerating(types.TEXT) for name, kind in _GUEST.items()}
"""The settings that only guests read, from their context, where any text is quoted."""

LINK = Schema(
    {
        "VN_MAD": types.Unsupported("bridge", "dummy"),
        "BRIDGE": _INTERFACE,
        "PHYDEV": _INTERFACE,
        "BRIDGE_TYPE": types.Unsupported("linux"),
        "SECURITY_GROUPS": types.Unsupported("0"),
        "MTU": types.Unsupported("1500"),
        **dict.fromkeys(_LATER, types.UNSUPPORTED),
        **GUEST,
    },
    guarded=_GUARDED,
    hinted=_HINTED,
    rewritten=("VN_MAD", "BRIDGE", "PHYDEV"),
)
"""The link attributes of a NIC. Networks and address ranges also have those of ``drivers``."""

_INHERITED: Fields = {**LINK.fields, **filtering.FIELDS, "IPAM_MAD": types.Unsupported("internal")}

ADDRESSING: Fields = {
    "IP6": IP6,
    "SHARED": types.BOOLEAN,
    **dict.fromkeys(("GLOBAL_PREFIX", "ULA_PREFIX"), _OrOff(ipv6.PREFIX)),
    **dict.fromkeys(("PORT_START", "PORT_SIZE"), _OrOff(types.Integer(1, PORT_MAX))),
}
"""The attributes that decide what a range leases, besides TYPE, IP, MAC and SIZE."""

RANGE = Schema(
    {
        **_INHERITED,
        **drivers.IN_RANGE,
        **ADDRESSING,
        "ADDRESS_COST": _OfNetwork(),
        **dict.fromkeys(drivers.SWITCHES, _OfNetwork()),
    },
    guarded=_GUARDED,
    hinted=_HINTED,
    rewritten=LINK.rewritten,
)
"""The attributes with which a range overrides its network."""

RANGES = Schema(
    {
        "AR": Repeated(
            Schema(dict.fromkeys((*RANGE.fields, "TYPE", "IP", "MAC", "SIZE"), types.TEXT)),
            has_labels=True,
        )
    }
)
"""Only the shape of AR attributes: each is read together with the range that it changes."""

EXPLICIT_ACCESS = "EXPLICIT_ACCESS"
"""Keeps ACL rules and VDCs for all networks, or for a cluster, from covering the network."""

GATEWAY_TO = "GATEWAY_TO"
"""Asks for a gateway to the public network with this name or ID, or with ``NO_OUTSIDE`` to none."""
NO_OUTSIDE = "NONE"
GATEWAY_SETTINGS = "GATEWAY_SETTINGS"
"""What a network's gateway tells guests. It has its own vector, since Terraform reads GATEWAY, DNS
and the others back, and would remove them in every run."""
FORMER_GATEWAY_IP = "FORMER_GATEWAY_IP"
"""The address of a network's deleted gateway. Guests still use it, so the next gateway gets it."""

ADDRESS_COST = "ADDRESS_COST"
"""The hourly price of a lease."""

NETWORK = Schema(
    {
        **_INHERITED,
        **drivers.IN_NETWORK,
        EXPLICIT_ACCESS: types.BOOLEAN.lenient("YES"),
        GATEWAY_TO: types.TEXT,
        FORMER_GATEWAY_IP: types.IP4.tolerating(types.TEXT),
        ADDRESS_COST: types.Number(),
    },
    guarded=(*_GUARDED, *drivers.SWITCHES),
    hinted=(*_HINTED, "AUTOMATIC_VLAN_ID"),
    rewritten=LINK.rewritten,
)

_LEASE = Schema(
    {**dict.fromkeys((*ranges.ADDRESSES, "VM"), types.TEXT), "AR_ID": RANGE_ID, "IP6": IP6},
    closed=True,
)
LEASES = Schema({"LEASES": _LEASE}, closed=True)


def closes(text: str) -> bool:
    """Return True if this value of EXPLICIT_ACCESS turns it on. An invalid value counts as on."""
    return bool(text) and NETWORK.canonical({EXPLICIT_ACCESS: text})[EXPLICIT_ACCESS] == "YES"
