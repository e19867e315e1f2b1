"""Warns when ``one.vm.update`` sets attributes, such as MEMORY, that apply only at a VM's
creation.
"""

from oned.model.calls.draft import UPDATED, Draft
from oned.resources.vms import attributes
from oned.resources.vms.definition import spellings
from oned.resources.vms.history import transitions
from oned.resources.vms.model import Vm
from oned.template import Vector

_SHOWN = 10


@UPDATED.of(Vm)
def _warn(draft: Draft, vm: Vm) -> None:
    """Add a warning to the call, the VM and its log if an update changes hardware attributes.

    Values that repeat the VM's TEMPLATE are ignored, as are plain labels such as OS = linux.
    """
    old = draft.call.load(Vm, vm.oid)
    updated = vm.template
    changed = [
        name
        for name in updated.names()
        if (
            name in attributes.SINGLES
            or (name in attributes.VECTORS and isinstance(updated.values(name)[0], Vector))
        )
        and updated.values(name) not in (old.template.values(name), old.spec.values(name))
    ]
    shown = spellings.restore(old).spec if changed else old.spec
    if idle := [name for name in changed if updated.values(name) != shown.values(name)]:
        transitions.warn(
            draft,
            vm,
            f"The VM keeps its {', '.join(idle[:_SHOWN])}: an update only stores these as labels."
            " Prices are fixed at creation. See also 'onevm resize' and 'onevm updateconf'",
        )
