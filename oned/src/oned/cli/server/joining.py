"""``oned join``: makes this machine a server of an existing zone, and starts it."""

import os
import sys
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import click
from lxml import etree

from oned.base.errors import ConfigError, JoinError
from oned.cli.client import Client, ClientError
from oned.cli.polling import attempts
from oned.cli.server import protecting, units
from oned.cli.server.draining import show_command
from oned.cli.terminal import echo, read_stdin_line
from oned.cli.toolkit import outages
from oned.cli.toolkit.own_zone import local_status
from oned.config import Config, load_config, load_environment
from oned.net import pki
from oned.net.api_certificates import member_context
from oned.server.enrolment import applying, calls, joining, renewal
from oned.server.enrolment.applying import Application
from oned.server.enrolment.calls import Address
from oned.server.enrolment.tokens import Token
from oned.server.installation.choices import Choices
from oned.server.sealing.layout import Layout
from oned.template import Template, Vector

CAUGHT_UP_SECONDS = 120.0
"""How long to wait for a new server to catch up. A large database continues afterwards."""

_POLL_SECONDS = 0.2


def join(where: Address, path: Path, choices: Choices, *, force: bool, start: bool) -> None:
    """Join this machine to a zone through the CA's port at ``where``, with a token from stdin.

    This writes the machine's certificates, credentials, oned.conf and hook scripts. ``force`` gives
    up a zone that the machine already has. With ``start``, the systemd unit is enabled and
    restarted if it exists, and this waits for the server to catch up.
    """
    is_typed = sys.stdin.isatty()
    token = Token.parse(click.prompt("Token", hide_input=True) if is_typed else read_stdin_line())
    joining.require_writable(path, "join")
    units.adopt(path)
    running = _running_server(path)
    is_member = not force and _serves_with(running, where, token)
    try:
        application = applying.apply(where, token, path.absolute(), os.environ, choices)
    except JoinError:
        if not is_member:  # A member needs no token, and its own may have expired.
            raise
    else:
        if application is None:
            _join_as_named(where, token, path, choices, force=force, start=start)
            return
    if is_member:
        echo(f"This machine is already the server {running['name']} of that zone.")
        return
    assert application is not None
    database = load_environment(Config(), os.environ).var / "one.db"
    gives_up = applying.require_no_other_server(application, database, force=force)
    for warning in applying.check(application, os.environ, choices.ignored, runs=bool(running)):
        echo(f"Warning: {warning}", err=True)
    if running and start:
        units.systemctl("stop", units.UNIT)
    server = applying.install(application, os.environ, gives_up=gives_up)
    _report(server)
    _register(application, Layout(server.config, server.environment))
    if _start(server, start=start):
        protecting.back_up()


def _join_as_named(
    where: Address, token: Token, path: Path, choices: Choices, *, force: bool, start: bool
) -> None:
    """Join with a token of ``onezone server-add``, which has already registered the server."""
    if choices != Choices():
        raise JoinError(
            "--name, --address, --interface and --ignore are only for a token of 'oned invite'."
            " This one is for a server that the zone already lists"
        )
    if force and start:
        units.systemctl("stop", units.UNIT)
    server = joining.join(where, token, path, os.environ, force=force)
    _report(server)
    if server.config.api_tls is not None:
        source = renewal.There(where, server.config.peer.directory, server.name)
        renewal.renew(server.config, server.environment, source)
    _start(server, start=start)


def _running_server(path: Path) -> dict[str, Any]:
    """Return ``/status`` of this machine's server, or {} if none runs."""
    try:
        return local_status(load_config(path.absolute(), os.environ).admin, seconds=2)
    except ConfigError:
        return {}


def _serves_with(status: dict[str, Any], where: Address, token: Token) -> bool:
    """Return True if ``status`` is that of a server which has a leader in the token's zone.

    A restored copy of that zone has its UUID too, but not the server at ``where`` as a member.
    """
    if not status.get("serving") or status.get("leader_id") in (None, -1):
        return False
    hosts = {urlsplit(f"//{member['peer_endpoint']}").hostname for member in status["members"]}
    return where.host in hosts and status["zone_uuid"] == pki.zone_of(
        calls.find_authority(where, token.authority)
    )


def _report(server: joining.Server) -> None:
    for path in server.kept:
        echo(f"Kept: {path}")
    for line in server.left_out:
        echo(f"Hook scripts that were not copied: {line}", err=True)


def _register(application: Application, machine: Layout) -> None:
    """Add this server to the zone, unless it is listed. While another is being added, wait."""
    offer = application.offer
    context = member_context(machine.config.peer.directory / pki.AUTHORITY_CERTIFICATE)
    client = Client(offer.endpoint, protecting.login(machine), context=context)
    name = application.applicant.name
    template = Template()
    template.set("SERVER", Vector(application.registration))

    def add() -> None:
        """Add the server if the zone lacks it, which makes this safe to repeat."""
        zone = etree.fromstring(client.call("one.zone.info", offer.zone_id))
        listed = {each.findtext("NAME"): each for each in zone.iterfind("SERVER_POOL/SERVER")}
        if name not in listed:
            client.call("one.zone.addserver", offer.zone_id, template.to_text())
        elif application.applicant.host not in _hosts_of(listed[name]):
            raise JoinError(f"Another machine has just joined as {name}: give this one a --name")

    try:
        outages.through_outages(add)
    except ClientError as error:
        raise JoinError(
            f"This machine has its files, but the zone has not added it: {error}. Repeat this"
            " command when 'onezone check' there shows a leader"
        ) from None


def _hosts_of(server: etree._Element) -> set[str | None]:
    """Return the hosts in the endpoints of a zone's SERVER element."""
    urls = (server.findtext("ENDPOINT") or "", f"//{server.findtext('ENDPOINT_PEER') or ''}")
    return {urlsplit(url).hostname for url in urls}


def _start(server: joining.Server, *, start: bool) -> bool:
    """Start the unit if wanted and possible, and return True once the server votes."""
    echo(f"This machine is {server.name}. Its settings: {server.config.path}")
    unit = units.UNIT
    if not (start and units.systemctl("enable", unit) and units.systemctl("restart", unit)):
        echo("Start it with: oned serve")
        return False
    if _votes(server.config, server.name):
        echo(f"It has copied the database, and votes. See: {show_command(server.config.admin)}")
        return True
    echo(  # It may not know its zone's ID yet.
        "It is running, and has not caught up with the leader yet. Watch it with"
        " 'onezone show' on the leader, and see its log if it stays behind"
    )
    return False


def _votes(config: Config, name: str) -> bool:
    """Wait until the local server ``name`` is a voter. Return False after ``CAUGHT_UP_SECONDS``."""
    for _ in attempts(CAUGHT_UP_SECONDS, _POLL_SECONDS):
        members = local_status(config.admin).get("members", [])
        if any(member["name"] == name and member["voter"] for member in members):
            return True
    return False
