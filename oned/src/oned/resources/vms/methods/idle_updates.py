"""Warns of the attributes in ``one.vm.update`` that only a new VM reads."""

from __future__ import annotations

from oned.model.calls.draft import UPDATED, Draft
from oned.resources.vms import attributes
from oned.resources.vms.definition import spellings
from oned.resources.vms.history import transitions
from oned.resources.vms.model import Vm
from oned.template import Vector

_SHOWN = 10


@UPDATED.of(Vm)
def _warn(draft: Draft, vm: Vm) -> None:
    """Clients may repeat the VM's TEMPLATE, and a plain value such as OS = linux is a label."""
    old = draft.call.load(Vm, vm.oid)
    given = vm.template
    changed = [
        name
        for name in given.names()
        if (
            name in attributes.SINGLES
            or (name in attributes.VECTORS and isinstance(given.values(name)[0], Vector))
        )
        and given.values(name) not in (old.template.values(name), old.spec.values(name))
    ]
    shown = spellings.restore(old).spec if changed else old.spec
    if idle := [name for name in changed if given.values(name) != shown.values(name)]:
        transitions.warn(
            draft,
            vm,
            f"The VM keeps its {', '.join(idle[:_SHOWN])}: an update only stores these as labels."
            " Prices are fixed at creation. See also 'onevm resize' and 'onevm updateconf'",
        )
