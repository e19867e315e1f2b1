"""``onezone set``: chooses the zone that the user's further commands go to."""

from __future__ import annotations

import os
import re
import shlex
from contextlib import suppress

import click

from oned.cli.client import ClientError
from oned.cli.command import ResourceCommand, argument
from oned.cli.terminal import echo
from oned.cli.toolkit import zones
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError
from oned.cli.toolkit.session import Session


@click.command(cls=ResourceCommand, name="set")
@argument("zoneid")
@click.option("-k", "--keep", is_flag=True, help="Print a line for the shell, write no file")
@connected
def set_endpoint(session: Session, zoneid: str, keep: bool) -> None:
    """Make a zone the target of the commands: write ~/.one/one_endpoint.

    ONE_XMLRPC outranks that file. If you have exported it, run: eval "$(onezone set ZONE --keep)"
    """
    zone = zones.find(session, zoneid)
    if not keep:
        _require_effect(session, zone, zoneid)
    there = zones.enter(session, zone)
    if keep:
        escaped = re.sub(r'["$`\\]', r"\\\g<0>", zone.endpoint)
        echo(f'export ONE_XMLRPC="{escaped}"')
        return
    path = zones.directory() / "one_endpoint"
    try:
        path.parent.mkdir(mode=0o700, exist_ok=True)
        path.write_text(f"{zone.endpoint}\n", encoding="utf-8")
    except OSError as error:
        raise CommandError(f"{path} cannot be written: {error.strerror}") from None
    if not zones.remember(there):
        zones.remember(session)
    echo(f'Endpoint changed to "{zone.endpoint}" in {path}')


def _require_effect(session: Session, zone: zones.Listed, typed: str) -> None:
    """Raise ``CommandError`` if ONE_XMLRPC is set, and is not known to lead to ``zone``.

    That variable overrides the file that ``onezone set`` writes. ``typed`` is the user's name for
    the zone, for the message.
    """
    exported = os.environ.get("ONE_XMLRPC")
    if not exported or exported == zone.endpoint:
        return
    with suppress(ClientError):
        is_asked = exported == session.client.endpoint
        if is_asked and (zones.answering(session.within(zones.ANSWER_SECONDS)) or 0) == zone.oid:
            echo("ONE_XMLRPC names this zone too, and outranks the file while it is set.", err=True)
            return
    raise CommandError(
        f"Nothing was changed: ONE_XMLRPC is set, so commands would still go to {exported}. To"
        f' switch this shell, run: eval "$(onezone set {shlex.quote(typed)} --keep)"'
    )
