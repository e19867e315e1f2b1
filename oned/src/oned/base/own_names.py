"""Lets a client ask for a server's own certificate, at a name that the public one covers.

A client that trusts only the zone's CA would otherwise be locked out once an administrator sets a
public certificate. It asks by the case of the name that it sends as SNI: ``cLOUD.eXAMPLE``. Proxies
and the verification of the certificate ignore case, and other clients send no such name.
"""


def marked(name: str) -> str:
    """Return a DNS name in the spelling that asks for the server's own certificate."""
    return name.title().swapcase()


def is_marked(name: str) -> bool:
    """Return True if a name that a client has sent as SNI asks for the server's own certificate."""
    return name == marked(name) and not name.islower()
