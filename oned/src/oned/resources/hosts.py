"""Hosts: the machines that run virtual machines. Nothing monitors them yet."""

from __future__ import annotations

import re
from dataclasses import dataclass, field, replace
from typing import ClassVar

from oned.methods import verbs
from oned.methods.access import create, needs
from oned.methods.call import Call
from oned.methods.failures import internal
from oned.methods.registry import Registry, integer, string
from oned.methods.resource import Resource
from oned.resources import clusters
from oned.resources.clusters import DEFAULT, Cluster
from oned.state.acl import ObjectType
from oned.state.elements import ID, NAME, TEMPLATE, Element, ids, number, quoted, text
from oned.state.entry import Statement
from oned.state.objects import Kind, PoolObject
from oned.state.permissions import Right
from oned.state.xml import Body

INIT, MONITORED, DISABLED, OFFLINE = 0, 2, 4, 8
_STATUS = {1: DISABLED, 2: OFFLINE}
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,61}[A-Za-z0-9]")

_CAPACITY = ("MEM_USAGE", "CPU_USAGE", "TOTAL_MEM", "TOTAL_CPU", "MAX_MEM", "MAX_CPU")
_SHARE = (*_CAPACITY, "RUNNING_VMS", "VMS_THREAD")
_NO_CAPACITY = dict.fromkeys(_SHARE, 0) | {"VMS_THREAD": 1}
_UNMONITORED = (
    "<DATASTORES><DISK_USAGE>0</DISK_USAGE><FREE_DISK>0</FREE_DISK><MAX_DISK>0</MAX_DISK>"
    "<USED_DISK>0</USED_DISK></DATASTORES><PCI_DEVICES/><NUMA_NODES/>"
)


def _write_share(share: dict[str, int]) -> str:
    """Memory in KB, processors in hundredths of a core."""
    numbers = "".join([f"<{name}>{share[name]}</{name}>" for name in _SHARE])
    return f"<HOST_SHARE>{numbers}{_UNMONITORED}</HOST_SHARE>"


def _read_share(body: Body) -> dict[str, int]:
    fields = body.fields("HOST_SHARE") or {}
    return {name: int(fields.get(name) or 0) for name in _SHARE}


@dataclass(slots=True, kw_only=True)
class Host(PoolObject):
    """A host; it is in exactly one cluster."""

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.HOST,
        root="HOST",
        elements=(
            *(ID, NAME, number("state"), number("before", "PREV_STATE")),
            *(quoted("im_mad"), quoted("vm_mad"), number("cluster_id"), text("cluster")),
            Element("share", "HOST_SHARE", _write_share, _read_share),
            *(ids("vms"), TEMPLATE),
            Element("monitoring", "MONITORING", lambda _: "<MONITORING/>", lambda _: None),
        ),
        taken_by="HOST",
        level=2,
    )

    state: int = INIT
    before: int = INIT
    im_mad: str
    vm_mad: str
    cluster_id: int
    cluster: str
    share: dict[str, int] = field(default_factory=_NO_CAPACITY.copy)
    vms: set[int] = field(default_factory=set)
    monitoring: None = None

    @property
    def cluster_ids(self) -> frozenset[int]:
        return frozenset({self.cluster_id})

    def normalize_template(self) -> None:
        """Its drivers stand in the template, too: an update may name others, not remove them."""
        self.im_mad = self.template.get("IM_MAD") or self.im_mad
        self.vm_mad = self.template.get("VM_MAD") or self.vm_mad
        self.template.set("IM_MAD", self.im_mad)
        self.template.set("VM_MAD", self.vm_mad)


def _delete_blocker(_call: Call, host: Host) -> str | None:
    return "Can not remove a host with running VMs" if host.share["RUNNING_VMS"] else None


def _cascade(call: Call, host: Host) -> tuple[Statement, ...]:
    cluster = call.load(Cluster, host.cluster_id)
    cluster.hosts.discard(host.oid)
    return (cluster.update(),)


RESOURCE: Resource[Host] = Resource(
    noun="host",
    model=Host,
    rename_right=Right.ADMIN,
    update_right=Right.ADMIN,
    delete_right=Right.ADMIN,
    delete_blocker=_delete_blocker,
    cascade=_cascade,
    normalize=Host.normalize_template,
)


