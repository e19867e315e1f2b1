"""``onezone audit``: prints the zone's audit records."""

import json
import re
import time
from datetime import datetime
from typing import Any

import click

from oned.cli.command import ResourceCommand
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import USER
from oned.cli.toolkit.session import Session
lazy from oned.model.audit import sentences

_UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
_OBJECT = re.compile(r"([A-Za-z]+)(?::([0-9]{1,9})|(:.+))?")


def _seconds(_context: click.Context, _option: click.Parameter, text: str | None) -> str:
    """Convert an option's ISO time, or an age such as 2h, to Unix seconds; "" if not given."""
    if text is None:
        return ""
    try:
        if ago := re.fullmatch(r"([0-9]{1,9})([smhd])", text):
            moment = time.time() - int(ago[1]) * _UNITS[ago[2]]
        else:
            moment = datetime.fromisoformat(text).timestamp()
    except ValueError, OverflowError:
        raise click.BadParameter("give a time such as 2027-01-31T08:00, or an age: 2h") from None
    return str(max(int(moment), 0))


def _object(_context: click.Context, _option: click.Parameter, text: str | None) -> tuple[str, int]:
    """Parse ``TYPE[:ID|NAME]`` into ``TYPE[:NAME]`` and the ID, with "" and -1 if missing."""
    if text is None:
        return "", -1
    if not (match := _OBJECT.fullmatch(text)):
        raise click.BadParameter("give a type, or a type and an ID or name: vm, vm:42 or user:ann")
    return match[1].lower() + (match[3] or ""), int(match[2] or -1)


def _print_text(record: dict[str, Any]) -> None:
    """Print a record's time, author and call, a line for each change or object, and any cause."""
    refusal = f", refused: {record['error']}" if "error" in record else ""
    action = record["parameters"].get("action")
    if record["parameters"].get("enable") is False:  # The same method enables and disables.
        action = "disable"
    call = f"{record['call']} {action}" if action else record["call"]
    details = [*sentences.of_changes(record)] or map(sentences.title, record["objects"])
    heading = f"{record['time']} {sentences.author(record)}: {call}{refusal}"
    if refusal:
        details = [*details, sentences.of_refusal(record["call"], record["error"])]
    for line in (heading, *(f"  {detail}" for detail in details)):
        echo("".join(char if char.isprintable() else ascii(char)[1:-1] for char in line))


@click.command("audit", cls=ResourceCommand)
@click.option("--by", metavar="USER", help="Only the calls of this user, by name or ID.")
@click.option(
    "--object",
    "subject",
    metavar="TYPE[:ID|NAME]",
    callback=_object,
    help="Only the calls about this object or type, such as vm:42, user:ann or user.",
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
@click.option("--text", "as_text", is_flag=True, help="Print sentences instead of JSON.")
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
    as_text: bool = False,
) -> None:
    """Print the audit log: who did what, as one line of JSON for each record.

    The group oneadmin sees all records. Other users see their own calls, and those about their
    objects and the groups that they administer. A name also finds deleted users and objects.
    """
    digits = by is not None and re.fullmatch(r"\d{1,9}", by)
    uid = int(digits[0]) if digits else -1
    name = None if digits else by
    following = str(after)
    printed = 0
    while following and printed != limit and name != "":
        page = session.call("one.zone.audit", following, uid, *subject, since, until, name or "")
        following, *lines = str(page).split("\n")
        for line in lines[: limit and limit - printed]:
            if as_text:
                _print_text(json.loads(line))
            else:
                echo(line)
            printed += 1
    if name is not None and not printed:
        session.identify(USER, name)  # This reports a misspelt name.
