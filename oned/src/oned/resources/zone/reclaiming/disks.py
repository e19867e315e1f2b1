"""Attaches a reclaimed VM to its images, and registers the images that the zone lacks.

After a restore, a VM is reclaimed from its record, which is on its host and also describes its
images. The ``Intake`` holds that VM, the draft, and the obstacles that prevent the change.
"""

from itertools import islice

from oned.model.common import usage
from oned.model.pools import objects
from oned.model.pools.names import NAME_LENGTH_MAX
from oned.model.pools.objects import NO_OID
from oned.model.pools.reference_sets import ReferenceSet
from oned.model.tables import orders
from oned.resources.datastores import Datastore
from oned.resources.images import Image, snapshots
from oned.resources.images.model import SAVE_AS
from oned.resources.vms.storage import file_images
from oned.resources.zone.reclaiming.intake import Intake

_CONTENT = ("type", "persistent", "source", "format", "fs", "size", "snapshots")
"""The attributes that describe an image's data. The VM that uses the image knows them best."""

_HOLDERS_MAX = 8


def book(intake: Intake) -> None:
    """Make the VM a user of each recorded image, which is updated or created, or add obstacles."""
    spec = intake.vm.spec
    for disk in (*spec.vectors("DISK"), *spec.vectors(file_images.VECTOR)):
        if "DATASTORE_ID" in disk:
            intake.require_datastore(int(disk["DATASTORE_ID"]))
    for oid, body in intake.record.images.items():
        recorded = Image.parse(body)
        if intake.require_datastore(recorded.datastore_id):
            exists = intake.call.peek(Image, oid)
            image = _update(intake, recorded) if exists else _register(intake, recorded)
            image.vms.add(intake.vm.oid)
            image.update_state()
            intake.call.assume(image)  # The orders of this entry are built from it.


def _update(intake: Intake, recorded: Image) -> Image:
    """Load the zone's image with the ID of ``recorded`` into the draft, and return it.

    If no VM uses that image, or it has failed, it gets the source, size, format, snapshots, type
    and persistence of ``recorded``, and becomes ready unless ``recorded`` is failed or locked. An
    obstacle is added instead if the ID now belongs to a different image, or the image is busy, or
    is persistent and in use.
    """
    oid = recorded.oid
    with snapshots.recounted(intake.draft, oid) as image:
        if (image.regtime, image.datastore_id) != (recorded.regtime, recorded.datastore_id):
            intake.block(
                f'the ID {oid} of its image "{recorded.name}" now belongs to "{image.name}".'
                " Clone that image, and delete it"
            )
        elif orders.load(intake.call.reader, Image.KIND.root, oid):
            intake.block(f"wait for the operation on its image: oneimage show {oid}")
        elif image.fs == SAVE_AS and (writer := image.template.get("SAVED_VM_ID")).isdecimal():
            intake.block(f"wait until VM {writer} has written its image {oid}", [int(writer)])
        elif (image.persistent or recorded.persistent) and image.vms:
            users = list(islice(image.vms, _HOLDERS_MAX))
            intake.block(f"detach its persistent image {oid} from VM {users[0]}", users)
        elif not image.vms or image.has_failed:
            for name in _CONTENT:
                setattr(image, name, getattr(recorded, name))
            if not (recorded.has_failed or recorded.is_locked):
                image.make_ready()
    return image


def _register(intake: Intake, image: Image) -> Image:
    """Insert a recorded image under its former ID, charge its quota, and return it.

    Its volumes carry that ID. An unknown owner is replaced, and so is a name that is taken.
    """
    draft = intake.draft
    oid = image.oid
    former_owner = image.uid
    intake.note(f'image {oid} "{image.name}" is registered again')
    intake.set_owner(image, f"image {oid}")
    if image.uid != former_owner:
        image.hide_url_secrets()
    new_names = draft.row("names of reclaimed images", set[tuple[int, str]], lambda _: None)
    namesake = objects.named(intake.call.reader, Image.KIND, image.name, image.uid)
    if namesake is not None or (image.uid, image.name) in new_names:
        suffix = f"-{oid}-{image.regtime}"
        image.name = image.name[: NAME_LENGTH_MAX - len(suffix)] + suffix
        intake.note(f'image {oid} is renamed to "{image.name}": its name is taken')
    new_names.add((image.uid, image.name))
    image.vms = ReferenceSet()
    image.clones.clear()
    image.app_clones.clear()
    image.cloning_id = NO_OID
    if image.is_locked:
        image.fail("A restore of the zone has interrupted its creation", intake.call.now)
    datastore = draft.edit(Datastore, image.datastore_id)
    datastore.images.add(oid)
    image.datastore = datastore.name
    usage.charge(draft, image.uid, image.gid, image.usage(), check=False)
    return draft.reinstate(image)
