"""Groups by VM the directories and guests that a host or datastore reports to a restored zone."""

import re
from collections.abc import Iterable

from msgspec import Struct

from oned.agent.protocol.records import DETACHED, Directory, Domain, Page
from oned.model.comparison import Source
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables import counters
from oned.resources.vms.lifecycle.placements import Placement
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.records import envelope
from oned.resources.vms.records.model import VmRecord, subject_of

_DOMAIN = re.compile(r"one-([0-9]{1,10})")
_DIRECTORY = re.compile(r".*/(?:vm-)?([0-9]{1,10})(?:-[-0-9]*)?")


class Sighting(Struct, omit_defaults=True):
    """What one host or shared datastore has of a VM.

    Attributes:
        directories: once stored, without their sealed records.
        domain: None unless the guest is active there.
        unreadable: why a record there cannot be opened.
        has_record: one could be opened.
        is_explained: that record has the VM in this place, so it may be a mere leftover.
    """

    source: Source
    directories: list[Directory] = []
    domain: Domain | None = None
    unreadable: str = ""
    has_record: bool = False
    is_explained: bool = False

    @property
    def is_empty(self) -> bool:
        """Whether the source has neither a directory nor a guest of the VM."""
        return not (self.directories or self.domain)

    def is_on(self, place: Placement) -> bool:
        """Return True if this sighting is from the host of ``place``.

        Either the ID or the name must match, because the host may have been renamed or added again.
        """
        has_id = self.source.host_id == place.host_id
        return not place.is_stored and (has_id or self.source.name == place.hostname)

    def directory_of(self, place: Placement) -> Directory | None:
        """Return this sighting's directory that belongs to the placement ``place``, or None."""
        if not (place.is_stored or self.source.is_shared or self.is_on(place)):
            return None
        ending = place.directory or f"/{place.ds_id}/{place.vm}"
        for directory in self.directories:
            if directory["path"].endswith(ending) or (place.is_stored and is_detached(directory)):
                return directory
        return None

    def opened(self, oid: int, cipher: AttributeCipher | None) -> tuple[Sighting, VmRecord | None]:
        """Decrypt the records of VM ``oid`` in this sighting's directories.

        Returns:
            A copy of the sighting without the encrypted records, and the newest record or None. The
            copy notes whether a record was found, or why one was unreadable.
        """
        records = []
        unreadable = ""
        for directory in self.directories:
            if sealed := "".join(directory["record"]):
                try:
                    record = envelope.unseal(cipher, sealed, directory["subject"])
                except envelope.Unreadable as error:
                    unreadable = str(error)
                    continue
                if record.oid == oid:
                    records.append(record)
                else:
                    unreadable = "its record is that of another VM"
        newest = max(records, key=lambda record: record.stamp, default=None)
        directories: list[Directory] = [{**entry, "record": []} for entry in self.directories]
        is_explained = newest is not None and any(map(self.directory_of, newest.placements))
        opened = Sighting(
            self.source, directories, self.domain, unreadable, bool(records), is_explained
        )
        return opened, newest

    def split(self, vm: Vm) -> tuple[Sighting, Sighting]:
        """Return two sightings: what belongs to ``vm``, and what belongs to another VM with its
        ID.
        """
        own = Sighting(self.source)
        foreign = Sighting(self.source)
        for directory in self.directories:
            is_own = directory["subject"] in ("", subject_of(vm))
            (own if is_own else foreign).directories.append(directory)
        if domain := self.domain:
            has_uuid = hardware.section(vm, "OS").get("UUID", "").lower() == domain["uuid"].lower()
            (own if has_uuid or own.directories or vm.read_only else foreign).domain = domain
        return own, foreign

    def replacing(self, former: Iterable[Sighting]) -> tuple[Sighting, ...]:
        """Return ``former`` with this sighting in place of the one from the same source.

        An empty sighting only removes that one. The result is sorted by the source's name.
        """
        kept = [old for old in former if old.source.name != self.source.name]
        return tuple(
            sorted(kept if self.is_empty else [*kept, self], key=lambda seen: seen.source.name)
        )


def is_detached(directory: Directory) -> bool:
    """Return True if a directory holds only a record, and so does not show where the VM is."""
    return _parent(directory) == DETACHED


def add_page(by_vm: dict[int, Sighting], source: Source, page: Page) -> None:
    """Add the directories and guests in one ``page`` of a source's answer to ``by_vm``, by VM ID.

    The directories of deployed VMs are ignored if the source is only a storage host.
    """
    for directory in page["directories"]:
        # A storage host may be a hypervisor under another name, which reports its VMs itself.
        if source.hypervisor or source.is_shared or not _parent(directory).isdecimal():
            for oid in _vm_id(_DIRECTORY, directory["path"]):
                by_vm.setdefault(oid, Sighting(source)).directories.append(directory)
    for domain in page["domains"]:
        for oid in _vm_id(_DOMAIN, domain["name"]):
            by_vm.setdefault(oid, Sighting(source)).domain = domain


def _parent(directory: Directory) -> str:
    """Return the name of a directory's parent, without its path."""
    return directory["path"].rpartition("/")[0].rpartition("/")[2]


def _vm_id(pattern: re.Pattern[str], name: str) -> Iterable[int]:
    """Return a list with the VM ID that ``pattern`` finds in ``name``, or an empty list."""
    match = pattern.fullmatch(name)
    return [int(match[1])] if match and int(match[1]) <= counters.OID_MAX else []
