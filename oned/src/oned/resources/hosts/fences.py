"""The stored state of a host from the decision to fence it until it is back in service.

While a host has this row it gets no placements, and its orders are held back.
``oned.resources.reactions.fencing`` makes the decisions.

Powering the host off and putting it on the blocklist are two jobs, which other hosts attempt in
turn.
"""

from enum import StrEnum
from typing import Any, NamedTuple

import msgspec
from msgspec import Struct, field

from oned.model.calls.draft import Draft
from oned.model.tables.entry import Reader
from oned.model.tables.table import Table
from oned.resources.hosts.model import ERROR, MONITORED, Host

POWER_OFF = "fence"
BLOCK = "blocklist-add"
UNBLOCK = "blocklist-remove"


class Phase(StrEnum):
    """The values of a host's FENCE_STATE."""

    FENCING = "FENCING"
    BLOCKLISTED = "BLOCKLISTED"
    FENCED = "FENCED"
    RETURNING = "RETURNING"


class Job(Struct):
    """An action that other hosts attempt in turn until one succeeds.

    Attributes:
        action: empty if there is nothing to do.
        executor: the host that has the open order.
        withdrawing: hosts that have yet to confirm that they will not act on an earlier order.
        must_drain: one of those orders would undo this action.
        retry_at: seconds since the epoch.
    """

    name: str
    action: str = ""
    is_done: bool = False
    executor: int | None = None
    withdrawing: list[int] = field(default_factory=list)
    must_drain: bool = False
    failures: int = 0
    retry_at: int = 0
    error: str = ""

    @property
    def has_orders(self) -> bool:
        """Whether a host has an order for this job, or has yet to confirm withdrawing one."""
        return self.executor is not None or bool(self.withdrawing)

    def has_done(self, action: str) -> bool:
        """Return True if ``action`` is the job's current action, and has succeeded."""
        return self.action == action and self.is_done


class Fence(Struct):
    """The fencing of one host.

    Attributes:
        is_declared: an administrator has said that it is off.
        is_returning: it has answered again.
        clusters: the backends' scopes that may have ``addresses`` on their blocklist.
        disconnected: VMs that may have lost their disks to the blocklist, and are not handled yet.
    """

    host_id: int
    hostname: str
    since: int
    is_declared: bool = False
    is_returning: bool = False
    power: Job = field(default_factory=lambda: Job("power"))
    blocklist: Job = field(default_factory=lambda: Job("blocklist"))
    clusters: list[dict[str, Any]] = field(default_factory=list)
    addresses: list[str] = field(default_factory=list)
    disconnected: list[int] = field(default_factory=list)

    @property
    def jobs(self) -> tuple[Job, Job]:
        """The job that controls the host's power, and the one that edits storage blocklists."""
        return self.power, self.blocklist

    @property
    def isolating_jobs(self) -> list[Job]:
        """Return the jobs that have yet to power the host off, or to blocklist it."""
        return [it for it in self.jobs if it.action in (POWER_OFF, BLOCK) and not it.is_done]

    @property
    def phase(self) -> Phase:
        """The stage that the fencing has reached, which the host shows as FENCE_STATE."""
        if self.is_returning:
            return Phase.RETURNING
        if self.is_declared or self.power.has_done(POWER_OFF):
            return Phase.FENCED
        return Phase.BLOCKLISTED if self.blocklist.has_done(BLOCK) else Phase.FENCING


class _Row(NamedTuple):
    host_id: int
    body: str


FENCES = Table("host_fences", _Row, shared=False)


def parse(body: str) -> Fence:
    """Decode a ``Fence`` from the JSON in its row."""
    return msgspec.json.decode(body, type=Fence)


def load(reader: Reader, host_id: int) -> Fence | None:
    """Return a host's fencing state, or None if it is in normal service."""
    row = FENCES.get(reader, host_id)
    return parse(row.body) if row else None


def is_off(reader: Reader, host_id: int) -> bool:
    """Whether a fence agent or an administrator has confirmed that nothing runs on a host."""
    fence = load(reader, host_id)
    return fence is not None and fence.phase is Phase.FENCED


def save(draft: Draft, fence: Fence) -> None:
    """Store a fencing state, and update the host's FENCE_STATE and FENCE_ERROR.

    A MONITORED host goes to ERROR. Does nothing if the same state is already stored.
    """
    row = _Row(fence.host_id, msgspec.json.encode(fence).decode())
    if draft.get(FENCES, fence.host_id) != row:
        draft.put(FENCES, row)
        show(draft.edit(Host, fence.host_id), fence)


def show(host: Host, fence: Fence | None) -> None:
    """Set FENCE_STATE and FENCE_ERROR in the host's template; remove them if ``fence`` is None.

    With a fence, a MONITORED host goes to ERROR, so that the scheduler does not use it.
    """
    shown = {
        "FENCE_STATE": fence and fence.phase.value,
        "FENCE_ERROR": fence and "; ".join(job.error for job in fence.jobs if job.error),
    }
    for name, value in shown.items():
        if value:
            host.template.set(name, value)
        else:
            host.template.remove(name)
    if fence and host.state == MONITORED:
        host.state = ERROR
