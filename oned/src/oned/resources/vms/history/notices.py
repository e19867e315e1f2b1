"""Problems that end by themselves. A VM's ERROR shows them behind what it already says."""

from __future__ import annotations

from oned.model.calls.draft import Draft
from oned.model.calls.failures import dated
from oned.resources.vms.history import transitions
from oned.resources.vms.model import Vm

_SEPARATOR = " | "


def find(vm: Vm, marker: str) -> str:
    """Return the text behind ``marker`` in the notice that has it; empty without one."""
    return vm.template.get("ERROR").partition(marker)[2].partition(_SEPARATOR)[0]


def as_shown(text: str) -> str:
    return text.replace("|", "/").strip()


def show(draft: Draft, vm: Vm, marker: str, message: str) -> None:
    """Add or replace a notice, and log it. ``message`` contains ``marker``."""
    _replace(vm, marker, dated(as_shown(message), draft.call.now))
    transitions.log(draft, vm, "E", message)


def remove(vm: Vm, marker: str) -> None:
    _replace(vm, marker)


def _replace(vm: Vm, marker: str, *new: str) -> None:
    others = [it for it in vm.template.get("ERROR").split(_SEPARATOR) if it and marker not in it]
    if parts := [*others, *new]:
        vm.template.set("ERROR", _SEPARATOR.join(parts))
    else:
        vm.template.remove("ERROR")
