"""Imports datastores and images. Unsupported ones are reported, and made read-only."""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import replace

from oned.config.settings import ALWAYS_ENCRYPTED
from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.steps import hosts
from oned.importing.workspace import WAIT, Workspace
from oned.model.common import checks
from oned.model.pools import encryption
from oned.resources.datastores import Datastore, attributes, backends
from oned.resources.datastores.model import DISABLED, Type
from oned.resources.images import attributes as image_attributes
from oned.resources.images import model as images
from oned.resources.images.model import Image, State
from oned.resources.vms.adoption import imported_disks
from oned.template import warnings

_MOVE = "Change it, or move its images and VMs to another datastore and delete it."
_SETTLED = (State.READY, State.USED, State.DISABLED, State.ERROR, State.USED_PERS)
_OF_IMAGES = ("LUKS_SECRET", "PERSISTENT_TYPE")


def read(space: Workspace) -> None:
    """Parse and check all datastores and images, and keep them in memory until ``store``."""
    space.each(Datastore, lambda datastore, _element: _datastore(space, datastore))
    space.each(Image, lambda image, _element: _image(space, image), prepare=_add_modtime)


def _datastore(space: Workspace, datastore: Datastore) -> None:
    """Validate and normalize a datastore, report any manual steps, and keep it in memory.

    Its S3 credentials are encrypted if the import was given the encryption key. An unsupported
    system datastore is disabled.
    """
    hosts.join_clusters(space, datastore)
    with space.checking(datastore, _MOVE):
        trial = replace(datastore, template=datastore.template.copy())
        for name in ("TYPE", "DS_MAD", "TM_MAD"):  # The elements count, as in OpenNebula.
            trial.template.remove(name)
        checks.refresh_warnings(attributes.SCHEMA, trial.template)
        attributes.apply_template(trial)
        if not trial.backend.disk_type.is_in_directory:
            _take_derived(datastore, trial)
        checks.validate(attributes.SCHEMA, datastore.template)
        if bridges := trial.template.get("BRIDGE_LIST"):
            datastore.template.set("BRIDGE_LIST", bridges)
        for problem in trial.template.get(warnings.ATTRIBUTE).splitlines():
            space.note(datastore, problem)
    if cipher := space.target.cipher:  # OpenNebula stores the keys of a bucket in clear text.
        encryption.seal(datastore.template, ALWAYS_ENCRYPTED["DATASTORE"], cipher)
    if datastore.read_only:
        datastore.state = DISABLED if datastore.is_system else datastore.state
    elif datastore.is_backup and not datastore.is_dummy:
        action = f"Install {datastore.ds_mad} on the hosts and on the backup server."
        space.note(datastore, "The next backup of each VM will be a full one", action)
    elif (
        datastore.type in (Type.IMAGE_DS, Type.FILE_DS)
        and datastore.images
        and not (datastore.is_dummy or datastore.backend.shares_volumes)
    ):
        if not (first := datastore.bridge):
            action = "Before activation, name a storage host in its BRIDGE_LIST."
            space.note(datastore, "Its images are on the old front-end", action)
        elif datastore.backend.has_several_bridges:
            action = "If another host should keep them, put it first in BRIDGE_LIST."
            space.note(datastore, f"{first} will fetch its images from the old front-end", action)
    space.hold(datastore)


def _take_derived(datastore: Datastore, checked: Datastore) -> None:
    """Copy the disk type, LN_TARGET and CLONE_TARGET from ``checked`` to ``datastore``.

    New disks inherit these, and some versions and clients have stored wrong values.
    """
    datastore.disk_type = checked.disk_type
    for name in ("DISK_TYPE", "LN_TARGET", "CLONE_TARGET"):
        if value := checked.template.get(name):
            datastore.template.set(name, value)


def _add_modtime(element: Element) -> None:
    """Add MODTIME to an image's XML if it is missing, with the value of REGTIME."""
    if element.find("MODTIME") is None:  # before 7.0
        bodies.set_text(element, "MODTIME", element.findtext("REGTIME") or "0")


def _image(space: Workspace, image: Image) -> None:
    """Validate and normalize an image, count its quota usage, and keep it in memory.

    An image in a transient state becomes ERROR and read-only. Records of clones in progress are
    cleared. Raise ``ValueError`` if its datastore does not exist.
    """
    datastore = space.held(Datastore).get(image.datastore_id)
    if datastore is None:
        raise ValueError(f"its datastore {image.datastore_id} does not exist")
    image.datastore = datastore.name
    space.depends(image, datastore)
    if image.state not in _SETTLED:
        name = image.state_name if image.state in set(State) else str(image.state)
        space.unsupported(image, f"It is in the transient state {name}", WAIT)
        image.state = State.ERROR
    if image.type not in set(images.Type):
        space.unsupported(image, f"Images of type {image.type} are not supported", "Delete it.")
    elif image.is_backup:
        if title := backends.titles(lambda backend: backend.imports.backup_format == image.format):
            problem = f"{title}'s incremental backups can be deleted here, but not restored"
            space.note(image, problem, "Make a full backup after activation.")
    elif not (datastore.is_dummy or image.is_file or image.has_failed):
        if datastore.backend.has_image_files and not datastore.read_only:
            image.disk_type = datastore.backend.disk_type.number  # Its TM_MAD may have changed.
        image.format = imported_disks.read_format(image.format)
        if image.format not in ("", *imported_disks.FORMATS):
            action = "Convert it to qcow2 with qemu-img, and register it again."
            space.unsupported(image, f"FORMAT {image.format} is not supported", action)
    with space.checking(image, "Remove the attribute with 'oneimage update'."):
        values = {name: image.template.get(name) for name in _OF_IMAGES}
        checks.validate(image_attributes.TEMPLATE, values)
    image.clones = set()
    image.app_clones = set()
    image.cloning_id = image.target_snapshot = -1
    space.charge(image, image.usage())
    space.hold(image)


def store(space: Workspace, users: Mapping[int, set[int]]) -> None:
    """Write the images and datastores, with recomputed image states and lists of members.

    ``users`` has the IDs of the VMs that use each image.
    """
    members: defaultdict[int, set[int]] = defaultdict(set)
    for image in space.held(Image).values():
        members[image.datastore_id].add(image.oid)
        if image.is_file:  # OpenNebula does not record who uses these.
            image.vms.inline |= users.get(image.oid, set())
        if not image.is_backup:
            space.recount(image, "vms", users.get(image.oid, ()))
        image.update_state()
        with space.reading(Image.KIND.root, image.oid):
            space.store(image)
    for datastore in space.held(Datastore).values():
        space.recount(datastore, "images", members[datastore.oid])
        with space.reading(Datastore.KIND.root, datastore.oid):
            space.store(datastore)
