"""Determines a client's address, even behind trusted proxies or other servers of the zone.

Anybody can send a header. So only the entries of ``X-Forwarded-For`` that trusted proxies wrote are
used, and a server that forwards a request signs the client's address with the zone's ``one_key``. A
request without a valid signature is attributed to its sender.
"""

import hmac
import re
from collections.abc import Sequence
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address

from aiohttp import web

from oned.model.pools.encryption import AttributeCipher
from oned.transactions.vault import Vault

CLIENT_HEADER = "X-One-Client"
"""The header in which one server passes the client's address and its signature to another."""

PROXIES_MAX = 8
"""Entries of ``X-Forwarded-For`` that are read, from the right."""

_ENTRY_MAX = 64
_WITH_PORT = re.compile(r"\[(.*)\](?::[0-9]+)?|([0-9.]+):[0-9]+")


class Clients:
    """Finds and signs the addresses of clients. Each server has one instance."""

    def __init__(self, proxies: Sequence[IPv4Network | IPv6Network], vault: Vault) -> None:
        self._proxies = proxies
        self._vault = vault

    def address(self, request: web.BaseRequest) -> str:
        """Return the client's address. Use this instead of ``request.remote``."""
        if vouched := self.vouched(request):
            return vouched
        forwarded_for = ",".join(request.headers.getall("X-Forwarded-For", ()))
        return self.behind(request.remote or "", forwarded_for)

    def vouched(self, request: web.BaseRequest) -> str:
        """Return the client's address if a server of the zone has signed it, or else ""."""
        return self.verified(request.headers.get(CLIENT_HEADER, ""))

    def verified(self, header: str) -> str:
        """Return the address in a ``CLIENT_HEADER`` if its signature is valid, or else ""."""
        address = header.partition(" ")[0]
        is_signed = header.isascii() and hmac.compare_digest(header, self.vouch(address))
        return address if is_signed else ""

    def behind(self, peer: str, forwarded_for: str) -> str:
        """Return the client's address, given the TCP peer and the ``X-Forwarded-For`` header.

        Starts at ``peer``, and follows the header from the right while the address is a trusted
        proxy's. A proxy that names no valid address counts as the client.
        """
        if not (forwarded_for and self._proxies) or (client := _parse(peer)) is None:
            return peer
        for entry in reversed(forwarded_for.rsplit(",", PROXIES_MAX)[-PROXIES_MAX:]):
            is_trusted = any(client in network for network in self._proxies)
            if not is_trusted or (previous := _parse(entry.strip()[:_ENTRY_MAX])) is None:
                break
            client = previous
        return str(client)

    def vouch(self, address: str) -> str:
        """Return ``address`` and its signature, as the ``CLIENT_HEADER`` of a forwarded request.

        Returns "" if ``address`` is empty or this server has no ``one_key``.
        """
        cipher = self._vault.cipher() if address else None
        return _signed(cipher, address) if cipher else ""


@lru_cache(maxsize=64)
def _signed(cipher: AttributeCipher, address: str) -> str:
    """Return an address with its signature. Both servers need it for each forwarded call."""
    return f"{address} {cipher.sign(f'client address {address}')}"


@lru_cache(maxsize=1024)
def _parse(text: str) -> IPv4Address | IPv6Address | None:
    """Parse an IP address as proxies write it, or return None if it is invalid.

    The port is dropped, and so is an IPv6 zone ID, which may be any text. An IPv4-mapped address is
    returned as IPv4.
    """
    if match := _WITH_PORT.fullmatch(text):
        text = match[1] or match[2] or ""
    try:
        address = ip_address(text.partition("%")[0])
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address
