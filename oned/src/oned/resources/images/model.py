"""An image as it is stored, and the states that follow from what uses it."""

import re
from dataclasses import dataclass, field
from enum import IntEnum
from typing import ClassVar

from oned.agent.protocol import disk_types
from oned.agent.protocol.backups import DUMMY_SOURCE
from oned.model.access.acl import ObjectType
from oned.model.accounts.quotas import Usage
from oned.model.calls.call import Call
from oned.model.calls.failures import dated, internal_error, not_supported
from oned.model.calls.reason_codes import ReasonCode
from oned.model.common import checks, secrecy
from oned.model.common.resource import Resource, at_most
from oned.model.pools.elements import (
    ID,
    LOCK,
    NAME,
    OWNER,
    PERMISSIONS,
    TEMPLATE,
    flag,
    ids,
    number,
    quoted,
    references,
    text,
)
from oned.model.pools.objects import NO_OID, Kind, PoolObject
from oned.model.pools.paths import BodyFields
from oned.model.pools.reference_sets import ReferenceSet
from oned.resources.datastores import backends, unverified
from oned.resources.images import attributes, urls
from oned.resources.images.increments import DISK_IDS, INCREMENTS, Increment
from oned.resources.images.snapshot_tree import EMPTY, NONE, OF_IMAGE, Tree
from oned.template import Template, types

ATTRIBUTES_MAX = 128
"""The most attributes in an image's template.

Creating a VM parses all its images, which blocks other calls.
"""

BACKUP_DISKS = "BACKUP_DISKS"
BACKUP_MADE_BY = "BACKUP_MADE_BY"
"""The ID of the job that has made a backup, or -1."""
BACKUP_LABEL = "BACKUP_LABEL"
"""The label of a chain's last increment."""
_OF_BACKUPS = ("BACKUP_JOB_ID", "BACKUP_SELECTED_DISKS", BACKUP_DISKS, BACKUP_MADE_BY, BACKUP_LABEL)
"""These say where a backup is and what it holds, so an update keeps them."""

SOURCE_END = "substr({0}, instr({0}, ']]></SOURCE>'), -24)"
"""In SQL, the end of an image's SOURCE: its ID and the random part of its name, or a hash."""

ERROR_CODE = "ONEZONE_ERROR_CODE"
"""The template attribute with the ``ReasonCode`` of ERROR, if that has one."""

SAVE_AS = "save_as"
"""The FS of an image that an operation of a VM is still writing."""


class Type(IntEnum):
    OS = 0
    CDROM = 1
    DATABLOCK = 2
    KERNEL = 3
    RAMDISK = 4
    CONTEXT = 5
    BACKUP = 6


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


_RUNNING_VMS = references("vms")._replace(
    tag="RUNNING_VMS",
    write=lambda vms: f"<RUNNING_VMS>{len(vms.inline)}</RUNNING_VMS>",
    has_rows=False,
)


