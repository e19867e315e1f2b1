"""A new VM's CONTEXT: the variables that its guest reads from a CD-ROM."""

from __future__ import annotations

from oned.methods import checks
from oned.methods.draft import Draft
from oned.methods.failures import internal
from oned.resources.networks import Network
from oned.resources.vms.model import Vm
from oned.resources.vms.variables import Variables
from oned.template import Vector

LATER = ("FILES", "FILES_DS", "TOKEN")

_OF_NIC = (
    *("IP", "MAC", "IP6", "IP6_ULA", "EXTERNAL"),
    *("VROUTER_IP", "VROUTER_IP6", "VROUTER_MANAGEMENT"),
)
_OF_NETWORK = {
    "MASK": "NETWORK_MASK",
    "NETWORK": "NETWORK_ADDRESS",
    "MTU": "GUEST_MTU",
    "IP6_GATEWAY": "GATEWAY6",
    "IP6_PREFIX_LENGTH": "PREFIX_LENGTH",
    **{key: key for key in ("GATEWAY", "DNS", "SEARCH_DOMAIN", "METRIC", "METHOD", "ROUTES")},
    **{key: key for key in ("VLAN_ID", "IP6_METRIC", "IP6_METHOD")},
}
"""What follows ``ETHn_``, and the attribute of NIC, address range or network that it comes from."""


def take(vm: Vm) -> dict[str, str] | None:
    """Remove the context from the user's template; None when the VM gets no CD-ROM."""
    vectors = vm.template.vectors("CONTEXT")
    if len(vectors) > 1:
        raise internal("Only one CONTEXT attribute can be defined.")
    vm.template.remove("CONTEXT")
    return dict(vectors[0]) if vectors else None


def resolve(draft: Draft, vm: Vm, given: dict[str, str], variables: Variables) -> Vector:
    """The context with variables replaced, and the settings of each NIC if it asks for them."""
    with checks.within("CONTEXT"):
        checks.refuse_later(given, *LATER)
        values = {key: variables.expand(value) for key, value in given.items()}
    if checks.is_yes(values, "NETWORK"):
        for nic in vm.spec.vectors("NIC"):
            network = draft.edit(Network, int(nic["NETWORK_ID"]))
            settings = {key: nic.get(key, "") for key in _OF_NIC}
            for key, source in _OF_NETWORK.items():
                settings[key] = nic.get(source) or network.attribute(int(nic["AR_ID"]), source)
            for key, value in settings.items():
                name = f"ETH{nic['NIC_ID']}_{key}"
                values[name] = value or values.get(name, "")
    return Vector(values)
