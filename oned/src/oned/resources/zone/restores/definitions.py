"""Splits a VM's stored definition into named parts, so that two versions can be compared.

The definition is everything that is stored for the VM, except what the zone only observes. So a new
field or attribute is compared without a change here. A part's name appears in messages; its value
never does.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import fields

from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.common import sealing
from oned.model.vm_states import State
from oned.resources.settings import backup_settings
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules import recurrence
from oned.resources.vms.schedules.model import ScheduledAction
from oned.resources.vms.storage import stored_files
from oned.template import Template, Vector

_OBSERVED = frozenset(
    {"state", "lcm_state", "deploy_id", "resched", "record", "loaded_as", "ERROR", "SCHED_MESSAGE"}
)
"""The fields and attributes that only report on a VM. Monitoring and the scheduler renew them."""

OWNER = "owner"
"""The key of the part for the VM's user."""

_WORDS = {
    "DISK": "disk",
    "SNAPSHOT": "snapshot",
    "PCI": "PCI device",
    **dict.fromkeys(("uid", "uname"), OWNER),
    **dict.fromkeys(("gid", "gname", "egid"), "its group"),
    "permissions": "its access mode",
    "unknown_xml": "its imported data",
}
"""Names for messages, where the stored one would not do."""

_Parts = Iterator[tuple[str, object]]


def parts(call: Call, vm: Vm, schedules: Iterable[ScheduledAction]) -> dict[str, list[object]]:
    """Return the values that define a VM with these scheduled actions, by the name of each part."""
    by_name = defaultdict[str, list[object]](list)
    for name, value in (*_of_vm(call, vm), *_of_schedules(call.now, schedules)):
        by_name[name].append(value)
    return dict(by_name)


def _of_vm(call: Call, vm: Vm) -> _Parts:
    """Yield a part for each field of a VM. Fields that hold several things give one for each."""
    for name in (field.name for field in fields(vm) if field.name not in _OBSERVED):
        value = getattr(vm, name)
        if isinstance(value, Template):
            yield from _of_template(call, value)
        elif name == "snapshots":
            for disk_id, tree in vm.snapshots.items():
                for snapshot in tree.snapshots:
                    is_active = tree.active == snapshot.id
                    yield f"snapshot {snapshot.id} of disk {disk_id}", (snapshot, is_active)
        elif name == "backups":  # The backups themselves are compared with their datastore.
            settings = map(vm.backups.config.get, backup_settings.FIELDS)
            yield "BACKUP_CONFIG", (vm.backups.job, *settings)
        elif name == "lock":
            yield "its lock", vm.lock and vm.lock.level
        elif name != "sched_actions":
            yield _WORDS.get(name, f"its {name}"), value
    if vm.lifecycle_state is State.SUSPENDED or stored_files.has_memory(vm):
        yield "saved memory", True


def _of_template(call: Call, stored: Template) -> _Parts:
    """Yield a part for each attribute. A vector with an ID, such as a disk, is a part of its own.

    Secrets are compared in clear text if possible, because the zone's key may have changed.
    """
    template = stored.copy()
    with suppress(Failure):
        sealing.unseal(call, Vm.KIND, template)
    for name, value, _ in template:
        if name not in _OBSERVED:
            number = value.get(f"{name}_ID", "") if isinstance(value, Vector) else ""
            yield f"{_WORDS.get(name, name)} {number}".rstrip(), value


def _of_schedules(now: int, schedules: Iterable[ScheduledAction]) -> _Parts:
    """Yield a part for each scheduled action: what is left of it once overdue runs are skipped."""
    for action in schedules:
        left = recurrence.after_run(action, now) if action.is_due(now) else action
        yield f"scheduled action {action.id}", left._replace(done=-1, message="")
