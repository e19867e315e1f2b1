"""Starts a guest paused on a new host, while its former place is still the valid one.

Such a *loaded* guest has written nothing and keeps its checkpoint, the file with its memory. So if
loading fails, the VM can stay where it was.
"""

from oned.agent.protocol import Result, Work
from oned.agent.protocol.guests import Checkpoint
from oned.resources.vms.capacity.dedicated import booking
from oned.resources.vms.contextualization import network_settings
from oned.resources.vms.lifecycle import Role, Run, work
from oned.resources.vms.lifecycle.placements import PLACEMENTS
from oned.resources.vms.machine import consoles

PORT_CHANGES_MAX = 3
"""How often loading is repeated with another console port, if a program occupies the last one."""


def from_checkpoint(run: Run, role: Role, former_directory: str, port: int) -> Work:
    """Build the work that loads a saved guest at a placement. A ``port`` of 0 is unchanged."""
    return Checkpoint(
        action="checkpoint",
        verb="load",
        machine=work.machine(run.call, run.vm_at(role)),
        former_directory=former_directory,
        port=port,
    )


def for_boot(run: Run) -> Work:
    """Build the work that starts a new domain, paused, at the target of a migration."""
    consoles.protect(run.call, run.vm, run.placement(Role.TARGET).host_id)  # not only in the copy
    network_settings.before_boot(run.call, run.vm)
    vm = run.vm_at(Role.TARGET)
    if booking.is_needed(vm):
        booking.show(vm, run.placement(Role.TARGET).booking)
    return {**work.boot(run.call, vm), "is_paused": True}


def has_succeeded(result: Result) -> bool:
    """Return True if an order to load a guest is done, and its domain still exists."""
    return result["outcome"] == "done" and result.get("running", True)


def cause(run: Run) -> str:
    """Return the host's reason why the current order has failed."""
    return run.problem.partition(": ")[2] or "Its domain has stopped"


def renew_home(run: Run) -> None:
    """Give the VM's current placement the highest epoch, so that it can use its storage again."""
    home = run.placement(Role.HOME)
    others = [placement for placement in run.placements if placement != home]
    run.book([*others, home._replace(epoch=run.draft.new_id(PLACEMENTS.name))])