@dataclass(slots=True, kw_only=True)
class Image(PoolObject):
    """An image.

    Attributes:
        source: its file, or the name of its volume.
        path: where that was copied from. A URL's secrets are shown to the owner alone.
        format: raw or qcow2; empty during an import, and when the file could not be created.
        size: in MB, as a guest sees it.
        cloning_id: the image that it is being copied from.
        clones: the images that are being copied from it.
        app_clones: the marketplace apps that are being copied from it.
        cloning_ops: counts both. ``body`` sets it.
        target_snapshot: the snapshot that its open order is about.
        vms: those that use it. For a backup, the VM that was saved, which may no longer exist.
        increments: of a backup that was made in the mode INCREMENT.
    """

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.IMAGE,
        root="IMAGE",
        elements=(
            *(ID, *OWNER, NAME, LOCK, PERMISSIONS, number("type"), number("disk_type")),
            *(flag("persistent"), number("regtime"), number("modtime")),
            *(quoted("source"), quoted("path"), quoted("format"), quoted("fs"), number("size")),
            *(number("state"), number("state", "PREV_STATE")),
            *(_RUNNING_VMS, number("cloning_ops"), number("cloning_id")),
            *(number("target_snapshot"), number("datastore_id"), text("datastore")),
            *(references("vms"), ids("clones"), ids("app_clones"), TEMPLATE),
            OF_IMAGE,
            *(INCREMENTS, DISK_IDS),
        ),
        found_by=SOURCE_END.format("body"),
        filtered_by=("TYPE", "STATE", "DATASTORE_ID"),
        taken_by="IMAGE",
        per_owner=True,
        shared=False,
    )

    type: int = Type.OS
    disk_type: int = disk_types.FILE.number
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
    vms: ReferenceSet = field(default_factory=ReferenceSet)
    clones: set[int] = field(default_factory=set)
    app_clones: set[int] = field(default_factory=set)
    cloning_ops: int = field(default=0, compare=False)
    snapshots: Tree = EMPTY
    target_snapshot: int = NONE
    increments: tuple[Increment, ...] = ()
    backup_disk_ids: set[int] = field(default_factory=set)

    def __post_init__(self) -> None:
        """Remove URL secrets from the template's PATH."""
        self.clean_template()

    def body(self) -> str:
        """Return the image's XML, after setting ``cloning_ops`` to the number of running copies."""
        self.cloning_ops = self.copies
        return PoolObject.body(self)

    @property
    def copies(self) -> int:
        """The number of images and marketplace apps that are being copied from this image."""
        return len(self.clones) + len(self.app_clones)

    def clean_template(self) -> None:
        """Remove the secrets from a PATH that an update has put into the template.

        Clones copy the template, and anybody who may use the image reads it with $IMAGE[PATH].
        """
        if paths := self.template.values("PATH"):
            self.template.remove("PATH")
            for path in paths:
                safe = urls.without_secrets(path) if isinstance(path, str) else path
                self.template.add("PATH", safe)

    def hide_url_secrets(self) -> None:
        """Remove the credentials, query and fragment from the URL in ``path``."""
        self.path = urls.without_secrets(self.path)

    @property
    def is_locked(self) -> bool:
        """Whether the image is in a LOCKED state: its file is being created or changed."""
        return self.state in (State.LOCKED, State.LOCKED_USED, State.LOCKED_USED_PERS)

    @property
    def backend(self) -> backends.Backend:
        """The storage backend (files, Ceph or LVM) that handles this image."""
        return backends.of_number(self.disk_type).of_image(self.source)

    @property
    def is_file(self) -> bool:
        """Whether the image is a KERNEL, RAMDISK or CONTEXT file, which cannot be a disk."""
        return self.type in (Type.KERNEL, Type.RAMDISK, Type.CONTEXT)

    @property
    def is_backup(self) -> bool:
        return self.type == Type.BACKUP

    @property
    def may_persist(self) -> bool:
        """Whether the image's type (OS or DATABLOCK) is writable, so that it can keep changes."""
        return self.type in (Type.OS, Type.DATABLOCK)

    @property
    def has_failed(self) -> bool:
        return self.state == State.ERROR

    @property
    def state_name(self) -> str:
        return State(self.state).name

    def usage(self) -> Usage:
        """Return the image's usage of datastore quotas: one image, and its size with snapshots."""
        key = str(self.datastore_id)
        size_mb = self.size + self.snapshots.total_mb
        return {("DATASTORE", key, "IMAGES"): 1, ("DATASTORE", key, "SIZE"): size_mb}

    def update_state(self) -> None:
        """Recompute ``state`` from the image's VMs and clones. Call it when those change.

        Backups, and images in DISABLED, ERROR or DELETE, keep their state.
        """
        if self.is_backup or self.state in (State.DISABLED, State.ERROR, State.DELETE):
            return
        if self.is_locked:
            used = State.LOCKED_USED_PERS if self.persistent else State.LOCKED_USED
            self.state = used if self.vms else State.LOCKED
        elif not (self.vms or self.copies):
            self.state = State.READY
        elif self.persistent:
            self.state = State.USED_PERS if self.vms else State.CLONE
        else:
            self.state = State.USED

    def make_ready(self) -> None:
        """Clear the LOCKED, DISABLED or ERROR state and its message: become READY, or in use."""
        self.state = State.READY
        self.template.remove("ERROR")
        self.template.remove(ERROR_CODE)
        self.update_state()

    def fail(self, message: str, now: int) -> None:
        """Put the image in state ERROR, with the dated message in its template."""
        self.template.set("ERROR", dated(message, now))
        self.template.remove(ERROR_CODE)
        self.state = State.ERROR

    def fail_with_code(self, call: Call, code: ReasonCode, message: str) -> None:
        """Put the image in state ERROR like ``fail``, and store ``code``."""
        self.fail(message, call.now)
        self.template.set(ERROR_CODE, code.value)

    @property
    def error_code(self) -> str:
        """The ``ReasonCode`` of the image's ERROR, or "" if none is known."""
        return self.template.get(ERROR_CODE) or _code_in_text(self.template.get("ERROR"))


def _code_in_text(error: str) -> str:
    """Return the reason code that the text of an ERROR without a stored code implies, or ""."""
    is_adoption = re.match(r"[\w :]{24}: Error adopting image: ", error)
    return ReasonCode.ADOPTION_FAILED if is_adoption else ""


