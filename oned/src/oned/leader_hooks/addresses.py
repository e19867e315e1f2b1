"""Pure planning for floating IPs and the services that run with the leader.

The inputs are a hook's arguments, an interface's addresses and the output of ``systemctl show``.
``floating`` and ``vip`` carry out the plans.
"""

import ipaddress
import re
from dataclasses import dataclass
from typing import TYPE_CHECKING

from oned.base.errors import ConfigError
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
"""An address with its prefix length."""

_INTERFACE = re.compile(r"[^\s/]{1,15}")

_WHEN_ENABLED = ("enabled", "enabled-runtime")
_WHEN_STARTABLE = (*_WHEN_ENABLED, "linked", "linked-runtime", "disabled")
SERVICES: Mapping[str, tuple[str, ...]] = {
    "opennebula-flow.service": _WHEN_ENABLED,
    "opennebula-gate.service": _WHEN_ENABLED,
    "opennebula-form.service": _WHEN_ENABLED,
    "opennebula-hem.service": (),
    "opennebula-showback.timer": _WHEN_STARTABLE,
}
"""OpenNebula's services that run only with the leader.

Each has the unit file states in which the leader starts it. The timer is shipped disabled, and only
the leader starts it. The hook manager is only ever stopped: it would run each hook a second time.
"""

_ACTIVE = ("active", "activating", "reloading")


@dataclass(frozen=True, slots=True)
class Floating:
    """An address that follows the leader, and its interface."""

    interface: str
    address: Interface


@dataclass(frozen=True, slots=True)
class Present:
    """An address that is assigned to an interface.

    Attributes:
        permanent: it never expires.
        secondary: IPv4 only. The kernel removes it with its subnet's primary address, unless the
            interface promotes secondaries.
    """

    address: Interface
    permanent: bool = True
    secondary: bool = False


@dataclass(frozen=True, slots=True)
class Put:
    """An address to add or renew, with a lifetime.

    Attributes:
        route: whether to add the route to its subnet.
    """

    address: Interface
    route: bool = True


@dataclass(frozen=True, slots=True)
class Request:
    """The parsed arguments of the hook."""

    side: Side
    addresses: tuple[Floating, ...]


def parse_arguments(arguments: Sequence[str]) -> Request:
    """Parse ``leader|follower [interface ip/cidr]...``.

    Raises:
        ConfigError: names the wrong argument and the allowed form.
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
    """Return the floating IPs in arguments like those of ``vip.sh``, or () for any others."""
    try:
        return parse_arguments(arguments).addresses
    except ConfigError:
        return ()


def plan_puts(floating: Floating, present: Sequence[Present], *, leads: bool) -> list[Put]:
    """Return the addresses to add or renew with a limited lifetime, given those ``present``.

    If this server ``leads``, the floating IP is always included. On any server, so is a permanent
    copy of that IP, which can only be a leftover, for example of ``vip.sh``. The copy then expires
    unless it is renewed.
    """
    wanted = {
        assigned.address: None
        for assigned in present
        if assigned.permanent and assigned.address.ip == floating.address.ip
    }
    if leads:
        wanted[floating.address] = None
    return [
        Put(address, route=address.version == 4 or not _others(address, present))  # noqa: PLR2004
        for address in wanted
    ]


def plan_removals(floating: Floating, present: Sequence[Present]) -> list[Interface]:
    """Return the addresses that a follower must remove: the floating IP with any prefix length."""
    return [assigned.address for assigned in present if assigned.address.ip == floating.address.ip]


def dependents(address: Interface, present: Sequence[Present]) -> list[Interface]:
    """Return the secondary addresses that the kernel would remove along with ``address``.

    It does so unless ``promote_secondaries`` is enabled on the interface.
    """
    if any(assigned.secondary for assigned in present if assigned.address == address):
        return []
    return [other.address for other in _others(address, present) if other.secondary]


def _others(address: Interface, present: Sequence[Present]) -> list[Present]:
    """Return the other addresses in the same subnet."""
    return [
        assigned
        for assigned in present
        if assigned.address.network == address.network and assigned.address != address
    ]


def parse_units(text: str) -> dict[str, tuple[str, str]]:
    """Parse ``systemctl show -p Id,UnitFileState,ActiveState`` into unit → (file state, state)."""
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
    """Return True if a leader still has to start this unit, or a follower to stop it.

    ``state`` is its UnitFileState and ActiveState.
    """
    file_state, active_state = state
    if side is Side.LEADER:
        return file_state in SERVICES[unit] and active_state not in _ACTIVE
    return active_state in _ACTIVE
