"""IPv6 addresses that are derived from a MAC address, as SLAAC derives them (modified EUI-64)."""

from collections.abc import Iterator
from functools import lru_cache
from struct import Struct

from oned.template import types

LINK_LOCAL = 0xFE80 << 112
INTERFACE_BITS = 2**64 - 1

_UNIVERSAL = 1 << 57
_HALF = 2**24 - 1
_GROUPS = Struct(">8H")
_ZEROS = [":0" * count + ":" for count in range(8, 1, -1)]


@lru_cache(2048)
def _parse_prefix(text: str) -> int:
    """Parse an IPv6 address, and return it with its last 64 bits cleared.

    This is cached, because a call reads each prefix of a network several times.
    """
    return int(types.IP6.parse(text)) & ~INTERFACE_BITS


class _Prefix(types.Type[int]):
    """The first 64 bits of an address."""

    def parse(self, text: str) -> int:
        """Parse a prefix, with or without "/64", into a 128-bit integer."""
        try:
            return _parse_prefix(types.bare(text).removesuffix("/64"))
        except types.BadValue:
            raise types.BadValue("a /64 prefix such as 2001:db8:0:1::") from None

    def format(self, value: int) -> str:
        return written(value)


PREFIX = _Prefix()


@lru_cache(2048)
def read_prefix(text: str) -> int:
    """Return a /64 prefix as a 128-bit integer, or 0 if ``text`` is empty or invalid.

    This is cached, because the prefix is needed for each address of a range.
    """
    return PREFIX.read(text, 0)


def written(address: int) -> str:
    """Format an address as ``IPv6Address`` does, in a fifth of the time."""
    text = ":%x:%x:%x:%x:%x:%x:%x:%x:" % _GROUPS.unpack(address.to_bytes(16))  # noqa: UP031
    if ":0:0:" not in text:
        return text[1:-1]
    zeros = next(run for run in _ZEROS if run in text)
    before, _, after = text.partition(zeros)
    return f"{before[1:]}::{after[:-1]}"


def from_mac(prefix: int, mac: int) -> int:
    """Return the IPv6 address that SLAAC derives from a /64 prefix and a MAC address."""
    return prefix | (mac >> 24 << 40 | 0xFFFE << 24 | mac & _HALF) ^ _UNIVERSAL


def to_mac(address: int) -> int:
    """Return the MAC address in a SLAAC address: the inverse of ``from_mac``."""
    interface = address & INTERFACE_BITS ^ _UNIVERSAL
    return interface >> 40 << 24 | interface & _HALF


def has_link_local(start: int, end: int) -> bool:
    """Return True if ``range(start, end)`` includes an address in fe80::/64."""
    return start <= LINK_LOCAL | INTERFACE_BITS and end > LINK_LOCAL


def derived_within(start: int, end: int) -> Iterator[tuple[int, int, int]]:
    """Find the addresses in ``range(start, end)`` that SLAAC could derive from a MAC address.

    Yields (prefix, first MAC, last MAC + 1) for each consecutive run of them. The range may have at
    most 2**40 addresses.
    """
    for block in sorted({address >> 40 << 40 | 0xFFFE << 24 for address in (start, end - 1)}):
        first = max(start, block)
        last = min(end - 1, block | _HALF)
        if first <= last:
            yield first & ~INTERFACE_BITS, to_mac(first), to_mac(last) + 1
