"""Builds ``onevm``, and adds ``log``, ``why`` and the other modules' click commands."""

import time

from oned.cli.command import argument
from oned.cli.declare.values import number
from oned.cli.programs.onevm import (
    PROGRAM,
    access,
    guest_exec,
    schedule_commands,
    snapshot_commands,
)
from oned.cli.terminal import echo
from oned.cli.toolkit.builder import build
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import Resource, document_options
lazy from oned.cli.toolkit.documents import print_document
lazy from oned.cli.toolkit.placement import print_placement
lazy from oned.cli.toolkit.session import Session
lazy from oned.model.work_phrases import readable

onevm = build(PROGRAM)
for _command in (
    *snapshot_commands.CLICK_COMMANDS,
    *access.CLICK_COMMANDS,
    *guest_exec.CLICK_COMMANDS,
    *schedule_commands.CLICK_COMMANDS,
):
    onevm.add_command(_command)


@onevm.command("log")
@argument("vmid")
@document_options
@connected
def log(session: Session, vmid: str, form: str | None) -> None:
    """Show what happened to a virtual machine, oldest first.

    The log is replicated, so it is the same after a failover.
    Scripts should read --json or --xml, which have the stored wording.
    """
    entries = session.document("one.vm.log", session.identify(Resource("vm"), vmid))
    if form:
        print_document(entries, form, lists=["ENTRY"])
        return
    for entry in entries:
        message = readable(entry.findtext("MESSAGE") or "").rstrip().replace("\n", "\n    ")
        echo(f"{time.ctime(number(entry, 'TIME'))} [{entry.findtext('SEVERITY')}]: {message}")


@onevm.command("why")
@argument("vmid")
@document_options
@connected
def why(session: Session, vmid: str, form: str | None) -> None:
    """Show where the scheduler would put a VM, and what excludes each other host."""
    placement = session.document("one.vm.why", session.identify(Resource("vm"), vmid))
    if form:
        print_document(placement, form, lists=["HOST", "NIC", "NOTE"])
    else:
        print_placement(placement)
