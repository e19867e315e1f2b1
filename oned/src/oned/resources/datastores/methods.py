"""The API methods of datastores, ``one.datastore.*``.

Images store their datastore's name too: their package updates it after a ``rename``.
"""

from dataclasses import replace
from typing import Any

from oned.model import activation, comparison
from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft, save
from oned.model.calls.failures import internal_error, unauthorized
from oned.model.calls.registry import Parameter, Registry, Type, boolean, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, dependents, sealing, secrecy, verbs, weak_references
from oned.model.common.resource import Resource, at_most
from oned.model.common.weak_references import ById
from oned.model.pools import search
from oned.model.pools.objects import MODELS
from oned.model.pools.paths import BodyPath
from oned.model.tables import orders, rows
from oned.model.vm_states import State
from oned.resources import clusters
from oned.resources.datastores import attributes, repositories, unverified
from oned.resources.datastores.attributes import MOVED
from oned.resources.datastores.model import DISABLED, READY, Datastore
from oned.template import Template

_ORDER_LIKE = rows.search(
    orders.TABLE, "SELECT name FROM open_orders WHERE body LIKE ? OR body LIKE ? LIMIT 1"
)


def _places(datastore: Datastore) -> dict[str, str]:
    """Return the datastore's connection settings, such as a backup server or Ceph's monitors.

    Only administrators may change these, because hosts use their own credentials to connect.
    """
    if datastore.is_backup:
        return repositories.places(datastore)
    return datastore.backend.read_settings(datastore)


def _fixed(datastore: Datastore) -> tuple[object, ...]:
    """Return the disk type and the settings that cannot change while a datastore is in use."""
    backend = datastore.backend
    return backend.disk_type, *map(backend.read_settings(datastore).get, backend.fixed_settings)


def _check_place_rights(call: Call, datastore: Datastore, former: dict[str, str]) -> None:
    """Refuse a change of the datastore's connection settings, unless an administrator makes it.

    These are settings such as a backup server or Ceph's monitors. ``former`` has their old values.
    """
    changed = _places(datastore).items() ^ former.items()
    if changed and not call.caller.is_admin:
        name, _ = min(changed)
        raise unauthorized(call.caller.uid, f"Template includes a restricted attribute {name}")


def _updated(call: Call, datastore: Datastore, former: Template) -> None:
    """Apply a datastore's new template. Refuse if images or VMs would lose their files.

    If the storage has changed, the measured space is reset.
    """
    old = replace(datastore, template=former)
    is_confirmed = checks.is_yes(datastore.template, MOVED) and call.caller.is_admin
    datastore.template.remove(MOVED)
    attributes.apply_template(datastore)
    _check_place_rights(call, datastore, _places(old))
    if datastore.oid == 0 and not datastore.is_system:
        raise internal_error("Cannot update template. Datastore 0 must be a SYSTEM_DS.")
    is_replaced = (datastore.type, datastore.is_dummy) != (old.type, old.is_dummy)
    is_moved = datastore.storage_host != old.storage_host or datastore.backend != old.backend
    is_replaced |= datastore.is_system and datastore.backend != old.backend
    is_replaced |= datastore.is_backup and datastore.ds_mad != old.ds_mad
    is_moved |= repositories.address(datastore)[1] != repositories.address(old)[1]
    is_replaced |= _fixed(datastore) != _fixed(old)
    if is_replaced and (reason := dependents.obstacle(call, old)):
        kept = ", ".join((*old.backend.fixed_settings, "TYPE"))
        raise internal_error(f"Cannot update template. {kept} and drivers must stay: {reason}")
    # Activation brings the images of an imported datastore to its storage host.
    is_fetched = datastore.backend == old.backend and (activation.is_inactive_import(call.reader))
    if is_moved and datastore.images and not is_fetched:
        _check_no_dependents(call, old)
        _check_move(call, datastore, is_confirmed=is_confirmed)
    if is_replaced or is_moved:
        datastore.total_mb = datastore.free_mb = datastore.used_mb = 0


def _check_no_dependents(call: Call, datastore: Datastore) -> None:
    """Refuse to move a shared file datastore while a VM's disks depend on its images.

    Thin clones and disks that are used in place need their images on every host.
    """
    if not datastore.backend.shares_directories:
        return
    vms = MODELS[ObjectType.VM]
    needs = {"DATASTORE_ID": str(datastore.oid), "LN_TARGET": "NONE"}

    def depends(vm: Any) -> bool:
        """Return True if a live VM has a disk that links to an image of this datastore."""
        disks = vm.spec.vectors("DISK") if vm.lifecycle_state is not State.DONE else ()
        return any(needs.items() <= disk.items() for disk in disks)

    stored = BodyPath(vms.KIND, "TEMPLATE/DISK/LN_TARGET").written("NONE")
    images = MODELS[ObjectType.IMAGE].load_all(call.reader, datastore.images)
    users = {vm for image in images for vm in image.reference_sets()["IMAGE/VMS"]}
    for vm in search.matching(call.reader, vms, stored, depends, among=users):
        raise internal_error(
            f"Cannot update template. Datastore {datastore.oid} must stay shared while VM {vm.oid}"
            " uses its images."
        )


