"""The state machine that fences an unresponsive ("silent") host, and returns it to service.

To fence a host is to power it off with its *fence agent*, or to put it on the storage's blocklist.
Other hosts carry out these two jobs. The state is stored in a ``Fence``, so any leader can
continue.

A fenced host that answers again is *returning*: it must destroy its stale guests before it is back
in service.
"""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from oned.model import takeover
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables.orders import OpenOrder
from oned.resources.hosts import fences, records
from oned.resources.hosts.fences import BLOCK, FENCES, POWER_OFF, UNBLOCK, Fence, Phase
from oned.resources.hosts.model import ERROR, INIT, OFFLINE, Host
from oned.resources.reactions.fencing import jobs
from oned.resources.vms.ha import policy, returning
from oned.resources.vms.lifecycle.run import INTERPOSED, RETIRE
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import blocklist

BLOCKLIST_AFTER_SECONDS = 3
"""The fence agent's head start. A management controller often dies with its host."""


class Contact(NamedTuple):
    """The leader's connections, as they concern one host.

    Attributes:
        answers: the host sends reports.
        may_fence: it has been silent for long enough, also for the other servers, and the leader
            trusts its own network.
        executors: the other hosts of its cluster that are in service and answer.
        silent: all hosts that do not answer.
        objection: names the servers that the host still answers.
    """

    answers: bool
    may_fence: bool
    executors: Sequence[int]
    silent: Collection[int]
    objection: str = ""


def advance(call: Call, host_id: int, contact: Contact) -> None:
    """Start, continue or end the fencing of a host, and store the resulting state and orders.

    Nothing changes for a host that is not being fenced, unless fencing is allowed and would let one
    of its VMs restart.
    """
    host = Host.load(call.reader, host_id)
    fence = fences.load(call.reader, host_id)
    if host is None:
        return
    may_fence = (
        contact.may_fence and host.state != OFFLINE and not takeover.is_reported(call.reader)
    )
    if may_fence and (fence is None or fence.is_returning) and _is_worth_fencing(call, host):
        fence = fence or Fence(host_id, host.name, call.now)
        fence.is_returning = False
        fence.since = call.now
    if fence is None:
        return
    with Draft(call) as draft:
        is_released = contact.answers and _bring_back(draft, host, fence)
        if may_fence and not fence.is_returning:
            _isolate(draft, host, fence)
        jobs.hold(draft, fence, contact.objection)
        for job in fence.jobs:
            jobs.leave_lost_executors(draft, fence, job, contact.silent)
            if is_released if job.action == UNBLOCK else may_fence:
                jobs.attempt(draft, fence, job, contact.executors)
        is_unblocked = not fence.clusters or fence.blocklist.has_done(UNBLOCK)
        if is_released and is_unblocked and not any(job.has_orders for job in fence.jobs):
            _put_in_service(draft, host_id)
        else:
            fences.save(draft, fence)


def is_to_be_fenced(call: Call, host_id: int) -> bool:
    """Return True if this silent host, which is not off yet, would be fenced once that is allowed.

    To begin, fencing must let one of its VMs restart elsewhere. Fencing that has begun continues if
    the host is not isolated yet, or can still be powered off.
    """
    host = Host.load(call.reader, host_id)
    fence = fences.load(call.reader, host_id)
    if host is None:
        return False
    if fence is None or fence.is_returning:
        return _is_worth_fencing(call, host)
    has_agent = bool(host.template.get("FENCE_AGENT") or fence.power.action)
    return has_agent or fence.phase is Phase.FENCING


def declare_off(draft: Draft, host: Host) -> None:
    """Store an administrator's confirmation that a host is off, and cancel its power-off job."""
    fence = fences.load(draft.call.reader, host.oid) or Fence(host.oid, host.name, draft.call.now)
    fence.is_declared = True
    fence.is_returning = False
    jobs.aim(draft, fence, fence.power, "")
    fences.save(draft, fence)


