"""``onezone protect-credentials``."""

import time

import click

from oned.base.constants import CREDENTIAL_MIGRATIONS
from oned.cli.command import ResourceCommand
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import ZONE, CommandError
from oned.cli.toolkit.session import Session
from oned.cli.toolkit.zone_argument import always, zone_argument
from oned.manual import cite
lazy from oned.cli.toolkit import outages

_STALL_SECONDS = 120
"""How long the command waits for a conversion that makes no progress."""

_OLDER_COPIES = f"""\
Older backups, archives and MySQL binary logs still hold unsalted password hashes, and
readable tokens, second factors, services' keys and console passwords. Take a new backup and
delete those copies, or replace the credentials: see {cite("protect-credentials")}.
Keep a copy of one_key: without it, only passwords still work."""

_OTHER_ZONES = """\
The federation's other zones follow at their next contact. Repeat this command there to wait
for them."""


@click.command("protect-credentials", cls=ResourceCommand)
@zone_argument(is_harmless=always)
@connected
def protect_credentials(session: Session, *, zoneid: str) -> None:
    """Store passwords with a slow, salted hash, and encrypt other credentials with one_key.

    This applies to the whole federation, and cannot be undone. The command waits until this zone
    has converted its credentials, and is safe to interrupt and to repeat.
    """
    zone = session.identify(ZONE, zoneid)
    outages.through_outages(lambda: session.call("one.zone.protectcredentials", zone))
    _wait_until_converted(session, zone)
    echo(f"The credentials of zone {zone} are protected.")
    federation = outages.through_outages(lambda: session.document("one.federation.status"))
    if federation.findtext("ROLE") != "standalone":
        echo(_OTHER_ZONES)
    echo(_OLDER_COPIES)


def _wait_until_converted(session: Session, zone: int) -> None:
    """Poll until the conversion has ended. Raise ``CommandError`` if it stops making progress."""
    previous: dict[str, str | None] = {}
    deadline = 0.0
    while progress := _fetch_progress(session, zone):
        if not previous:
            echo(f"Converting. 'onezone migrations {zone}' shows the progress.")
        if progress != previous:
            previous = progress
            deadline = time.monotonic() + _STALL_SECONDS
        elif time.monotonic() > deadline:
            raise CommandError(
                f"Protection is on, but {', '.join(progress)} made no progress in"
                f" {_STALL_SECONDS} s. The zone keeps trying. See 'onezone check' and the leader's"
                " log. In a federation, the master zone must be reachable."
            )
        time.sleep(outages.POLL_SECONDS / 4)


def _fetch_progress(session: Session, zone: int) -> dict[str, str | None]:
    """Return the number of visited rows for each unfinished data migration of credentials."""
    migrations = outages.through_outages(lambda: session.document("one.zone.migrations", zone))
    return {
        name: migration.findtext("DONE")
        for migration in migrations
        if (name := migration.findtext("NAME") or "").startswith(CREDENTIAL_MIGRATIONS)
    }
