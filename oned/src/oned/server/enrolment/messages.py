"""The JSON messages of the CA's port."""

import msgspec

from oned.server.enrolment.hook_scripts import Scripts
from oned.server.enrolment.open_invitations import Applicant

JOIN = "/join"
CERTIFICATE = "/certificate"
AUTHORITY = "/ca.crt"
SEALING = "/sealing"
SUCCESSIONS = "/successions"
RETURN = "/return"
OFFER = "/offer"
ADMIT = "/admit"


class JoinRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A new machine asks to become a server.

    Attributes:
        secret: the token's secret, in hex.
        request: a certificate signing request (PEM).
    """

    secret: str
    request: str


class OfferRequest(msgspec.Struct, frozen=True):
    """A new machine asks what it would get for its token, which is not used up by that.

    Attributes:
        secret: the token's secret, in hex.
    """

    secret: str
    applicant: Applicant


class Offer(msgspec.Struct, frozen=True):
    """What a machine with an open invitation needs to check itself, before it changes anything.

    Attributes:
        release: that of the CA's server.
        time: that server's clock, in seconds since 1970.
        settings: oned.conf.
        etc: the directory of that file.
        endpoint: that server's API.
        history: that of its database.
    """

    release: str
    time: float
    settings: str
    etc: str
    endpoint: str
    zone_id: int
    history: str


class AdmitRequest(msgspec.Struct, frozen=True):
    """A new machine takes a seat of an open invitation.

    Attributes:
        secret: the token's secret, in hex.
        name: the name that it wants in the zone.
        host: its address, for the other servers.
        request: a signing request (PEM) for its peer certificate.
        api_request: the same for the API's certificate.
        api_hosts: the machine's own names and addresses, for that certificate.
    """

    secret: str
    name: str
    host: str
    request: str
    api_request: str
    api_hosts: tuple[str, ...]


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
        scripts: ``remotes/hooks``.
        sealing: files of the sealing folder by name; none unless the zone seals its backups.
        api_certificate: PEM; only in the answer to an ``AdmitRequest``.
    """

    server: str
    certificate: str
    authorities: str
    settings: str
    credentials: dict[str, str]
    scripts: Scripts
    ssh: dict[str, bytes] = {}
    sealing: dict[str, bytes] = {}
    api_certificate: str = ""
