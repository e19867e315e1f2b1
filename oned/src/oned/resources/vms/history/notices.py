"""Shows temporary problems as notices, which are appended to a VM's ERROR attribute.

Each kind of notice contains a fixed text, its *notice marker*, by which it is found and removed.
"""

from calendar import timegm
from contextlib import suppress
from email.utils import parsedate

from oned.model.calls.draft import Draft
from oned.model.calls.failures import dated
from oned.resources.vms.history import transitions
from oned.resources.vms.history.events import Event
from oned.resources.vms.model import Vm

_SEPARATOR = " | "


def find(vm: Vm, marker: str) -> str:
    """Return the text after ``marker`` in the VM's notice, or "" if there is no such notice."""
    return vm.template.get("ERROR").partition(marker)[2].partition(_SEPARATOR)[0]


def as_shown(text: str) -> str:
    """Return ``text`` as a notice stores it: stripped, and with "/" for the separator "|"."""
    return text.replace("|", "/").strip()


def show(draft: Draft, vm: Vm, marker: str, message: str, *events: Event) -> None:
    """Add or replace a notice, and log it with ``events``. ``message`` contains ``marker``."""
    _replace(vm, marker, dated(as_shown(message), draft.call.now))
    transitions.log(draft, vm, "E", message, *events)


def remove(vm: Vm, marker: str) -> None:
    """Remove the notices that contain ``marker`` from the VM's ERROR."""
    _replace(vm, marker)


def remove_failure(vm: Vm, action: str, before: int) -> None:
    """Remove from ERROR the failure of ``action``, such as "deploy", if it is dated ``before``."""
    for part in vm.template.get("ERROR").split(_SEPARATOR):
        date, is_of_action, _ = part.partition(f": {action.upper()}: ")
        with suppress(ValueError, OverflowError):  # An owner can write any ERROR.
            if is_of_action and (time := parsedate(date)) and timegm(time) < before:
                _replace(vm, part)


def _replace(vm: Vm, marker: str, *new: str) -> None:
    """Remove the notices with ``marker`` from ERROR, and append ``new``. Delete an empty ERROR."""
    others = [
        part for part in vm.template.get("ERROR").split(_SEPARATOR) if part and marker not in part
    ]
    if parts := [*others, *new]:
        vm.template.set("ERROR", _SEPARATOR.join(parts))
    else:
        vm.template.remove("ERROR")
