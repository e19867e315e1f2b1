"""Console forms for the actions of ``one.vm.action``, and for retrying a failed operation.

A form is a dialog: ``fields`` yields its inputs, and ``call`` returns the API call for the answers
without sending it.
"""

from __future__ import annotations

from typing import ClassVar

from oned.console.forms.base import ApiCall, Form
from oned.console.forms.vm_base import VmForm
from oned.resources.vms.methods import actions
from oned.resources.vms.storage import stored_files

_RETRY = 2
_SHUTS_DOWN = "The guest is asked to shut down."
_UNSAVED = "The guest gets no chance to save its data."
_DELETES = "This deletes the VM and its non-persistent disks for good."

_TEXTS = {
    "hold": ("Hold", ""),
    "release": ("Release", ""),
    "resume": ("Start", ""),
    "resched": ("Reschedule", ""),
    "unresched": ("Cancel rescheduling", ""),
    "poweroff": ("Power off", f"{_SHUTS_DOWN} The VM keeps its disks and its host."),
    "poweroff-hard": ("Force off", f"This cuts the power. {_UNSAVED}"),
    "reboot": ("Reboot", "The guest is asked to restart. Its services stop meanwhile."),
    "reboot-hard": ("Reset", f"This restarts the VM at once. {_UNSAVED}"),
    "suspend": ("Suspend", "The guest stops running. Its memory is saved on its host."),
    "stop": ("Stop", "The guest stops running. Its memory is saved, and it leaves its host."),
    "undeploy": ("Undeploy", f"{_SHUTS_DOWN} The VM keeps its disks, and leaves its host."),
    "undeploy-hard": ("Force undeploy", f"The VM stops, and leaves its host. {_UNSAVED}"),
    "terminate": ("Terminate", _DELETES),
    "terminate-hard": ("Force terminate", f"{_DELETES} {_UNSAVED}"),
}


class _Action(VmForm):
    ACTION: ClassVar[str]

    def notes(self) -> list[str]:
        """Return a note on saved memory that is lost, or on the disks that a termination keeps."""
        is_forced = self.ACTION in ("poweroff-hard", "undeploy-hard")
        if is_forced and stored_files.may_have_checkpoint(self.vm):
            return ["The saved memory is discarded. At its next start, the guest boots."]
        disks = self.vm.spec.vectors("DISK") if self.ACTION.startswith("terminate") else ()
        kept = ", ".join(it["IMAGE"] for it in disks if it.get("PERSISTENT") == "YES")
        return [f"Persistent disks stay on the Images page: {kept}."] if kept else []

    def call(self) -> ApiCall:
        """Build the ``one.vm.action`` call for this form's ``ACTION``."""
        return ApiCall("one.vm.action", self.ACTION, self.id)


for _name in actions.names():
    _title, _warning = _TEXTS.get(_name, (_name.capitalize(), "This may interrupt the guest."))
    _facts = {"NAME": f"vm-{_name}", "ACTION": _name, "TITLE": _title, "WARNING": _warning}
    type(_title, (_Action,), _facts)


class Retry(Form):
    NAME = "vm-retry"
    TITLE = "Retry"

    def call(self) -> ApiCall:
        """Build the ``one.vm.recover`` call that retries the VM's failed operation."""
        return ApiCall("one.vm.recover", self.id, _RETRY)
