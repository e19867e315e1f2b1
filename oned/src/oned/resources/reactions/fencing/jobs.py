"""Manages the orders by which other hosts power a failed host off, or change a storage blocklist.

The failed host's ``Fence`` has one *fence job* for its power, and one for the blocklist. An
executor is the host that gets a job's order. These functions change jobs in place, and orders in
the draft.

An order that is no longer wanted is never just dropped, since it may still arrive. A ``withdraw``
order replaces it, and the executor's journal rejects it from then on.
"""

from collections.abc import Collection, Sequence

from oned.agent.protocol import Result, Work
from oned.fitness.clocks import is_future
from oned.model import work_phrases
from oned.model.calls import ordering
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.common import sealing
from oned.model.tables import orders
from oned.model.tables.orders import OpenOrder
from oned.resources.hosts import fences
from oned.resources.hosts.fences import BLOCK, POWER_OFF, Fence, Job
from oned.resources.hosts.model import Host
from oned.resources.notifications import incidents
from oned.resources.settings import ha_settings

WITHDRAW = "withdraw"
_HELD = "Held back, because "
_FENCED = {POWER_OFF: "powered off", BLOCK: "cut off from its storage"}

ORDER_SECONDS = 60
VALID_SECONDS = 120
"""After this time an executor refuses to power a host off, even if it has lost its journal."""
RETRY_SECONDS_MAX = 60


def aim(draft: Draft, fence: Fence, job: Job, action: str) -> None:
    """Set a job's action, or "" for none. If it changes, withdraw the order and reset the job."""
    if job.action != action:
        _withdraw(draft, fence, job)
        job.action = action
        job.is_done = False
        job.must_drain = job is fence.blocklist
        job.failures = 0
        job.retry_at = 0
        job.error = ""


def hold(draft: Draft, fence: Fence, objection: str) -> None:
    """Pause the fencing of a host because of ``objection``, such as that it answers another server.

    The objection is stored as the error of each job that has yet to isolate the host, and a pending
    power-off order is withdrawn. An empty ``objection`` only clears such an error.
    """
    for job in fence.jobs:
        if objection and job in fence.isolating_jobs:
            job.error = _HELD + objection
            if job is fence.power:
                _withdraw(draft, fence, job)
        elif job.error.startswith(_HELD):
            job.error = ""


def leave_lost_executors(draft: Draft, fence: Fence, job: Job, silent: Collection[int]) -> None:
    """Withdraw a job's order if its executor is unresponsive, is being fenced, or was deleted.

    ``silent`` has the IDs of the unresponsive hosts. The withdrawals of former executors that are
    powered off or deleted are dropped unconfirmed. If an unresponsive one keeps the fenced host
    from returning to service, the job's error says so.
    """
    reader = draft.call.reader
    if (oid := job.executor) is not None:
        if oid in silent or fences.load(reader, oid) or not Host.load(reader, oid):
            _withdraw(draft, fence, job)
    for oid in list(job.withdrawing):
        if fences.is_off(reader, oid) or not Host.load(reader, oid):
            job.withdrawing.remove(oid)
            draft.delete(orders.ROWS, _name(fence.host_id, job.name, oid))
        elif oid in silent and fence.is_returning:
            job.error = (
                f"Host {oid} must confirm that it has dropped the request to fence, or be fenced"
            )


def attempt(draft: Draft, fence: Fence, job: Job, executors: Sequence[int]) -> None:
    """Store an order that has one of ``executors`` carry out the job. Each retry takes the next.

    Nothing is ordered if the job is done, has an order, or must wait for its retry time or a
    withdrawal, or if that executor has another driver than the failed host. If no executor is
    available, the job's error says so.
    """
    call = draft.call
    job.must_drain &= bool(job.withdrawing)
    is_waiting = call.now < job.retry_at and not is_future(job.retry_at, call.now)
    is_due = job.action and not job.is_done and not is_waiting
    if not is_due or job.executor is not None or job.must_drain:
        return
    if not (free := [oid for oid in executors if oid not in job.withdrawing]):
        job.error = f"{_doing(job)}: No other host of the cluster answers"
        return
    executor = call.load(Host, free[job.failures % len(free)])
    if not (executor.target and can_execute(executor, call.view(Host, fence.host_id))):
        return
    work: Work = (
        {"host": fence.host_id, "expires": call.now + call.clock_offsets().ahead + VALID_SECONDS}
        if job.action == POWER_OFF
        else {"clusters": fence.clusters, "addresses": fence.addresses}
    )
    job.executor = executor.oid
    _order(draft, fence, job, executor.target, {"action": job.action, **work})


