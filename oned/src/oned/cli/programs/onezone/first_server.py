"""``onezone server-add`` for a first server that adds itself, as OpenNebula's HA guide has it do.

With the package's oned.conf, that server has already registered under its host name. Its entry is
replaced, because a second one would be a member that never runs.
"""

import os
import socket
from collections.abc import Mapping
from typing import Any
from urllib.parse import urlsplit

from oned.base.errors import ConfigError
from oned.cli.programs.onezone import survey
from oned.cli.settings import default_path
from oned.cli.terminal import echo
from oned.cli.toolkit.own_zone import local_status
from oned.cli.toolkit.resource import ZONE, CommandError
from oned.cli.toolkit.session import Session
from oned.config import Config, load_config
from oned.config.environment import peer_address
from oned.net.endpoint import is_own
from oned.template import Template, Vector

_RESTART = """\
This server takes the name {name} (SERVER_ID = {id}) at its next start. Before you add another one:
  systemctl restart opennebula"""


def add_itself(session: Session, zone: int, server: Mapping[str, str]) -> bool:
    """Handle ``server-add`` if ``server`` describes the zone's only server, on this machine.

    That server's entry in the zone is replaced with the NAME and endpoints in ``server``. After a
    rename, the user is told to restart it.

    Returns:
        True if the entry was replaced. False if the caller must add ``server`` in the usual way.

    Raises:
        CommandError: this machine's server cannot be renamed, or must restart first.
    """
    try:
        config = load_config(default_path(), os.environ)
    except ConfigError:
        return False
    status = {} if config.federation.solo else local_status(config.admin)
    if not _leads_alone(session, zone, status):
        return False
    (member,) = status["members"]
    running_name = status["name"]
    if not _is_own_endpoint(session, server["ENDPOINT"], config):
        if member["name"] != running_name:
            raise CommandError(f"No server was added. {_RESTART.format_map(member)}")
        return False
    is_renamed = server["NAME"] != running_name
    if is_renamed and (running_name != socket.gethostname() or os.environ.get("ONED_SERVER_NAME")):
        raise CommandError(
            f"ENDPOINT {server['ENDPOINT']} is already taken by server {member['id']}: that is this"
            f" server, {running_name}"
        )
    has_moved = server["ENDPOINT"] != member["endpoint"]
    peer = peer_address(server["ENDPOINT"], config) if has_moved else member["peer_endpoint"]
    template = Template()
    template.set("SERVER", Vector({"ENDPOINT_PEER": peer, **server, "SELF": "YES"}))
    session.act(
        ZONE,
        zone,
        "server added",
        lambda number: session.call("one.zone.addserver", number, template.to_text()),
    )
    if is_renamed:
        echo(_RESTART.format(name=server["NAME"], id=member["id"]))
    return True


def _leads_alone(session: Session, zone: int, status: Mapping[str, Any]) -> bool:
    """Return True if the server whose ``/status`` is ``status`` is the only member of ``zone``."""
    members = status.get("members", [])
    if [member["id"] for member in members] != [status.get("server_id")]:
        return False
    if status.get("zone_id") != zone:
        return False
    servers = session.document("one.zone.info", zone).iterfind("SERVER_POOL/SERVER")
    return [server.findtext("ENDPOINT") for server in servers] == [members[0]["endpoint"]]


def _is_own_endpoint(session: Session, endpoint: str, config: Config) -> bool:
    """Return True if the URL has this machine's address and API port, and a server answers there.

    The call is needed because the server may not listen on all of the machine's addresses.
    """
    url = urlsplit(endpoint)
    if url.port != config.port or not is_own(url.hostname or ""):
        return False
    return bool(survey.ask(session.client, endpoint, fitness=False).status)
