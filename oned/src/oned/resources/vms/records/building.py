"""Builds a VM's record: a copy of its database rows, which hosts keep beside its disks.

A record is stamped with the Raft log index at which it was built. It has a ``Reference``, with ID,
name and owner, for each object that the VM uses. A ``Key`` names such an object by its root XML
element and its ID. The database may have the format of any release.
"""

from collections.abc import Iterator
from functools import cache, lru_cache
from hashlib import blake2b

from cachetools import FIFOCache

from oned.agent.protocol.records import Stamp
from oned.model.calls.call import Call
from oned.model.calls.failures import not_found
from oned.model.pools.objects import MODELS, Kind
from oned.model.pools.paths import BodyFields
from oned.model.tables import attributes, series, zone_history
from oned.resources.images import Image
from oned.resources.networks import filtering
from oned.resources.vms.backups.rows import BACKUPS
from oned.resources.vms.capacity import vnc_ports
from oned.resources.vms.lifecycle import derived
from oned.resources.vms.lifecycle.placements import PLACEMENTS, Placement, Role
from oned.resources.vms.lifecycle.store import OPERATIONS
from oned.resources.vms.model import Vm
from oned.resources.vms.records.model import Reference, VmRecord, subject_of
from oned.resources.vms.schedules.model import SCHEDULES
from oned.resources.vms.storage import file_images
from oned.template import Template

FACTS = ("REGTIME", "AUTH_DRIVER", "TM_MAD", "BASE_PATH", "VM_MAD", "VN_MAD")
"""The elements that a reference keeps, besides name and owner."""

_ID_DIGITS = 10
_CACHED_SPECS_MAX = 1024
_CACHED_LENGTH_MAX = 8 * 1024
_OF_IMAGE = BodyFields(Image.KIND, "UID", "GID", "DATASTORE_ID")

Key = tuple[str, int]
"""An object's root element and ID."""


def of(call: Call, vm: Vm, applied: int | None = None) -> VmRecord:
    """Build one VM's record. ``applied`` is the database's log index, if it is not this server's.

    For many records, use a ``Builder``.
    """
    return Builder(call, applied).build(vm)


class Builder:
    """Builds records at one point of the log, and reads what they share only once.

    ``applied`` is that point's index, for a database other than the running server's.
    """

    def __init__(self, call: Call, applied: int | None = None) -> None:
        """Stamp records with the log index ``applied``, by default this server's current one."""
        self._call = call
        if applied is None:
            applied = call.servers.status().applied_index
        self._stamp = Stamp(
            zone_history.began(call.reader), zone_history.read(call.reader), applied
        )
        self._references: dict[Key, Reference | None] = {}
        self._images: dict[int, str] = {}
        self._specs: FIFOCache[bytes, tuple[Key, ...]] = FIFOCache(_CACHED_SPECS_MAX)

    def advance(self, call: Call) -> None:
        """Switch to a new call and this server's current log index, and drop the cached objects.

        The zone must not have been restored meanwhile.
        """
        self._call = call
        self._stamp = self._stamp._replace(applied=call.servers.status().applied_index)
        self._references.clear()
        self._images.clear()

    def load(self, oid: int) -> VmRecord:
        """Build the record of the VM ``oid`` from its stored XML.

        Raise ``Failure`` if it is missing.
        """
        row = Vm.KIND.rows.read(self._call.reader, (oid,))
        if row is None:
            raise not_found(Vm.KIND.word, oid)
        return self._build(Vm.parse(body := str(row[2])), body)

    def build(self, vm: Vm) -> VmRecord:
        """Build the record of a loaded VM."""
        return self._build(vm, vm.body())

    def _build(self, vm: Vm, stored: str) -> VmRecord:
        """Build a record from a VM, its ``stored`` XML, its other rows and the objects it uses."""
        call = self._call
        reader = self._call.reader
        placements = placements_of(call, vm)
        operation = OPERATIONS.get(reader, vm.oid)
        schedules = SCHEDULES.find(reader, vm=vm.oid) if vm.sched_actions else []
        keys = {
            *_named_by(vm),
            *self._named_in_spec(vm),
            *(("USER", action.uid) for action in schedules),
        }
        keys.update(("GROUP", action.egid) for action in schedules)
        for place in placements:
            keys |= {
                ("HOST", place.host_id),
                ("CLUSTER", place.cluster_id),
                ("DATASTORE", place.ds_id),
            }
        images = {
            key[1]: self._images[key[1]]
            for key in sorted(keys)
            if key[0] == Image.KIND.root and self._reference(key)
        }
        for body in images.values():
            keys.update(zip(("USER", "GROUP", "DATASTORE"), _OF_IMAGE.read(body), strict=True))
        home = next((place for place in placements if place.role == Role.HOME), None)
        port_row = vnc_ports.row_name(home.host_id, home.port) if home and home.port else ""
        holder = port_row and attributes.read(reader, port_row)
        has_former = operation and vm.record and vm.record.seq
        return VmRecord(
            oid=vm.oid,
            subject=subject_of(vm),
            stamp=self._stamp,
            body=stored,
            placements=tuple(placements),
            operation=operation,
            former_history=self._former_history(vm) if has_former else "",
            port_holder=holder or "",
            schedules=tuple(schedules),
            backup=BACKUPS.get(reader, vm.oid),
            images=images,
            references=tuple(filter(None, map(self._reference, sorted(keys)))),
        )

    def _named_in_spec(self, vm: Vm) -> tuple[Key, ...]:
        """Return the kind and ID of each object that the VM's TEMPLATE refers to.

        The result is cached, since records are built at both the start and the end of an operation.
        """
        digest = blake2b(vm.spec.to_xml().encode()).digest()
        if digest not in self._specs:
            self._specs[digest] = tuple(_named_in(vm.spec))
        return self._specs[digest]

    def _former_history(self, vm: Vm) -> str:
        """Return the XML of the history record before the VM's current one, or ""."""
        key = series.key(vm.oid, vm.current_history.seq - 1)
        row = series.HISTORY.rows.get(self._call.reader, key)
        return row.body if row else ""

    def _reference(self, key: Key) -> Reference | None:
        """Return the ``Reference`` to an object, or None if it does not exist.

        The result is cached, and for an image its XML too.
        """
        if key[1] < 0:
            return None
        if key not in self._references:
            kind = kind_of(key[0])
            oid = key[1]
            row = kind.rows.read(self._call.reader, (oid,))
            self._references[key] = reference_to(kind, str(row[2])) if row else None
            if row and kind is Image.KIND:
                self._images[oid] = str(row[2])
        return self._references[key]


