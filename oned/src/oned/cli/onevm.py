"""``onevm log``; the rest is declared."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from oned.cli.command import argument
from oned.cli.programs import build
from oned.cli.resource import Resource, connected, document_options
from oned.cli.terminal import echo
from oned.commands.values import number
from oned.resources.onevm import PROGRAM

if TYPE_CHECKING:
    from oned.cli.session import Session

onevm = build(PROGRAM)


@onevm.command("log")
@argument("vmid")
@document_options
@connected
def log(session: Session, vmid: str, form: str | None) -> None:
    """Show what happened to a virtual machine, oldest first.

    The log is replicated, so it is the same after a failover.
    """
    from oned.cli.documents import print_document  # noqa: PLC0415 (help needs no XML parser)

    entries = session.document("one.vm.log", session.identify(Resource("vm"), vmid))
    if form:
        print_document(entries, form, lists=["ENTRY"])
        return
    for entry in entries:
        message = (entry.findtext("MESSAGE") or "").rstrip().replace("\n", "\n    ")
        echo(f"{time.ctime(number(entry, 'TIME'))} [{entry.findtext('SEVERITY')}]: {message}")
