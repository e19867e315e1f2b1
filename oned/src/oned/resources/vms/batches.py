"""Bounds a decision that changes several VMs, because it takes one turn of the event loop."""

from collections.abc import Iterable, Iterator

from oned.base.errors import Busy
from oned.model.calls.draft import Draft
from oned.resources.vms.model import Vm

CHARACTERS_MAX = 256 * 1024
"""A batch takes no further VM once the templates of its VMs are this long."""


def bounded[T](draft: Draft, items: Iterable[tuple[int, T]]) -> Iterator[tuple[int, T]]:
    """Yield pairs of a VM's ID and any value, while the caller edits those VMs in ``draft``.

    Raises:
        Busy: the batch is too large, and must be split. A single VM never is.
    """
    size = 0
    former = None
    for oid, value in items:
        if former is not None and (vm := draft.edited(Vm, former)):
            size += len(vm.spec.to_xml()) + len(vm.template.to_xml())
            if size > CHARACTERS_MAX:
                raise Busy("these VMs are too large for one batch")
        former = oid
        yield oid, value
