"""Finds the objects that a user must be allowed to use, in order to use a template or a network."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import islice
from typing import NamedTuple

from oned.model.access.permissions import Right
from oned.model.calls import wording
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
from oned.resources.vms.storage import file_images
from oned.template import Template
from oned.transactions.fair_scheduling import pause

REFERENCES_MAX = 64
"""Share looks at this many of an object's references to others."""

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
    return wording.noun(found.KIND.word)


async def of(call: Call, shared: PoolObject) -> Dependencies:
    found: dict[tuple[type[PoolObject], int], PoolObject] = {}
    problems: list[str] = []
    waiting = list(islice(_references(call, shared), REFERENCES_MAX + 1))
    for count, (model, items) in enumerate(waiting):
        if count == REFERENCES_MAX:
            problems.append(f"Only the first {REFERENCES_MAX} objects that it needs were checked.")
            break
        await pause()
        by_id, by_name = _KEYS[model]
        try:
            if by_name:
                oid = references.find_id(call, model.KIND, items, shared.uid)
            else:
                oid = int(items[by_id])
            each = call.load_authorized(model, oid, Right.USE, lock=False)
        except Failure:
            problems.append(f"One of its {noun(model)}s does not exist, or you may not use it.")
            continue
        if not any(items.get(it) for it in (by_id, f"{by_name}_UID", f"{by_name}_UNAME")):
            problems.append(
                f"It names the {noun(model)} {each.name} without an owner, so each user needs their"
                f' own of that name. Edit it, and add {by_name}_UNAME = "{each.uname}".'
            )
        if (model, oid) not in found:
            found[model, oid] = each
            waiting += islice(_references(call, each), REFERENCES_MAX)
    return Dependencies(list(found.values()), list(dict.fromkeys(problems)))


def own_groups(call: Call, found: PoolObject) -> set[int]:
    """Return the security groups that an object names itself, and not through a network."""
    named = islice(_references(call, found), REFERENCES_MAX)
    return {int(items["ID"]) for model, items in named if model is SecurityGroup}


def _references(call: Call, found: PoolObject) -> Iterator[_Reference]:
    if isinstance(found, Network):  # A NIC does not get a group that was deleted.
        parts: list[checks.Values] = [found.template, *(it.attributes for it in found.ranges)]
        ids = sorted({oid for part in parts for oid in filtering.group_ids(part)})
        yield from _groups(it for it in ids[:REFERENCES_MAX] if call.peek(SecurityGroup, it))
    elif isinstance(found, VmTemplate):
        yield from _of_template(found.template)


def _of_template(template: Template) -> Iterator[_Reference]:
    yield from ((Image, it) for it in template.vectors("DISK") if _names(it, Image))
    with suppress(Failure):  # Create VM explains a malformed reference.
        yield from ((Image, it) for it in file_images.named_in(template))
    for name in ("NIC", "NIC_ALIAS", "PCI", "NIC_DEFAULT"):
        for nic in template.vectors(name):
            if _names(nic, Network):
                yield Network, nic
            yield from _groups(sorted(filtering.group_ids(nic)))
    for given in template.vectors("VMGROUP"):
        if _names(named := {**given, "VMGROUP": given.get("VMGROUP_NAME", "")}, VmGroup):
            yield VmGroup, named


def _names(vector: Mapping[str, str], model: type[PoolObject]) -> bool:
    by_id, by_name = _KEYS[model]
    return any(vector.get(it) for it in (by_id, by_name))


def _groups(ids: Iterable[int]) -> Iterator[_Reference]:
    return ((SecurityGroup, {"ID": str(oid)}) for oid in ids)
