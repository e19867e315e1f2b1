"""``onezone notify``: manages the receivers of the zone's notifications."""

import sys
import time

import click

from oned.cli.command import ResourceGroup
from oned.cli.terminal import echo, read_stdin_line
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError
from oned.cli.toolkit.session import Session
lazy from oned.cli.toolkit import zones


@click.group("notify", cls=ResourceGroup, path="onezone notify")
def notify() -> None:
    """Have the zone report its problems by mail, chat or webhook."""


@notify.command("add")
@click.argument("name")
@click.argument("url", required=False)
@click.option(
    "--heartbeat", is_flag=True, help="Send no messages, but request the URL once a minute"
)
@connected
def add(session: Session, name: str, url: str | None, *, heartbeat: bool) -> None:
    """Send a test to a URL, and store it as a receiver if that works. A name in use is replaced.

    Without the URL, it is asked for, or read from standard input. So it stays out of the history.
        onezone notify add mail 'mailtos://user:password@smtp.example.org?to=ops@example.org'
        onezone notify add chat https://hooks.slack.com/services/T0000/B0000/XXXX
        onezone notify add alive https://hc-ping.com/UUID --heartbeat
    """
    if "://" in name:  # Or it would ask for the URL that was just given.
        raise CommandError("Give the receiver a name first: onezone notify add NAME URL")
    if url is None:
        is_typed = sys.stdin.isatty()
        url = click.prompt("URL", hide_input=True, err=True) if is_typed else read_stdin_line()
    session.call("one.zone.setreceiver", _zone(session), name, url, heartbeat)
    echo(f"{name} has accepted a test, and is stored.")


@notify.command("list")
@connected
def list_receivers(session: Session) -> None:
    """List the receivers and their state. Of each URL, only the scheme is shown."""
    rows = [("NAME", "TYPE", "LAST MESSAGE", "STATE")]
    for receiver in session.document("one.zone.receivers", _zone(session)):
        is_heartbeat = receiver.findtext("HEARTBEAT") == "1"
        sent, error = int(receiver.findtext("LAST_SENT", "0")), receiver.findtext("ERROR")
        rows.append(
            (
                receiver.findtext("NAME", ""),
                "heartbeat" if is_heartbeat else receiver.findtext("SCHEME", ""),
                time.strftime("%Y-%m-%d %H:%M", time.localtime(sent)) if sent else "-",
                f"failing: {error}" if error else "ok",
            )
        )
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        echo("  ".join(map(str.ljust, row, widths, strict=True)).rstrip())


@notify.command("test")
@click.argument("name")
@connected
def test(session: Session, name: str) -> None:
    """Send a test to a receiver."""
    session.call("one.zone.testreceiver", _zone(session), name)
    echo(f"{name} has accepted a test.")


@notify.command("remove")
@click.argument("name")
@connected
def remove(session: Session, name: str) -> None:
    """Remove a receiver."""
    session.call("one.zone.delreceiver", _zone(session), name)


def _zone(session: Session) -> int:
    return zones.answering(session) or 0
