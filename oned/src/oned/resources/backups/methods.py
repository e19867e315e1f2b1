"""The API methods ``one.vm.backup``, ``one.vm.backupcancel`` and ``one.image.restore``."""

from oned.agent.protocol.backups import RestoreImage
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, internal_error
from oned.model.calls.registry import Parameter, Registry, Type, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, verbs
from oned.resources import datastores
from oned.resources.backups import owners
from oned.resources.datastores import Datastore, backends
from oned.resources.images import Image, backups, creation, files
from oned.resources.images import Type as ImageType
from oned.resources.images.model import BACKUP_DISKS, BACKUP_MADE_BY
from oned.resources.templates import vm_copies
from oned.resources.vms import lifecycle
from oned.resources.vms.backups import blueprint, contents, firmware_state, locks, pauses, settings
from oned.resources.vms.backups.rows import BACKUPS
from oned.resources.vms.methods import backup_queue
from oned.resources.vms.model import Vm
from oned.resources.vms.operations.backup import BackUp
from oned.template import Vector, types
from oned.template.schema import Schema

_ID = types.Integer(-1)
_OPTIONS = Schema(
    {
        "NAME": types.TEXT,
        **dict.fromkeys(("NO_IP", "NO_NIC"), types.BOOLEAN),
        **dict.fromkeys(("INCREMENT_ID", "DISK_ID"), _ID),
    },
    closed=True,
)


def register(registry: Registry) -> None:
    rights = verbs.needed(Right.ADMIN, Vm.KIND)
    registry.write(
        "one.vm.backup",
        _back_up,
        *(integer("id"), Parameter("datastore_id", Type.INT, default=-1)),
        Parameter("reset", Type.BOOLEAN, default=False),
        rights=rights,
        summary="Back up a VM; also needs USE DATASTORE. reset begins a new chain",
    )
    registry.write(
        "one.vm.backupcancel",
        _cancel,
        integer("id"),
        rights=rights,
        summary="Cancel the backup of a virtual machine",
    )
    registry.write(
        "one.image.restore",
        _restore,
        *(integer("id"), integer("datastore_id"), template("options")),
        rights=verbs.needed(Right.MANAGE, Image.KIND),
        summary="Create a VM template and images from a backup, with the rights for those",
    )


def _back_up(call: Call, oid: int, datastore_id: int, reset: bool) -> int:
    """Start a backup of VM ``oid``, and return ``oid``.

    With ``reset``, a VM in incremental mode gets a new full backup instead of another increment.
    """
    with Draft(call) as draft:
        vm = draft.update(locks.load(call, Vm, oid, lifecycle.right(call, "backup")))
        backup_queue.request(draft, vm, datastore_id, reset=reset)
        call.warn(*pauses.notes(vm, settings.selected(vm)))
        lifecycle.start(draft, vm, BackUp())
    return oid


def _cancel(call: Call, oid: int) -> int:
    """Cancel the queued or running backup of VM ``oid``, and return ``oid``. Refuse if none."""
    call.load_authorized(Vm, oid, lifecycle.right(call, "backup"))
    if (backup := BACKUPS.get(call.reader, oid)) is None:
        raise internal_error(f"Could not cancel backup for VM {oid}, no backup in progress")
    with Draft(call) as draft:
        backup_queue.cancel(draft, backup, f"Cancelled by {call.caller.uname}")
    return oid


