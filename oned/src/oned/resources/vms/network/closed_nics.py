"""Shows in a VM's ERROR that a host blocks its NICs, because their firewall rules do not fit.

Such NICs are closed. A ``Ports`` row has the filters of one VM on one host, and their status.
"""

from collections.abc import Iterable

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.resources.secgroups.model import PORTS, WITHHELD, Ports
from oned.resources.vms.history import notices
from oned.resources.vms.model import Vm

REASON = (
    "the host has no room for more rules of this VM's owner. Use fewer rules there, or another host"
)
_NOTICE = "FIREWALL: The NICs are closed, because "


def changing(call: Call, loaded: Iterable[Ports]) -> list[Ports]:
    """Return the rows in ``loaded`` that are closed where the stored row is open, or the reverse.

    ``loaded`` has the rows with their status after a host has loaded its rules. Pass each returned
    row to ``confirm``, which stores it.
    """
    stored = ((row, PORTS.get(call.reader, row.vm, row.host_id)) for row in loaded)
    return [row for row, old in stored if old and _is_closed(old) != _is_closed(row)]


def confirm(call: Call, row: Ports) -> None:
    """Store a newly closed or opened row, and update the message in its VM's ERROR.

    Does nothing if the VM's filters have changed meanwhile.
    """
    if (stored := PORTS.get(call.reader, row.vm, row.host_id)) and stored.body == row.body:
        with Draft(call) as draft:
            draft.put(PORTS, row)
            vm = draft.edit(Vm, row.vm)
            if _is_closed(row):
                notices.show(draft, vm, _NOTICE, _NOTICE + REASON)
            else:
                follow_rows(draft, vm)


def follow_rows(draft: Draft, vm: Vm) -> None:
    """Remove the message from the VM's ERROR, unless a host still keeps the NICs closed."""
    if not any(map(_is_closed, draft.find(PORTS, vm=vm.oid))):
        notices.remove(vm, _NOTICE)


def _is_closed(row: Ports) -> bool:
    return row.is_confirmed == WITHHELD
