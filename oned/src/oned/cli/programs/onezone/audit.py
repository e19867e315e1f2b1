"""``onezone audit``: prints the zone's audit records."""

from __future__ import annotations

import re
import time
from datetime import datetime

import click

from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import USER
from oned.cli.toolkit.session import Session

_UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
_OBJECT = re.compile(r"([a-z]+)(?::([0-9]{1,9}))?")


def _seconds(_context: click.Context, _option: click.Parameter, text: str | None) -> str:
    """Convert an option's ISO time, or an age such as 2h, to Unix seconds; "" if not given."""
    if text is None:
        return ""
    try:
        if ago := re.fullmatch(r"([0-9]{1,9})([smhd])", text):
            moment = time.time() - int(ago[1]) * _UNITS[ago[2]]
        else:
            moment = datetime.fromisoformat(text).timestamp()
    except (ValueError, OverflowError):
        raise click.BadParameter("give a time such as 2027-01-31T08:00, or an age: 2h") from None
    return str(max(int(moment), 0))


def _object(_context: click.Context, _option: click.Parameter, text: str | None) -> tuple[str, int]:
    """Parse ``TYPE[:ID]`` into the type and the ID, with "" and -1 for missing parts."""
    if text is None:
        return "", -1
    if not (match := _OBJECT.fullmatch(text.lower())):
        raise click.BadParameter("give a type, or a type and an ID: vm, or vm:42")
    return match[1], int(match[2] or -1)


@click.command("audit")
@click.option("--by", metavar="USER", help="Only the calls of this user, by name or ID.")
@click.option(
    "--object",
    "subject",
    metavar="TYPE[:ID]",
    callback=_object,
    help="Only the calls about this object or type, such as vm:42 or user.",
)
@click.option(
    "--since",
    metavar="TIME",
    callback=_seconds,
    help="From this time on: 2027-01-31T08:00 in local time or with an offset, or an age such as"
    " 30m, 2h or 7d.",
)
@click.option("--until", metavar="TIME", callback=_seconds, help="Before this time.")
@click.option(
    "--after",
    metavar="ID",
    type=click.IntRange(0, 10**17),
    default=0,
    help="Continue after the record with this ID.",
)
@click.option("--limit", metavar="COUNT", type=click.IntRange(1), help="Stop after so many.")
@connected
def audit(
    session: Session,
    *,
    by: str | None,
    subject: tuple[str, int],
    since: str,
    until: str,
    after: int,
    limit: int | None,
) -> None:
    """Print who did what, as one line of JSON for each record, oldest first.

    The group oneadmin sees all records. Other users see their own calls, and those about their
    objects.
    """
    uid = -1 if by is None else session.identify(USER, by)
    following = str(after)
    printed = 0
    while following and printed != limit:
        page = session.call("one.zone.audit", following, uid, *subject, since, until)
        following, *lines = str(page).split("\n")
        for line in lines[: limit and limit - printed]:
            echo(line)
            printed += 1
