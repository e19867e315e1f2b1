"""``onezone handover`` and ``onezone promote``: switch from a primary zone to its standby."""

import click

from oned.cli.command import ResourceCommand
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import ZONE, CommandError
from oned.cli.toolkit.session import Session
from oned.cli.toolkit.zone_argument import zone_argument
lazy from oned.cli.polling import attempts
lazy from oned.cli.toolkit import outages

FLUSH_SECONDS = 120


@click.command("handover", cls=ResourceCommand)
@zone_argument()
@connected
def handover(session: Session, *, zoneid: str) -> None:
    """Stop this zone's writes and archive the last ones, so that its standby can take over.

    The zone becomes inactive and read-only; its VMs keep running. Next, run "onezone promote" on
    the standby. Until then, "onezone activate" cancels the handover.
    """
    zone = session.identify(ZONE, zoneid)
    for _ in attempts(FLUSH_SECONDS, outages.POLL_SECONDS / 4):
        if outages.through_outages(lambda: session.call("one.zone.handover", zone)):
            break
    else:
        raise CommandError(
            "Writes are stopped, but the archive still lacks the last ones. Repeat this"
            f" command, or cancel the handover with 'onezone activate {zone}'"
        )
    echo(f"Zone {zone} is read-only and fully archived. On the standby: onezone promote {zone}")


@click.command("promote", cls=ResourceCommand)
@zone_argument()
@click.option("--disaster", is_flag=True, help="The primary is lost: do without its handover")
@click.option("--force", is_flag=True, help="Even if the primary is alive or the standby is behind")
@click.option("--drill", is_flag=True, help="Change nothing; check the archive, hosts and one_key")
@connected
def promote(session: Session, *, zoneid: str, **flags: bool) -> None:
    """Let a standby zone take over its primary's hosts and running VMs.

    The standby first reads the rest of the archive. Without an option, it requires that the primary
    has run "onezone handover", and nothing is lost. With --disaster or --force, changes that were
    not archived are lost, and the precautions of a restore apply. There is no way back: the hosts
    refuse the old primary from then on.
    """
    mode, *others = [name for name, is_set in flags.items() if is_set] or ["planned"]
    if others:
        raise CommandError("Give only one of --disaster, --force and --drill")
    zone = session.identify(ZONE, zoneid)
    answer = outages.through_outages(lambda: session.document("one.zone.promote", zone, mode))
    for note in answer.iterfind("NOTE"):
        echo(f"{note.text}.")
    if lines := "".join(f"\n  {problem.text}" for problem in answer.iterfind("PROBLEM")):
        raise CommandError(f"Zone {zone} is not ready to take over:{lines}")
    echo(f"Zone {zone} is {'ready to take over' if mode == 'drill' else 'active'}.")
