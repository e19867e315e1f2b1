"""Creates the simulated cloud of ``oned demo`` through the API.

Objects are looked up by name and created only if missing, so every step is idempotent. A ``kind``
is the middle of an API method's name: ``vm``, ``image``, ``vn``.
"""

from dataclasses import dataclass

from lxml import etree

from oned.cli.client import Client
from oned.model.tables.orders import DUMMY
from oned.model.vm_states import State

NAME = "demo"
"""The name of the datastore, network, image, template and cluster."""
HOSTS = tuple(f"sim-{number}" for number in range(3))
VMS = tuple(f"{NAME}-vm-{number}" for number in range(3))
BACKUPS, PUBLIC, PRIVATE = (f"{NAME}-{word}" for word in ("backups", "public", "dev"))
"""A datastore and two networks of ``local_examples``."""
SHARED = f"{NAME}-shared"
"""The system datastore from which the VMs can restart on another host."""
SCREEN = "GRAPHICS = [TYPE = VNC]"
SIMULATED_ONLY = f'SCHED_REQUIREMENTS = "HYPERVISOR = \\"{DUMMY}\\""'

_DATASTORE = f"DS_MAD = {DUMMY}\nTM_MAD = {DUMMY}"
_NETWORK = f"""
    VN_MAD = {DUMMY}
    BRIDGE = demo0
    NETWORK_MASK = 255.255.255.0
    GATEWAY = 10.0.0.1
    AR = [TYPE = IP4, IP = 10.0.0.10, SIZE = 240]
"""
_SHARED = "TYPE = SYSTEM_DS\nTM_MAD = shared"
_FENCE_DEVICE = "FENCE_AGENT = fence_dummy"
_APPEND = 1
_IMAGE = "TYPE = OS\nSIZE = 1024\nFORMAT = qcow2\nDEV_PREFIX = vd"
_TEMPLATE = f"""
    CPU = 0.25
    MEMORY = 512
    DISK = [IMAGE = {NAME}, IMAGE_UNAME = oneadmin]
    NIC = [NETWORK = {NAME}, NETWORK_UNAME = oneadmin]
    CONTEXT = [NETWORK = YES, SET_HOSTNAME = "$NAME"]
    HA_POLICY = RESTART
    {SIMULATED_ONLY}
"""

_DEFAULT_CLUSTER = 0
_SYSTEM_DATASTORE = 0
_IMAGE_LOCKED = "4"
_EVERYTHING = (-2, -1, -1)
_POOL_FILTERS: dict[str, tuple[int, ...]] = {
    **dict.fromkeys(("cluster", "datastore", "host", "user", "group"), ()),
    "vm": (*_EVERYTHING, -1),
}
_STARTING = (State.PENDING, State.CLONING, State.PROLOG, State.BOOT)


