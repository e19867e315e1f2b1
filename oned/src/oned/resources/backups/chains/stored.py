"""Parses a datastore's metadata of a backup that is missing from the zone's database."""

import re
from base64 import b64decode
from contextlib import suppress
from typing import NamedTuple

import msgspec

from oned.agent.protocol.repositories import BackupDetails
from oned.base.errors import TemplateError
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.common import sealing
from oned.model.tables.counters import OID_MAX
from oned.resources.images.increments import Increment
from oned.resources.vms.backups import images
from oned.resources.vms.backups.transfer import MERGED
from oned.resources.vms.model import Vm
from oned.resources.vms.records import envelope
from oned.resources.vms.records.model import Reference, subject_of

LABEL = re.compile(rf"([0-9a-f]{{16}})((?:[0-9a-f]{{2}})?{MERGED})?")
"""The labels that a zone gives. Other backups are OpenNebula's, from before an import."""

_DISK = re.compile(r"disk\.([0-9]{1,9})\.([0-9]{1,9})")


class Origin(msgspec.Struct, frozen=True):
    """The VM as it was at a backup.

    Attributes:
        created: when the VM was created. This tells it from another with its ID.
        chain: the image that the backup went to; -1 if its mode was FULL.
        template: the attributes of that image.
    """

    vm: int
    name: str
    created: int
    user: Reference
    group: Reference
    chain: int
    disk_ids: tuple[int, ...]
    template: dict[str, str]


class Stored(NamedTuple):
    """A backup in a datastore.

    Attributes:
        parent: the label of the backup that this increment is based on; empty for a full one.
        origin: None if the database already lists the backup, as a part of ``image``.
    """

    increment: Increment
    label: str
    parent: str
    origin: Origin | None = None
    image: int = -1

    @property
    def merged_by(self) -> str:
        """The label of the chain's last backup at the time of this merge; "" if this is no merge.

        A merge is a full backup that combines the oldest increments, when a new one exceeds
        KEEP_LAST.
        """
        match = LABEL.fullmatch(self.label)
        return match[1] if match and match[2] else ""


def _accounts(call: Call, vm: Vm, sealed: str) -> tuple[Reference, Reference]:
    """Return a backup's owner and group, from its encrypted VM record ``sealed``.

    If the record is missing or unreadable, they are taken from ``vm``.
    """
    user = group = None
    with suppress(envelope.Unreadable):
        record = envelope.unseal(sealing.find_key(call), sealed, subject_of(vm))
        vm = record.vm()
        user, group = record.reference(User.KIND, vm.uid), record.reference(Group.KIND, vm.gid)
    return (
        user or Reference(User.KIND.root, vm.uid, vm.uname),
        group or Reference(Group.KIND.root, vm.gid, vm.gname),
    )


def parse(call: Call, source: str, label: str, details: BackupDetails) -> Stored | None:
    """Build a ``Stored`` from a backup's metadata, or return None if it is too damaged to use."""
    files = [match for name in details["files"] if (match := _DISK.fullmatch(name))]
    disk_ids = {int(match[1]) for match in files}
    try:
        (number,) = {int(match[2]) for match in files}
        vm = Vm.parse(b64decode("".join(details["description"])).decode())
        user, group = _accounts(call, vm, "".join(details["record"]))
        origin = Origin(
            vm=vm.oid,
            name=vm.name,
            created=vm.stime,
            user=user,
            group=group,
            chain=vm.backups.chain,
            disk_ids=tuple(sorted(disk_ids)),
            template=images.attributes(call, vm, disk_ids, vm.backups.job),
        )
    except ValueError, KeyError, TemplateError:
        return None
    increment = Increment(number, source, details["size_mb"], min(details["date"], call.now))
    backup = Stored(increment, label, "", origin)
    if not 0 <= vm.oid < OID_MAX:
        return None
    if number == 0 or backup.merged_by:
        return backup
    return backup._replace(parent=vm.backups.checkpoint) if vm.backups.checkpoint else None
