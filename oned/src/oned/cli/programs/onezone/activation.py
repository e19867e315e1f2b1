"""``onezone activate``: lets an imported or restored zone begin to manage its hosts.

An imported zone then adopts, or takes over, the existing VMs and images.
"""

import click
lazy from lxml.etree import _Element

from oned.cli.command import ResourceCommand
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import ZONE, CommandError
from oned.cli.toolkit.session import Session
from oned.cli.toolkit.zone_argument import zone_argument
lazy from oned.cli.polling import attempts
lazy from oned.cli.toolkit import outages
lazy from oned.template import Template


@click.command("activate", cls=ResourceCommand)
@zone_argument()
@click.option("--check", is_flag=True, help="Change nothing; in an active zone, show the progress")
@click.option(
    "--front-end", "front_ends", metavar="host", multiple=True, help="A front-end of OpenNebula"
)
@click.option("--skip", metavar="host", multiple=True, help="A front-end or host that is off")
@click.option("--force", is_flag=True, help="In a copy: take the hosts even from a live original")
@click.option(
    "--wait",
    metavar="seconds",
    type=click.IntRange(0),
    default=3600,
    help="How long to follow the adoption (default: 3600)",
)
@connected
def activate(
    session: Session,
    *,
    zoneid: str,
    check: bool,
    front_ends: tuple[str, ...],
    skip: tuple[str, ...],
    force: bool,
    wait: int,
) -> None:
    """Let an imported or restored zone take over its hosts, VMs and images.

    An imported zone first checks over SSH that OpenNebula is stopped on its front-ends and hosts. A
    restored one checks that its original is. After that there is no way back. In an active zone,
    it overrules a host's word that another zone has taken over, or else repeats the adoptions that
    have failed.
    """
    zone = session.identify(ZONE, zoneid)
    options = Template()
    for name, values in (("FRONT_ENDS", front_ends), ("SKIP", skip)):
        if values:
            options.set(name, " ".join(values))
    if force:
        options.set("FORCE", "YES")

    def ask(*, check_only: bool) -> _Element:
        """Call ``one.zone.activate``, retrying during outages, and return its answer."""
        return outages.through_outages(
            lambda: session.document("one.zone.activate", zone, check_only, options.to_text())
        )

    answer = ask(check_only=check)
    shown = ""
    for note in answer.iterfind("NOTE"):
        echo(f"Note: {note.text}")
    for number in attempts(0 if check else wait, outages.POLL_SECONDS):
        answer = answer if number == 1 else ask(check_only=True)
        if not (progress := _progress(answer)):
            break
        if progress != shown:
            echo(shown := progress)
    _conclude(answer, zone)


def _progress(answer: _Element) -> str:
    """Return a line about the activation's progress, or "" if nothing is in progress."""
    if answer.findtext("PHASE") == "activating":
        return "Activating"
    vms, images = (int(answer.findtext(tag, "0")) for tag in ("OPEN_VMS", "OPEN_IMAGES"))
    return f"Still to adopt: VMs {vms}, images {images}" if vms or images else ""


def _conclude(answer: _Element, zone: int) -> None:
    """Print the activation's outcome, or raise ``CommandError`` with the answer's problems."""
    is_inactive = answer.findtext("PHASE") == "inactive"
    if lines := "".join(f"\n  {problem.text}" for problem in answer.iterfind("PROBLEM")):
        if is_inactive:
            raise CommandError(f"Zone {zone} cannot be activated yet:{lines}")
        raise CommandError(f"Not adopted. To try again, run 'onezone activate {zone}':{lines}")
    if is_inactive:
        echo(f"Zone {zone} can be activated.")
    elif _progress(answer):
        echo(f"The zone goes on by itself. To follow it: onezone activate {zone} --check")
    else:
        echo(f"Zone {zone} is active.")