def reference_to(kind: Kind, body: str) -> Reference:
    """Describe the object that has this stored XML."""
    parse = _parse_reference if len(body) <= _CACHED_LENGTH_MAX else _parse_reference.__wrapped__
    return parse(kind.root, body)


@lru_cache(maxsize=128)
def _parse_reference(root: str, body: str) -> Reference:
    """Read the ID, name, owner and identifying facts from the XML of an object of kind ``root``."""
    tags, fields = _identifying(root)
    values = dict(zip(tags, fields.read(body), strict=True))
    return Reference(
        root,
        values.pop("ID"),
        values.pop("NAME"),
        values.pop("UID", -1),
        values.pop("UNAME", ""),
        {tag: str(value) for tag, value in values.items()},
    )


def placements_of(call: Call, vm: Vm) -> list[Placement]:
    """Return a VM's placements.

    A restore also reads databases that are not converted. There, it may have to be derived.
    """
    stored = PLACEMENTS.find(call.reader, vm=vm.oid)
    return [derived.placement(vm)] if vm.lifecycle_state.is_on_host and not stored else stored


@cache
def kind_of(root: str) -> Kind:
    """Return the kind of object whose XML has this root element, such as VNET."""
    return next(model.KIND for model in MODELS.values() if model.KIND.root == root)


@cache
def _identifying(root: str) -> tuple[list[str], BodyFields]:
    """Return the XML tags that a ``Reference`` keeps for a kind of object, and a reader for
    them.
    """
    kind = kind_of(root)
    wanted = ("ID", "NAME", "UID", "UNAME", *FACTS)
    tags = [element.tag for element in kind.elements if element.tag in wanted]
    return tags, BodyFields(kind, *tags)


def _named_by(vm: Vm) -> Iterator[Key]:
    """Yield the objects that a VM names outside its TEMPLATE. A negative ID stands for none."""
    yield from (("USER", vm.uid), ("GROUP", vm.gid), ("GROUP", vm.egid))
    yield "BACKUPJOB", vm.backups.job
    if vm.record:
        yield from (("HOST", vm.record.hid), ("DATASTORE", vm.record.ds_id))


def _named_in(spec: Template) -> Iterator[Key]:
    """Yield the objects that a VM's TEMPLATE names by ID."""
    texts = [("VMTEMPLATE", spec.get("TEMPLATE_ID")), ("VROUTER", spec.get("VROUTER_ID"))]
    texts += [("VM_GROUP", group.get("VMGROUP_ID", "")) for group in spec.vectors("VMGROUP")]
    for disk in (*spec.vectors("DISK"), *spec.vectors(file_images.VECTOR)):
        texts += [("IMAGE", disk.get("IMAGE_ID", "")), ("DATASTORE", disk.get("DATASTORE_ID", ""))]
    for nic in (*spec.vectors("NIC"), *spec.vectors("NIC_ALIAS"), *spec.vectors("PCI")):
        texts.append(("VNET", nic.get("NETWORK_ID", "")))
        yield from (("SECURITY_GROUP", oid) for oid in filtering.group_ids(nic))
    yield from (
        (root, int(text)) for root, text in texts if text.isdecimal() and len(text) <= _ID_DIGITS
    )
