"""``onezone federation``: invite, join, inspect, leave, expel and promote zones."""

import os
import sys
from collections.abc import Callable
from pathlib import Path

import click
lazy from lxml.etree import _Element

from oned.base import textfiles
from oned.base.constants import FEDERATION_TOKEN_PREFIX
from oned.base.errors import PeerError
from oned.cli import credentials
from oned.cli.client import ApiError
from oned.cli.command import ResourceGroup, argument
from oned.cli.confirmation import agrees, confirm_option
from oned.cli.declare.program import Column
from oned.cli.declare.values import local_time, text
from oned.cli.programs.onezone import recovery
from oned.cli.programs.onezone.keys import replace_key
from oned.cli.terminal import echo, has_terminal, read_stdin_line
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import ZONE, CommandError
from oned.cli.toolkit.session import Session
from oned.cli.toolkit.tables import Table
from oned.model.calls.failures import Code
lazy from oned.cli.polling import attempts
lazy from oned.cli.toolkit import outages
lazy from oned.net.pki import files

POLL_SECONDS = 0.1

_INVITED = """\
In the new zone, as oneadmin, within {minutes} minutes:
  onezone federation join TOKEN
The token works once:"""

_FORCED = """\
The old master's changes that have not reached this zone will be lost. If it returns, it becomes a
slave, and lists them in 'onezone federation report'."""

_ZONES = Table(
    [
        Column("ID", "", 4, text("ID")),
        Column("NAME", "", 15, text("NAME"), left=True, adjusts=True),
        Column("ROLE", "", 7, text("ROLE"), left=True),
        Column("LAG", "", 8, lambda zone: zone.findtext("LAG") or "-", left=True),
        Column("CONTACT", "", 12, lambda zone: _ago(zone.findtext("CONTACT")), left=True),
        Column("ADDRESSES", "", 20, text("ADDRESSES"), left=True, adjusts=True),
    ]
)
_LOST_WRITES = Table(
    [
        Column("TIME", "", 14, local_time("TIME"), left=True),
        Column("UID", "", 5, text("UID")),
        Column("METHOD", "", 20, text("METHOD"), left=True, adjusts=True),
        Column("OBJECTS", "", 20, text("OBJECTS"), left=True, adjusts=True),
    ]
)
_ORPHANS = Table(
    [
        Column("KIND", "", 16, text("KIND"), left=True, adjusts=True),
        *(Column(name, "", 8, text(name), adjusts=True) for name in ("OID", "UID", "GID")),
    ]
)


@click.group("federation", cls=ResourceGroup, path="onezone federation")
def federation() -> None:
    """Share users, groups, ACL rules, VDCs and marketplaces with other zones."""


federation.add_command(recovery.resume)
federation.add_command(replace_key)


@federation.command("invite")
@argument("name")
@click.option(
    "--minutes", type=click.IntRange(1, 7 * 24 * 60), default=60, help="Validity (default: 60)"
)
@connected
def invite(session: Session, name: str, minutes: int) -> None:
    """Print a token with which a zone joins under this name. This zone becomes the master.

    An earlier token for the same name stops working.
    """
    token = session.call("one.federation.invite", name, 60 * minutes)
    echo(_INVITED.format(minutes=minutes), err=True)
    echo(token)


@federation.command("join")
@argument("token", required=False)
@click.option(
    "--master-auth",
    metavar="file",
    type=click.Path(path_type=Path, dir_okay=False),
    help="The master's one_auth, if oneadmin's password differs there",
)
@click.option(
    "--keep-accounts", is_flag=True, help="Have the master adopt this zone's own users and groups"
)
@click.option("--replace-accounts", is_flag=True, help="Keep only the master's users and groups")
@click.option("--new-id", is_flag=True, help="Do not ask for the ID that this zone had before")
@click.option(
    "--wait",
    metavar="seconds",
    type=click.IntRange(0),
    default=600,
    help="How long to follow the copy (default: 600)",
)
@connected
def join(
    session: Session, token: str | None, master_auth: Path | None, wait: int, **choices: bool
) -> None:
    """Make this zone a slave, with a token, a file that holds it, or standard input.

    A former member gets its ID again. If the zone's users, groups or rules differ from the
    master's, the command lists that and changes nothing, until an option says what to do.

    oneadmin gets the master's password. The command asks for it if it differs, and writes it into
    this machine's one_auth. Repeat it after any failure.
    """
    token = _read_token(token)
    before = session.client.session
    password = _read_password(master_auth) if master_auth else before.partition(":")[2]
    try:
        zone = _Admin(session, password).do(lambda caller: _join(caller, token, password, choices))
    except ApiError as error:
        is_password = error.attribute == "password" or error.code == Code.AUTHENTICATION
        if master_auth or not is_password or not has_terminal():
            raise
        password = click.prompt("oneadmin's password in the master", hide_input=True, err=True)
        zone = _Admin(session, password).do(lambda caller: _join(caller, token, password, choices))
    echo(f"The master has admitted this zone with the ID {zone}.")
    admin = _Admin(session, password)
    if not _follow(lambda: admin.do(_status), _copying, wait):
        raise CommandError("The zone goes on copying. Repeat this command to finish the join.")
    if (after := f"oneadmin:{password}") != before:
        _replace_credentials(before, after)
    echo(f"Zone {zone} is a slave, and has the master's users.")
    if (lost := admin.do(_status).findtext("LOST_WRITES")) != "0":
        echo(f"Changes that only this zone had: {lost}. See 'onezone federation report'.")


