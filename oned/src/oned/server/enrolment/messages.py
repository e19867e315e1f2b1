"""The JSON messages of the CA's port."""

from __future__ import annotations

import msgspec

from oned.server.enrolment.hook_scripts import Scripts

JOIN = "/join"
CERTIFICATE = "/certificate"
AUTHORITY = "/ca.crt"
SEALING = "/sealing"
SUCCESSIONS = "/successions"
RETURN = "/return"


class JoinRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A new machine asks to become a server.

    Attributes:
        secret: the token's secret, in hex.
        request: a certificate signing request (PEM).
    """

    secret: str
    request: str


class CertificateRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A server, authenticated by its current certificate, asks for a new one.

    Attributes:
        request: a certificate signing request (PEM).
        api: for the API port instead of the peer port.
        replaces: the current API certificate (PEM), if any. The new one gets the same hosts.
    """

    request: str
    api: bool = False
    replaces: str = ""


class ReturnRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A server without a valid certificate asks for one for its latest key.

    A replay gains nothing, since the answer is useless without that key.

    Attributes:
        server: its name in the zone.
        request: a certificate signing request (PEM), signed with that key.
    """

    server: str
    request: str


class Certified(msgspec.Struct, frozen=True):
    """A new certificate, and the currently trusted CAs (PEM)."""

    certificate: str
    authorities: str


class Joined(msgspec.Struct, frozen=True):
    """Everything that a machine needs to become a server. The data arrives by replication.

    Attributes:
        server: its name in the zone.
        certificate: see ``Certified``.
        authorities: see ``Certified``.
        settings: oned.conf.
        credentials: files of ``.one`` by name.
        ssh: files of ``.ssh`` by name; optional.
        scripts: ``remotes/hooks``; None from a release that does not send it.
        sealing: files of the sealing folder by name; none unless the zone seals its backups.
    """

    server: str
    certificate: str
    authorities: str
    settings: str
    credentials: dict[str, str]
    ssh: dict[str, bytes] = {}
    scripts: Scripts | None = None
    sealing: dict[str, bytes] = {}