@dataclass(frozen=True)
class DemoCloud:
    """Creates the demo's objects as oneadmin.

    Attributes:
        more: further attributes of the VM template.
    """

    client: Client
    more: str = ""

    def advance(self) -> str | None:
        """Create the missing hosts, network, datastores, image, template and VMs, without waiting.

        If the zone has real hosts, the demo's objects are moved to a cluster of their own. Returns
        a description of what must be awaited before the next call, or None when done.
        """
        for name in HOSTS:
            if self.find("host", name) is None:
                self.client.call("one.host.allocate", name, DUMMY, DUMMY, _DEFAULT_CLUSTER)
        if self.find("template") is None:
            for host in self._pool("host"):
                if host.findtext("NAME") in HOSTS and host.findtext("VM_MAD") == DUMMY:
                    self.client.call("one.host.update", id_of(host), _FENCE_DEVICE, _APPEND)
        self.ensure("vn", _NETWORK, _DEFAULT_CLUSTER)
        datastore = self.ensure("datastore", _DATASTORE, _DEFAULT_CLUSTER)
        shared = self.ensure("datastore", _SHARED, _DEFAULT_CLUSTER, name=SHARED)
        self.separate()
        for store in (datastore, shared):
            if store.findtext("TOTAL_MB") == "0":
                return f"datastore {store.findtext('NAME')} is not monitored"
        if self.ensure("image", _IMAGE, id_of(datastore)).findtext("STATE") == _IMAGE_LOCKED:
            return f"image {NAME} is locked"
        template = self.ensure("template", _TEMPLATE + self.more)
        for name in VMS:
            if self.find("vm", name) is None:
                self.client.call("one.template.instantiate", id_of(template), name)
        for vm in self._pool("vm"):
            if vm.findtext("NAME") in VMS and state_of(vm) in _STARTING:
                return f"VM {id_of(vm)} is {state_of(vm).name}; see: onevm show {id_of(vm)}"
        return None

    def count_running_vms(self) -> int:
        """Return the number of running VMs in the zone."""
        return sum(state_of(vm) is State.RUNNING for vm in self._pool("vm"))

    def separate(self) -> None:
        """Move the demo's hosts, datastores and networks to the cluster "demo", if that is needed.

        It is needed if the zone has real hosts, or if that cluster already exists.
        """
        has_real_hosts = any(host.findtext("VM_MAD") != DUMMY for host in self._pool("host"))
        if has_real_hosts or self.find("cluster") is not None:
            self.isolate()

    def isolate(self) -> None:
        """Move the demo's hosts, datastores and networks from the default cluster to "demo".

        That cluster is created if there is something to move. Real and simulated hosts then do not
        get each other's VMs. Until there are real hosts the demo stays in the default cluster,
        where the user's own networks and datastores appear.
        """
        members = [
            (member, candidate)
            for member, kind, sign, start, names in (
                ("host", "host", "VM_MAD", DUMMY, HOSTS),
                ("datastore", "datastore", "DS_MAD", DUMMY, (NAME, BACKUPS)),
                ("datastore", "datastore", "TM_MAD", "shared", (SHARED,)),
                ("vnet", "vn", "BRIDGE", NAME, (NAME, PUBLIC, PRIVATE)),
            )
            for candidate in self._pool(kind)
            if candidate.findtext("NAME") in names
            and candidate.findtext(sign, "").startswith(start)
            and candidate.xpath(f"(CLUSTER_ID | CLUSTERS/ID) = {_DEFAULT_CLUSTER}")
        ]
        if not members:
            return
        call = self.client.call
        existing = self.find("cluster")
        cluster = call("one.cluster.allocate", NAME) if existing is None else id_of(existing)
        call("one.cluster.adddatastore", cluster, _SYSTEM_DATASTORE)
        for member, element in members:
            call(f"one.cluster.add{member}", cluster, id_of(element))
            if member != "host":  # A host has one cluster, so adding it has moved it.
                call(f"one.cluster.del{member}", _DEFAULT_CLUSTER, id_of(element))

    def _pool(self, kind: str) -> list[etree._Element]:
        """Fetch all objects of a kind."""
        filters = _POOL_FILTERS.get(kind, _EVERYTHING)
        return list(etree.fromstring(self.client.call(f"one.{kind}pool.info", *filters)))

    def find(self, kind: str, name: str = NAME) -> etree._Element | None:
        """Fetch the object of this kind and name (with the lowest ID), or return None."""
        named = (element for element in self._pool(kind) if element.findtext("NAME") == name)
        return min(named, key=id_of, default=None)

    def ensure(
        self, kind: str, template: str, *parameters: int, name: str = NAME
    ) -> etree._Element:
        """Return the object ``name``, after creating it from ``template`` if it is missing.

        ``parameters`` are further arguments of the ``allocate`` method.
        """
        if (existing := self.find(kind, name)) is not None:
            return existing
        oid = self.client.call(f"one.{kind}.allocate", f"NAME = {name}\n{template}", *parameters)
        return etree.fromstring(self.client.call(f"one.{kind}.info", oid))


def id_of(element: etree._Element) -> int:
    return int(element.findtext("ID", ""))


def state_of(vm: etree._Element) -> State:
    return State((int(vm.findtext("STATE", "")), int(vm.findtext("LCM_STATE", ""))))
