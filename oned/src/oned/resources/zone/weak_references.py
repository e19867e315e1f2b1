"""Finds dangling weak references in an object's stored XML, and describes each in a warning.

A *weak* reference neither prevents the deletion of its target, nor is removed with it. All other
references are refused, counted or cleaned up by their own resource.
"""

import re
from collections.abc import Iterator, Mapping
from functools import partial
from itertools import islice

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.common import dangling, references
from oned.model.pools import objects
from oned.model.pools.names import NAME_LENGTH_MAX
from oned.model.pools.objects import Kind, PoolObject
from oned.model.pools.paths import BodyPath
from oned.model.tables import rows
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.images import Image
from oned.resources.networks.filtering import GROUPS, GROUPS_MAX
from oned.resources.networks.model import Network
from oned.resources.secgroups.model import SecurityGroup
from oned.resources.templates.network_templates import NetworkTemplate
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vmgroups.model import VmGroup
from oned.resources.vms.model import Vm
from oned.template import Vector
from oned.template.xml import parse_stored

_NICS = "TEMPLATE/NIC|NIC_ALIAS|NIC_DEFAULT|PCI"
_OF_NICS = {f"{_NICS}/NETWORK_ID": Network.KIND, f"{_NICS}/{GROUPS}": SecurityGroup.KIND}
_VM_GROUP = {"TEMPLATE/VMGROUP/VMGROUP_ID": VmGroup.KIND}
_BY_ID: dict[tuple[type[PoolObject], str], Mapping[str, Kind]] = {
    (BackupJob, "backupjob"): {"TEMPLATE/DATASTORE_ID": Datastore.KIND},
    (Datastore, "datastore"): {"TEMPLATE/COMPATIBLE_SYS_DS": Datastore.KIND},
    (Network, "vn"): dict.fromkeys(
        (f"TEMPLATE/{GROUPS}", f"AR_POOL/AR/{GROUPS}"), SecurityGroup.KIND
    ),
    (NetworkTemplate, "vntemplate"): {
        "TEMPLATE/CLUSTER_IDS": Cluster.KIND,
        **dict.fromkeys((f"TEMPLATE/{GROUPS}", f"TEMPLATE/AR/{GROUPS}"), SecurityGroup.KIND),
    },
    (SecurityGroup, "secgroup"): {"TEMPLATE/RULE/NETWORK_ID": Network.KIND},
    (VirtualRouter, "vrouter"): {"TEMPLATE/TEMPLATE_ID": VmTemplate.KIND, **_OF_NICS},
    (Vm, "vm"): _VM_GROUP,
    (VmGroup, "vmgroup"): {f"ROLES/ROLE/HOST_{it}AFFINED": Host.KIND for it in ("", "ANTI_")},
    (VmTemplate, "template"): {"TEMPLATE/DISK/IMAGE_ID": Image.KIND, **_VM_GROUP, **_OF_NICS},
}
"""The attributes and items that have IDs, for each resource."""
_BY_NAME = (
    ("DISK", "IMAGE", Image.KIND),
    ("NIC", "NETWORK", Network.KIND),
    ("NIC_ALIAS", "NETWORK", Network.KIND),
    ("VMGROUP", "VMGROUP", VmGroup.KIND),
)
"""The vectors of a VM template that may have a name and its owner instead."""
_OWNERS = BodyPath(None, "|".join(f"{it[1]}_UID|{it[1]}_UNAME" for it in _BY_NAME))

_VALUES_MAX = 1024
"""The most values of one attribute in one object that are checked."""
_VECTORS_MAX = 32
_ID = re.compile(r"(?<![-0-9])[0-9]{1,10}(?![0-9])")
_LIST = re.compile(r"[-0-9, ]{1,400}")
_MISSING = "SELECT value FROM json_each(?) WHERE value NOT IN (SELECT oid FROM {}) ORDER BY 1"


def _by_id(
    model: type[PoolObject], named: Mapping[str, Kind], call: Call, body: str
) -> Iterator[str]:
    """Yield a warning for each ID at the XML paths in ``named`` whose object does not exist.

    Only the first ``_VALUES_MAX`` values of a path are checked. Security groups that the caller may
    not use are reported too.
    """
    referenced: dict[tuple[str, ObjectType], set[int]] = {}
    for path, kind in named.items():
        for text in objects.path_in(model.KIND.type, path).texts(body)[:_VALUES_MAX]:
            if _LIST.fullmatch(text):
                key = path.rpartition("/")[2], kind.type
                referenced.setdefault(key, set()).update(map(int, _ID.findall(text)))
    for (name, object_type), numbers in referenced.items():
        kind = objects.MODELS[object_type].KIND
        ids = sorted(numbers)
        query = rows.loose(kind.table, _MISSING.format(kind.table))
        for (oid,) in call.reader.rows(*query(str(ids))):
            yield f"{name} has {kind.word} {oid}, which does not exist"
        if name == GROUPS and not call.caller.is_admin:
            yield from _forbidden(call, ids[:GROUPS_MAX])


def _forbidden(call: Call, groups: list[int]) -> Iterator[str]:
    """Yield a warning for each of these security groups that the caller may not use.

    A NIC needs the right to use each of its groups, also those of its network.
    """
    for oid in groups:
        if stored := objects.read_body(call.reader, SecurityGroup.KIND, oid):
            wanted = access.needs(Right.USE, stored[0], SecurityGroup.KIND)
            if access.refusal(call.caller, wanted, call.rules):
                yield f"{GROUPS} has security group {oid}, which you may not use"


def _by_name(call: Call, body: str) -> Iterator[str]:
    """Yield a warning for each missing object that a VM template refers to by name and owner.

    Only the first ``_VECTORS_MAX`` vectors of each kind are checked. A name without an owner
    depends on the instantiating user, so it is not checked.
    """
    for vector, key, kind in _BY_NAME if _OWNERS.may_be_in(body) else ():
        stored = objects.path_in(ObjectType.TEMPLATE, f"TEMPLATE/{vector}").elements(body)
        for number, attribute in enumerate(parse_stored("".join(islice(stored, _VECTORS_MAX)))):
            pairs = attribute.value.items() if isinstance(attribute.value, Vector) else ()
            items = {item: value for item, value in pairs if 0 < len(value) <= NAME_LENGTH_MAX}
            if name := items.get(key) or items.get(f"{key}_NAME"):
                try:
                    if f"{key}_UID" in items or f"{key}_UNAME" in items:
                        references.find_id(call, kind, {**items, key: name}, call.caller.uid)
                except Failure:
                    yield f"{vector} {number} names {kind.word} {name}, which does not exist"


def _of_template(call: Call, body: str) -> Iterator[str]:
    """Yield the warnings about a VM template's references, by ID and by name."""
    yield from _by_id(VmTemplate, _BY_ID[VmTemplate, "template"], call, body)
    yield from _by_name(call, body)


for (_model, _noun), _named in _BY_ID.items():
    dangling.declare(
        _model, _noun, _of_template if _model is VmTemplate else partial(_by_id, _model, _named)
    )
