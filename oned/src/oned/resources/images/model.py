"""An image as it is stored, and the states that follow from what uses it."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, field
from enum import IntEnum
from typing import ClassVar

from oned.methods.failures import dated, internal, later
from oned.methods.resource import Resource, at_most
from oned.state import orders
from oned.state.acl import ObjectType
from oned.state.elements import (
    ID,
    LOCK,
    NAME,
    OWNER,
    PERMISSIONS,
    TEMPLATE,
    Element,
    constant,
    flag,
    ids,
    number,
    quoted,
    text,
)
from oned.state.objects import NO_OID, Kind, PoolObject
from oned.state.quotas import Usage
from oned.template import Template

SIZE_MAX_MB = 2**31 - 1
ATTRIBUTES_MAX = 128
"""Of its template. Creating a VM reads all its images, and nobody else is answered meanwhile."""

_NO_SNAPSHOTS = (
    "<ALLOW_ORPHANS>NO</ALLOW_ORPHANS><CURRENT_BASE>-1</CURRENT_BASE>"
    "<NEXT_SNAPSHOT>0</NEXT_SNAPSHOT>"
)


class Type(IntEnum):
    OS = 0
    CDROM = 1
    DATABLOCK = 2


class State(IntEnum):
    READY = 1
    USED = 2
    DISABLED = 3
    LOCKED = 4
    ERROR = 5
    CLONE = 6
    DELETE = 7
    USED_PERS = 8
    LOCKED_USED = 9
    LOCKED_USED_PERS = 10


def _count(name: str, tag: str) -> Element:
    """The size of a set of ids."""
    return ids(name)._replace(tag=tag, write=lambda value: f"<{tag}>{len(value)}</{tag}>")


@dataclass(slots=True, kw_only=True)
class Image(PoolObject):
    """An image.

    Attributes:
        source: its file.
        path: where that was copied from.
        format: raw or qcow2; empty during an import, and when the file could not be created.
        size: in MB, as a guest sees it.
        cloning_id: the image that it is being copied from.
        clones: the images that are being copied from it.
    """

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.IMAGE,
        root="IMAGE",
        elements=(
            *(ID, *OWNER, NAME, LOCK, PERMISSIONS, number("type"), constant("DISK_TYPE", "0")),
            *(flag("persistent"), number("regtime"), number("modtime")),
            *(quoted("source"), quoted("path"), quoted("format"), quoted("fs"), number("size")),
            *(number("state"), number("state", "PREV_STATE")),
            *(_count("vms", "RUNNING_VMS"), _count("clones", "CLONING_OPS"), number("cloning_id")),
            *(constant("TARGET_SNAPSHOT", "-1"), number("datastore_id"), text("datastore")),
            *(ids("vms"), ids("clones"), constant("APP_CLONES"), TEMPLATE),
            constant("SNAPSHOTS", _NO_SNAPSHOTS),
            *(constant("BACKUP_INCREMENTS"), constant("BACKUP_DISK_IDS")),
        ),
        taken_by="IMAGE",
        per_owner=True,
        level=orders.LEVEL,
    )

    type: int = Type.OS
    persistent: bool = False
    regtime: int = 0
    modtime: int = 0
    source: str = ""
    path: str = ""
    format: str = ""
    fs: str = ""
    size: int = 0
    state: int = State.LOCKED
    cloning_id: int = NO_OID
    datastore_id: int = NO_OID
    datastore: str = ""
    vms: set[int] = field(default_factory=set)
    clones: set[int] = field(default_factory=set)

    @property
    def is_locked(self) -> bool:
        """Whether its file is still being created."""
        return self.state in (State.LOCKED, State.LOCKED_USED, State.LOCKED_USED_PERS)

    @property
    def has_failed(self) -> bool:
        return self.state == State.ERROR

    @property
    def state_name(self) -> str:
        return State(self.state).name

    def usage(self) -> Usage:
        key = str(self.datastore_id)
        return {("DATASTORE", key, "IMAGES"): 1, ("DATASTORE", key, "SIZE"): self.size}

    def update_state(self) -> None:
        """Call this when its VMs or its clones have changed."""
        if self.state in (State.DISABLED, State.ERROR, State.DELETE):
            return
        if self.is_locked:
            used = State.LOCKED_USED_PERS if self.persistent else State.LOCKED_USED
            self.state = used if self.vms else State.LOCKED
        elif not (self.vms or self.clones):
            self.state = State.READY
        elif self.persistent:
            self.state = State.USED_PERS if self.vms else State.CLONE
        else:
            self.state = State.USED

    def make_ready(self) -> None:
        self.state = State.READY
        self.template.remove("ERROR")
        self.update_state()

    def fail(self, message: str, now: int) -> None:
        self.template.set("ERROR", dated(message, now))
        self.state = State.ERROR


def parse_type(name: str) -> Type:
    """The type with this name, or a ``Failure``."""
    with suppress(KeyError):
        return Type[name.upper()]
    if name.upper() in ("KERNEL", "RAMDISK", "CONTEXT", "BACKUP", "FILESYSTEM"):
        raise later(f"An image of type {name.upper()}")
    raise internal(f"Unknown type {name[:64]}. Use one of {', '.join(Type.__members__)}.")


def parse_size(digits: str) -> int:
    """A SIZE in MB, or a ``Failure``."""
    with suppress(ValueError):
        if digits.isdecimal() and 0 < int(digits) <= SIZE_MAX_MB:
            return int(digits)
    raise internal("SIZE attribute must be a positive integer value.")


def refuse_unsupported(template: Template) -> None:
    """Refuse too many attributes, and those that have an effect in OpenNebula but none here."""
    if template.count() > ATTRIBUTES_MAX:
        raise internal(f"An image has {ATTRIBUTES_MAX} attributes at most")
    for name in ("FROM_APP", "FROM_BACKUP_DS", "PERSISTENT_TYPE", "LUKS_SECRET", "MD5", "SHA1"):
        if template.get(name):
            raise later(f"{name} in an image")
    if template.get("DISK_TYPE").upper() not in ("", "FILE"):
        raise later("A DISK_TYPE other than FILE")


RESOURCE: Resource[Image] = Resource(
    noun="image",
    model=Image,
    normalize=lambda image: refuse_unsupported(image.template),
    quota=at_most(64 << 10),
    usage=Image.usage,
)
