"""``onezone set``: chooses the zone that the user's further commands go to."""

import os
import re
from contextlib import suppress
lazy import shlex

import click

from oned.base import textfiles
from oned.cli import authorities
from oned.cli.client import ClientError
from oned.cli.command import ResourceCommand, argument
from oned.cli.terminal import echo
from oned.cli.toolkit import zones
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError
from oned.cli.toolkit.session import Session


@click.command(cls=ResourceCommand, name="set")
@argument("zoneid")
@click.option(
    "-k", "--keep", is_flag=True, help="Print a line for the shell, leave one_endpoint alone"
)
@connected
def set_endpoint(session: Session, zoneid: str, keep: bool) -> None:
    """Send later commands to another zone, by writing ~/.one/one_endpoint.

    ONE_XMLRPC outranks that file. If you have exported it, run: eval "$(onezone set ZONE --keep)"
    """
    zone = zones.find(session, zoneid)
    if not keep:
        _require_effect(session, zone, zoneid)
    there = zones.enter(session, zone)
    _keep_trust(session)
    if error := zones.distrust(there.client):
        echo(f"Warning: {error}", err=True)
    if keep:
        escaped = re.sub(r'["$`\\]', r"\\\g<0>", zone.endpoint)
        echo(f'export ONE_XMLRPC="{escaped}"')
        return
    path = zones.save_endpoint(zone.endpoint)
    if not zones.remember(there):
        zones.remember(session)
    echo(f'Endpoint changed to "{zone.endpoint}" in {path}')


def _keep_trust(session: Session) -> None:
    """Save the current zone's CAs for its ENDPOINT too if needed, so that the user can return."""
    if not (path := authorities.saved(os.environ, session.client.endpoint)):
        return
    with suppress(ClientError, CommandError):
        quick = session.within(zones.ANSWER_SECONDS)
        own = zones.find(quick, str(zones.answering(quick) or 0))
        if zones.borrows_authorities(session, own):
            zones.save_authorities(own.endpoint, textfiles.read_text(path))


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
