"""What goes over the port of the CA, as JSON."""

from __future__ import annotations

import msgspec

JOIN = "/join"
CERTIFICATE = "/certificate"
AUTHORITY = "/ca.crt"


class JoinRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A new machine asks to become a server.

    Attributes:
        secret: of its token, in hexadecimal digits.
        request: for its certificate (PEM).
    """

    secret: str
    request: str


class CertificateRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A server, which its present certificate names, asks for a new one.

    Attributes:
        request: for the certificate (PEM).
        api: for the API's port instead of the peers' port.
        replaces: the API's present certificate (PEM), whose hosts the new one is to name, if any.
    """

    request: str
    api: bool = False
    replaces: str = ""


class Certified(msgspec.Struct, frozen=True):
    """A certificate, and what is trusted now (PEM)."""

    certificate: str
    authorities: str


class Joined(msgspec.Struct, frozen=True):
    """All that makes a machine a server of the zone. Its data comes by replication.

    Attributes:
        server: its name in the zone.
        certificate: see ``Certified``.
        authorities: see ``Certified``.
        settings: oned.conf.
        credentials: files of ``.one`` by name.
        ssh: files of ``.ssh`` by name; a former release sends none.
    """

    server: str
    certificate: str
    authorities: str
    settings: str
    credentials: dict[str, str]
    ssh: dict[str, bytes] = {}
