"""Virtual routers and VM groups: the objects that list their VMs."""

from __future__ import annotations

from collections.abc import Mapping

from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.steps.leases import Leases
from oned.importing.workspace import Workspace
from oned.model.common import checks
from oned.resources.networks.model import Network
from oned.resources.networks.router_ports import PORTS
from oned.resources.vm_sets.vrouters import interfaces
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vmgroups.model import VmGroup


def read(space: Workspace, leases: Leases) -> None:
    def group(found: VmGroup, _element: Element) -> None:
        for role in found.roles:
            role.pop("VMS", None)
        space.hold(found)
        space.store(found)

    def router(found: VirtualRouter, _element: Element) -> None:
        nics = [_floating(found, dict(nic), leases) for nic in found.nics]
        bodies.replace(found.template, "NIC", nics)
        for nic in nics:
            space.depends(found, space.held(Network).get(int(nic["NETWORK_ID"])))
        space.insert(PORTS, [interfaces.port(found.oid, nic) for nic in nics])
        space.charge(found, interfaces.quota_usage(nics))
        space.hold(found)

    space.each(VmGroup, group)
    space.each(VirtualRouter, router)


def _floating(router: VirtualRouter, nic: dict[str, str], leases: Leases) -> dict[str, str]:
    """Take a NIC's floating address, and name its range."""
    if checks.is_yes(nic, "FLOATING_IP"):
        if "IP6" in nic:  # OpenNebula leaves this one without the prefix.
            nic["VROUTER_IP6"] = nic.pop("IP6")
        if lease := leases.find(nic, "VROUTER_"):
            leases.take(router.KIND, router.oid, lease)
            nic["VROUTER_AR_ID"] = str(lease[1])
    return nic


def link(router: VirtualRouter, nics: list[dict[str, str]]) -> None:
    """Name the router's NIC in each NIC of one of its VMs."""
    unused = router.nics
    for nic in nics:
        same = [it for it in unused if it["NETWORK_ID"] == nic.get("NETWORK_ID")]
        same.sort(key=lambda it: it.get("VROUTER_MAC") != nic.get("VROUTER_MAC"))
        if same:
            unused.remove(same[0])
            nic.update({key: it for key, it in same[0].items() if key.startswith("VROUTER_")})
            nic[interfaces.ROUTER_NIC_ID] = same[0]["NIC_ID"]
            nic.update(interfaces.uncounted(nic))


def store(space: Workspace, members: Mapping[int, set[int]]) -> None:
    for router in space.held(VirtualRouter).values():
        with space.reading(VirtualRouter.KIND.root, router.oid):
            space.recount(router, "vms", members.get(router.oid, ()))
            space.store(router)
