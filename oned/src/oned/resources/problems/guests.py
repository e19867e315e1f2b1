"""Finds the problems of a VM, backup job, image, network or gateway, from its XML and rows."""

from collections.abc import Iterator

from oned.fitness import problems
from oned.model.accounts import quotas
from oned.model.calls.call import Call
from oned.model.common import former_defaults
from oned.model.pools.objects import PoolObject
from oned.model.pools.paths import BodyFields, BodyPath
from oned.model.vm_states import State
from oned.resources.clusters import Cluster
from oned.resources.hosts import gateway_placements, outlines
from oned.resources.hosts.gateway_placements import PLACEMENTS, Role
from oned.resources.images import model as images
from oned.resources.networks.lease_rows import StoredLeases
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import count_addresses
from oned.resources.problems.affected import Affected
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vms.attributes.schedules import BACKUP
from oned.resources.vms.backups.rows import FAILURES
from oned.resources.vms.machine import consoles
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules.model import JOB_SCHEDULES, SCHEDULES
from oned.resources.vrouters.gateways import placing

CAUSE_LENGTH = 1000
"""Characters that are kept of a text that an owner can write."""

FAILED_STATES = frozenset(state for state in State if state.is_failure) | {State.UNKNOWN}

_HEAD = BodyFields(Vm.KIND, "ID", "STATE", "LCM_STATE")
_IMAGE_STATE = BodyPath(images.Image.KIND, "STATE")
_ERROR = BodyPath(None, "USER_TEMPLATE/ERROR")
_SCHED_MESSAGE = BodyPath(None, "USER_TEMPLATE/SCHED_MESSAGE")


def of_vm_state(_call: Call, body: str) -> Iterator[Affected]:
    """Yield a problem if a VM has failed, is UNKNOWN, or is pending and cannot be placed."""
    oid, *codes = _HEAD.read(body)
    state = State(tuple(codes))
    if state in FAILED_STATES:
        cause = _ERROR.text(body)[:CAUSE_LENGTH]
        yield Affected(problems.VM_FAILED, "vm", oid, "has failed", cause)
    elif state is State.PENDING and (cause := _SCHED_MESSAGE.text(body)[:CAUSE_LENGTH]):
        if quotas.EXCESS.search(cause):
            text = "cannot be placed: it would exceed a quota"
            yield Affected(problems.VM_OVER_QUOTA, "vm", oid, text, cause)
        else:
            yield Affected(problems.VM_UNPLACED, "vm", oid, "cannot be placed", cause)


def of_vm_schedules(call: Call, body: str) -> Iterator[Affected]:
    """Yield the problems of a VM's scheduled actions and backups.

    One is that an action other than a backup is refused. The other is that a scheduled backup is
    refused, or that the last backup failed. Without a schedule or backup job, only repeated
    failures count, while the VM shows an ERROR. A refusal does not count while another operation is
    running.
    """
    vm = Vm.parse(body)
    state = vm.lifecycle_state
    if not state.exists:
        return
    pending = [action for action in SCHEDULES.find(call.reader, vm=vm.oid) if action.is_pending]
    # An action that meets another operation merely waits for its end.
    is_busy = state.is_changing and state not in FAILED_STATES
    refused = [action for action in pending if action.message and not is_busy]
    if cause := next((action.message for action in refused if action.action != BACKUP), ""):
        text = "has a scheduled action that is refused"
        yield Affected(problems.VM_SCHEDULES, "vm", vm.oid, text, cause)
    if cause := next((action.message for action in refused if action.action == BACKUP), ""):
        text = "is not backed up: its scheduled backup is refused"
        yield Affected(problems.VM_BACKUPS, "vm", vm.oid, text, cause)
    elif failure := FAILURES.get(call.reader, vm.oid):
        is_planned = vm.backups.job >= 0 or any(action.action == BACKUP for action in pending)
        if is_planned or (failure.attempts > 1 and vm.template.get("ERROR")):
            last = f"{failure.attempts} backups" if failure.attempts > 1 else "backup"
            text = f"is not backed up: its last {last} failed"
            yield Affected(problems.VM_BACKUPS, "vm", vm.oid, text, failure.message)


