"""``onezone federation resume``: lets a federation's master continue after a restore.

The master either takes the newer accounts from another zone, or rolls all zones back to the backup.
"""

from collections.abc import Iterator

import click
lazy from lxml.etree import _Element

from oned.cli.command import ResourceCommand
from oned.cli.confirmation import agrees, confirm_option
from oned.cli.declare.program import Column
from oned.cli.declare.values import text
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError
from oned.cli.toolkit.session import Session
from oned.cli.toolkit.tables import Table
from oned.manual import cite
lazy from oned.cli.polling import attempts
lazy from oned.cli.toolkit import outages

POLL_SECONDS = 0.1


@click.command("resume", cls=ResourceCommand)
@click.option("--roll-back", is_flag=True, help="Give all zones the accounts of the backup")
@confirm_option()
@connected
def resume(session: Session, roll_back: bool, confirm: bool) -> None:
    """Put a restored master back in service, with the newest accounts that any reachable zone has.

    The command first shows what will change, and asks. Expelled zones stay out in any case.
    """
    differences = outages.through_outages(lambda: session.document("one.federation.differences"))
    echo("\n".join(_preview(differences, roll_back=roll_back)))
    if not (confirm or agrees()):
        raise CommandError("Nothing was changed. Confirm on a terminal, or add --confirm.")
    session.call("one.federation.resume", roll_back, differences.findtext("MARK", ""))
    for _ in attempts(outages.OUTAGE_SECONDS, POLL_SECONDS):
        status = outages.through_outages(lambda: session.document("one.federation.status"))
        if status.findtext("RECOVERING") != "1" or status.findtext("WAITING"):
            break
    if status.findtext("RECOVERING") == "1":
        raise CommandError(f"The master is not done: {status.findtext('WAITING') or 'it is busy'}")
    echo(f"Zone {status.findtext('MASTER_ID')} is the master, and takes shared changes again.")


def _preview(answer: _Element, *, roll_back: bool) -> Iterator[str]:
    """Yield the text that says what resuming will change, from ``one.federation.differences``."""
    rows = answer.findall("DIFFERENCE")
    source = answer.findtext("SOURCE_ID")
    if (master := answer.findtext("MASTER_ID")) != answer.findtext("ZONE_ID"):
        yield f"Zone {master} was promoted after the backup. This zone will become its slave."
    elif not rows:
        yield "No zone that answers has newer shared objects."
    else:
        yield (
            f"All zones will lose the changes that zone {source} has:"
            if roll_back
            else f"This zone will take these changes from zone {source}:"
        )
        columns = [
            Column("OBJECT", "", 20, text("OBJECT"), left=True, adjusts=True),
            Column(
                "CHANGE",
                "",
                8,
                text("ROLLED_BACK" if roll_back else "TAKEN"),
                left=True,
                adjusts=True,
            ),
        ]
        if not roll_back:
            columns.append(Column("GRANTS RIGHTS", "", 16, _grants, left=True))
        yield Table(columns).render(rows)
        if more := int(answer.findtext("COUNT") or 0) - len(rows):
            yield f"There are {more} more."
        if int(answer.findtext("NEW_ACCOUNTS") or 0) and not roll_back:
            yield (
                "The created users and groups get the default quotas, since no other zone has this"
                " zone's. Set theirs again with 'oneuser quota' and 'onegroup quota'."
            )
    for zone in answer.findall("MISSING"):
        yield (
            f"Zone {zone.findtext('ZONE_ID')} is left out: {zone.findtext('REASON')}. When it"
            " returns, it loses the changes that only it has, such as a disabled user."
        )
    if answer.findtext("HELD") == "1" and not roll_back:
        yield "This gives up the rollback that the restore asked for. To do it, add --roll-back."
    if answer.findtext("PARTIAL") == "1":
        yield (
            "The shared objects are incomplete. Afterwards, check the database: see"
            f" {cite('maintain-the-database')}."
        )


def _grants(row: _Element) -> str:
    """Return "no", "yes" or "yes, unconfirmed" for whether a change grants rights."""
    if row.findtext("GRANTS") != "1":
        return "no"
    return "yes, unconfirmed" if row.findtext("ALONE") == "1" else "yes"
