"""Makes a call act on the parts of an object that its user was shown, or fail.

A *part* is something within an object that calls name by a number, such as a disk or a snapshot.
After a deletion, the next part may get the same number. A hash of each part tells them apart.

A dialog keeps the fingerprints from when it was opened. Its submit compares them with those of the
parts that the call names, and the leader compares these again in the call's own transaction.
"""

import hashlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, action_error
from oned.model.calls.registry import Method
from oned.resources.images import Image
from oned.resources.networks.model import Network
from oned.resources.secgroups.model import SecurityGroup
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules.model import SCHEDULES
from oned.resources.vms.storage import disks

type Key = tuple[str | int, ...]
"""The parameters that name a part, each followed by its value: ("disk_id", 1, "snapshot_id", 0)."""
type Owner = tuple[str, int]
"""An object, by the noun of its methods and its ID: ("vm", 7)."""
type _Parts = Iterator[tuple[Key, object]]

FINGERPRINT = "[0-9a-f]{12}"

_OF_NIC = ("NETWORK_ID", "MAC", "PARENT_ID")
_VECTORS = {
    "DISK": ("DISK_ID", ("IMAGE_ID", "TARGET", disks.ATTACHED)),
    "NIC": ("NIC_ID", _OF_NIC),
    "NIC_ALIAS": ("NIC_ID", _OF_NIC),
    "PCI": ("PCI_ID", (*_OF_NIC, "VENDOR", "DEVICE", "CLASS", "SHORT_ADDRESS")),
    "SNAPSHOT": ("SNAPSHOT_ID", ("NAME", "TIME", "HYPERVISOR_ID")),
}
"""A VM's vectors that are parts, each with its ID and the items that identify it."""
_RULES = ("rules",)
_LAST = -1


def _of_vm(call: Call, vm: Vm) -> _Parts:
    """Yield a VM's devices, snapshots and scheduled actions, with what identifies each."""
    for name, (number, items) in _VECTORS.items():
        for vector in (each for each in vm.spec.vectors(name) if number in each):
            yield (number.lower(), int(vector[number])), [vector.get(item) for item in items]
    for disk, tree in vm.snapshots.items():
        for each in tree.snapshots:
            yield ("disk_id", disk, "snapshot_id", each.id), (each.date, each.name)
    for action in SCHEDULES.find(call.reader, vm=vm.oid) if vm.sched_actions else ():
        yield ("sched_id", action.id), (action.action, action.args)


def _of_image(_call: Call, image: Image) -> _Parts:
    """Yield a backup's restore points. The ID -1 stands for the last."""
    for increment in image.increments:
        yield ("increment_id", increment.id), increment.date
    for last in image.increments[-1:]:
        yield ("increment_id", _LAST), (last.id, last.date)


def _of_network(_call: Call, network: Network) -> _Parts:
    """Yield a network's address ranges."""
    for each in network.ranges:
        yield ("ar_id", each.id), (each.mac, each.ip, each.ip6, each.size)


def _of_group(_call: Call, group: SecurityGroup) -> _Parts:
    """Yield a security group's rules as one part, because an update replaces them all."""
    yield _RULES, [dict(rule) for rule in group.template.vectors("RULE")]


_OWNERS: dict[str, tuple[type[Any], Callable[[Call, Any], _Parts]]] = {
    "vm": (Vm, _of_vm),
    "image": (Image, _of_image),
    "vn": (Network, _of_network),
    "secgroup": (SecurityGroup, _of_group),
}
PARAMETERS = {
    "vm": ("disk_id", "nic_id", "pci_id", "snapshot_id", "sched_id"),
    "vn": ("ar_id",),
}
"""By the noun of a method, those of its parameters that name a part of the object ``id``."""


def fingerprint(*facts: object) -> str:
    """Return a short hash of ``facts``, which is the same on every server."""
    return hashlib.sha256(repr(facts).encode()).hexdigest()[:12]


def of(call: Call, owner: Owner) -> dict[Key, str]:
    """Return the fingerprints of an object's parts. Raise ``Failure`` unless the caller has USE."""
    noun, oid = owner
    model, parts = _OWNERS[noun]
    loaded = call.load_authorized(model, oid, Right.USE, lock=False)
    return {key: fingerprint(key, facts) for key, facts in parts(call, loaded)}


def _keys(method: Method, arguments: Sequence[Any]) -> Iterator[tuple[Owner, Key]]:
    """Yield the parts that a call names, each with its object."""
    given = {each.name: value for each, value in zip(method.parameters, arguments, strict=False)}
    noun = method.name.split(".")[1]
    key: Key = ()
    for name in PARAMETERS.get(noun, ()):
        if given.get(name, -1) >= 0:
            key += (name, given[name])
            yield (noun, given["id"]), key
    if "increment_id" in given:
        yield ("image", given["image_id"]), ("increment_id", given["increment_id"])
    if method.name == "one.secgroup.update":
        yield (noun, given["id"]), _RULES


def named(call: Call, method: Method, arguments: Sequence[Any]) -> list[tuple[Owner, str]]:
    """Return the object and the fingerprint of each part that a call names, or "" if it is gone."""
    return [(owner, of(call, owner).get(key, "")) for owner, key in _keys(method, arguments)]


def changed() -> Failure:
    """Build the failure for a call whose part is no longer the one that was shown."""
    return action_error(
        "What this was about has been changed or replaced meanwhile, so nothing was done."
        " Close this dialog, and check the page"
    )


def only_for(method: Method, expected: str) -> Method:
    """Return a copy of ``method`` that fails unless what ``named`` returns has this fingerprint."""

    def handle(call: Call, *arguments: Any) -> Any:
        """Compare the parts, and run the handler on the same rows."""
        if fingerprint(named(call, method, arguments)) != expected:
            raise changed()
        return method.handler(call, *arguments)

    return replace(method, handler=handle)