class _Admin:
    """Makes calls during a join, in which oneadmin's password changes to the master's."""

    def __init__(self, session: Session, password: str) -> None:
        """Prepare to call through ``session``, and later as oneadmin with the master's
        ``password``.
        """
        self._session = session
        self._joined = session.of("oneadmin", password)

    def do[T](self, step: Callable[[Session], T]) -> T:
        """Call ``step`` with the current session, and return its result.

        Joining replaces oneadmin's password with the master's. So if the login fails, retry with
        the master's password, and keep that for later calls.
        """
        try:
            return step(self._session)
        except ApiError as error:
            is_same = self._session.client.session == self._joined.client.session
            if error.code != Code.AUTHENTICATION or is_same:
                raise
        self._session = self._joined
        return step(self._session)


def _join(session: Session, token: str, password: str, choices: dict[str, bool]) -> int:
    """Call ``one.federation.join``, and return the ID that the master gives this zone."""
    flags = [choices[name] for name in ("keep_accounts", "replace_accounts", "new_id")]
    return int(session.call("one.federation.join", token, password, *flags))


def _read_token(given: str | None) -> str:
    """Return the invitation token: ``given`` itself, or the content of the file that it names.

    For None or "-", prompt for the token or read it from standard input.
    """
    if given is not None and given.startswith(FEDERATION_TOKEN_PREFIX):
        return given
    if given is None or given == "-":
        if sys.stdin.isatty():
            return str(click.prompt("Token", hide_input=True, err=True))
        return read_stdin_line()
    try:
        return textfiles.read_text(Path(given))
    except OSError as error:  # It may be a damaged token, so it is not quoted.
        raise CommandError(f"This is no token, and no file with one: {error.strerror}") from None


def _read_password(path: Path) -> str:
    """Return the password in a one_auth file. Raise ``CommandError`` unless it is oneadmin's."""
    user, _, password = credentials.find_session({"ONE_AUTH": str(path)}).partition(":")
    if user != "oneadmin":
        raise CommandError(f"{path} must hold oneadmin:PASSWORD")
    return password


def _replace_credentials(before: str, after: str) -> None:
    """Write the login ``after`` to each one_auth file that holds ``before``, and report it.

    A file that cannot be written only gives a message.
    """
    for path in credentials.files_with(os.environ, before):
        try:
            files.write(path.resolve(), f"{after}\n".encode(), files.PRIVATE)
            echo(f"{path} has the master's password now.")
        except PeerError as error:
            echo(f"{error}. Put the master's password there.", err=True)
    echo("Put that password into .one/one_auth on this zone's other servers too.")


def _copying(status: _Element) -> str:
    """Return a progress line while the zone copies the shared objects, and otherwise "".

    Raises:
        CommandError: the zone has left the federation.
    """
    if status.findtext("ROLE") == "standalone":
        raise CommandError("The zone has left the federation meanwhile.")
    return (
        _with_error("Copying the shared objects", status)
        if status.findtext("COPYING") == "1"
        else ""
    )


def _with_error(progress: str, status: _Element) -> str:
    """Return ``progress``, followed by the status's ERROR if there is one."""
    return f"{progress}: {error}" if (error := status.findtext("ERROR")) else progress


def _status(session: Session) -> _Element:
    """Fetch the zone's federation status."""
    return session.document("one.federation.status")


def _follow(read: Callable[[], _Element], progress: Callable[[_Element], str], wait: float) -> bool:
    """Poll a status until the work is done, and return True; False after ``wait`` seconds.

    ``read`` fetches the status. ``progress`` turns it into a line of text, or into "" when the work
    is done. The line is printed whenever it changes.
    """
    shown = ""
    for _ in attempts(wait, POLL_SECONDS):
        if not (line := progress(outages.through_outages(read))):
            return True
        if line != shown:
            echo(shown := line)
    return False