def _restore(call: Call, oid: int, datastore_id: int, given: TemplateArgument) -> str:
    """Create images and a VM template from backup ``oid``, and order a host to fill the images.

    Returns:
        The template's ID and the images' IDs, separated by spaces. With the option DISK_ID, only
        that disk is restored, and the template's ID is -1.
    """
    if not call.load_authorized(Image, oid, Right.MANAGE, lock=False).is_backup:
        raise action_error("Can only restore images of type BACKUP", attribute="IMAGE_ID")
    datastore = call.load_authorized(Datastore, datastore_id, Right.USE)
    checks.review(call, _OPTIONS, options := given.accept())
    increment, only = (_ID.read(options.get(name), -1) for name in ("INCREMENT_ID", "DISK_ID"))
    backup = backups.load_readable(call, oid, increment)
    _check(backup, datastore, only)
    chain = backups.chain(backup, increment)
    saved, disk_ids = contents.describe(call, backup, chain[-1]["source"])
    _check_disks(backup, settings.ids(saved.spec.vectors("DISK")), disk_ids, only)
    name = options.get("NAME") or f"{backups.saved_vm(backup)}-{chain[-1]['source']}"
    image_ids = {}
    with Draft(call) as draft:
        for disk in saved.spec.vectors("DISK"):
            if (number := int(disk["DISK_ID"])) in disk_ids and only in (-1, number):
                image = _new_image(f"{name}-disk-{number}", disk, backup, datastore)
                if blueprint.is_system(call, saved.vm, disk):
                    image.type = ImageType.OS
                creation.insert_copy(draft, image, draft.edit(Image, oid), datastore_id)
                work = RestoreImage(
                    action="restore-image",
                    path=image.source,
                    format=image.format,
                    size_mb=image.size,
                    disk=f"disk.{number}",
                    repository=backups.repository(call, backup),
                    chain=chain,
                )
                if spare_mb := backends.of_disk(disk).spare_mb:
                    work["spare_mb"] = spare_mb
                files.order(draft, image, datastores.required_target(call, datastore), work)
                image_ids[number] = image.oid
        notes = firmware_state.give_to_image(draft, backup, saved, image_ids, with_tpm=only < 0)
        call.warn(*notes)
        template_id = -1
        if only < 0:
            has_nics, has_ips = (not checks.is_yes(options, it) for it in ("NO_NIC", "NO_IP"))
            saved = owners.without_former_texts(call, backup, saved, backups.saved_vm(backup))
            if BACKUP_MADE_BY not in backup.template:  # Its NO was a default: see ``migration``.
                saved = saved._replace(backups=saved.backups.configured(BACKUP_VOLATILE=""))
            built = blueprint.build(draft, saved.vm, image_ids, has_nics=has_nics, has_ips=has_ips)
            checks.warn(built, *notes)
            template_id = vm_copies.insert(draft, saved.vm, name, built)
    return " ".join(map(str, (template_id, *image_ids.values())))


def _check(backup: Image, datastore: Datastore, only: int) -> None:
    """Refuse to restore a backup to an unsuitable datastore, or a partial backup as a full VM.

    ``only`` is the ID of the single disk to restore, or -1 for all.
    """
    if datastore.type != datastores.Type.IMAGE_DS:
        raise action_error("Destination can be only an image datastore", attribute="DATASTORE_ID")
    if backups.is_dummy(backup) and not datastore.is_dummy:
        raise action_error(
            f"Backup {backup.oid} is from a dummy host, and has no data", attribute="DATASTORE_ID"
        )
    if only < 0 and checks.is_yes(backup.template, "BACKUP_SELECTED_DISKS"):
        raise action_error(
            "Cannot restore a VM from a selected disk backup. Give a DISK_ID", attribute="DISK_ID"
        )


def _check_disks(backup: Image, described: set[int], stored: set[int], only: int) -> None:
    """Refuse a restore that would lack one of the backup's disks, or the single disk ``only``.

    ``described`` are the disks of the backup's VM, and ``stored`` those that have files.
    """
    # Only the list of a backup that this zone has made is known to be exact.
    held = stored | backup.backup_disk_ids if BACKUP_DISKS in backup.template else stored
    if only >= 0 and only not in held:
        raise action_error(
            f"Cannot restore disk {only}, it is not part of the backup", attribute="DISK_ID"
        )
    for number in sorted(held) if only < 0 else [only]:
        if number not in stored:
            cause = "its files are missing in the backup datastore"
        elif number in described:
            continue
        elif backups.is_dummy(backup):
            cause = "it was detached, and a dummy host's backup has only the VM's present disks"
        else:
            cause = "the backup's vm.xml does not describe it"
        raise action_error(
            f"Cannot restore disk {number}: {cause}. Restore the other disks by their DISK_ID",
            attribute="DISK_ID",
        )


def _new_image(name: str, disk: Vector, backup: Image, datastore: Datastore) -> Image:
    """Build the unsaved DATABLOCK image into which one disk of a backup is restored."""
    is_raw = disk.get("FORMAT", disk.get("DRIVER")) == "raw"
    image = Image(
        name=name,
        type=ImageType.DATABLOCK,
        format=datastore.backend.only_format or ("raw" if is_raw else "qcow2"),
        size=int(disk["SIZE"]),
    )
    image.template.set("FROM_BACKUP_DS", str(backup.datastore_id))
    if prefix := disk.get("DEV_PREFIX"):
        image.template.set("DEV_PREFIX", prefix)
    return image
