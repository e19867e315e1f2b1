"""The API methods of images, ``one.image.*``."""

from dataclasses import replace

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import RENAMED, Draft, save
from oned.model.calls.failures import internal_error
from oned.model.calls.registry import Registry, boolean, integer, string, template
from oned.model.calls.slices import Steps
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import dependents, footprint, verbs
from oned.model.common.dependents import Dependency
from oned.resources.datastores import Datastore
from oned.resources.images import creation, files, progress, snapshots
from oned.resources.images.model import RESOURCE, Image, State, Type, parse_type

dependents.declare(
    Dependency(Image, ObjectType.IMAGE, lambda _call, image: image.clones, files.BEING_COPIED),
    Dependency(
        Image,
        ObjectType.DATASTORE,
        lambda _call, datastore: datastore.images,
        "Datastore {oid} is not empty. It has {used}. Delete its images first.",
    ),
)


def register(registry: Registry) -> None:
    registry.write(
        "one.image.allocate",
        _allocate,
        *(template("template", secret=True), integer("datastore_id")),
        replace(boolean("no_check_capacity"), default=False),
        rights=("CREATE IMAGE", "USE DATASTORE"),
        summary="Create an image; it is LOCKED until its file is complete",
    )
    registry.write(
        "one.image.clone",
        _clone,
        *(integer("id"), string("name"), replace(integer("datastore_id"), default=-1)),
        rights=("USE IMAGE", "CREATE IMAGE", "USE DATASTORE"),
        summary="Copy an image; -1 is its own datastore",
    )
    force = replace(boolean("force"), default=False)
    for verb, handler, parameter, summary in (
        ("delete", _delete, force, "Delete an image and its file; force needs ADMIN"),
        ("enable", _enable, boolean("enable"), "Enable or disable an image for new VMs"),
        ("persistent", _persistent, boolean("persistent"), "Set whether a VM's changes are kept"),
        ("chtype", _change_type, string("type"), "Change among the disk or file types"),
    ):
        registry.write(
            f"one.image.{verb}",
            handler,
            *(integer("id"), parameter),
            rights=verbs.needed(Right.MANAGE, Image.KIND),
            summary=summary,
        )
    progress.register(registry)
    snapshots.register(registry)
    verbs.register(registry, RESOURCE)


@RENAMED.of(Datastore)
def _rename_in_images(draft: Draft, datastore: Datastore) -> Steps[None]:
    """Return a generator that copies a renamed datastore's name into all its images."""

    def rename(image: Image) -> None:
        """Store the datastore's new name in one image."""
        draft.update(image).datastore = datastore.name

    return footprint.change_all(draft.call, Image, datastore.images, rename)


def _allocate(call: Call, given: TemplateArgument, datastore_id: int, unchecked: bool) -> int:
    """Create an image, and return its ID. With ``unchecked``, admins skip the capacity check."""
    with Draft(call) as draft:
        return creation.allocate(draft, given.accept(), datastore_id, check_space=not unchecked).oid


def _clone(call: Call, oid: int, name: str, datastore_id: int) -> int:
    """Start cloning image ``oid``, and return the new image's ID."""
    with Draft(call) as draft:
        return creation.clone(draft, oid, name, datastore_id).oid


def _delete(call: Call, oid: int, force: bool) -> int:
    """Start deleting image ``oid`` and its file, and return ``oid``. Refuse an image in use.

    A file that was registered by SOURCE, or that another image shares, is kept. ``force`` needs
    ADMIN, and also deletes a locked image or one whose file cannot be deleted.
    """
    with Draft(call) as draft:
        files.delete(draft, oid, force=force)
        if not (image := call.view(Image, oid)).is_backup:
            dependents.warn(call, image)
    return oid


def _enable(call: Call, oid: int, enable: bool) -> int:
    """Enable or disable an unused image, and return ``oid``. Enabling clears an error."""
    image = call.load_authorized(Image, oid, Right.MANAGE)
    refused = f"Could not {'enable' if enable else 'disable'} image"
    if image.is_backup:
        raise internal_error(f"{refused}: it is a BACKUP.")
    if image.state not in (State.READY, State.DISABLED, State.ERROR):
        raise internal_error(f"{refused}: Image cannot be in state {image.state_name}.")
    if not image.format:
        raise internal_error(f"{refused}: its file was not created. Run: oneimage delete {oid}")
    if enable:
        image.make_ready()
    else:
        image.state = State.DISABLED
    save(call, image)
    return oid


def _persistent(call: Call, oid: int, persistent: bool) -> int:
    """Make an unused image persistent or non-persistent, and return ``oid``."""
    image = call.load_authorized(Image, oid, Right.MANAGE)
    refused = f"Could not make image {'persistent' if persistent else 'non-persistent'}"
    if image.is_backup:
        raise internal_error(f"{refused}: it is a BACKUP.")
    if image.vms or image.copies:
        reason = "A VM uses the image." if image.vms else "The image is being copied."
        raise internal_error(
            f"{refused}: Image cannot be in state {image.state_name}. {reason}", reason=reason
        )
    if persistent and image.is_file:
        raise internal_error(
            f"{refused}: a {Type(image.type).name} is read-only.", attribute="PERSISTENT"
        )
    if image.snapshots.ids and not persistent:
        raise internal_error(f"{refused}: Image has snapshots.")
    if persistent != image.persistent and not image.backend.can_change_persistence:
        raise internal_error(
            f"{refused}: on {image.backend.title}, that is decided when an image is created."
        )
    image.persistent = persistent
    save(call, image)
    return oid


def _change_type(call: Call, oid: int, name: str) -> int:
    """Change an image's type to ``name``, and return ``oid``.

    Refuses backups, and a change between a disk type (OS, CDROM, DATABLOCK) and a file type
    (KERNEL, RAMDISK, CONTEXT). Some changes are also refused while the image has VMs or snapshots.
    """
    image = call.load_authorized(Image, oid, Right.MANAGE)
    was_file = image.is_file
    former = image.type
    image.type = parse_type(name)
    if image.is_file != was_file or former == Type.BACKUP:
        raise internal_error(
            "Cannot change image type to an incompatible type for the current datastore.",
            attribute="TYPE",
        )
    if was_file and image.vms and image.type != former:
        raise internal_error(f"Cannot change the type of a file that {len(image.vms)} VMs use.")
    if image.type == Type.CDROM and image.persistent and (image.vms or image.snapshots.ids):
        raise internal_error(
            "A persistent image with a VM or snapshots cannot become a CDROM.", attribute="TYPE"
        )
    save(call, image)
    return oid
