"""Creates images: imported from a PATH, uploaded, empty, registered by SOURCE, or cloned.

A new image is LOCKED until a storage host has carried out the order that creates its file.
"""

import re
from collections.abc import Iterator
from pathlib import PurePosixPath

from oned.agent.protocol import Create, Disk, Import, Location, Origin, Stat
from oned.agent.protocol.disks import megabytes
from oned.model.access.permissions import Right
from oned.model.accounts import preferences
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.access import create, needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import (
    Code,
    Failure,
    action_error,
    from_query,
    internal_error,
    not_supported,
    unauthorized,
)
from oned.model.common import checks, sealing, usage, verbs
from oned.model.tables.levels import Level
from oned.model.tables.orders import DUMMY, Target
from oned.resources import datastores
from oned.resources.datastores import Datastore
from oned.resources.datastores.space import is_hypervisor
from oned.resources.images import attributes, files, origins, saved_tpms, uefi_variables, uploads
from oned.resources.images.attributes import UPLOAD
from oned.resources.images.model import (
    RESOURCE,
    SAVE_AS,
    Image,
    State,
    Type,
    check_count,
    parse_type,
)
from oned.resources.markets import exports
from oned.template import Template, types

_IN_BODY = ("NAME", "TYPE", "PERSISTENT", "SIZE", "FS", "DRIVER", "PATH", "SOURCE", "FORMAT")
_SCHEME = re.compile(r"([a-z0-9]{1,16})://")
_PATH_MAX = 4096


def allocate(draft: Draft, template: Template, datastore_id: int, *, check_space: bool) -> Image:
    """Create and return an image from a user's template, and order its file if it needs one.

    Checks rights and charges quotas. Only administrators can turn ``check_space`` off.
    """
    call = draft.call
    datastore = draft.edit(Datastore, datastore_id)
    call.authorize(create(Image.KIND), needs(Right.USE, datastore, Datastore.KIND))
    verbs.check_restricted(call, RESOURCE, template)
    if template.get("SOURCE") and not call.caller.is_admin:
        # Whatever oned.conf says: it gives access to any file of the storage host.
        raise unauthorized(
            call.caller.uid, "Template includes a restricted attribute SOURCE", attribute="SOURCE"
        )
    export = exports.begin(draft, template)
    original = Template.stored(template)
    with verbs.creating(Image.KIND):
        image = _from_template(call, template, datastore, is_app=export is not None)
        target = datastores.required_target(call, datastore)
    _check_quotas(call, datastore, max(image.size, 1))
    origin = origins.origin(call, datastore, image, is_app=export is not None)
    length = checks.optional(original, UPLOAD, attributes.UPLOAD_BYTES, None)
    if length == 0:
        raise internal_error("The file is empty", attribute=UPLOAD)
    if export:
        export.complete(origin)
        image.size = max(_app_size(call, target, origin, export), 1)
        _check_quotas(call, datastore, image.size)
    elif image.path:
        image.size = max(
            _ask_size(call, target, origin) if length is None else megabytes(length), 1
        )
        _check_quotas(call, datastore, image.size)
    if not image.path and (caveat := attributes.SIZE.caveat(original.get("SIZE"))):
        call.warn(f"SIZE = {caveat}.")
    if warning := " ".join(_without_effect(image, original, datastore)):
        template.set("WARNING", warning)
    check_space = check_space or not call.caller.is_admin
    if check_space and not image.source:
        datastores.check_space(call, datastore, image.size)
    sealing.seal(draft, Image.KIND, template, old=Template())
    _insert(draft, image, datastore)
    if length is not None and not datastore.is_dummy:
        wait = uploads.wait(call, datastore, image.oid, length, origin["reading"])
        files.order(draft, image, target, wait, "" if check_space else uploads.UNCHECKED)
    elif image.path:
        work = Import(action="import", path=image.source, origin=origin, size_mb=image.size)
        files.order(draft, image, target, {**work, **(export.place() if export else {})})
    elif image.is_locked:
        files.order(draft, image, target, _create(image, None))
    return image


def _ask_size(call: Call, target: Target, origin: Origin) -> int:
    """Ask a host for the size in MB of the disk at ``origin``. Refuse if it fails or is too big."""
    result = call.reader.ask(target, Stat(query="stat", origin=origin))
    if result["outcome"] != "done":
        reason = result.get("message", "")
        raise from_query(
            result,
            Code.INTERNAL,
            f"Cannot determine Image SIZE on host {target.host}: {reason}",
            attribute="PATH",
            reason=f"Host {target.host} cannot read it: {reason}",
        )
    attributes.check_size(result["size_mb"])
    return result["size_mb"]


