"""Finds the problems of hosts and datastores, together, because they depend on each other."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from oned.fitness import problems
from oned.model.calls import wording
from oned.model.calls.call import Call
from oned.resources.datastores.model import Datastore
from oned.resources.hosts import maintenance
from oned.resources.hosts.model import ERROR, MONITORED, OFFLINE, Host
from oned.resources.problems.affected import ALL_HOSTS, Affected
from oned.resources.secgroups.model import ERRORS as FIREWALL_ERRORS

FULL = 0.9
"""The used fraction of a capacity from which it is reported as a problem."""

_SHORT = "is short of space"


class HostFacts(NamedTuple):
    """The fields of a host that these checks need, and that are kept in memory."""

    oid: int
    state: int
    cluster: int
    share: dict[str, int]
    error: str


def read_host(_call: Call, body: str) -> Iterator[HostFacts]:
    """Parse a host's stored XML, and yield its one ``HostFacts``."""
    host = Host.parse(body)
    error = host.template.get("ERROR").partition("\n")[0]
    yield HostFacts(host.oid, host.state, host.cluster_id, host.share, error)


def of_maintenance(call: Call, body: str) -> Iterator[Affected]:
    """Yield a problem if some VMs cannot leave a host in maintenance, or cannot return to it."""
    host = Host.parse(body)
    row = maintenance.load(call, host.oid)
    if not row or row.stage not in maintenance.MOVING:
        return
    movers = maintenance.MOVERS.find(call.reader, host_id=host.oid)
    stuck = [it.vm for it in movers if it.reason and it.round == row.round]
    if row.stage == maintenance.Stage.RETURNING:
        if stuck:
            text = f"is back in service, but {len(stuck):,} of its VMs cannot return to it"
            yield Affected(problems.HOST_VMS_AWAY, "host", host.oid, text)
    elif count := sum(oid in host.vms for oid in stuck):
        text = f"is in maintenance, but {count:,} of its VMs cannot leave it"
        yield Affected(problems.HOST_NOT_EMPTIED, "host", host.oid, text)


def of_firewall(call: Call, body: str) -> Iterator[Affected]:
    """Yield a problem if a host could not load its rule set, unless it is down or offline.

    The host's message is left out, because it may quote the rules of any tenant.
    """
    host = Host.parse(body)
    if host.state not in (ERROR, OFFLINE) and FIREWALL_ERRORS.get(call.reader, host.oid):
        yield Affected(problems.HOST_FIREWALL, "host", host.oid, "cannot load its firewall rules")


def read_datastore(_call: Call, body: str) -> Iterator[Datastore]:
    """Parse a datastore's stored XML, and yield the datastore."""
    yield Datastore.parse(body)


def judge(hosts: Collection[HostFacts], stores: Collection[Datastore]) -> Iterator[Affected]:
    """Yield the problems of all hosts and datastores."""
    # Where all system datastores are shared, VMs have no use for the disks of hosts.
    local = {cluster for store in stores if not store.has_own_space for cluster in store.clusters}
    for host in hosts:
        yield from _of_host(host, uses_disk=host.cluster in local)
    for store in stores:
        yield from _of_datastore(store)
    yield from _of_bookings([host for host in hosts if host.state == MONITORED])


def _of_host(host: HostFacts, *, uses_disk: bool) -> Iterator[Affected]:
    """Yield a problem if a host is in ERROR, is offline with VMs, or is short of disk space.

    The disk counts only for a MONITORED host, and with ``uses_disk``.
    """
    if host.state == ERROR:
        yield Affected(problems.HOST_DOWN, "host", host.oid, "is out of service", host.error)
    elif host.state == OFFLINE and (count := host.share["RUNNING_VMS"]):
        text = f"is offline, but has {count:,} VM{'s' if count > 1 else ''}"
        cause = "VMs there show their last known state until you enable the host."
        yield Affected(problems.HOST_OFFLINE, "host", host.oid, text, cause)
    elif (
        host.state == MONITORED
        and uses_disk
        and (left := _shortage(host.share["MAX_DISK"], host.share["FREE_DISK"]))
    ):
        yield Affected(problems.HOST_DISK_FULL, "host", host.oid, _SHORT, left)


def _of_datastore(store: Datastore) -> Iterator[Affected]:
    """Yield a problem if a datastore reports an error, or is nearly full."""
    available_mb = store.available_mb  # Its LIMIT_MB may leave less than is free.
    can_fill = store.has_own_space and not store.has_simulated_space
    if error := store.template.get("ERROR"):
        yield Affected(problems.DATASTORE_ERROR, "datastore", store.oid, "has a problem", error)
    elif can_fill and (left := _shortage(store.used_mb + available_mb, available_mb)):
        yield Affected(problems.DATASTORE_FULL, "datastore", store.oid, _SHORT, left)


def _shortage(total_mb: int, free_mb: int) -> str:
    """Return a sentence that states the free space if at least 90% is used, and otherwise ""."""
    if total_mb and total_mb - free_mb >= FULL * total_mb:
        return f"{wording.size(free_mb)} of {wording.size(total_mb)} are free."
    return ""


def _of_bookings(hosts: Collection[HostFacts]) -> Iterator[Affected]:
    """Yield one problem if nearly all CPU or memory of these hosts together is allocated."""
    scarce = []
    for tag, word in (("CPU", "CPU"), ("MEM", "memory")):
        total = sum(host.share[f"MAX_{tag}"] for host in hosts)
        booked = sum(host.share[f"{tag}_USAGE"] for host in hosts)
        if total and booked >= FULL * total:
            scarce.append(f"{booked / total:.0%} of their {word}")
    if scarce:
        text = f"have {' and '.join(scarce)} booked"
        yield Affected(problems.HOSTS_BOOKED, "host", ALL_HOSTS, text, "New VMs may find no room.")
