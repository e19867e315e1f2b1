"""``onezone clock-accept``."""

import click

from oned.cli.command import ResourceCommand
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import ZONE
from oned.cli.toolkit.session import Session
from oned.cli.toolkit.zone_argument import always, zone_argument


@click.command("clock-accept", cls=ResourceCommand)
@zone_argument(is_harmless=always)
@connected
def clock_accept(session: Session, *, zoneid: str) -> None:
    """Confirm that the leader's clock is right, after it has jumped.

    The zone does not follow a large leap, even of all clocks, or a stop of more than 14 days. Check
    the date on the leader first: scheduled actions and purges that are due by it start at once.
    """
    zone = session.identify(ZONE, zoneid)
    session.call("one.zone.acceptclock", zone)
    echo(f"Zone {zone} now goes by its leader's clock.")