def of_backup_job(call: Call, body: str) -> Iterator[Affected]:
    """Yield a problem if a scheduled backup job has failed for some VMs, or is overdue."""
    job = BackupJob.parse(body)
    pending = [
        action for action in JOB_SCHEDULES.find(call.reader, vm=job.oid) if action.is_pending
    ]
    if pending and (count := len(job.error_vms)):
        text = f"has failed for {count:,} VM{'s' if count > 1 else ''}"
        cause = job.template.get("ERROR")[:CAUSE_LENGTH]
        yield Affected(problems.BACKUP_JOBS, "backupjob", job.oid, text, cause)
    elif pending and job.covers_all and (cause := job.template.get("ERROR")[:CAUSE_LENGTH]):
        yield Affected(problems.BACKUP_JOBS, "backupjob", job.oid, "cannot run", cause)
    elif cause := next((action.message for action in pending if action.message), ""):
        yield Affected(problems.BACKUP_JOBS, "backupjob", job.oid, "is overdue", cause)


def of_image(_call: Call, body: str) -> Iterator[Affected]:
    """Yield a problem if an image is in the state ERROR."""
    if int(_IMAGE_STATE.text(body)) == images.State.ERROR:
        image = images.Image.parse(body)
        cause = image.template.get("ERROR")[:CAUSE_LENGTH]
        yield Affected(problems.IMAGE_ERROR, "image", image.oid, "cannot be used", cause)


def of_former_defaults(
    model: type[PoolObject], noun: str, _call: Call, body: str
) -> Iterator[Affected]:
    """Yield a problem if a network or security group lists former defaults."""
    found = model.parse(body)
    if kept := former_defaults.kept(found):
        text = f"keeps unsafe defaults: {', '.join(default.name for default in kept)}"
        cause = " ".join(default.effect for default in kept)
        yield Affected(problems.FORMER_DEFAULTS, noun, found.oid, text, cause)


def of_vm_console(_call: Call, body: str) -> Iterator[Affected]:
    """Yield a problem if others can open a running VM's console until its next boot."""
    if reason := consoles.exposure(body):
        oid = _HEAD.read(body)[0]
        yield Affected(problems.FORMER_DEFAULTS, "vm", oid, "has an exposed console", reason)


def of_gateway(call: Call, body: str) -> Iterator[Affected]:
    """Yield a problem if a gateway does not run, has no standby, or lacks its latest settings."""
    oid = VirtualRouter.parse(body).oid
    if (demand := placing.demand(call, oid)) is None:
        return
    rows = [it for it in PLACEMENTS.find(call.reader, router_id=oid) if not it.is_leaving]
    faults = [
        f"Host {_host_name(call, it.host_id)}: {it.reason or 'It does not answer'}."
        for it in rows
        if it.reason or it.duty == Role.UNKNOWN
    ]
    if sum(it.duty == Role.ACTIVE for it in rows) > 1:
        faults.append("It is active on both hosts, which do not reach each other on its network.")
    cause = " ".join(faults) or "No further host of its clusters is in service with GATEWAYS = YES."
    state = gateway_placements.state(rows)
    if state is gateway_placements.State.DOWN:
        yield Affected(problems.GATEWAY_DOWN, "vrouter", oid, "is not running", cause)
    elif state is gateway_placements.State.NO_STANDBY:
        hosts = sum(len(call.view(Cluster, it).hosts) for it in demand.clusters)
        is_expected = not faults and min(hosts, demand.copies) == 1
        yield Affected(
            problems.GATEWAY_STANDBY, "vrouter", oid, "has no standby", cause, is_expected
        )
    elif any(it.is_ready and it.reason for it in rows):
        yield Affected(problems.GATEWAY_STANDBY, "vrouter", oid, "lacks its latest settings", cause)


def _host_name(call: Call, oid: int) -> str:
    """Return a host's name, or its ID if it is deleted."""
    host = outlines.load(call.reader, oid)
    return host.name if host else str(oid)


def of_network(call: Call, body: str) -> Iterator[Affected]:
    """Yield a problem if a network is full. Shared ranges do not count, since they never fill."""
    network = Network.parse(body)
    ranges = [addresses for addresses in network.ranges if not addresses.is_shared]
    size = count_addresses((addresses.firsts(), addresses.size) for addresses in ranges)
    if size and size <= sum(StoredLeases(call, network.oid, it).count() for it in ranges):
        yield Affected(
            problems.NETWORK_FULL,
            "vnet",
            network.oid,
            "is full: it has no free address",
            f"Addresses that are leased, held or reserved: {size:,}.",
            is_expected=network.is_reservation,
        )
