"""Tells from a host's name or address, without DNS, whether it is this machine's loopback."""

from ipaddress import ip_address


def is_loopback(host: str) -> bool:
    """Whether ``host`` is ``localhost``, or a loopback address without brackets."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
