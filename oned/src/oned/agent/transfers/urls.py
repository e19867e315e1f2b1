"""Opens a user's URL without letting it reach the host, its networks or a cloud's metadata.

Addresses that are not public are restricted: they are refused unless they are in one of the
networks in ``safe_addresses``.
"""

from __future__ import annotations

import base64
import socket
import sys
import urllib.request as urllib
from collections.abc import Sequence
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from typing import Any
from urllib.parse import unquote, urlsplit

from oned.agent.errors import Failed
from oned.agent.protocol import LOOPBACK, PRIVATE
from oned.agent.trust import system_context

_SILENCE_SECONDS = 30
_RESTRICTED = {
    "loopback": LOOPBACK,
    "link-local": ("169.254.0.0/16", "fe80::/10"),
    # Those of Amazon, Google, Oracle, Alibaba and Azure that are not link-local.
    "cloud metadata": (
        *("fd00:ec2::/64", "fd20:ce::254", "fd00:c1::a9fe:a9fe"),
        *("100.100.100.200", "168.63.129.16"),
    ),
    # Not ``is_global``, whose answers differ between the hosts' versions of Python.
    "private": (
        *PRIVATE,
        "0.0.0.0/8",
        *("192.0.0.0/24", "192.0.2.0/24", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24"),
        "224.0.0.0/3",
        *("::/3", "4000::/2", "8000::/1"),  # all but global unicast
        *("2001::/23", "2001:db8::/32", "2002::/16", "3fff::/20"),  # with Teredo and 6to4
    ),
}
_IPV4_IN_IPV6 = ("::ffff:0:0/96", "::/96", "64:ff9b::/96")
"""Mapped, compatible and NAT64 addresses end with the IPv4 address that they lead to."""


def check_address(text: str, safe_addresses: Sequence[str]) -> None:
    """Raise ``Failed`` unless a download may connect to this IP address."""
    address = ip_address(text.partition("%")[0])
    if _is_within(address, _IPV4_IN_IPV6) and not _is_within(address, LOOPBACK):
        address = IPv4Address(address.packed[-4:])
    for kind, networks in _RESTRICTED.items():
        # An administrator's URL may use all of PRIVATE, but not the metadata addresses in it.
        safe = [it for it in safe_addresses if kind == "private" or it not in PRIVATE]
        if _is_within(address, networks):
            if _is_within(address, safe):
                return
            raise Failed(
                f"Not allowed to download from {address}: it is a {kind} address. An"
                " administrator can add it to the datastore's SAFE_ADDRESSES, with:"
                " onedatastore update DATASTORE --append"
            )


def open_url(url: str, safe_addresses: Sequence[str]) -> Any:
    """Send a GET request, and return the open HTTP response.

    Raise ``Failed`` if it leads to a restricted address outside ``safe_addresses``. Call this only
    once in a process: the restriction stays in force for all its sockets.
    """
    parts = urlsplit(url)
    credentials, _, address = parts.netloc.rpartition("@")
    request = urllib.Request(parts._replace(netloc=address).geturl())  # noqa: S310
    if credentials:
        encoded = base64.b64encode(unquote(credentials).encode()).decode()
        request.add_unredirected_header("Authorization", f"Basic {encoded}")
    guard = _Guard(safe_addresses)
    sys.addaudithook(guard.audit)
    secure = urllib.HTTPSHandler(context=system_context())
    return urllib.build_opener(guard, _Redirects, secure).open(request, timeout=_SILENCE_SECONDS)


def _is_within(address: IPv4Address | IPv6Address, networks: Sequence[str]) -> bool:
    """Return True if the address is in one of ``networks``. Invalid networks are skipped."""
    for network in networks:
        with suppress(ValueError):  # Stored before the attribute was validated: it allows nothing.
            if address in ip_network(network, strict=False):
                return True
    return False


class _Redirects(urllib.HTTPRedirectHandler):
    def redirect_request(self, *arguments: Any, **options: Any) -> urllib.Request | None:
        """Return the request that follows a redirect.

        Raise ``Failed`` unless it is HTTP or HTTPS.
        """
        request = super().redirect_request(*arguments, **options)
        if request and request.type not in ("http", "https"):
            raise Failed(f"A redirect to {request.type}:// is not allowed, only to HTTP or HTTPS")
        return request


class _Guard(urllib.BaseHandler):
    """Checks the address of each connection, after redirects and name resolution."""

    handler_order = urllib.ProxyHandler.handler_order + 1

    def __init__(self, safe_addresses: Sequence[str]) -> None:
        self._safe = safe_addresses
        self._is_proxied = False

    def audit(self, event: str, arguments: tuple[Any, ...]) -> None:
        """Raise ``Failed`` if a socket connects to a restricted address, unless a proxy is in use.

        This is a hook for ``sys.addaudithook``.
        """
        if event == "socket.connect" and not self._is_proxied:
            check_address(arguments[1][0], self._safe)

    def http_open(self, request: urllib.Request) -> None:
        """Record whether a request uses a proxy and, if so, refuse a restricted destination.

        The host's proxy may be on loopback, so its own address is not checked. urllib's next
        handler opens the connection.
        """
        wanted = urllib.Request(request.full_url).host  # noqa: S310
        self._is_proxied = request.type in urllib.getproxies() and request.host != wanted
        if self._is_proxied:
            name = (urlsplit(f"//{wanted}").hostname or "").rstrip(".")
            with suppress(socket.gaierror):  # Often only the proxy can resolve outside names.
                for *_, address in socket.getaddrinfo(name, None):
                    check_address(str(address[0]), self._safe)

    https_open = http_open
