"""Finds the addresses of a network that belong to a gateway, and so should not go to a VM."""

from bisect import bisect_left, insort
from collections.abc import Iterator, Mapping

from oned.model.common import checks
from oned.resources.networks import ipv6
from oned.resources.networks.attributes import FORMER_GATEWAY_IP
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import IP_KEYS, Lease, Range
from oned.template import types

_NAMES = ("GATEWAY", "GATEWAY6", FORMER_GATEWAY_IP)


class Gateways:
    """The gateways that a network or any of its ranges names, and those of one NIC."""

    def __init__(
        self, network: Network, nic: Mapping[str, str] | None = None, *, only_former: bool = False
    ) -> None:
        """Collect the gateways from the network, its ranges and ``nic``.

        With ``only_former``, just the address that is kept for the network's next gateway.
        """
        if only_former:
            texts = {*network.template.pick([FORMER_GATEWAY_IP]).values()}
        else:
            parts: list[checks.Values] = [network.template, nic or {}]
            parts += [each.attributes for each in network.ranges]
            texts = {text for part in parts for name in _NAMES if (text := part.get(name, ""))}
        addresses = [address for text in texts if (address := types.IP.read(text, None))]
        self._ip = sorted(int(it) for it in addresses if it.version == types.IP4.version)
        self._ip6 = sorted(int(it) for it in addresses if it.version == types.IP6.version)
        self._macs: dict[int, list[int]] = {}
        """By prefix, the MAC addresses from which SLAAC would derive a gateway's address."""
        for ip6 in self._ip6:
            prefix = ip6 & ~ipv6.INTERFACE_BITS
            mac = ipv6.to_mac(ip6)
            if ipv6.from_mac(prefix, mac) == ip6:
                insort(self._macs.setdefault(prefix, []), mac)

    def __bool__(self) -> bool:
        """Return True if there is any gateway address."""
        return bool(self._ip or self._ip6)

    def indexes(self, within: Range) -> set[int]:
        """Return the indexes in ``within`` whose IPv4 or IPv6 address belongs to a gateway."""
        runs = [(within.ip, self._ip), (within.ip6, self._ip6)]
        runs += [(within.mac, self._macs.get(it, [])) for it in within.prefixes().values()]
        offsets: set[int] = set()
        for first, known in runs:
            if first is not None:
                start, end = (bisect_left(known, it) for it in (first, first + within.capacity))
                offsets.update(it - first for it in known[start:end])
        return offsets

    def between(self, within: Range) -> Iterator[range]:
        """Yield the spans of a range's indexes that have no gateway."""
        start = 0
        for end in (*sorted(self.indexes(within)), within.capacity):
            if start < end:
                yield range(start, end)
            start = end + 1


def unasked(network: Network, nic: Mapping[str, str], lease: Lease) -> str:
    """Return a warning if a NIC has got a gateway's address without naming it, or else ""."""
    if not nic.keys().isdisjoint(IP_KEYS):
        return ""
    if lease.offset not in Gateways(network, nic).indexes(lease.range):
        return ""
    cause = "its MAC belongs to that address" if "MAC" in nic else "no other address was free"
    return (
        f"NIC {nic['NIC_ID']} has the address of a gateway of the network “{network.name}”, since"
        f" {cause}. Unless this VM is the gateway, detach the NIC, and put that address on hold"
    )