def register(registry: Registry) -> None:
    """Declare the methods of hosts, and those that move them between clusters."""
    registry.write(
        "one.host.allocate",
        _allocate,
        *(string("name"), string("im_mad"), string("vmm_mad"), integer("cluster_id")),
        rights=verbs.needed(Right.CREATE, Host.KIND),
        summary="Register a host",
    )
    registry.write(
        "one.host.status",
        _status,
        *(integer("id"), integer("status")),
        rights=verbs.needed(Right.ADMIN, Host.KIND),
        summary="Enable (0) or disable (1) a host, or take it offline (2)",
    )
    verbs.register_info(registry, RESOURCE)
    verbs.register_pool_info(registry, RESOURCE)
    verbs.register_update(registry, RESOURCE)
    verbs.register_rename(registry, RESOURCE)
    verbs.register_rename(registry, replace(clusters.RESOURCE, renamed=_rename_in_hosts))
    verbs.register_delete(registry, RESOURCE)
    for name, handler, summary in (
        ("addhost", _add_host, "Move a host into a cluster"),
        ("delhost", _delete_host, "Move a host from a cluster to the default one"),
    ):
        registry.write(
            f"one.cluster.{name}",
            handler,
            *(integer("id"), integer("host_id")),
            rights=("ADMIN CLUSTER", "ADMIN HOST"),
            summary=summary,
        )


def _rename_in_hosts(call: Call, cluster: Cluster) -> tuple[Statement, ...]:
    hosts = [call.load(Host, oid) for oid in sorted(cluster.hosts)]
    return tuple(replace(host, cluster=cluster.name).update() for host in hosts)


def _allocate(call: Call, name: str, im_mad: str, vm_mad: str, cluster_id: int) -> int:
    wanted = [create(Host.KIND)]
    cluster = call.load(Cluster, DEFAULT if cluster_id < 0 else cluster_id)
    if cluster_id >= 0:
        wanted.append(needs(Right.ADMIN, cluster, Cluster.KIND))
    call.authorize(*wanted)
    with verbs.creating(Host.KIND):
        _check(name, im_mad, vm_mad)
        verbs.check_free_name(call, RESOURCE, name)
    oid, counter = call.new_id(Host.KIND.table)
    host = Host(
        oid=oid,
        name=name,
        im_mad=im_mad,
        vm_mad=vm_mad,
        cluster_id=cluster.oid,
        cluster=cluster.name,
        template=clusters.nothing_reserved(),
    )
    host.normalize_template()
    cluster.hosts.add(oid)
    call.change(host.insert(), counter, cluster.update())
    return oid


def _check(name: str, im_mad: str, vm_mad: str) -> None:
    if not _NAME.fullmatch(name):
        raise internal(
            "Invalid HOSTNAME, it has 2 to 63 letters, digits, '-', '.' or '_', and begins and ends"
            " with a letter or a digit"
        )
    for driver, value in (("IM_MAD_NAME", im_mad), ("VMM_MAD_NAME", vm_mad)):
        if not value:
            raise internal(f"{driver} cannot be empty.")


def _status(call: Call, oid: int, status: int) -> int:
    host = call.load_authorized(Host, oid, Right.ADMIN)
    if status != 0 and status not in _STATUS:
        raise internal("Wrong status code")
    was_measured = host.state == DISABLED and host.share["TOTAL_CPU"] > 0
    # OpenNebula writes a host when its hooks know the new state: PREV_STATE is equal to it then.
    host.before = host.state = _STATUS.get(status, MONITORED if was_measured else INIT)
    if host.state == OFFLINE:
        host.share.update(dict.fromkeys(("TOTAL_MEM", "TOTAL_CPU", "MAX_MEM", "MAX_CPU"), 0))
    call.change(host.update())
    return oid


def _administered(call: Call, oid: int, host_id: int) -> tuple[Cluster, Host]:
    """A cluster and a host that the caller may administer."""
    cluster, host = call.load(Cluster, oid), call.load(Host, host_id)
    call.authorize(needs(Right.ADMIN, cluster, Cluster.KIND), needs(Right.ADMIN, host, Host.KIND))
    return cluster, host


def _add_host(call: Call, oid: int, host_id: int) -> int:
    cluster, host = _administered(call, oid, host_id)
    if host.cluster_id != oid:
        _move(call, host, cluster)
    return oid


def _delete_host(call: Call, oid: int, host_id: int) -> int:
    _, host = _administered(call, oid, host_id)
    if host.cluster_id == oid != DEFAULT:
        _move(call, host, call.load(Cluster, DEFAULT))
    return oid


def _move(call: Call, host: Host, cluster: Cluster) -> None:
    former = call.load(Cluster, host.cluster_id)
    former.hosts.discard(host.oid)
    cluster.hosts.add(host.oid)
    host.cluster_id, host.cluster = cluster.oid, cluster.name
    call.change(host.update(), former.update(), cluster.update())
