"""``onevm sched-update``, and charters: series of scheduled actions that limit a VM's life."""

import time

import click

from oned.cli.command import ResourceCommand, argument
from oned.cli.declare.parameters import integer, template_text
from oned.cli.programs.onevm.schedules import PATH, SCHED_ID
from oned.cli.terminal import echo
from oned.cli.toolkit import inputs, layouts
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError, Resource, edited
lazy from oned.cli.client import ApiError
lazy from oned.cli.toolkit.session import Session
lazy from oned.template import Template

_VM = Resource("vm")
_NAME = "SCHED_ACTION"
_DAY = 86400
_DEFAULT_CHARTER = [("suspend", 14 * _DAY, _DAY), ("terminate", 14 * _DAY, _DAY)]
_READ_ONLY = ("ID", "PARENT_ID", "TYPE", "DONE", "MESSAGE")


def update_command(name: str, owner: Resource = _VM, called: str = "vmid") -> click.Command:
    """Build a command that edits a scheduled action of a VM or a backup job (``owner``).

    ``called`` is the name of the argument that identifies the owner.
    """

    @click.command(name, ResourceCommand)
    @argument(called)
    @inputs.takes(SCHED_ID)
    @argument("file", required=False)
    @connected
    def update(session: Session, file: str | None, typed: inputs.Words, **named: str) -> None:
        """Change a scheduled action, with lines such as TIME = 1900000000.

        Without a file they are read from a pipe, or $EDITOR is opened.
        """
        (sched_id,) = inputs.values(session, [SCHED_ID], typed)
        oid = session.identify(owner, named[called])
        action = session.document(f"{owner.prefix}.info", oid).find(f"{PATH}[ID='{sched_id}']")
        if action is None:
            raise CommandError(f"{owner.noun.upper()} {oid} has no scheduled action {sched_id}.")
        items = [(str(item.tag), item.text or "") for item in action if item.tag not in _READ_ONLY]
        text = edited(file, lambda: template_text(*items))
        if _NAME not in (parsed := Template.parse(text)):
            text = template_text((_NAME, {key: parsed.get(key) for key in parsed.names()}))
        session.act(
            owner,
            oid,
            "scheduled action updated",
            lambda _: session.call(f"{owner.prefix}.schedupdate", oid, sched_id, text),
        )

    return update


@click.command("create-chart", ResourceCommand)
@argument("vmid")
@connected
def create_chart(session: Session, vmid: str) -> None:
    """Schedule the actions under :charters: in onevm.yaml.

    By default the VM is suspended in 14 days, and terminated 14 days after that.
    """
    charter = layouts.setting("onevm", "charters", _read_charter) or _DEFAULT_CHARTER
    vm = session.identify(_VM, vmid)
    due = int(time.time())
    added = []
    try:
        for action, seconds, notice in charter:
            due += seconds
            items = {"ACTION": action, "TIME": str(due), "WARNING": str(due - notice)}
            added.append(session.call("one.vm.schedadd", vm, template_text((_NAME, items))))
    except ApiError:
        for sched_id in added:
            session.call("one.vm.scheddelete", vm, sched_id)
        raise
    echo(f"VM {vm}: {', '.join(action for action, _, _ in charter)} scheduled")


def _read_charter(content: dict[str, object]) -> list[tuple[str, int, int]]:
    """Parse ``:charters:`` into (action, seconds after the previous action, seconds of notice)."""
    charter = []
    for action, value in content.items():
        entry = layouts.mapping(value, action)
        notice = layouts.mapping(entry.get("warning"), ":warning").get("time", 0)
        try:
            charter.append(
                (
                    action,
                    integer(str(entry.get("time")).lstrip("+")),
                    integer(str(notice).lstrip("+-")),
                )
            )
        except ValueError:
            raise ValueError(
                f"each :time of the charter {action} must be a number of seconds"
            ) from None
    return charter


CLICK_COMMANDS = (update_command("sched-update"), update_command("update-chart"), create_chart)