def _app_size(call: Call, target: Target, origin: Origin, export: exports.Export) -> int:
    """Return the size in MB of a marketplace app's disk.

    The app's stated size is used if OneZone has published it, or if ``target`` is a dummy.
    Otherwise ``target`` is asked, because the app may state only the size of its file. If that
    fails, the stated size is used; without one, the failure is raised.
    """
    if export.is_exact or target.driver == DUMMY:
        return export.app.size
    try:
        return _ask_size(call, target, export.readable(call, origin))
    except Failure:
        if export.app.size <= 0:
            raise
        return export.app.size  # A slow download is no error, and the import reports others.


def clone(
    draft: Draft, oid: int, name: str, datastore_id: int = -1, *, persistent: bool | None = None
) -> Image:
    """Create and return a locked clone for the caller, and order a host to copy the data.

    By default, the clone is in the original's datastore.

    Raises:
        Failure: rights, name, quota or space forbid it; the image has snapshots, or the wrong type
            or state; or a datastore is unsuitable or has no host.
    """
    call = draft.call
    original = draft.edit(Image, oid)
    home = call.view(Datastore, original.datastore_id)
    datastore = draft.edit(Datastore, home.oid if datastore_id < 0 else datastore_id)
    call.authorize(
        needs(Right.USE, original, Image.KIND),
        create(Image.KIND),
        needs(Right.USE, datastore, Datastore.KIND),
    )
    if original.is_file:
        raise action_error("KERNEL, RAMDISK and CONTEXT images cannot be cloned.")
    if original.is_backup:
        raise action_error(f"BACKUP images cannot be cloned. See: oneimage restore {oid}")
    if original.snapshots.ids:
        raise action_error("Cannot clone images with snapshots")
    if datastore.type != datastores.Type.IMAGE_DS:
        raise action_error("Clone only supported for IMAGE_DS Datastores", attribute="DATASTORE_ID")
    if (datastore.is_dummy, datastore.backend.disk_type) != (home.is_dummy, home.backend.disk_type):
        raise action_error(
            "Clone only supported to same DS_MAD Datastores", attribute="DATASTORE_ID"
        )
    original.backend.check_clone(home, datastore)
    with verbs.creating(Image.KIND):
        if original.state not in (State.READY, State.USED, State.CLONE):
            raise internal_error(f"Cannot clone image in state: {original.state_name}")
        verbs.check_free_name(call, RESOURCE, name)
        target = datastores.required_target(call, datastore)
        holder = datastores.required_target(call, home)
    _check_quotas(call, datastore, original.size)
    datastores.check_space(call, datastore, original.size)
    if persistent is None:
        persistent = _is_copy_persistent(call, original)
    image = Image(
        name=name,
        type=original.type,
        persistent=persistent,
        path=original.source,
        format=original.format,
        fs=original.fs,
        size=original.size,
        cloning_id=oid,
        template=original.template.copy(),
    )
    _insert(draft, image, datastore)
    saved_tpms.copy(draft, oid, image.oid)
    uefi_variables.copy(draft, oid, image.oid)
    original.clones.add(image.oid)
    original.update_state()
    if _must_push(call, image, holder, target):
        work = _create(image, Location(host="", path=original.source))
        work["host"] = target.host
        files.order(draft, image, holder, work)
    else:
        source = Location(host="" if holder == target else holder.host, path=original.source)
        files.order(draft, image, target, _create(image, source))
    return image


def _must_push(call: Call, image: Image, holder: Target, target: Target) -> bool:
    """Return True if ``holder`` must send a clone's file: it is a hypervisor, and ``target`` is
    a storage host, which cannot log in to it.
    """
    return (
        image.backend.has_image_files
        and call.has(Level.SAFE_DEFAULTS)
        and is_hypervisor(call, holder.host)
        and not is_hypervisor(call, target.host)
    )


def reserve_for_disk(
    draft: Draft,
    oid: int,
    name: str,
    type_name: str,
    size_mb: int,
    *,
    persistent: bool | None = None,
) -> Image:
    """Create and return a locked image, into which a VM's disk will be saved.

    ``oid`` is the image that the disk was made from. The new image is in the same datastore, and
    has the same type if ``type_name`` is empty. Checks rights, name and space, and charges the
    caller's quotas. No order is stored.
    """
    call = draft.call
    original = draft.call.load(Image, oid)
    datastore = draft.edit(Datastore, original.datastore_id)
    call.authorize(create(Image.KIND), needs(Right.USE, datastore, Datastore.KIND))
    with verbs.creating(Image.KIND):
        kind = parse_type(type_name) if type_name else original.type
        if kind not in (Type.OS, Type.CDROM, Type.DATABLOCK):
            raise internal_error(
                "A disk can only be saved as OS, CDROM or DATABLOCK.", attribute="TYPE"
            )
        verbs.check_free_name(call, RESOURCE, name)
    _check_quotas(call, datastore, size_mb)
    datastores.check_space(call, datastore, size_mb)
    image = Image(
        name=name,
        type=kind,
        persistent=_is_copy_persistent(call, original) if persistent is None else persistent,
        format=original.format,
        fs=SAVE_AS,
        size=size_mb,
    )
    image.template.set("SAVED_IMAGE_ID", str(oid))
    for inherited in ("TARGET", "DEV_PREFIX"):
        if value := original.template.get(inherited):
            image.template.set(inherited, value)
    _insert(draft, image, datastore)
    return image


