"""Imports virtual routers and VM groups. Their lists of VMs are rebuilt from the VMs."""

from collections.abc import Mapping

from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.steps import vm_devices
from oned.importing.steps.leases import Leases
from oned.importing.workspace import Workspace
from oned.model.common import checks
from oned.resources.networks.model import Network
from oned.resources.networks.router_ports import PORTS
from oned.resources.vm_sets.vrouters import interfaces
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vmgroups.model import VmGroup


def read(space: Workspace, leases: Leases) -> None:
    """Store the VM groups, and convert the virtual routers and keep them in memory for
    ``store``.
    """

    def group(group: VmGroup, _element: Element) -> None:
        """Store a VM group without its roles' lists of VMs, and keep it in memory."""
        for role in group.roles:
            role.pop("VMS", None)
        space.hold(group)
        space.store(group)

    def router(router: VirtualRouter, _element: Element) -> None:
        """Record a router's floating addresses, NICs and quota usage, and keep it in memory.

        It becomes read-only if one of its networks is.
        """
        nics = [
            _floating(router, vm_devices.derive_router_nic(space, router, nic), leases)
            for nic in router.nics
        ]
        bodies.replace(router.template, "NIC", nics)
        for nic in nics:
            space.depends(router, space.held(Network).get(int(nic["NETWORK_ID"])))
        space.insert(PORTS, [interfaces.port(router.oid, nic) for nic in nics])
        space.charge(router, interfaces.quota_usage(nics))
        space.hold(router)

    space.each(VmGroup, group)
    space.each(VirtualRouter, router)


def _floating(router: VirtualRouter, nic: dict[str, str], leases: Leases) -> dict[str, str]:
    """Lease a NIC's floating address, if any, to the router, and return the NIC.

    Such a NIC is changed in place: it gets VROUTER_AR_ID, and its IP6 becomes VROUTER_IP6.
    """
    if checks.is_yes(nic, "FLOATING_IP"):
        if "IP6" in nic:  # OpenNebula leaves this one without the prefix.
            nic["VROUTER_IP6"] = nic.pop("IP6")
        if lease := leases.find(nic, "VROUTER_"):
            leases.take(router.KIND, router.oid, lease)
            nic["VROUTER_AR_ID"] = str(lease[1])
    return nic


def link(router: VirtualRouter, nics: list[dict[str, str]]) -> None:
    """Pair a router VM's ``nics`` with the router's own NICs on the same networks, in place.

    Each paired NIC gets the VROUTER_* items and the ID of the router's NIC, and is exempted from
    quotas if it takes no lease. A NIC without a counterpart is unchanged.
    """
    unused = router.nics
    for nic in nics:
        same = [
            candidate for candidate in unused if candidate["NETWORK_ID"] == nic.get("NETWORK_ID")
        ]
        same.sort(key=lambda candidate: candidate.get("VROUTER_MAC") != nic.get("VROUTER_MAC"))
        if same:
            unused.remove(same[0])
            nic.update({key: value for key, value in same[0].items() if key.startswith("VROUTER_")})
            nic[interfaces.ROUTER_NIC_ID] = same[0]["NIC_ID"]
            nic.update(interfaces.uncounted(nic))


def store(space: Workspace, members: Mapping[int, set[int]]) -> None:
    """Write the virtual routers. ``members`` has the IDs of their VMs, by router ID."""
    for router in space.held(VirtualRouter).values():
        with space.reading(VirtualRouter.KIND.root, router.oid):
            space.recount(router, "vms", members.get(router.oid, ()))
            space.store(router)
