"""Creates a zone's CA (*authority*), and issues and validates its servers' certificates.

``oned.net.tls`` reads certificates here, ``oned.node.transport`` identifies its peers here, and
``oned pki`` and a local zone issue certificates here. The operator issues the same certificates
with its own code: the contract is the URI in the certificate and the file names (contracts.md).

Host names are not checked, because a server's address can change (a pod's IP, a forwarded port).
Its identity is ``URI:onezone://<zone uuid>/<server name>``, which only the zone's CA can grant, and
which ``verify`` checks after the handshake. DNS names and addresses in the certificate are for
people, and for tools that require them.

The *CA's port* (*issuer*) is the service from which servers request their certificates. Begin
with ``authority`` and ``issuing``.

- ``files``: file names, and safe reading and writing
- ``peer``: the identity in a certificate
- ``authority``: the zone's CA and its key
- ``requests``: certificate signing requests
- ``issuing``: certificates for servers and for the API port
- ``validation``: checks of a server's own files
- ``rotation``: replacing the CA without downtime
- ``successions``: each CA's signature of its successor
- ``latest_keys``: the CA's record of each server's latest key
- ``ssh``: the key with which servers log in to hosts
"""

from oned.net.pki.authority import Authority, create_authority, load_authority, zone_of
from oned.net.pki.files import API_CERTIFICATE, API_KEY, AUTHORITY_CERTIFICATE, AUTHORITY_KEY
from oned.net.pki.issuing import (
    issue_api,
    issue_server,
    named_hosts,
    server_name,
    sign_api,
    sign_issuer,
    sign_server,
)
from oned.net.pki.peer import PeerIdentity, identity, is_issuer, verify
from oned.net.pki.requests import create_key, create_request, key_fingerprint, requested_key
from oned.net.pki.rotation import Stage, rotate
from oned.net.pki.validation import (
    JOIN_ADVICE,
    clock_advice,
    date_trouble,
    fingerprint,
    has_issued,
    read_authorities,
    read_server,
)

__all__ = [
    "API_CERTIFICATE",
    "API_KEY",
    "AUTHORITY_CERTIFICATE",
    "AUTHORITY_KEY",
    "JOIN_ADVICE",
    "Authority",
    "PeerIdentity",
    "Stage",
    "clock_advice",
    "create_authority",
    "create_key",
    "create_request",
    "date_trouble",
    "fingerprint",
    "has_issued",
    "identity",
    "is_issuer",
    "issue_api",
    "issue_server",
    "key_fingerprint",
    "load_authority",
    "named_hosts",
    "read_authorities",
    "read_server",
    "requested_key",
    "rotate",
    "server_name",
    "sign_api",
    "sign_issuer",
    "sign_server",
    "verify",
    "zone_of",
]
