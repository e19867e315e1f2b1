"""Finds out which VM and which disks a backup holds.

DISK_IDs are reused, so each disk also gets an *identity*: a string, such as ``image-7``, that tells
it from other disks that have had its ID.
"""

import binascii
from base64 import b64decode
from collections.abc import Iterable, Mapping

from oned.agent.protocol.repositories import Describe
from oned.model.calls.call import Call
from oned.model.calls.failures import Code, from_query
from oned.model.common import checks
from oned.resources.datastores import repositories
from oned.resources.images import Image, backups
from oned.resources.images.model import BACKUP_DISKS
from oned.resources.vms.backups import encryption
from oned.resources.vms.backups.blueprint import Saved
from oned.resources.vms.domain import graphics
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import disks


def record(image: Image, saved: Iterable[Mapping[str, str]]) -> None:
    """Write the identities of the ``saved`` disks into the template of a new backup's image.

    A restore then need not ask the backup server.
    """
    pairs = (f"{number}={identity}" for number, identity in _identities(saved).items())
    image.template.set(BACKUP_DISKS, " ".join(pairs))


def describe(call: Call, backup: Image, source: str) -> tuple[Saved, set[int]]:
    """Query the repository for the backup at ``source``, and return its VM and its DISK_IDs.

    A backup made by the dummy driver has no data, so the VM is returned as it is now. Raises
    ``Failure`` if the backup cannot be read.
    """
    if backups.is_dummy(backup):
        vm = call.load(Vm, backups.saved_vm(backup))
        return Saved(vm.uid, vm.spec, vm.template, vm.backups, name=vm.name), backup.backup_disk_ids
    repository = repositories.with_password(call, backups.repository(call, backup))
    query = Describe(query="backup", repository=repository, source=source)
    result = call.reader.ask(backups.worker(call, backup), query)
    if "details" not in result:
        raise from_query(
            result, Code.ACTION, f"Cannot read backup {backup.oid}: {result.get('message', '')}"
        )
    try:
        text = b64decode("".join(result["details"]["description"])).decode()
    except binascii.Error, UnicodeDecodeError:
        text = ""
    substitute = graphics.unknown_password(call)
    text = encryption.decrypt_description(call, backups.saved_vm(backup), text, substitute)
    saved = Saved.parse(text)
    if "firmware" in result["details"]:
        saved = saved._replace(firmware="".join(result["details"]["firmware"]))
    return saved, {int(name.partition(".")[2]) for name in result["details"]["disks"]}


def difference(
    call: Call, backup: Image, increment: int, vm: Vm, targets: Iterable[Mapping[str, str]]
) -> str:
    """Return why a backup does not hold the disks ``targets`` of this VM, or "" if it does.

    Raises:
        Failure: the backup has no record of its disks, and its vm.xml cannot be read.
    """
    if (saved_vm := backups.saved_vm(backup)) != vm.oid:
        return f"Backup {backup.oid} is of VM {saved_vm}, not of VM {vm.oid}"
    saved = _saved_identities(call, backup, increment)
    for number, identity in _identities(targets).items():
        if saved.get(number) != identity:
            return f"Disk {number} is not the disk that backup {backup.oid} has under that ID"
    return ""


def _saved_identities(call: Call, backup: Image, increment: int) -> dict[str, str]:
    """Return the identities of a backup's disks by DISK_ID, from its image or its repository."""
    if recorded := backup.template.get(BACKUP_DISKS):
        return dict(pair.partition("=")[::2] for pair in recorded.split())
    saved, _ = describe(call, backup, backups.chain(backup, increment)[-1]["source"])
    saved_disks = saved.spec.vectors("DISK")
    # A dummy backup reports the VM's current disks. Those marked as attached are newer than the
    # backup.
    if backups.is_dummy(backup):
        saved_disks = [disk for disk in saved_disks if disks.ATTACHED not in disk]
    return _identities(saved_disks)


def _identities(vm_disks: Iterable[Mapping[str, str]]) -> dict[str, str]:
    """Return the identity of each disk, by DISK_ID.

    A persistent image stays the same disk. Any other disk is new each time it is attached.
    """

    def identity(disk: Mapping[str, str]) -> str:
        """Return ``image-N`` for a persistent image with ID N, ``clone-N`` for a copy, or
        ``volatile``.

        A clone or volatile disk that was attached after the VM's creation gets the suffix ``@SEQ``,
        the sequence number that was recorded at the attach.
        """
        if checks.is_yes(disk, "PERSISTENT"):
            return f"image-{disk.get('IMAGE_ID')}"
        origin = f"clone-{disk['IMAGE_ID']}" if "IMAGE_ID" in disk else "volatile"
        return f"{origin}@{disk[disks.ATTACHED]}" if disks.ATTACHED in disk else origin

    return {disk.get("DISK_ID", ""): identity(disk) for disk in vm_disks}