def can_execute(executor: Host, failed: Host) -> bool:
    """Return True if both hosts have the same driver. A dummy would report success for anything."""
    return bool(
        failed.target and executor.target and failed.target.driver == executor.target.driver
    )


def finish(draft: Draft, sent: OpenOrder, result: Result) -> None:
    """Delete an order, and record its result in the job. A failure schedules a retry.

    Nothing changes if the order was finished or withdrawn meanwhile.
    """
    name = _name(sent.oid, sent.purpose, sent.host_id)
    stored = draft.get(orders.ROWS, name)
    fence = fences.load(draft.call.reader, sent.oid)
    if not (fence and stored and OpenOrder.parse(stored.body).order["id"] == sent.order["id"]):
        return
    draft.delete(orders.ROWS, name)
    (job,) = (each for each in fence.jobs if each.name == sent.purpose)
    if sent.order["work"]["action"] == WITHDRAW:
        job.withdrawing.remove(sent.host_id)
    elif result["outcome"] == "done":
        job.executor = None
        job.is_done = True
        job.error = ""
        if done := _FENCED.get(job.action):
            text = f"Host {fence.host_id} ({fence.hostname}) did not answer, and was {done}"
            incidents.record(draft, incidents.FENCED, fence.host_id, text)
    else:
        job.retry_at = draft.call.now + min(job.failures**2, RETRY_SECONDS_MAX)
        job.executor = None
        job.failures += 1
        job.error = f"{_doing(job)} from {sent.target.host}: {result['message']}"
    fences.save(draft, fence)


def with_device(call: Call, work: Work) -> Work:
    """Return ``work`` with the host's fence agent and decrypted options, which orders do not
    store.
    """
    template = call.load(Host, work["host"]).template.copy()
    sealing.unseal(call, Host.KIND, template)
    options = {
        name.lower(): value for name, value in dict(template.vector("FENCE_OPTIONS") or {}).items()
    }
    options |= {
        key: option for name, key in ha_settings.OPTIONS.items() if (option := template.get(name))
    }
    return {**work, "agent": template.get("FENCE_AGENT"), "options": options}


def _withdraw(draft: Draft, fence: Fence, job: Job) -> None:
    """Replace the job's open order, if any, with a withdrawal that its executor must confirm."""
    if job.executor is not None:
        stored = draft.get(orders.ROWS, _name(fence.host_id, job.name, job.executor))
        assert stored is not None
        _order(draft, fence, job, OpenOrder.parse(stored.body).target, {"action": WITHDRAW})
        job.withdrawing.append(job.executor)
        job.executor = None


def _order(draft: Draft, fence: Fence, job: Job, target: orders.Target, work: Work) -> None:
    """Store an order with ``work`` for the job's current executor in ``draft``."""
    assert job.executor is not None
    row = ordering.build(
        draft,
        draft.call.view(Host, fence.host_id),
        target,
        work,
        created=fence.jobs.index(job),  # separate subjects, so that the jobs run side by side
        timeout_seconds=ORDER_SECONDS,
        purpose=job.name,
    )._replace(host_id=job.executor)
    draft.put(orders.ROWS, row.row(_name(fence.host_id, job.name, job.executor)))


def _doing(job: Job) -> str:
    """Return the words with which a job's error begins, such as "Powering off a failed host"."""
    return work_phrases.capitalized(work_phrases.of_order(job.action))


def _name(host_id: int, job: str, executor: int) -> str:
    """Return the row name of the order that an executor has for one of a failed host's jobs."""
    return f"{orders.name(Host.KIND.root, host_id)}@{executor}/{job}"
