"""``onedb recover``: rebuilds a zone that has lost its quorum from the server on this machine."""

from __future__ import annotations

import asyncio
import os
import shlex
import sys
import uuid
from pathlib import Path

import click

from oned.cli.server.main import config_option
from oned.cli.server.onedb.group import force_option, onedb
from oned.cli.server.onedb.restore import carry_out
from oned.cli.server.units import UNIT, systemctl
from oned.cli.settings import settings
from oned.cli.terminal import echo
from oned.config.environment import DEFAULT_VAR
from oned.errors import StorageError
from oned.server import forced_bootstrap, identity, survivors
from oned.server.survivors import Server
from oned.storage import backup


@onedb.command("recover")
@config_option
@click.option("--confirm", is_flag=True, help="Rebuild the zone without asking")
@force_option("Go on although another server has a leader or a newer log, or a majority is left")
def recover(config_path: Path, *, confirm: bool, force: bool) -> None:
    """Rebuild a zone that has lost its quorum for good, with this server as its only member.

    It first shows which servers are left, and asks. Without a terminal and without --confirm, it
    only shows that. Changes that only the lost servers had are lost.

    Run as root, it stops and starts the packaged service. Otherwise, stop the server yourself.
    """
    config, environment = settings(config_path)
    database = environment.var / "one.db"
    servers = asyncio.run(survivors.find(database))
    others = [server.member for server in servers if not server.is_own]
    if not others:
        echo("Nothing to recover: this server is the zone's only member. Start it if it is down.")
        return
    for server in servers:
        echo(f"{server.member.name}: {_describe(server)}")
    _check(servers, force=force)
    forced_bootstrap.read_credentials(environment.auth_file)
    echo(
        f"{environment.server_name} becomes the only member. Changes that only the others had are"
        f" lost.\noneadmin gets the password in {environment.auth_file}."
    )
    if not confirm:
        if not (sys.stdin.isatty() and click.confirm("Rebuild the zone?", err=True)):
            echo("Nothing was changed. To rebuild the zone, add --confirm.")
            return
        _check(asyncio.run(survivors.find(database)), force=force)  # Servers may be back by now.
    is_service = os.geteuid() == 0 and environment.var == DEFAULT_VAR and systemctl("stop", UNIT)
    try:
        _require_stopped(database)
        request = forced_bootstrap.Request(id=str(uuid.uuid4()), server=environment.server_name)
        carry_out(request, config, environment)
        zone_id = identity.zone_id(database)
    finally:
        if is_service:
            systemctl("start", UNIT)
    start = "The server is starting. Next" if is_service else "Start the server. Then"
    echo(f"{start}, take in what the hosts did, and add other servers again:\n  onezone reclaim")
    for member in others:
        echo(
            f"  onezone server-add {zone_id} --name {member.name} --rpc {member.endpoint}"
            f" --peer {shlex.quote(member.peer_endpoint)}"
        )


def _check(servers: list[Server], *, force: bool) -> None:
    """Raise ``ClickException`` if a rebuild is unsafe or needless. With ``force``, only warn.

    That is the case if this server is no member, a server has a leader or a newer log, or a
    majority is left.
    """
    if objection := survivors.objection(servers):
        if not force:
            raise click.ClickException(f"Nothing was changed: {objection}. --force overrules this.")
        echo(f"Warning: {objection}.", err=True)


def _require_stopped(database: Path) -> None:
    """Raise ``StorageError`` if the database cannot be locked, as while its server runs."""
    try:
        with backup.claimed(database):
            pass
    except StorageError as error:
        raise StorageError(f"{error}. Nothing was changed: stop the server first") from None


def _describe(server: Server) -> str:
    """Return a line on whether a server answers, where its log ends, and if it has a leader."""
    if not (server.is_left or server.has_leader):
        return "does not answer, or has lost its data"
    facts = ["this server" if server.is_own else "answers"]
    if server.last:
        facts.append(f"its log ends at term {server.last[0]}, index {server.last[1]}")
    if server.has_leader:
        facts.append("it has a leader")
    return "; ".join(facts)