def _check_move(call: Call, datastore: Datastore, *, is_confirmed: bool) -> None:
    """Refuse to point a datastore with images to other storage, unless that is safe.

    The datastore needs a BRIDGE_LIST, unless it is shared or for backups. An administrator must
    have confirmed that the files were copied (``is_confirmed``), and no pending host action may use
    the former storage.
    """
    path = datastore.base_path
    if not (datastore.bridge or datastore.backend.shares_directories or datastore.is_backup):
        raise internal_error(
            "Cannot update template. A datastore with images needs its BRIDGE_LIST."
        )
    if not is_confirmed:
        raise internal_error(
            f"Cannot update template. The images of datastore {datastore.oid} would stay behind."
            f" Copy {path} to the new storage, then repeat the update as oneadmin with {MOVED}=YES"
        )
    for (name,) in call.reader.rows(*_ORDER_LIKE(f'%"{path}/%', f'%"{path}"%')):
        raise internal_error(
            f"Cannot update template. Work in progress on {name} uses the former storage."
            " Wait for it, and copy the files again"
        )


RESOURCE: Resource[Datastore] = Resource(
    noun="datastore",
    model=Datastore,
    verbs=("info", "list", "update", "rename", "delete", "chmod", "chown"),
    long_verbs=("rename",),
    schema=attributes.SCHEMA,
    cascade=clusters.leave_all,
    after_update=_updated,
    quota=at_most(4 << 20),
    conceal=secrecy.only_visible({"IMAGES": ObjectType.IMAGE}),
)
dependents.declare(clusters.membership(Datastore))
weak_references.declare(
    Datastore, "datastore", ById(ObjectType.DATASTORE, "TEMPLATE/COMPATIBLE_SYS_DS")
)


def register(registry: Registry) -> None:
    registry.write(
        "one.datastore.allocate",
        _allocate,
        *(template("template", secret=True), Parameter("cluster_id", Type.INT, default=-1)),
        rights=verbs.needed(Right.CREATE, Datastore.KIND),
        summary="Create a datastore in a cluster; -1 is the default cluster",
    )
    registry.write(
        "one.datastore.enable",
        _enable,
        *(integer("id"), boolean("enable")),
        rights=verbs.needed(Right.MANAGE, Datastore.KIND),
        summary="Enable or disable a system datastore for the scheduler",
    )
    verbs.register(registry, RESOURCE)
    clusters.register_membership(registry, Datastore)


def _allocate(call: Call, given: TemplateArgument, cluster_id: int) -> int:
    """Create a datastore in a cluster (the default one if negative), and return its ID."""
    template = given.accept()
    cluster_id = clusters.authorize_creation(call, Datastore.KIND, cluster_id)
    verbs.check_restricted(call, RESOURCE, template)
    verbs.check_free_name(call, RESOURCE, template.get("NAME"))
    with Draft(call) as draft:
        datastore = _insert(draft, call.own(Datastore(name=template.get("NAME"))))
        attributes.initialize(datastore, template, call.config)
        _check_place_rights(call, datastore, {})
        RESOURCE.quota(call, datastore.uid, datastore.oid)(datastore)
        sealing.seal(draft, Datastore.KIND, template, old=Template())
        clusters.join(draft, datastore, cluster_id)
        unverified.survey_new(draft, datastore)
    return datastore.oid


def _insert(draft: Draft, new: Datastore) -> Datastore:
    """Add a new datastore to the draft, assign its ID, and return it.

    If an administrator recreates one that a restore of the zone has lost, it gets its former ID,
    which names its directory.
    """
    call = draft.call
    former_id = comparison.LOST_DATASTORES.get(call.reader, comparison.host_key(new.name))
    if former_id is None or not call.caller.is_admin or call.peek(Datastore, former_id):
        return draft.insert(new)
    new.oid = former_id
    return draft.reinstate(new)


def _enable(call: Call, oid: int, enable: bool) -> int:
    """Enable or disable a system datastore, and return ``oid``. Refuse other types."""
    datastore = call.load_authorized(Datastore, oid, Right.MANAGE)
    if not datastore.is_system:
        raise internal_error("Only SYSTEM_DS can be disabled or enabled")
    datastore.state = READY if enable else DISABLED
    save(call, datastore)
    return oid
