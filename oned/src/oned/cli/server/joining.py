"""``oned join``: makes this machine a server of an existing zone, and starts it."""

import os
import sys
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import click
from cryptography import x509
from lxml import etree

from oned.base.errors import ConfigError, JoinError
from oned.cli.client import Client, ClientError
from oned.cli.server import steps, units
from oned.cli.server.draining import show_command
from oned.cli.terminal import echo, read_stdin_line
from oned.cli.toolkit import outages
from oned.cli.toolkit.own_zone import local_status
from oned.config import load_config, load_environment, parse_config
from oned.net import pki
from oned.net.api_certificates import member_context
from oned.server.enrolment import applying, calls, joining, messages, plan, renewal
from oned.server.enrolment.applying import Application
from oned.server.enrolment.calls import Address
from oned.server.enrolment.machine import observe
from oned.server.enrolment.plan import Step
from oned.server.enrolment.tokens import Token
from oned.server.installation.choices import Choices
from oned.server.sealing.layout import Layout
from oned.template import Template, Vector


def join(where: Address, path: Path, choices: Choices, *, force: bool, start: bool) -> None:
    """Join this machine to a zone through the CA's port at ``where``, with a token from stdin.

    This writes the machine's certificates, credentials, oned.conf and hook scripts. ``force`` gives
    up a zone that the machine already has. With ``start``, the systemd unit is enabled and
    restarted if it exists, and this waits for the server to catch up.
    """
    is_typed = sys.stdin.isatty()
    token = Token.parse(click.prompt("Token", hide_input=True) if is_typed else read_stdin_line())
    path = path.absolute()
    joining.require_writable(path, "join")
    has_unit = units.adopt(path) and start
    authority = calls.find_authority(where, token.authority)
    zone = pki.zone_of(authority)
    running = _running_server(path)
    is_member = not force and _serves_with(running, where, zone)
    machine = observe(_layout("", path), os.environ, has_unit=has_unit)
    try:
        application = applying.apply(where, token, authority, path, choices)
    except JoinError:
        if not is_member:  # A member needs no token, and its own may have expired.
            raise
    else:
        is_member = is_member and application is not None
    if is_member:
        echo(f"This machine is already the server {running['name']} of that zone.")
        if has_unit and not machine.has_backup:
            steps.back_up()
        return
    run = _Join(where, path, application)
    if application:
        name, history = application.applicant.name, application.offer.history
        chosen = plan.join(machine, zone, name=name, history=history, force=force)
        for warning in applying.check(application, choices.ignored, runs=bool(running)):
            echo(f"Warning: {warning}", err=True)
    else:
        if choices != Choices():
            raise JoinError(
                "--name, --address, --interface and --ignore are only for a token of 'oned invite'."
                " This one is for a server that the zone already lists"
            )
        plan.join(machine, zone, force=force)  # A refusal must not use the token up.
        name = run.redeem(token, authority)
        try:
            chosen = plan.join(machine, zone, name=name, force=force)
        except JoinError:
            path.with_name(joining.PENDING_KEY).unlink()
            raise
    own: steps.Actions = {
        Step.ADMISSION: run.admit,
        Step.STOP: lambda: units.systemctl("stop", units.UNIT),
        Step.RETIRE_AUTHORITY: lambda: _report(joining.retire_authority(path.parent)),
        Step.RETIRE_DATABASE: lambda: _report([joining.retire_database(machine.path)]),
        Step.FILES: run.install,
        Step.REGISTER: run.register,
        Step.RENEW: run.certify_api,
        Step.START: run.start,
        Step.BACKUP: lambda: steps.back_up() if run.votes else None,
    }
    steps.execute(chosen, path, own)
    if not has_unit:
        echo("Start it with: oned serve")


class _Join:
    """The steps of a join, which pass on what the CA has sent."""

    _joined: messages.Joined

    def __init__(self, where: Address, path: Path, application: Application | None) -> None:
        self._where = where
        self._path = path
        self._application = application
        self._api_key = pki.create_key()
        self.votes = False

    def redeem(self, token: Token, authority: x509.Certificate) -> str:
        """Get the server's files with a token of ``onezone server-add``, and return its name."""
        key = applying.former_identity(self._path, pki.zone_of(authority))[1]
        request = pki.create_request(joining.pending_key(self._path, key))
        question = messages.JoinRequest(token.secret.hex(), request)
        context = joining.trusting(authority)
        self._joined = calls.call(self._where, context, messages.JOIN, question, messages.Joined)
        return self._joined.server

    def admit(self) -> None:
        """Get the server's files with an open invitation."""
        assert self._application is not None
        self._joined = applying.admit(self._application, self._api_key)

    @property
    def _server(self) -> Layout:
        """The settings that the CA has sent."""
        layout = _layout(self._joined.settings, self._path)
        environment = replace(layout.environment, server_name=self._joined.server)
        return replace(layout, environment=environment)

    def install(self) -> None:
        """Write the server's files, and print what was kept or left out."""
        _report(joining.install(self._joined, self._server, self._api_key))
        for line in joining.left_out(self._joined):
            echo(f"Hook scripts that were not copied: {line}", err=True)
        echo(f"This machine is {self._joined.server}. Its settings: {self._path}")

    def register(self) -> None:
        assert self._application is not None
        _register(self._application, self._server)

    def certify_api(self) -> None:
        """Get the API's certificate, which the answer to a named server's token lacks."""
        server = self._server
        source = renewal.There(self._where, server.folders["peers"], self._joined.server)
        renewal.renew(server.config, server.environment, source)

    def start(self) -> None:
        """Start the server, and wait a while for it to vote. A large database takes longer."""
        config = self._server.config
        self.votes = steps.start(
            config,
            lambda status: any(
                member["name"] == self._joined.server and member["voter"]
                for member in status.get("members", [])
            ),
        )
        echo(
            f"It has copied the database, and votes. See: {show_command(config.admin)}"
            if self.votes
            else "It is running, and has not caught up with the leader yet. Watch it with"
            " 'onezone show' on the leader, and see its log if it stays behind"
        )


def _layout(text: str, path: Path) -> Layout:
    """Return the settings of a server whose oned.conf at ``path`` has this ``text``."""
    config = parse_config(text, path=path, environ=os.environ)
    return Layout(config, load_environment(config))


def _running_server(path: Path) -> dict[str, Any]:
    """Return ``/status`` of this machine's server, or {} if none runs."""
    try:
        return local_status(load_config(path, os.environ).admin, seconds=2)
    except ConfigError:
        return {}


def _serves_with(status: dict[str, Any], where: Address, zone: str) -> bool:
    """Return True if ``status`` is that of a server which has a leader in the ``zone``.

    A restored copy of that zone has its UUID too, but not the server at ``where`` as a member.
    """
    if not status.get("serving") or status.get("leader_id") in (None, -1):
        return False
    hosts = {urlsplit(f"//{member['peer_endpoint']}").hostname for member in status["members"]}
    return where.host in hosts and status["zone_uuid"] == zone


def _report(kept: Iterable[Path]) -> None:
    for path in kept:
        echo(f"Kept: {path}")


def _register(application: Application, machine: Layout) -> None:
    """Add this server to the zone, unless it is listed. While another is being added, wait."""
    offer = application.offer
    context = member_context(machine.config.peer.directory / pki.AUTHORITY_CERTIFICATE)
    client = Client(offer.endpoint, steps.login(machine), context=context)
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
