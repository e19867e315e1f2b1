"""The network drivers, and the attributes that say how hosts connect a network."""

import re
from collections.abc import Mapping
from ipaddress import IPv4Address
from typing import Any, Literal, NamedTuple

from oned.config.restricted import BANDWIDTH_LIMITS
from oned.template import types

VLAN_MAX = 4094
VNI_MAX = 2**24 - 1
OPEN_VSWITCH = "openvswitch"
OVS_FILTERING = "OVS_FILTERING"
"""Whether security groups and spoofing filters apply to a network on Open vSwitch."""
BRIDGE_FILTERING = "BRIDGE_FILTERING"
"""The same for the drivers ``bridge`` and ``dummy``."""
SWITCHES = (BRIDGE_FILTERING, OVS_FILTERING)


class Driver(NamedTuple):
    """A value of VN_MAD.

    Attributes:
        uplink: the kind of device between PHYDEV and the bridge, if there is one.
        uplink_id: the attribute with that device's ID.
        switch: the attribute that turns filtering on. Without one, it is always on.
    """

    bridge_type: str = "linux"
    uplink: Literal["", "vlan", "vxlan"] = ""
    uplink_id: str = ""
    switch: str = ""

    @property
    def ids(self) -> dict[str, int]:
        """The VLAN or VXLAN ID attributes that the driver uses, each with its highest value."""
        limits = {"VLAN_ID": VLAN_MAX} if self.bridge_type == OPEN_VSWITCH else {}
        if self.uplink:
            limits[self.uplink_id] = VNI_MAX if self.uplink == "vxlan" else VLAN_MAX
        return limits

    def is_compatible(self, other: Driver) -> bool:
        """Return True if both drivers use the same type of bridge and the same kinds of IDs."""
        return (self.bridge_type, self.ids) == (other.bridge_type, other.ids)


DRIVERS = {
    "dummy": Driver(switch=BRIDGE_FILTERING),
    "bridge": Driver(switch=BRIDGE_FILTERING),
    "fw": Driver(),
    "802.1Q": Driver(uplink="vlan", uplink_id="VLAN_ID"),
    "vxlan": Driver(uplink="vxlan", uplink_id="VLAN_ID"),
    "ovswitch": Driver(OPEN_VSWITCH, switch=OVS_FILTERING),
    "ovswitch_vxlan": Driver(OPEN_VSWITCH, "vxlan", "OUTER_VLAN_ID", OVS_FILTERING),
}


class _Optional(types.Integer):
    """A number that is left out with 0 or NO."""

    def parse(self, text: str) -> int:
        """Parse an integer within the bounds, or return 0 if ``text`` means "off"."""
        return 0 if self.is_empty(text) else super().parse(text)

    def is_empty(self, text: str) -> bool:
        """Return True if ``text`` means "off", such as NO or 0."""
        return types.is_off(text)


class _VlanList(types.Type[tuple[range, ...]]):
    _WORDS = types.ListOf(types.Pattern(r"\d{1,4}(-\d{1,4})?", "an ID or FIRST-LAST"), most=64)

    def __init__(self, lowest: int) -> None:
        self._lowest = lowest

    def parse(self, text: str) -> tuple[range, ...]:
        """Parse a list such as ``100,110-120`` into ranges of VLAN IDs; none if it means "off"."""
        if self.is_empty(text):
            return ()
        bounds = [sorted(map(int, word.split("-"))) for word in self._WORDS.parse(text)]
        if not bounds or any(each[0] < self._lowest or each[-1] > VLAN_MAX for each in bounds):
            raise types.BadValue(f"VLAN IDs from {self._lowest} to {VLAN_MAX}, such as 100,110-120")
        return tuple(range(each[0], each[-1] + 1) for each in bounds)

    def format(self, value: tuple[range, ...]) -> str:
        """Format ranges of VLAN IDs as a list such as ``100,110-120``."""
        return ",".join(f"{it[0]}-{it[-1]}" if len(it) > 1 else str(it[0]) for it in value)

    def is_empty(self, text: str) -> bool:
        """Return True if ``text`` means "off", such as NO or 0."""
        return types.is_off(text)