def insert_copy(draft: Draft, image: Image, original: Image, datastore_id: int) -> None:
    """Insert ``image`` into a datastore, as the caller's clone of ``original``.

    Checks rights, name and space, and charges quotas. ``original`` cannot be deleted until the copy
    ends. The order that copies the data must be stored separately.
    """
    call = draft.call
    datastore = draft.edit(Datastore, datastore_id)
    call.authorize(create(Image.KIND), needs(Right.USE, datastore, Datastore.KIND))
    with verbs.creating(Image.KIND):
        verbs.check_free_name(call, RESOURCE, image.name)
    datastores.check_space(call, datastore, image.size)
    image.cloning_id = original.oid
    _insert(draft, image, datastore)
    original.clones.add(image.oid)


def _is_copy_persistent(call: Call, original: Image) -> bool:
    """Return whether a copy is persistent by default.

    DEFAULT_IMAGE_PERSISTENT of the caller, their group or oned.conf decides, or else the original.
    """
    wanted = _default(call, "DEFAULT_IMAGE_PERSISTENT") or call.config.images.persistent_clone
    return types.BOOLEAN.read(wanted, original.persistent)


def _check_quotas(call: Call, datastore: Datastore, size_mb: int) -> None:
    """Refuse if a new image of ``size_mb`` would exceed the caller's quotas. Charge nothing.

    This lets a call fail before any host is asked.
    """
    wanted = Image(name="", datastore_id=datastore.oid, size=size_mb).usage()
    usage.charge(Draft(call), call.caller.uid, call.caller.gid, wanted)
    if call.charges:  # A dry run would show the image twice.
        call.charges.pop()


def _without_effect(image: Image, given: Template, datastore: Datastore) -> Iterator[str]:
    """Yield a warning for each attribute of ``given`` that has no effect on the image.

    They are not refused: OpenNebula accepts them, so clients send them.
    """
    if not image.may_persist and checks.is_yes(given, "PERSISTENT"):
        yield f"PERSISTENT has no effect on a {Type(image.type).name}, which is read-only."
    if attributes.is_immutable(given) and not image.persistent:
        yield "PERSISTENT_TYPE has no effect while the image is not persistent."
    for name in (*attributes.CHECKSUMS, attributes.MEMBER):
        if given.get(name) and not image.path:
            yield f"{name} has no effect without PATH."
    if image.path and checks.optional(given, "SIZE", types.Size(), 0) not in {0, image.size}:
        yield "SIZE has no effect with PATH. For a larger disk, set SIZE in the VM's DISK."
    title = datastore.backend.title
    only = datastore.backend.only_format
    if only and image.format == only != attributes.FORMAT.read(given.get("FORMAT"), only):
        yield f"FORMAT has no effect on {title}, where all images are {only}."
    if image.path and given.get("FS"):
        yield "FS has no effect with PATH."


def _from_template(call: Call, template: Template, datastore: Datastore, *, is_app: bool) -> Image:
    """Validate a template, and return the unsaved image, which keeps that template.

    Attributes that become fields of the image are removed from it.
    """
    settings = call.config.images
    if datastore.type not in (datastores.Type.IMAGE_DS, datastores.Type.FILE_DS):
        raise internal_error(
            "New images can only be allocated in a files or image datastore.",
            attribute="DATASTORE_ID",
        )
    check_count(template)
    checks.accept(attributes.TEMPLATE, template)
    persistent = template.get("PERSISTENT") or _default(call, "DEFAULT_IMAGE_PERSISTENT_NEW")
    image = Image(
        name=template.get("NAME"),
        type=parse_type(template.get("TYPE") or settings.type),
        persistent=types.BOOLEAN.read(persistent or settings.persistent_new, False),
        path=types.bare(template.get("PATH")),
        source=types.bare(template.get("SOURCE")),
        template=template,
    )
    _check_type(image, datastore)
    verbs.check_free_name(call, RESOURCE, image.name)
    if types.bare(template.get(UPLOAD)):
        _check_upload(image)
    elif image.path:
        _check_import(image, is_app=is_app)
    else:
        _describe_file(image, datastore)
    for name in (*_IN_BODY, UPLOAD):
        template.remove(name)
    if image.may_persist:
        template.set("DEV_PREFIX", template.get("DEV_PREFIX") or call.config.default_device_prefix)
    RESOURCE.quota(call, call.caller.uid, image.oid)(image)
    return image