def may_send(row: OpenOrder, phase: Phase | None) -> bool:
    """Return True if the order ``row`` may be sent to a host in this ``phase`` of fencing.

    A host that is not being fenced (None) may get any order. Any other must start no guest. It gets
    only withdrawals of earlier orders and, while it is returning, the orders that remove stale
    guests.
    """
    action = row.order["work"]["action"]
    is_clean_up = action == "release" and row.purpose in (RETIRE, INTERPOSED)
    return phase is None or action == jobs.WITHDRAW or (phase is Phase.RETURNING and is_clean_up)


def _is_worth_fencing(call: Call, host: Host) -> bool:
    """Return True if the host can be fenced in a way that lets one of its VMs restart elsewhere."""
    if host.template.get("FENCE_AGENT"):
        return any(policy.would_move(call, call.view(Vm, oid), host) for oid in sorted(host.vms))
    return bool(_saved_by_blocklist(call, host))


def can_blocklist(call: Call, host: Host) -> bool:
    """Return True if the host's cluster allows blocklisting, and its own addresses are known."""
    return policy.allows_blocklist(call, host.cluster_id) and bool(
        records.own_addresses(call, host.oid)
    )


def _saved_by_blocklist(call: Call, host: Host) -> list[Vm]:
    """Return the host's VMs that could restart elsewhere if the host were only blocklisted."""
    if not can_blocklist(call, host):
        return []
    vms = (call.view(Vm, oid) for oid in sorted(host.vms))
    return [
        vm for vm in vms if policy.would_move(call, vm, host) and policy.accepts_blocklist(call, vm)
    ]


def _isolate(draft: Draft, host: Host, fence: Fence) -> None:
    """Set the fence's jobs to power the host off and to blocklist it, as far as each applies.

    A fence agent gets a head start on the blocklist. Nothing changes if the host is off already.
    """
    call = draft.call
    has_agent = bool(host.template.get("FENCE_AGENT"))
    if fence.phase is Phase.FENCED:
        return
    jobs.aim(draft, fence, fence.power, POWER_OFF if has_agent else "")
    has_head_start = has_agent and abs(call.now - fence.since) < BLOCKLIST_AFTER_SECONDS
    if has_head_start or fence.blocklist.action == BLOCK:
        return
    if vms := _saved_by_blocklist(call, host):
        for cluster in (scope for vm in vms for scope in blocklist.clusters(call, vm)):
            if cluster not in fence.clusters:
                fence.clusters.append(cluster)
        fence.addresses = sorted({*fence.addresses, *records.own_addresses(call, host.oid)})
        jobs.aim(draft, fence, fence.blocklist, BLOCK)


def _bring_back(draft: Draft, host: Host, fence: Fence) -> bool:
    """Begin the return of a host that answers again, and order it to destroy its stale guests.

    Returns True once the host has confirmed that.
    """
    begin_return(draft, host, fence)
    return not returning.order_clean_up(draft, fence) and returning.is_released(draft, host)


def begin_return(draft: Draft, host: Host, fence: Fence) -> None:
    """Mark a fence as returning: cancel the power-off, and plan the removal from any blocklist.

    The caller saves the fence. If the host is silent after all, it is fenced again.
    """
    if not fence.is_returning:
        job = fence.blocklist
        if job.action == BLOCK and (job.is_done or job.has_orders):
            fence.disconnected = sorted(host.vms)
        fence.is_returning = True
        fence.is_declared = False
        jobs.aim(draft, fence, fence.power, "")
        jobs.aim(draft, fence, job, UNBLOCK if fence.clusters else "")


def _put_in_service(draft: Draft, host_id: int) -> None:
    """Delete a host's fence and its displayed state, and reset the host from ERROR to INIT."""
    draft.delete(FENCES, host_id)
    host = draft.edit(Host, host_id)
    fences.show(host, None)
    if host.state == ERROR:
        host.state = INIT  # asks for a new report
