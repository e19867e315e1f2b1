"""``onehook show``, ``onehook log``, and the commands for stored scripts."""

from base64 import b64decode, b64encode
from datetime import datetime
from pathlib import Path

import click

from oned.cli.command import argument
from oned.cli.declare import ownership
from oned.cli.declare.program import Column, Section
from oned.cli.declare.values import local_time, text, word
from oned.cli.programs.onehook import PROGRAM
from oned.cli.terminal import echo
from oned.cli.toolkit import reports
from oned.cli.toolkit.builder import build
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError, Resource, document_options
from oned.cli.toolkit.tables import Table
lazy from oned.cli.toolkit.documents import print_document
lazy from oned.cli.toolkit.sections import print_sections
lazy from oned.cli.toolkit.session import Session

_HOOK = Resource("hook")
_RECORDS = "HOOKLOG/HOOK_EXECUTION_RECORD"
_CODE = "EXECUTION_RESULT/CODE"
_TIME = reports.Time(["%m/%d/%y", *reports.TIME.formats])
_COLUMNS = (
    Column("HOOK", "ID of the hook", 4, text("HOOK_ID"), adjusts=True),
    Column("ID", "ID of the execution", 4, text("EXECUTION_ID"), adjusts=True),
    Column("TIMESTAMP", "When it ended", 15, local_time("TIMESTAMP")),
    Column("RC", "Exit code", 3, text(_CODE)),
    Column("EXECUTION", "Result", 9, word(_CODE, {"0": "SUCCESS"}, other="ERROR")),
)
_INFORMATION = Section(
    "HOOK {ID} INFORMATION",
    (*[(name, text(name)) for name in ("ID", "NAME", "TYPE")], ownership.LOCK_FACT),
    18,
)
_DETAILS = (
    Section("HOOK TEMPLATE", template="TEMPLATE"),
    Section("EXECUTION LOG", rows=_RECORDS, columns=_COLUMNS[1:], optional=True),
)
_EXECUTION = Section(
    "HOOK EXECUTION RECORD",
    (
        ("EXECUTION ID", text("EXECUTION_ID")),
        ("TIMESTAMP", local_time("TIMESTAMP")),
        ("COMMAND", text("EXECUTION_RESULT/COMMAND")),
        ("ARGUMENTS", text("ARGUMENTS")),
        ("REMOTE HOST", lambda record: record.findtext("REMOTE_HOST")),
        ("EXIT CODE", text(_CODE)),
    ),
    18,
)
_SCRIPT_COLUMNS = (
    Column("NAME", "What COMMAND calls it", 19, text("NAME"), left=True, adjusts=True),
    Column("BYTES", "Its size", 6, text("SIZE")),
    Column("STORED", "When it was stored", 15, local_time("TIME")),
)
_SCRIPT_BYTES = 128 * 2**10 + 1
"""Enough for the server to see that a file is too large."""

onehook = build(PROGRAM)


@onehook.command("show")
@argument("hookid")
@click.option("-e", "--execution", type=int, metavar="id", help="Show this execution's output")
@document_options
@connected
def show(session: Session, hookid: str, execution: int | None, form: str | None) -> None:
    """Show a hook and its executions."""
    hook = session.document("one.hook.info", session.identify(_HOOK, hookid))
    path = "." if execution is None else f"{_RECORDS}[EXECUTION_ID='{execution}']"
    if (record := hook.find(path)) is None:
        raise CommandError(f"Cannot find execution record {execution}")
    if form:
        print_document(hook, form, lists=PROGRAM.lists)
    elif execution is None:
        print_sections(session, hook, (_INFORMATION, *_DETAILS))
    else:
        print_sections(session, hook, (_INFORMATION, _EXECUTION._replace(each=path)))
        for name in ("STDOUT", "STDERR"):
            output = b64decode(record.findtext(f"EXECUTION_RESULT/{name}") or "")
            echo(f"\nEXECUTION {name}\n{output.decode(errors='replace').rstrip()}")


@onehook.command("log")
@click.option("--since", type=_TIME, metavar="date", help="Only executions from this time on")
@click.option("--until", type=_TIME, metavar="date", help="Only executions up to this time")
@click.option("--hook-id", "hook", metavar="id|name", help="Only executions of this hook")
@click.option("--error", is_flag=True, help="Only failed executions")
@click.option("--success", is_flag=True, help="Only successful executions")
@document_options
@connected
def log(
    session: Session,
    *,
    hook: str | None,
    error: bool,
    success: bool,
    form: str | None,
    **period: datetime | None,
) -> None:
    """List the executions of hooks."""
    ends = (period["since"], period["until"])
    times = [int(moment.timestamp()) if moment else reports.NO_LIMIT for moment in ends]
    oid = reports.NO_LIMIT if hook is None else session.identify(_HOOK, hook)
    records = session.document("one.hooklog.info", *times, oid, success - error)
    if form:
        print_document(records, form, lists=PROGRAM.lists)
    elif len(records):
        echo(Table(_COLUMNS).render(list(records)))


@onehook.command("script-add")
@argument("file")
@connected
def add_script(session: Session, file: str) -> None:
    """Store a script for all servers, in place of any other of that name.

    A hook runs it if its COMMAND begins with the file's name, without the directory.
    """
    path = Path(file)
    try:
        with path.open("rb") as source:
            content = source.read(_SCRIPT_BYTES)
    except OSError as error:
        raise CommandError(f'"{file}" cannot be read: {error.strerror}') from None
    session.call("one.hook.setscript", path.name, b64encode(content).decode())
    echo(f"{path.name} is stored for all servers.")


@onehook.command("script-list")
@connected
def list_scripts(session: Session) -> None:
    """List the stored scripts."""
    echo(Table(_SCRIPT_COLUMNS).render(list(session.document("one.hook.scripts"))))


@onehook.command("script-delete")
@argument("name")
@connected
def delete_script(session: Session, name: str) -> None:
    """Delete a stored script that no hook uses."""
    session.call("one.hook.delscript", name)