def _check_type(image: Image, datastore: Datastore) -> None:
    """Refuse a disk image in a file datastore, and a kernel, ramdisk or context file elsewhere."""
    kinds = "IMAGES of type KERNEL, RAMDISK and CONTEXT"
    if datastore.type != datastores.Type.FILE_DS:
        if image.is_file:
            raise internal_error(
                f"{kinds} cannot be registered in an IMAGE_DS datastore", attribute="DATASTORE_ID"
            )
    elif not image.is_file:
        raise internal_error(
            f"Only {kinds} can be registered in a FILE_DS datastore", attribute="DATASTORE_ID"
        )


def _check_upload(image: Image) -> None:
    """Require an upload to have a checksum, no SOURCE, and a PATH, which is only a label."""
    if image.source or not (image.path and _is_line(image.path)):
        raise internal_error(
            f"{UPLOAD} needs a PATH with the file's name, and no SOURCE.", attribute="PATH"
        )
    if not any(types.bare(image.template.get(name)) for name in attributes.CHECKSUMS):
        raise internal_error(f"{UPLOAD} needs the file's checksum in SHA256.", attribute="SHA256")


def _check_import(image: Image, *, is_app: bool) -> None:
    """Refuse a PATH that is no absolute path or HTTP(S) URL, or that comes with a SOURCE.

    With ``is_app``, a URL may have any scheme. SAFE_DIRS is checked by the host, since only the
    host can resolve links.
    """
    if image.source:
        raise internal_error("PATH and SOURCE cannot be both set.", attribute="SOURCE")
    scheme = _SCHEME.match(image.path)
    if scheme and scheme[1] not in ("http", "https") and not is_app:
        raise not_supported(f"A PATH that begins with {scheme[0]}", attribute="PATH")
    if not (_is_line(image.path) and (scheme or image.path.startswith("/"))):
        raise internal_error(
            "PATH must be an HTTP URL, or an absolute path on the storage host.", attribute="PATH"
        )


def _describe_file(image: Image, datastore: Datastore) -> None:
    """Validate and set the size, format and file system of an image without a PATH.

    An image with a SOURCE becomes READY, because its file exists already.
    """
    template = image.template
    format_name = template.get("FORMAT") or template.get("DRIVER")
    if image.source:
        if not format_name:
            raise internal_error("SOURCE needs FORMAT to be set.", attribute="FORMAT")
        datastore.backend.check_source(image.source, format_name)
        image.state = State.READY
    elif not image.may_persist:
        raise internal_error("No PATH nor SOURCE in template.", attribute="PATH")
    image.size = checks.required(template, "SIZE", attributes.SIZE)
    image.fs = checks.optional(template, "FS", attributes.FILE_SYSTEM, "")
    image.format = attributes.FORMAT.read(
        format_name or datastore.template.get("DRIVER") or "raw", ""
    )
    if not image.format:
        raise internal_error("FORMAT must be raw or qcow2.", attribute="FORMAT")
    image.format = datastore.backend.only_format or image.format


def _is_line(path: str) -> bool:
    """Return True if ``path`` is printable, and at most ``_PATH_MAX`` characters long."""
    return len(path) <= _PATH_MAX and path.isprintable()


def _default(call: Call, name: str) -> str:
    """Return a setting from the caller's template, or else their group's, or else "".

    It may be in the vector OPENNEBULA, or at the top level.
    """
    for owner in (call.load(User, call.caller.uid), call.load(Group, call.caller.gid)):
        if value := preferences.setting(owner.template, name):
            return value
    return ""


def _insert(draft: Draft, image: Image, datastore: Datastore) -> None:
    """Insert the caller's new image into a datastore, charge quotas, and give it a SOURCE."""
    call = draft.call
    image.regtime = image.modtime = call.now
    image.datastore_id = datastore.oid
    image.datastore = datastore.name
    image.disk_type = datastore.disk_type
    image.persistent &= image.may_persist
    draft.insert(call.own(image))
    usage.charge(draft, image.uid, image.gid, image.usage())
    image.source = image.source or files.new_source(call, datastore, image)
    datastore.images.add(image.oid)


def _create(image: Image, source: Location | None) -> Create:
    """Build the host action that creates an image's file: a copy of ``source``, or empty."""
    file = PurePosixPath(image.source)
    disk = Disk(
        name=file.name,
        source=source,
        format=image.format,
        size_mb=image.size,
        filesystem="" if source else image.fs,
    )
    return Create(action="create", directory=str(file.parent), disk=disk)
