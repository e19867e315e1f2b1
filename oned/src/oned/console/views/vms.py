"""The views of one VM: its details, its placement, its screen, and the template of a new one."""

from collections import defaultdict
from collections.abc import Hashable, Iterator

from lxml import etree

from oned.console import audience, messages, seen_parts
from oned.console.views import summaries, vm_keys, vm_parts
from oned.console.views.base import Json, View, numbers, texts
from oned.model.access.permissions import Right
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, action_error
from oned.model.work_phrases import capitalized
from oned.resources.vms import lifecycle
from oned.resources.vms.guest import tunnels
from oned.resources.vms.lifecycle import store
from oned.resources.vms.lifecycle.rights import rights
from oned.resources.vms.machine import firmware, hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules.model import SCHEDULES
from oned.template import warnings
from oned.template.user_inputs import UserInput

LOG_ENTRIES = 200
NAMES_FOR_A_REASON = 10

_RIGHTS_OF_KINDS = {
    "live-migrate": "migrate",
    "migrate": "migrate",
    **dict.fromkeys(("snapshot-create", "snapshot-revert", "snapshot-delete"), "snapshot"),
}
"""The operations that have a method of their own, with their names in VM_*_OPERATIONS."""

_FORMS_OF_OPERATIONS = {
    "backup": ("backup",),
    "disk-attach": ("disk-attach", "disk-detach", "iso-attach", "iso-eject"),
    "disk-resize": ("disk-resize",),
    "disk-saveas": ("clone", "save", "disk-save"),
    "disk-snapshot": ("disk-snapshot-create", "disk-snapshot-revert", "disk-snapshot-delete"),
    "nic-attach": ("nic-attach", "nic-detach"),
    "rename": ("rename",),
    "resize": ("resize",),
    "restore": ("restore",),
    "sched-action": ("schedule", "unschedule"),
    "sg-attach": ("sg-attach", "sg-detach"),
    "snapshot": ("snapshot-create", "snapshot-revert", "snapshot-delete"),
    "update": ("describe", "ha-policy"),
    "updateconf": ("keys", "backup-settings", "boot-order", "cpu-model", "screen", "tpm"),
}
"""The forms, without "vm-", that each name in VM_*_OPERATIONS governs, except those of actions."""


def log_entries(log: etree._Element) -> list[Json]:
    """Return the last ``LOG_ENTRIES`` entries in a VM's log XML as dicts, oldest first."""
    return [
        numbers(entry, time="TIME") | texts(entry, severity="SEVERITY", message="MESSAGE")
        for entry in log.findall("ENTRY")[-LOG_ENTRIES:]
    ]


def _offered(call: Call, vm: Vm) -> Iterator[str]:
    """Yield the actions that the VM's state and the user's rights allow, to show their buttons."""
    run = store.load(Draft(call), vm)
    possible = {}
    for operation in lifecycle.KINDS.values():
        kind = operation.KIND
        for name, arguments in kind.actions.items():
            if operation(**arguments).may_begin(run):
                possible[name] = name.removesuffix("-hard")
        if kind.name in _RIGHTS_OF_KINDS and run.state in kind.begins_in:
            possible[kind.name] = _RIGHTS_OF_KINDS[kind.name]
    if run.state.is_failure:
        possible["retry"] = "retry"
    needed = rights(call, possible.values())
    allowed = {
        right for right in set(needed.values()) if call.may(access.needs(right, vm, Vm.KIND))
    }
    return (name for name, operation in possible.items() if needed[operation] in allowed)


def _permitted_forms(call: Call, vm: Vm) -> list[str]:
    """Return the forms in ``_FORMS_OF_OPERATIONS`` that the user's rights on the VM allow."""
    return [
        form
        for operation, right in rights(call, _FORMS_OF_OPERATIONS).items()
        if call.may(access.needs(right, vm, Vm.KIND, lock=False))
        for form in _FORMS_OF_OPERATIONS[operation]
    ]


class _OfVm(View):
    def stamp(self) -> Hashable:
        """Return a value that changes with the VM, its operation and its log."""
        return self.shared.journal.of(Vm.KIND.table, self.query.id)