def parse_type(name: str) -> Type:
    """Return the image type with this name. Refuse unknown types, and BACKUP."""
    name = types.bare(name)
    names = [each.name for each in Type if each != Type.BACKUP]
    if name.upper() in names:
        return Type[name.upper()]
    if name.upper() == Type.BACKUP.name:
        raise internal_error(
            "An image of type BACKUP is created by: onevm backup", attribute="TYPE"
        )
    if name.upper() == "FILESYSTEM":
        raise not_supported("An image of type FILESYSTEM", attribute="TYPE")
    raise internal_error(
        f"Unknown type {name[:64]}. Use one of {', '.join(names)}.", attribute="TYPE"
    )


def check_count(template: Template, stored: int = 0) -> None:
    """Refuse a template with more attributes than both ``ATTRIBUTES_MAX`` and ``stored``."""
    if template.count() > max(ATTRIBUTES_MAX, stored):
        raise internal_error(f"An image has {ATTRIBUTES_MAX} attributes at most")


def _updated(_call: Call, image: Image, former: Template) -> None:
    """Validate an image's updated template, and restore the fixed attributes of a backup.

    An update cannot change PERSISTENT, TYPE, SIZE or FORMAT. An attempt to make an OS or DATABLOCK
    image persistent is refused. Other attempts have no effect, and most add a warning.
    """
    check_count(image.template, former.count())
    for name in _OF_BACKUPS if image.is_backup else ():
        image.template.remove(name)
        if name in former:
            image.template.set(name, former.get(name))

    def differs[V](name: str, kind: types.Type[V], present: V) -> bool:
        """Return True if the update has set ``name`` to a valid value other than ``present``."""
        text = image.template.get(name)
        return text != former.get(name) and kind.read(text, present) != present

    if image.may_persist and differs("PERSISTENT", types.BOOLEAN, image.persistent):
        text = "An update cannot change PERSISTENT. Run: oneimage"
        if not image.persistent:  # VMs would lose what they write to it
            raise internal_error(f"{text} persistent {image.oid}")
        checks.warn(image.template, f"{text} nonpersistent {image.oid}")
    if differs("TYPE", types.Choice(*Type.__members__), Type(image.type).name):
        text = f"An update cannot change TYPE. Run: oneimage chtype {image.oid} TYPE"
        checks.warn(image.template, text)
    # An import takes both from its file, whatever its template has said.
    if not image.path and differs("SIZE", attributes.SIZE, image.size):
        text = "An update cannot change SIZE. For a larger disk, set SIZE in the VM's DISK"
        checks.warn(image.template, text)
    if not image.path and differs("FORMAT", attributes.FORMAT, image.format):
        # Not refused: Terraform sends the format of a new image only in an update.
        image.template.set(
            "WARNING", f"FORMAT has no effect after creation: the file stays {image.format}."
        )


_PATH = BodyFields(Image.KIND, "PATH")
_BACKUP = BodyFields(Image.KIND, "SOURCE", "STATE", "DATASTORE_ID")
_TYPE = BodyFields(Image.KIND, "TYPE")
_STATE = BodyFields(Image.KIND, "STATE")


def _shown_backup(call: Call, oid: int, body: str) -> str:
    """Return a backup's XML, with LOCKED instead of READY if its files are not yet verified.

    Backups are verified after a restore of the zone.
    """
    source, state, datastore = _BACKUP.read(body)
    is_ready = state == State.READY and source != DUMMY_SOURCE
    if is_ready and unverified.is_unsurveyed(call.reader, datastore=datastore, image=oid):
        return _STATE.replace(body, f"<STATE>{State.LOCKED}</STATE>")
    return body


def _shown(call: Call, oid: int, body: str) -> str:
    """Return an image's XML as the caller may see it.

    Secrets in the PATH URL are removed unless the caller owns the image. The owner needs the full
    URL, because Terraform replaces an image whose PATH differs. A READY backup is shown as LOCKED
    while a restored zone has not verified its files.
    """
    if _TYPE.read(body)[0] == Type.BACKUP:
        return _shown_backup(call, oid, body)
    if not any(map(body.__contains__, "@?#;")) or _PATH.read(body)[0][:1] in ("", "/"):
        return body
    image = Image.parse(body)
    if image.uid != call.caller.uid:
        image.hide_url_secrets()
    return image.body()


RESOURCE: Resource[Image] = Resource(
    noun="image",
    model=Image,
    verbs=("info", "filtered_list", "update", "rename", "chmod", "chown", "lock"),
    schema=attributes.TEMPLATE,
    normalize_template=Image.clean_template,
    after_update=_updated,
    handed_over=Image.hide_url_secrets,
    show=_shown,
    conceal=secrecy.only_visible(
        {"VMS": ObjectType.VM, "CLONES": ObjectType.IMAGE, "APP_CLONES": ObjectType.MARKETPLACEAPP}
    ),
    quota=at_most(64 << 10),
    usage=lambda _call, image: image.usage(),
)
