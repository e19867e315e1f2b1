"""The address of a request's client, also through trusted proxies and other servers of the zone.

Anybody can send a header. So ``X-Forwarded-For`` counts only as far as trusted proxies wrote it,
and a server signs the address that it passes on with the zone's ``one_key``. A request without a
valid signature, such as one from a server of an earlier release, has its sender's address.
"""

from __future__ import annotations

import hmac
import re
from collections.abc import Sequence
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address

from aiohttp import web

from oned.transactions.vault import Vault

CLIENT_HEADER = "X-One-Client"
"""The client's address and its signature, from one server to another."""

PROXIES_MAX = 8
"""Entries of ``X-Forwarded-For`` that are read, from the right."""

_ENTRY_MAX = 64
_WITH_PORT = re.compile(r"\[(.*)\](?::[0-9]+)?|([0-9.]+):[0-9]+")


class Clients:
    """Tells where requests come from. One for each server."""

    def __init__(self, proxies: Sequence[IPv4Network | IPv6Network], vault: Vault) -> None:
        self._proxies = proxies
        self._vault = vault

    def address(self, request: web.BaseRequest) -> str:
        """Return the client's address. Use this instead of ``request.remote``."""
        headers = request.headers
        if vouched := headers.get(CLIENT_HEADER):
            address = vouched.partition(" ")[0]
            if vouched.isascii() and hmac.compare_digest(vouched, self.vouch(address)):
                return address
        return self.behind(request.remote or "", ",".join(headers.getall("X-Forwarded-For", ())))

    def behind(self, peer: str, forwarded_for: str) -> str:
        """Return the last address before the trusted proxies, of which ``peer`` may be the nearest.

        A proxy that names no valid address counts as the client.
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
        """Return ``CLIENT_HEADER`` for a request on behalf of this client; "" if there is none."""
        cipher = self._vault.cipher() if address else None
        return f"{address} {cipher.sign(f'client address {address}')}" if cipher else ""


@lru_cache(maxsize=1024)
def _parse(text: str) -> IPv4Address | IPv6Address | None:
    """Parse an address as proxies write it. Drop its port, and its zone, which is any text."""
    if found := _WITH_PORT.fullmatch(text):
        text = found[1] or found[2] or ""
    try:
        address = ip_address(text.partition("%")[0])
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address
