"""What a floating address and the services beside it need, decided from facts.

Pure: arguments, the addresses of an interface and the output of ``systemctl show`` go in. What is
to be done comes out; ``floating`` and ``vip`` do it.
"""

from __future__ import annotations

import ipaddress
import re
from dataclasses import dataclass
from typing import TYPE_CHECKING

from oned.errors import ConfigError
from oned.leader_hooks.resident import Side

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

__all__ = [
    "SERVICES",
    "Floating",
    "Interface",
    "Present",
    "Put",
    "Request",
    "dependents",
    "named_addresses",
    "parse_arguments",
    "parse_units",
    "plan_puts",
    "plan_removals",
    "plan_services",
]

Interface = ipaddress.IPv4Interface | ipaddress.IPv6Interface
"""An address with the length of its subnet's prefix."""

_INTERFACE = re.compile(r"[^\s/]{1,15}")

_WHEN_ENABLED = ("enabled", "enabled-runtime")
_WHEN_STARTABLE = (*_WHEN_ENABLED, "linked", "linked-runtime", "disabled")
SERVICES: Mapping[str, tuple[str, ...]] = {
    "opennebula-flow.service": _WHEN_ENABLED,
    "opennebula-gate.service": _WHEN_ENABLED,
    "opennebula-form.service": _WHEN_ENABLED,
    "opennebula-hem.service": _WHEN_STARTABLE,
    "opennebula-showback.timer": _WHEN_STARTABLE,
}
"""OpenNebula's services that run beside the leader only, and the states of their units in which
the leader starts them. The last two are shipped disabled, and started by the leader alone."""

_ACTIVE = ("active", "activating", "reloading")


@dataclass(frozen=True, slots=True)
class Floating:
    """An address that follows the leader, and the interface it belongs on."""

    interface: str
    address: Interface


@dataclass(frozen=True, slots=True)
class Present:
    """An address that an interface has.

    Attributes:
        permanent: it has no lifetime.
        secondary: IPv4 only: the kernel removes it with the first address of its subnet, unless the
            interface promotes secondary addresses.
    """

    address: Interface
    permanent: bool = True
    secondary: bool = False


@dataclass(frozen=True, slots=True)
class Put:
    """An address to be added or renewed, with a lifetime.

    Attributes:
        route: whether it brings the route to its subnet.
    """

    address: Interface
    route: bool = True


@dataclass(frozen=True, slots=True)
class Request:
    """What the arguments ask for."""

    side: Side
    addresses: tuple[Floating, ...]


def parse_arguments(arguments: Sequence[str]) -> Request:
    """Read ``leader|follower [interface ip/cidr]...``.

    Raises:
        ConfigError: with the argument that is wrong and what is allowed.
    """
    usage = "ARGUMENTS are leader|follower, then pairs of interface and ip/cidr"
    if not arguments or arguments[0] not in (Side.LEADER, Side.FOLLOWER):
        raise ConfigError(f"{usage}, not {' '.join(arguments)!r}")
    pairs = arguments[1:]
    if len(pairs) % 2:
        raise ConfigError(f"{usage}; {pairs[-1]!r} has no partner")
    addresses = []
    for interface, text in zip(pairs[::2], pairs[1::2], strict=True):
        if not _INTERFACE.fullmatch(interface):
            raise ConfigError(f"{usage}; {interface!r} is no interface")
        try:
            addresses.append(Floating(interface, ipaddress.ip_interface(text)))
        except ValueError as error:
            raise ConfigError(f"{usage}; {text!r} is no ip/cidr") from error
    return Request(Side(arguments[0]), tuple(addresses))


def named_addresses(arguments: Sequence[str]) -> tuple[Floating, ...]:
    """The addresses in the arguments of any program; none if they are not those of ``vip.sh``."""
    try:
        return parse_arguments(arguments).addresses
    except ConfigError:
        return ()


def plan_puts(floating: Floating, present: Sequence[Present], *, leads: bool) -> list[Put]:
    """What gets a lifetime now.

    A leader's address does, again and again. A permanent one does whoever leads, since only a
    ``vip.sh`` or a former release can have left it: from then on it expires unless it is renewed.
    """
    wanted = {
        each.address: None
        for each in present
        if each.permanent and each.address.ip == floating.address.ip
    }
    if leads:
        wanted[floating.address] = None
    return [Put(each, route=each.version == 4 or not _others(each, present)) for each in wanted]  # noqa: PLR2004


def plan_removals(floating: Floating, present: Sequence[Present]) -> list[Interface]:
    """What a follower removes: the address with any prefix, an older configuration's, too."""
    return [each.address for each in present if each.address.ip == floating.address.ip]


def dependents(address: Interface, present: Sequence[Present]) -> list[Interface]:
    """The addresses that the kernel removes with this one, unless the interface promotes them."""
    if any(each.secondary for each in present if each.address == address):
        return []
    return [each.address for each in _others(address, present) if each.secondary]


def _others(address: Interface, present: Sequence[Present]) -> list[Present]:
    """The other addresses of its subnet."""
    return [
        each
        for each in present
        if each.address.network == address.network and each.address != address
    ]


def parse_units(text: str) -> dict[str, tuple[str, str]]:
    """``systemctl show -p Id,UnitFileState,ActiveState``: unit → (state of file, state)."""
    units = {}
    for block in text.split("\n\n"):
        fields = dict(line.split("=", 1) for line in block.splitlines() if "=" in line)
        if fields.get("Id"):
            units[fields["Id"]] = (fields.get("UnitFileState", ""), fields.get("ActiveState", ""))
    return units


def plan_services(side: Side, units: Mapping[str, tuple[str, str]]) -> list[tuple[str, str]]:
    """The ``systemctl`` commands that are still needed, as (verb, unit)."""
    verb = "start" if side is Side.LEADER else "stop"
    return [(verb, unit) for unit in SERVICES if _needs(side, unit, units.get(unit, ("", "")))]


def _needs(side: Side, unit: str, state: tuple[str, str]) -> bool:
    file_state, active_state = state
    if side is Side.LEADER:
        return file_state in SERVICES[unit] and active_state not in _ACTIVE
    return active_state in _ACTIVE
