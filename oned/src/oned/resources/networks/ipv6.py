"""IPv6 addresses that are derived from a MAC address, as SLAAC derives them (modified EUI-64)."""

from __future__ import annotations

from ipaddress import IPv6Address

from oned.template import types

LINK_LOCAL = 0xFE80 << 112
INTERFACE_BITS = 2**64 - 1

_UNIVERSAL = 1 << 57
_HALF = 2**24 - 1


class _Prefix(types.Type[int]):
    """The first 64 bits of an address."""

    def parse(self, text: str) -> int:
        try:
            return int(types.IP6.parse(types.bare(text).removesuffix("/64"))) & ~INTERFACE_BITS
        except types.BadValue:
            raise types.BadValue("a /64 prefix such as 2001:db8:0:1::") from None

    def format(self, value: int) -> str:
        return str(IPv6Address(value))


PREFIX = _Prefix()


def from_mac(prefix: int, mac: int) -> int:
    return prefix | (mac >> 24 << 40 | 0xFFFE << 24 | mac & _HALF) ^ _UNIVERSAL


def to_mac(address: int) -> int:
    interface = address & INTERFACE_BITS ^ _UNIVERSAL
    return interface >> 40 << 24 | interface & _HALF
