"""Validates a range of addresses together with its mask and gateway.

The API accepts any combination, since some routed setups need an unusual one. In a form, an
inconsistent one is treated as a typo.

A ``Span`` is such a range: its first address, its size, and its subnet if known.
"""

from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_interface, ip_network

from oned.console.forms.fields import Refused
from oned.template import types

Address = IPv4Address | IPv6Address
Subnet = IPv4Network | IPv6Network

IP6_SIZE_MAX = 2**32
"""The largest range that is derived from a prefix. No range leases more addresses."""


class Start(types.Type[tuple[Address, int | None]]):
    """An address, and a prefix length if one follows it."""

    def parse(self, text: str) -> tuple[Address, int | None]:
        """Parse ``ADDRESS[/LENGTH]``, and return the address and the prefix length or None.

        Raises ``BadValue`` if the text is invalid.
        """
        address, slash, length = types.bare(text).partition("/")
        try:
            first = types.IP.parse(address)
            return first, ip_interface(f"{first}/{length}").network.prefixlen if slash else None
        except ValueError:
            raise types.BadValue("like 192.0.2.0/24, 192.0.2.100 or 2001:db8::/64") from None

    def format(self, value: tuple[Address, int | None]) -> str:
        """Render an address, followed by its prefix length if it has one."""
        return str(value[0]) if value[1] is None else f"{value[0]}/{value[1]}"


def subnet_of(address: Address, mask: str) -> Subnet | None:
    """Return the address's subnet for a mask or prefix length; None if that is empty or invalid."""
    try:
        return ip_network(f"{address}/{mask}", strict=False)
    except ValueError:
        return None


def _hosts(subnet: Subnet) -> range:
    """Return a subnet's usable addresses as integers, without network and broadcast address.

    IPv6 has no broadcast address, and in a subnet of one or two addresses all are usable.
    """
    first = int(subnet.network_address)
    end = int(subnet.broadcast_address) + 1
    if subnet.prefixlen >= subnet.max_prefixlen - 1:
        return range(first, end)
    return range(first + 1, end - 1 if isinstance(subnet, IPv4Network) else end)


@dataclass(frozen=True)
class Span:
    """A range of addresses, with the subnet that its guests are configured for, if any."""

    first: Address
    size: int
    subnet: Subnet | None

    @classmethod
    def within(cls, subnet: Subnet, start: Address, gateway: Address | None, size: int) -> Span:
        """Return a range of ``size`` addresses that begins at ``start``, in ``subnet``.

        The start moves forward past the subnet's network address and ``gateway``, if it falls on
        them. If ``size`` is below 1, the range ends at the subnet's last usable address, or before
        it if that is the gateway, and has at most ``IP6_SIZE_MAX`` addresses.
        """
        hosts = _hosts(subnet)
        first = max(int(start), hosts.start)
        end = hosts.stop
        if gateway and gateway.version == subnet.version and end - first > 1:
            if int(gateway) == first:
                first += 1
            if int(gateway) == end - 1:
                end -= 1
        size = size if size > 0 else min(max(end - first, 1), IP6_SIZE_MAX)
        return cls(type(start)(first), size, subnet)

    def __contains__(self, address: Address) -> bool:
        is_same = address.version == self.first.version
        return is_same and 0 <= int(address) - int(self.first) < self.size

    def check(self, first_field: str, size_field: str) -> None:
        """Raise ``Refused`` if the range starts or ends outside its subnet's usable addresses.

        The error names the form field ``first_field`` or ``size_field``, respectively.
        """
        if self.subnet is None:
            return
        hosts = _hosts(self.subnet)
        first = int(self.first)
        if first not in hosts:
            raise Refused(first_field, f"A VM in {self.subnet} cannot have {self.first}")
        if self.size > (most := hosts.stop - first):
            text = f"The number of addresses from {self.first} in {self.subnet} is at most {most}"
            raise Refused(size_field, text)

    def reaches(self, gateway: Address) -> bool:
        """Return True if guests in the range can reach ``gateway`` directly.

        Without a known subnet, only the IP version is compared.
        """
        if gateway.version != self.first.version:
            return False
        if self.subnet is None or (isinstance(gateway, IPv6Address) and gateway.is_link_local):
            return True
        return int(gateway) in _hosts(self.subnet)

    def unreachable(self, gateway: Address) -> str:
        """Return the message that VMs in this range cannot reach the gateway."""
        place = self.subnet or f"an IPv{self.first.version} network"
        return f"VMs in {place} cannot reach the gateway {gateway}"