class _Multicast(types.Type[IPv4Address]):
    def parse(self, text: str) -> IPv4Address:
        """Parse an IPv4 multicast address, or raise ``BadValue``."""
        if not (address := IPv4Address(int(types.IP4.parse(text)))).is_multicast:
            raise types.BadValue("a multicast address such as 239.0.0.0")
        return address


class _Options(types.Type[dict[str, str]]):
    """``name=value`` pairs, separated by commas. Without ``known``, any name is allowed."""

    _WORDS = types.ListOf(
        types.Pattern(r"[a-z][\w:-]{0,63}(=(\w[\w.:/-]{0,63})?)?", "name=value"), most=16
    )

    def __init__(self, **known: types.Type[Any]) -> None:
        """Accept only the option names in ``known``, each with its type; any name if it is
        empty.
        """
        self._known = known

    def parse(self, text: str) -> dict[str, str]:
        """Parse comma-separated ``name=value`` pairs, and validate and normalize the values."""
        if self.is_empty(text):
            return {}
        options = {}
        for word in self._WORDS.parse(re.sub(" ?= ?", "=", text)):
            name, _, value = word.partition("=")
            if self._known and name not in self._known:
                raise types.BadValue(f"a list of the options {', '.join(self._known)}")
            kind = self._known.get(name, types.TEXT)
            try:
                options[name] = kind.format(kind.parse(value))
            except types.BadValue as error:
                raise types.BadValue(f"a list in which {name} is {error}") from None
        return options

    def format(self, value: dict[str, str]) -> str:
        """Format options as comma-separated ``name=value`` pairs."""
        return ",".join(f"{name}={text}" for name, text in value.items())

    def is_empty(self, text: str) -> bool:
        """Return True if ``text`` means "off", such as NO or 0."""
        return types.is_off(text)


ID = _Optional(1, VNI_MAX)
IDS = ("VLAN_ID", "OUTER_VLAN_ID")
TRUNKS = _VlanList(0)
"""VLAN_TAGGED_ID, in which 0 stands for untagged frames."""
VLAN_LISTS = ("VLAN_TAGGED_ID", "CVLANS")
OPTIONS = _Options()
VN_MAD = types.Choice(*DRIVERS, later=("ebtables", "elastic", "nodeport", "vcenter"))

_MTU = _Optional(68, 65535)
_VXLAN: Mapping[str, types.Type[Any]] = {
    "VXLAN_MODE": types.Choice("multicast", "evpn"),
    "VXLAN_TEP": types.Choice("dev", "local_ip"),
    "VXLAN_MC": _Multicast(),
}

IN_RANGE: Mapping[str, types.Type[Any]] = {
    "VN_MAD": VN_MAD,
    "BRIDGE_TYPE": types.Choice("linux", OPEN_VSWITCH, later=("openvswitch_dpdk", "none")),
    "MTU": _MTU,
    **dict.fromkeys(IDS, ID),
    "VLAN_TAGGED_ID": TRUNKS,
    "CVLANS": _VlanList(1),
    **dict.fromkeys(BANDWIDTH_LIMITS, _Optional(1, 2**32 - 1)),
    **{name: kind.lenient() for name, kind in _VXLAN.items()},
}
"""The attributes of a network that an address range may override."""

INHERITED: Mapping[str, types.Type[Any]] = {
    **IN_RANGE,
    "QINQ_TYPE": types.Choice("802.1q", "802.1ad").lenient(),
    "IP_LINK_CONF": OPTIONS,
    "OVS_BRIDGE_CONF": OPTIONS,
    **dict.fromkeys(SWITCHES, types.BOOLEAN),
    "CONF": _Options(
        keep_empty_bridge=types.BOOLEAN,
        vlan_mtu=_MTU,
        vxlan_mtu=_MTU,
        vxlan_ttl=types.Integer(1, 255),
        **{name.lower(): kind for name, kind in _VXLAN.items()},
    ),
}
"""All that NICs get from their network, besides BRIDGE and PHYDEV."""

IN_NETWORK = {**INHERITED, **{f"AUTOMATIC_{name}": types.BOOLEAN for name in IDS}}
