"""Console forms for the actions of ``one.vm.action``, and for retrying a failed operation."""

from typing import ClassVar

from oned.console.forms.base import FORMS, ApiCall, Form
from oned.console.forms.vm_base import VmForm
from oned.console.viewer import Viewer
from oned.model import power_actions
from oned.resources.vms.methods import actions
from oned.resources.vms.storage import stored_files
from oned.resources.vms.storage.disks import is_cdrom

_RETRY = 2

_TITLES = {
    "resume": "Start",
    "resched": "Reschedule",
    "unresched": "Cancel rescheduling",
    "poweroff": "Power off",
    "poweroff-hard": "Force off",
    "reboot-hard": "Reset",
    "undeploy-hard": "Force undeploy",
    "terminate-hard": "Force terminate",
}
"""The titles that differ from their action's name."""
_HARMLESS = ("hold", "release", "resume", "resched", "unresched")


def action_warning(viewer: Viewer, action: str) -> str:
    """Return a power action's description, or the general warning of another VM action's form."""
    descriptions = power_actions.describe_all(viewer.call().config.shutdown_timeout_seconds)
    return descriptions.get(action) or FORMS[f"vm-{action}"].WARNING


class _Action(VmForm):
    ACTION: ClassVar[str]

    def warning(self) -> str:
        """Return what the action keeps and loses, or "" if it does not interrupt the guest."""
        return action_warning(self.viewer, self.ACTION)

    def notes(self) -> list[str]:
        """Return notes on saved memory that is lost, or on what a termination does to each disk."""
        is_forced = self.ACTION in ("poweroff-hard", "undeploy-hard")
        if is_forced and stored_files.may_have_checkpoint(self.vm):
            return ["The saved memory is discarded. At its next start, the guest boots."]
        disks = self.vm.spec.vectors("DISK") if self.ACTION.startswith("terminate") else ()
        deleted = []
        kept = []
        for disk in disks:
            if disk.get("PERSISTENT") == "YES" and "IMAGE" in disk:
                kept.append(disk["IMAGE"])
            elif not is_cdrom(disk):
                source = f"its copy of {disk['IMAGE']}" if "IMAGE" in disk else "volatile"
                deleted.append(f"{disk.get('TARGET', 'a disk')} ({source})")
        fates = {
            "Disks that are deleted": deleted,
            "Persistent disks stay on the Images page": kept,
        }
        return [f"{fate}: {', '.join(names)}." for fate, names in fates.items() if names]

    def call(self) -> ApiCall:
        """Build the ``one.vm.action`` call for this form's ``ACTION``."""
        return ApiCall("one.vm.action", self.ACTION, self.id)


for _name in actions.names():
    _title = _TITLES.get(_name, _name.capitalize())
    _warning = "" if _name in _HARMLESS else "This may interrupt the guest."
    _facts = {"NAME": f"vm-{_name}", "ACTION": _name, "TITLE": _title, "WARNING": _warning}
    type(_title, (_Action,), _facts)


class Retry(Form):
    NAME = "vm-retry"
    TITLE = "Retry"

    def call(self) -> ApiCall:
        """Build the ``one.vm.recover`` call that retries the VM's failed operation."""
        return ApiCall("one.vm.recover", self.id, _RETRY)
