"""Finds the objects that a user must be allowed to use, in order to use a template or a network.

A *model reference* is a model class, paired with the attributes that give an object's ID or name.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import islice
from typing import NamedTuple

from oned.console.names import distinct_labels
from oned.model.access.permissions import Right
from oned.model.calls import wording
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.common import checks, references
from oned.model.pools.objects import PoolObject
from oned.resources.images.model import Image
from oned.resources.networks import filtering
from oned.resources.networks.model import Network
from oned.resources.secgroups.model import SecurityGroup
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vmgroups.model import VmGroup
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import file_images
from oned.template import Template
from oned.transactions.fair_scheduling import pause

REFERENCES_MAX = 64
"""The most references to other objects that a form checks."""

_Reference = tuple[type[PoolObject], Mapping[str, str]]
_KEYS: dict[type[PoolObject], tuple[str, str]] = {
    Image: ("IMAGE_ID", "IMAGE"),
    Network: ("NETWORK_ID", "NETWORK"),
    VmGroup: ("VMGROUP_ID", "VMGROUP"),
    SecurityGroup: ("ID", ""),
}
"""The items by which a vector gives each kind's ID and its name."""


class Dependencies(NamedTuple):
    """The needed objects that the caller may see, and the problems that sharing cannot solve."""

    objects: list[PoolObject]
    problems: list[str]


def noun(found: type[PoolObject] | PoolObject) -> str:
    """Return the word by which the console calls an object's kind, such as "image"."""
    return wording.noun(found.KIND.word)


def label(target: PoolObject, listed: Iterable[PoolObject]) -> str:
    """Return the label that tells ``target`` from the others of its kind in ``listed``."""
    peers = (peer for peer in listed if type(peer) is type(target))
    return distinct_labels((peer.oid, peer.name, peer.uname) for peer in peers)[target.oid]


async def of(call: Call, shared: PoolObject) -> Dependencies:
    """Return the objects that ``shared`` needs, directly or indirectly, and any problems.

    A problem is reported for an object that is missing, forbidden to the caller, or named without
    its owner, and if there are more than ``REFERENCES_MAX`` references.
    """
    needed: dict[tuple[type[PoolObject], int], PoolObject] = {}
    problems: list[str] = []
    waiting = list(islice(_references(call, shared), REFERENCES_MAX + 1))
    for count, (model, items) in enumerate(waiting):
        if count == REFERENCES_MAX:
            problems.append(f"Only the first {REFERENCES_MAX} objects that it needs were checked.")
            break
        await pause()
        by_id, by_name = _KEYS[model]
        try:
            oid = _find_id(call, (model, items), shared.uid)
            dependency = call.load_authorized(model, oid, Right.USE, lock=False)
        except Failure:
            problems.append(f"One of its {noun(model)}s does not exist, or you may not use it.")
            continue
        if not any(items.get(key) for key in (by_id, f"{by_name}_UID", f"{by_name}_UNAME")):
            problems.append(
                f"It names the {noun(model)} {dependency.name} without an owner, so each user"
                f" needs their own of that name. Edit it, and add"
                f' {by_name}_UNAME = "{dependency.uname}".'
            )
        if (model, oid) not in needed:
            needed[model, oid] = dependency
            waiting += islice(_references(call, dependency), REFERENCES_MAX)
    return Dependencies(list(needed.values()), list(dict.fromkeys(problems)))


async def used_by(
    call: Call, subject: PoolObject, drafted: Iterable[PoolObject]
) -> tuple[list[PoolObject], bool]:
    """Return the visible objects that a VM or template itself refers to, and whether that is all.

    The ``drafted`` objects of a dry run take the place of stored ones.
    """
    changed = {(type(target), target.oid): target for target in drafted}
    named = list(islice(_references(call, subject), REFERENCES_MAX + 1))
    is_complete = len(named) <= REFERENCES_MAX
    used = {}
    for model, items in named[:REFERENCES_MAX]:
        await pause()
        try:
            oid = _find_id(call, (model, items), subject.uid)
            target = changed.get((model, oid)) or call.view(model, oid)
            call.authorize(
                needs(Right.USE, call.peek(model, oid) or target, model.KIND, lock=False)
            )
            used[model, oid] = target
        except Failure:
            is_complete = False
    return list(used.values()), is_complete


def _find_id(call: Call, reference: _Reference, uid: int) -> int:
    """Return the ID that a reference of the user ``uid`` means. Raise ``Failure`` if it is bad."""
    model, items = reference
    by_id, by_name = _KEYS[model]
    return references.find_id(call, model.KIND, items, uid) if by_name else int(items[by_id])


def own_groups(call: Call, found: PoolObject) -> set[int]:
    """Return the IDs of the security groups that the template or network ``found`` names directly.

    Groups that a template gets through its networks are left out. Only the first ``REFERENCES_MAX``
    references are examined.
    """
    named = islice(_references(call, found), REFERENCES_MAX)
    return {int(items["ID"]) for model, items in named if model is SecurityGroup}


def _references(call: Call, found: PoolObject) -> Iterator[_Reference]:
    """Yield the direct references of a network, VM or template. Other objects have none.

    Of a network's security groups, only the first ``REFERENCES_MAX`` are examined, and deleted ones
    are left out.
    """
    if isinstance(found, Network):  # A NIC does not get a group that was deleted.
        parts: list[checks.Values] = [
            found.template,
            *(address_range.attributes for address_range in found.ranges),
        ]
        ids = sorted({oid for part in parts for oid in filtering.group_ids(part)})
        yield from _groups(
            group_id for group_id in ids[:REFERENCES_MAX] if call.peek(SecurityGroup, group_id)
        )
    elif isinstance(found, VmTemplate):
        yield from _of_template(found.template)
    elif isinstance(found, Vm):
        yield from _of_template(found.spec)
        yield from ((Image, file) for file in found.spec.vectors(file_images.VECTOR))


def _of_template(template: Template) -> Iterator[_Reference]:
    """Yield a VM template's references to images, networks, security groups and VM groups."""
    yield from ((Image, disk) for disk in template.vectors("DISK") if _names(disk, Image))
    with suppress(Failure):  # Create VM explains a malformed reference.
        yield from ((Image, file) for file in file_images.named_in(template))
    for name in ("NIC", "NIC_ALIAS", "PCI", "NIC_DEFAULT"):
        for nic in template.vectors(name):
            if _names(nic, Network):
                yield Network, nic
            yield from _groups(sorted(filtering.group_ids(nic)))
    for vm_group in template.vectors("VMGROUP"):
        if _names(named := {**vm_group, "VMGROUP": vm_group.get("VMGROUP_NAME", "")}, VmGroup):
            yield VmGroup, named


def _names(vector: Mapping[str, str], model: type[PoolObject]) -> bool:
    """Return True if the vector refers to an object of this model, by ID or by name."""
    by_id, by_name = _KEYS[model]
    return any(vector.get(key) for key in (by_id, by_name))


def _groups(ids: Iterable[int]) -> Iterator[_Reference]:
    """Return a reference for each security group ID."""
    return ((SecurityGroup, {"ID": str(oid)}) for oid in ids)
