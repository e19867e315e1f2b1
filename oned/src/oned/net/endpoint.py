"""Finds the URL at which other machines reach this server, if none is configured."""

import ipaddress
import socket
from contextlib import suppress
from dataclasses import replace
from urllib.parse import urlsplit

from oned.config import Config, Environment
from oned.config.environment import peer_address

_PROBE_ADDRESSES = {socket.AF_INET: ("192.0.2.1", 9), socket.AF_INET6: ("2001:db8::1", 9)}
"""Documentation addresses. Nothing is sent to them: connecting only selects the source address."""


def located(environment: Environment, config: Config, registered: str = "") -> Environment:
    """Return the environment with the endpoint that other machines should use.

    The first choice is the configured endpoint. The second is the one ``registered`` in the zone,
    if it belongs to this machine. Then follow a specific IPv6 listen address, the source address of
    the default route, and the server's name. A default peer address is changed along with the
    endpoint.
    """
    if environment.is_located:
        return environment
    endpoint = registered
    if not is_own(urlsplit(registered).hostname or ""):
        host = _own_host(environment.server_name, config.listen_address)
        endpoint = f"https://{host}:{config.port}/RPC2"
    peer = environment.server_peer
    if peer == peer_address(environment.server_endpoint, config):
        peer = peer_address(endpoint, config)
    return replace(environment, server_endpoint=endpoint, server_peer=peer, is_located=True)


def _own_host(name: str, listen_address: str) -> str:
    """Return this machine's address as the host of a URL, or ``name`` if there is no route."""
    is_ipv6 = ":" in listen_address
    if is_ipv6 and not ipaddress.IPv6Address(listen_address).is_unspecified:
        return f"[{listen_address}]"
    for family in _PROBE_ADDRESSES if is_ipv6 else (socket.AF_INET,):
        with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.connect(_PROBE_ADDRESSES[family])
            address = str(probe.getsockname()[0])
            return f"[{address}]" if family == socket.AF_INET6 else address
    return name


def is_own(host: str) -> bool:
    """Whether ``host`` resolves only to addresses of this machine."""
    try:
        addresses = socket.getaddrinfo(host, 0, type=socket.SOCK_DGRAM) if host else []
        for family, kind, _, _, address in addresses:
            with socket.socket(family, kind) as probe:
                probe.bind(address)
                probe.connect(probe.getsockname())  # With ip_nonlocal_bind, only this fails.
    except OSError:
        return False
    return bool(addresses)