@federation.command("status")
@click.option("-x", "--xml", is_flag=True, help="Show it in XML")
@connected
def show_status(session: Session, xml: bool) -> None:
    """Show this zone's role, and how far each zone is behind the master.

    LAG counts the master's changes that a zone lacks. Only the master knows it of every zone.
    """
    if xml:
        echo(session.call("one.federation.status"))
        return
    status = _status(session)
    zone = status.findtext("ZONE_ID")
    role = status.findtext("ROLE")
    if role == "standalone":
        echo(f"Zone {zone} is in no federation.")
        return
    epoch = status.findtext("EPOCH")
    index = status.findtext("INDEX")
    echo(
        f"Zone {zone} is {'the' if role == 'master' else 'a'} {role}: epoch {epoch}, index {index}."
    )
    if inactive := status.findtext("INACTIVE"):
        echo(f"It talks to no other zone, because {inactive}.")
    elif waiting := status.findtext("WAITING"):
        echo(f"It was restored, and changes no shared object, because {waiting}.")
    elif status.findtext("RECOVERING") == "1":
        echo("It was restored, and compares its shared objects with its slaves'.")
    elif status.findtext("COPYING") == "1":
        echo("It is copying the shared objects.")
    if status.findtext("OUT") == "1":
        echo("The federation refuses it. It can join again with a new token, or leave.")
    elif refusers := status.findtext("REFUSED_BY"):
        echo(f"Zones that refuse it: {refusers}. If one of them is a master, join that one again.")
    if error := status.findtext("ERROR"):
        echo(f"Trouble: {error}")
    if (denials := status.findtext("DENIALS", "0")) != "0":
        echo(f"Lockouts and revoked tokens that the other zones do not know of yet: {denials}.")
    if unaware := status.findtext("UNAWARE_OF_KEY"):
        echo(f"Zones that have not confirmed this zone's new key: {unaware}.")
    if (lost := status.findtext("LOST_WRITES")) != "0":
        echo(f"Changes that only this zone had: {lost}. See 'onezone federation report'.")
    echo("\n" + _ZONES.render(status.findall("ZONE")))


def _ago(seconds: str | None) -> str:
    """Format an age as "5 s ago", or return "-" if there is none."""
    return f"{seconds} s ago" if seconds else "-"


@federation.command("leave")
@connected
def leave(session: Session) -> None:
    """Leave the federation. This zone keeps its ID, and a copy of the shared objects.

    A master can leave only as the last zone.
    """
    echo(f"Zone {session.call('one.federation.leave')} stands alone.")


@federation.command("expel")
@argument("zoneid")
@connected
def expel(session: Session, zoneid: str) -> None:
    """Remove a zone from the federation, and stop accepting its certificate.

    It keeps what it has copied, including all password hashes and login tokens.
    """
    zone = session.call("one.federation.expel", session.identify(ZONE, zoneid))
    echo(f"Zone {zone} is expelled. If it still runs, it can leave, or join with a new token.")


@federation.command("promote")
@click.option("--force", is_flag=True, help="Do not ask the master, which is lost")
@confirm_option("Confirm --force without being asked")
@connected
def promote(session: Session, force: bool, confirm: bool) -> None:
    """Make this zone the master. It catches up first, and the master becomes a slave."""
    if force and not confirm:
        echo(_FORCED, err=True)
        if not agrees("Promote this zone?"):
            raise CommandError("Nothing was changed. Confirm on a terminal, or add --confirm.")
    zone = session.call("one.federation.promote", force)

    def progress(status: _Element) -> str:
        """Return a progress line, or "" once this zone is the master. Raise if that failed."""
        if status.findtext("ROLE") == "master":
            return ""
        if status.findtext("PROMOTING") == "0":
            reason = status.findtext("PROMOTION_ERROR") or "the master did not hand over in time"
            raise CommandError(
                f"Zone {zone} stays a slave: {reason}. If the master is lost for good, use --force."
            )
        return _with_error("Waiting for the master to hand over", status)

    if not _follow(lambda: _status(session), progress, outages.OUTAGE_SECONDS):
        raise CommandError("The outcome is not known yet. See 'onezone federation status'.")
    echo(f"Zone {zone} is the master.")


@federation.command("report")
@click.option("--dismiss", is_flag=True, help="Forget the lost changes after showing them")
@connected
def report(session: Session, dismiss: bool) -> None:
    """List the changes that a forced promotion lost, and objects whose owner is gone."""
    answer = session.document("one.federation.report")
    for tag, title, table in (
        ("LOST_WRITE", "Changes that only this zone had", _LOST_WRITES),
        ("ORPHAN", "Objects whose owner or group was deleted", _ORPHANS),
    ):
        rows = answer.findall(tag)
        echo(f"{title}:\n{table.render(rows)}" if rows else f"{title}: none")
    if dismiss:
        session.call("one.federation.dismiss")
