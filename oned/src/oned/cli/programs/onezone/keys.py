"""``onezone adopt-key`` and ``onezone federation replace-key``."""

from operator import not_
from typing import BinaryIO

import click

from oned.cli.command import ResourceCommand
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import ZONE, CommandError
from oned.cli.toolkit.session import Session
from oned.cli.toolkit.zone_argument import always, zone_argument
lazy from oned.cli.polling import poll
lazy from oned.cli.toolkit import outages

_KEY_FILE_BYTES = 4096


@click.command("adopt-key", cls=ResourceCommand)
@zone_argument(is_harmless=always)
@click.option("--old", metavar="file", type=click.File("rb"), help="The former one_key, or -")
@click.option("--lost", is_flag=True, help="The former one_key is lost, with what it encrypted")
@connected
def adopt_key(session: Session, *, zoneid: str, old: BinaryIO | None, lost: bool) -> None:
    """Make the zone use the new one_key that you have put on every server.

    The zone then encrypts its stored secrets again, as 'onezone migrations' shows. It keeps the
    former key, encrypted with the new one, for backups of VMs. Logins to the console end.
    """
    if (old is not None) == lost:
        raise CommandError("Give the former key with --old, or use --lost.")
    try:
        key = old.read(_KEY_FILE_BYTES).decode().strip() if old else ""
    except UnicodeDecodeError:
        key = ""
    if old and not (key and key.lstrip("\ufeff").isprintable()):
        raise CommandError("The file of --old must hold a one_key: one line in UTF-8.")
    zone = session.identify(ZONE, zoneid)
    outages.through_outages(lambda: session.call("one.zone.adoptkey", zone, key, lost))
    echo(f"Zone {zone} encrypts with its leader's file one_key.")


@click.command("replace-key", cls=ResourceCommand)
@click.option(
    "--wait",
    metavar="seconds",
    type=click.IntRange(0),
    default=15,
    help="How long to wait for the other zones (default: 15)",
)
@connected
def replace_key(session: Session, *, wait: int) -> None:
    """Replace the key with which this zone identifies itself to the others.

    A zone refuses the old key as soon as it has learned the new one. One that is cut off learns it
    at its next contact. Unused tokens of this zone stop working.
    """
    zone = session.call("one.federation.replacekey")
    echo(f"Zone {zone} has a new key. Back the zone up: earlier backups have the old one.")
    unaware = poll(lambda: _unaware(session), wait, outages.POLL_SECONDS / 4, until=not_)
    echo(
        f"These zones have yet to learn it, and accept the old key until then: {unaware}."
        " See 'onezone federation status'."
        if unaware
        else "All zones refuse the old key."
    )


def _unaware(session: Session) -> str:
    """Fetch the zones that have not confirmed this zone's new key, as text; "" if all have."""
    status = outages.through_outages(lambda: session.document("one.federation.status"))
    return status.findtext("UNAWARE_OF_KEY") or ""