class VmView(_OfVm):
    def stamp(self) -> Hashable:
        """Return a value that changes with the VM, and with the table of scheduled actions."""
        return super().stamp(), self.viewer.versions(SCHEDULES.name)

    async def read(self) -> Json:
        """Return the data of a VM's page: summary, allowed actions, devices, snapshots and log."""
        viewer = self.viewer
        oid = self.query.id
        shown = viewer.vm(oid)
        call = viewer.call()
        vm = call.load(Vm, oid)
        log = viewer.document("one.vm.log", oid)
        own = {name: f"USER_TEMPLATE/{name.upper()}" for name in ("description", "labels")}
        may_manage = call.may(access.needs(Right.MANAGE, vm, Vm.KIND, lock=False))
        bootable = vm_parts.boot_devices(vm)
        return summaries.vm_row(shown) | {
            **texts(shown, group_name="GNAME", lock="LOCK/LOCKED", **own),
            **texts(shown, warnings=f"USER_TEMPLATE/{warnings.ATTRIBUTE}"),
            **texts(shown, context="TEMPLATE/CONTEXT/TARGET"),
            "actions": sorted(_offered(call, vm)),
            "parts": seen_parts.describe(viewer, [("vm", oid)]),
            "keys": vm_keys.describe(call, vm),
            "users": audience.describe(call, vm) if may_manage else None,
            "only_forms": None if may_manage else _permitted_forms(call, vm),
            "vcpus": hardware.vcpus(vm),
            "boot_order": [bootable[device] for device in vm_parts.boot_order(viewer, vm)],
            "firmware": "BIOS" if hardware.firmware(vm) == "BIOS" else "UEFI",
            "has_secure_boot": hardware.has_secure_boot(vm),
            "tpm": firmware.tpm_model(vm),
            "cpu_model": hardware.section(vm, "CPU_MODEL").get("MODEL", ""),
            "screen": hardware.section(vm, "GRAPHICS").get("TYPE", "").upper(),
            "guest_settings": vm_parts.guest_settings(vm),
            "disks": list(vm_parts.disks(vm)),
            "nics": list(vm_parts.nics(shown)),
            "pci": list(vm_parts.pci_devices(shown)),
            "snapshots": vm_parts.snapshots(vm),
            "has_local_disks": vm_parts.has_local_disks(viewer, vm),
            "backups": len(vm.backups.images),
            "schedule": vm_parts.scheduled_actions(viewer, vm),
            "log": [
                entry | {"message": capitalized(messages.plain(entry["message"]))}
                for entry in log_entries(log)
            ],
            "log_entries": len(log),
        }


def placement(found: etree._Element) -> Json:
    """Convert the scheduler's XML explanation, as from ``one.vm.why``, into a dict.

    It has the ``best`` host's ID or None, the ``suitable`` hosts, and ``notes``. For each reason,
    ``excluded`` counts the hosts and lists the first ``NAMES_FOR_A_REASON``.
    """
    by_reason: dict[str, list[Json]] = defaultdict(list)
    for host in found.iterfind("HOST"):
        by_reason[messages.plain(host.findtext("REASON") or "")].append(
            numbers(host, id="ID") | texts(host, name="NAME")
        )
    return {
        "notes": [messages.plain(note.text or "") for note in found.iterfind("NOTE")],
        **numbers(found, best="CHOICE/HOST_ID"),
        "suitable": by_reason.pop("", []),
        "excluded": [
            {"reason": reason, "count": len(hosts), "hosts": hosts[:NAMES_FOR_A_REASON]}
            for reason, hosts in by_reason.items()
        ],
    }


class PlacementView(_OfVm):
    async def read(self) -> Json:
        """Return the hosts that could take the VM, and why the others cannot."""
        return placement(await self.viewer.streamed("one.vm.why", self.query.id))


class ScreenView(_OfVm):
    """Whether the screen can be opened. A browser is not told why a WebSocket was refused."""

    async def read(self) -> Json:
        """Return what the browser needs to open the VM's VNC screen.

        That is the host, the VNC password, and whether noVNC is installed. If the screen cannot be
        opened, the result has only ``refusal``, with the reason.
        """
        vm = self.viewer.vm(self.query.id)
        try:
            destination = tunnels.resolve(self.viewer.call(), tunnels.Wanted(self.query.id, "vnc"))
            if vm.findtext("HISTORY_RECORDS/HISTORY[last()]/VM_MAD") == "dummy":
                raise action_error("This VM is on a simulated host, and has no screen")
        except Failure as failure:
            return {"refusal": failure.text}
        return {
            "has_novnc": self.shared.assets.novnc_directory() is not None,
            "host": destination.target.host,
            **texts(vm, password="TEMPLATE/GRAPHICS/PASSWD"),  # noqa: S106 (a path)
        }


def user_inputs(template: etree._Element) -> dict[str, UserInput]:
    """Return a template's USER_INPUTS by name, beginning with those in INPUTS_ORDER."""
    questions = {
        str(element.tag): UserInput.parse(element.text or "")
        for element in template.iterfind("TEMPLATE/USER_INPUTS/*")
    }
    order = (template.findtext("TEMPLATE/INPUTS_ORDER") or "").upper().replace(",", " ").split()
    return {name: questions[name] for name in order if name in questions} | questions
