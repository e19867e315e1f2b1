"""Records which VMs lack the current settings of a network.

A change starts a sweep, which marks the network's VMs as outdated, one batch in each log entry. The
leader then updates each marked VM (``oned.resources.vms.operations.network_update``). A VM without
a mark is up to date.
"""

from typing import NamedTuple

from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, internal_error, transient
from oned.model.tables.table import Table
from oned.resources.networks import router_ports
from oned.resources.networks.lease_rows import StoredLeases
from oned.resources.networks.model import Network

UPDATED, OUTDATED, UPDATING, ERROR = STATUSES = ("UPDATED", "OUTDATED", "UPDATING", "ERROR")
REGROUP = "REGROUP"
"""The mark of a VM that lacks only the network's security groups or guest settings.

Clients see OUTDATED. It stays until a running guest boots again, if that has to read its context.
"""
READY = 1
UPDATE_FAILURE = 6
BATCH = 256

_RECOVERIES = ("failure", "success", "delete", "retry")


class Version(NamedTuple):
    """Counts the changes of a network, so that a host can ignore outdated settings."""

    network_id: int
    number: int


class Sweep(NamedTuple):
    """The VMs from ``next_vm`` on, or only the failed ones, have yet to get ``status``."""

    network_id: int
    next_vm: int
    status: str
    only_failed: int


class Mark(NamedTuple):
    """A VM that is not updated."""

    network_id: int
    vm_id: int
    status: str


VERSIONS = Table("network_versions", Version, shared=False)
SWEEPS = Table("network_sweeps", Sweep, shared=False)
MARKS = Table("network_updates", Mark, key=2, shared=False)


def version(call: Call, oid: int) -> int:
    """Return how often the settings that VMs get from network ``oid`` have changed."""
    row = VERSIONS.get(call.reader, oid)
    return row.number if row else 0


def vms_of(call: Call, network: Network) -> set[int]:
    """Return the IDs of the VMs with a lease or a virtual router's NIC in the network."""
    leased = (StoredLeases(call, network.oid, each).vms() for each in network.ranges)
    return router_ports.vms(call, network.oid).union(*leased)


def begin(draft: Draft, network: Network) -> None:
    """Increment the network's version, and start marking all its VMs as outdated."""
    draft.put(VERSIONS, Version(network.oid, version(draft.call, network.oid) + 1))
    _mark(draft, network, Sweep(network.oid, 0, OUTDATED, only_failed=0))


def regroup(draft: Draft, network: Network) -> None:
    """Start marking the network's VMs for a change of its security groups or guest settings.

    That needs no operation on their hosts, so the version stays.
    """
    draft.put(VERSIONS, Version(network.oid, version(draft.call, network.oid)))
    unfinished = draft.get(SWEEPS, network.oid)
    status = OUTDATED if unfinished and unfinished.status != REGROUP else REGROUP
    _mark(draft, network, Sweep(network.oid, 0, status, only_failed=0))


def advance(call: Call, oid: int) -> None:
    """Mark the next batch of VMs, if network ``oid`` has an unfinished sweep."""
    if sweep := SWEEPS.get(call.reader, oid):
        with Draft(call) as draft:
            _mark(draft, call.load(Network, oid), sweep)


def _mark(draft: Draft, network: Network, sweep: Sweep) -> None:
    """Set ``sweep.status`` for the sweep's next batch of VMs.

    Then store where the sweep continues, or delete the sweep if no VM is left.
    """
    if sweep.only_failed:
        marks = draft.find(MARKS, network_id=network.oid)
        vms = {each.vm_id for each in marks if each.status == ERROR}
    else:
        vms = vms_of(draft.call, network)
    remaining = sorted(vm for vm in vms if vm >= sweep.next_vm)
    for vm in remaining[:BATCH]:
        mark = draft.get(MARKS, network.oid, vm) if sweep.status == REGROUP else None
        lacks_more = mark and mark.status != REGROUP
        set_status(draft, network.oid, vm, OUTDATED if lacks_more else sweep.status)
    if len(remaining) > BATCH:
        draft.put(SWEEPS, sweep._replace(next_vm=remaining[BATCH]))
    else:
        draft.delete(SWEEPS, network.oid)


def set_status(draft: Draft, oid: int, vm: int, status: str) -> None:
    """Record a VM's update status for network ``oid``. ``UPDATED`` deletes its mark."""
    if status == UPDATED:
        draft.delete(MARKS, oid, vm)
    else:
        draft.put(MARKS, Mark(oid, vm, status))


def defer(draft: Draft, oid: int, vm: int) -> None:
    """List a VM as failed in network ``oid``, so that it is updated on a retry or once it stops."""
    draft.put(VERSIONS, Version(oid, version(draft.call, oid)))
    set_status(draft, oid, vm, ERROR)


def forget(draft: Draft, network: Network) -> None:
    """Delete the version and sweep of a deleted network. The leader removes its marks later."""
    if draft.get(VERSIONS, network.oid):
        draft.delete(VERSIONS, network.oid)
        draft.delete(SWEEPS, network.oid)


def pending(call: Call, network: Network) -> dict[int, str]:
    """Return OUTDATED, UPDATING or ERROR for each VM that is not up to date, by VM ID."""
    if not VERSIONS.get(call.reader, network.oid):
        return {}
    statuses = {it.vm_id: it.status for it in MARKS.find(call.reader, network_id=network.oid)}
    sweep = SWEEPS.get(call.reader, network.oid)
    vms = vms_of(call, network) if statuses or sweep else set()
    for vm in vms:
        if sweep and vm >= sweep.next_vm and (not sweep.only_failed or statuses.get(vm) == ERROR):
            statuses[vm] = sweep.status
    return {
        vm: OUTDATED if status == REGROUP else status
        for vm, status in statuses.items()
        if vm in vms and status != UPDATED
    }


def recover(call: Call, oid: int, operation: int) -> int:
    """Retry (3) or dismiss (1) the failed updates of a network's VMs, and return ``oid``.

    Refuses other operations, a network without failures, and one with an unfinished sweep.
    """
    network = call.load_authorized(Network, oid, Right.MANAGE)
    if operation not in range(len(_RECOVERIES)):
        raise action_error("Wrong recovery operation code")
    name = _RECOVERIES[operation]
    has_failed = ERROR in pending(call, network).values()
    refusal = f"Could not perform 'recover {name}' on VN {oid}"
    if not has_failed or name not in ("success", "retry"):
        raise internal_error(
            f"{refusal}, wrong state {'UPDATE_FAILURE' if has_failed else 'READY'}."
        )
    if SWEEPS.get(call.reader, oid):
        raise transient(f"{refusal}, its VMs are still being queued. Try again in a moment")
    with Draft(call) as draft:
        _mark(draft, network, Sweep(oid, 0, OUTDATED if name == "retry" else UPDATED, 1))
    return oid
