"""Creates the invitations that ``onezone server-add`` and ``server-invite`` print.

With an invitation, which works once, ``oned join`` on a new machine gets its certificate and
settings from the server that has the zone's CA.
"""

import os
import time
from collections.abc import Callable
from urllib.parse import urlsplit

from lxml import etree

from oned.base.errors import OnedError
from oned.cli.settings import default_path, server_variables
from oned.cli.terminal import echo
from oned.cli.toolkit import own_zone
from oned.cli.toolkit.resource import CommandError
from oned.config import Config, load_config, load_environment
from oned.net import pki
from oned.server import identity
from oned.server.enrolment.invitations import VALID_SECONDS, Invitation, Invitations
from oned.server.enrolment.tokens import Token

_ELSEWHERE = """\
To print the command that joins its machine, as root on the server that has {key}:
  onezone server-invite {zone} {server}"""

_ALONE = """\
This server is alone so far. To make it {server} of the zone, set SERVER_ID = {number} in {path},
and restart it."""

_INVITATION = """\
On the machine of {server}, as root, within an hour:
  echo {token} | oned join {host}"""


def offer(read_zone: Callable[[], etree._Element], server: str) -> None:
    """Print how to join a newly added server's machine, creating an invitation if possible.

    Nothing is printed if this machine has no oned.conf, or belongs to another zone.
    """
    path = default_path()
    if not path.exists():
        return
    zone = read_zone()
    if _is_foreign(zone, config := load_config(path, server_variables(path))):
        return
    if config.federation.solo:
        number = _servers(zone)[server].findtext("ID")
        echo(_ALONE.format(server=server, number=number, path=path))
        return
    try:
        text = invite(zone, server)
    except OnedError:
        key = path.with_name("ca") / pki.AUTHORITY_KEY
        text = _ELSEWHERE.format(key=key, zone=zone.findtext("ID"), server=server)
    echo(text)


def invite(zone: etree._Element, server: str) -> str:
    """Store a one-hour invitation for ``server``, and return the instructions for its machine.

    ``server`` is a name or an ID.

    Raises:
        OnedError: this machine has no CA of that zone, its own server runs without replication, or
            either server is not a member.
    """
    path = default_path()
    key = path.with_name("ca") / pki.AUTHORITY_KEY
    if not os.access(key, os.R_OK):
        raise CommandError(f"{key} cannot be read: run this as root on the server that has it")
    config = load_config(path, server_variables(path))
    if _is_foreign(zone, config):
        raise CommandError(
            f"This machine's server is not in zone {zone.findtext('ID')}: run this on the server"
            " that has that zone's CA"
        )
    environment = identity.named(config, load_environment(config, server_variables(config.path)))
    authority = pki.load_authority(key.parent)
    if config.federation.solo:
        raise CommandError(
            f"This server is alone (SERVER_ID = -1 in {path}): set SERVER_ID to its own id in"
            f" 'onezone show {zone.findtext('ID')}' and restart it first"
        )
    servers = _servers(zone)
    server = next(
        (name for name, entry in servers.items() if entry.findtext("ID") == server), server
    )
    if server not in servers or environment.server_name not in servers:
        missing = server if server not in servers else environment.server_name
        raise CommandError(f"Server {missing} not found in zone {zone.findtext('ID')}.")
    token = Token.create(pki.fingerprint(authority.certificate))
    Invitations(key.parent).add(
        Invitation(
            server=pki.server_name(server),
            hosts=(_host(servers[server]),),
            secret=token.digest,
            expires=int(time.time()) + VALID_SECONDS,
        )
    )
    own_host = _host(servers[environment.server_name])
    return _INVITATION.format(server=server, token=token, host=own_host)


def _is_foreign(zone: etree._Element, config: Config) -> bool:
    """Return True if this machine's database belongs to a zone other than ``zone``.

    Server names cannot decide this, since two zones may use the same ones.
    """
    own = own_zone.stored_zone(load_environment(config, server_variables(config.path)))
    return own is not None and str(own) != zone.findtext("ID")


def _servers(zone: etree._Element) -> dict[str, etree._Element]:
    """Return the zone's SERVER elements by name."""
    return {server.findtext("NAME") or "": server for server in zone.iterfind("SERVER_POOL/SERVER")}


def _host(server: etree._Element) -> str:
    """Return the host name in the server's ENDPOINT, or ""."""
    return urlsplit(server.findtext("ENDPOINT") or "").hostname or ""
