"""Builds ``onebackupjob``, and adds ``create`` and ``sched-update``."""

from oned.cli.declare import scheduling
from oned.cli.declare.parameters import NAME, Given, Option, TemplateFile, attributes, template_text
from oned.cli.programs.onebackupjob import PROGRAM
from oned.cli.programs.onevm.schedule_commands import update_command
from oned.cli.terminal import echo
from oned.cli.toolkit import inputs
from oned.cli.toolkit.builder import build
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import Resource
lazy from oned.cli.toolkit.session import Session
lazy from oned.template import Template

_ATTRIBUTES = {
    "NAME": NAME,
    "DESCRIPTION": Option("", "--description", "text", "What it is for"),
    "BACKUP_VMS": Option("", "--vms", "id,id|all", "Its VMs, in the order of their backups"),
    "DATASTORE_ID": Option("-d", "--datastore", "id|name", "Its backup datastore", "datastore"),
    "KEEP_LAST": Option("", "--keep", "number", "Backups or increments to keep of each VM"),
    "MODE": Option("", "--mode", "full|increment", "The kind of backups", convert=str.upper),
}


def _compose(given: Given) -> str:
    """Return the template text of the backup job that the options describe."""
    options = {attribute: option.name for attribute, option in _ATTRIBUTES.items()}
    return template_text(*attributes(given, **options).items())


_TEMPLATE = TemplateFile(tuple(_ATTRIBUTES.values()), _compose)

onebackupjob = build(PROGRAM)
onebackupjob.add_command(update_command("sched-update", Resource(PROGRAM.noun), "bjid"))


@onebackupjob.command("create")
@inputs.takes(_TEMPLATE, *scheduling.OPTIONS)
@connected
def create(session: Session, typed: inputs.Words) -> None:
    """Create a backup job from a file, a pipe or the options.

    With "--vms all" it covers every VM that you may manage, also those that are created later.
    """
    text = inputs.template(session, _TEMPLATE, typed)
    if any(option.name in typed for option in scheduling.OPTIONS):
        # In one call, so that a wrong schedule leaves no job behind.
        (action,) = inputs.values(session, [scheduling.template("backup", [])], typed)
        text = f"{Template.parse(text).to_text()}\n{action}"
    echo(f"ID: {session.call('one.backupjob.allocate', text)}")
