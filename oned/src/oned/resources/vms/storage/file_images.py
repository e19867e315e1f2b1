"""The kernel, initrd and context files that a VM takes from file datastores.

The VM holds these images until it ends, so any host can fetch them again. Each has a FILE_IMAGE
vector in the VM's TEMPLATE, which users cannot write.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress

from oned.agent.protocol import CONTEXT_FILE, CONTEXT_SCRIPT, VmFile
from oned.agent.protocol.context_cd import NAME_BYTES_MAX
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, internal_error, unauthorized
from oned.model.common import checks, weak_references
from oned.model.common.authorship import host_paths
from oned.model.vm_states import State
from oned.resources import images
from oned.resources.datastores import Datastore
from oned.resources.images import Image, Type
from oned.resources.vms.machine.hardware import section
from oned.resources.vms.model import Vm
from oned.resources.vms.origin import Origin
from oned.template import Template, Vector
from oned.template.types import is_off

VECTOR = "FILE_IMAGE"
FILES_MAX = 32
TOTAL_MB_MAX = 1024
"""The largest total size of a VM's files. No quota counts their copies on its host."""

_CONTEXT = "CONTEXT"
_BOOT_TYPES = {"KERNEL": Type.KERNEL, "INITRD": Type.RAMDISK}
_ITEM = re.compile(r"""\s*(\w+)\s*=\s*(?:"([^"]*)"|'([^']*)'|([^\s,\]"']+))\s*(?:,|$)""")
_REFERENCE = re.compile(
    r"""(?: \$FILE \s* \[ (?P<items>(?:"[^"]*"|[^\]"])*) \]
          | /[^:]*:'(?P<held>[^']*)'
        ) [\s,]*""",
    re.IGNORECASE | re.VERBOSE,
)
_KEYS = frozenset({"IMAGE", "IMAGE_ID", "IMAGE_UID", "IMAGE_UNAME"})
_SYNTAX = 'Write $FILE[IMAGE_ID=7] or $FILE[IMAGE="name", IMAGE_UNAME="owner"] for each file'


def resolve_boot(draft: Draft, vm: Vm, origin: Origin) -> None:
    """Acquire the images in a new VM's KERNEL_DS and INITRD_DS, and record them in ``vm.spec``.

    Raises ``Failure`` if KERNEL or INITRD has a host path that no administrator has set.
    """
    system = dict(section(vm, "OS"))
    for use, kind in _BOOT_TYPES.items():
        with checks.inside(f"OS/{use}_DS"), checks.within(f"OS/{use}_DS"):
            references = list(_references(vm, system.get(f"{use}_DS", "")))
            if not references:
                continue
            if len(references) > 1:
                raise internal_error("Only one FILE variable can be used")
            image = images.acquire_file(draft, vm, references[0], kind)
        record = _record(draft.call, image, use)
        vm.spec.add(VECTOR, record)
        system.pop(use, None)
        system |= {
            f"{use}_DS_ID": str(image.oid),
            f"{use}_DS_SOURCE": image.source,
            f"{use}_DS_DSID": str(image.datastore_id),
            f"{use}_DS_TM": draft.call.view(Datastore, image.datastore_id).tm_mad,
            f"{use}_DS_CLUSTER_ID": record["CLUSTER_ID"],
        }
        vm.spec.set("OS", Vector(system))
        _check_size(vm)
    check_host_paths(draft.call, vm.spec, origin.template)
    if not origin.is_trusted:
        for path, _ in sorted(host_paths(vm.spec) & host_paths(origin.template)):
            raise internal_error(
                f"{path} needs a template in which an administrator has set it. Use {path[3:]}_DS"
            )


def check_host_paths(call: Call, new: Template, old: Template) -> None:
    """Raise ``Failure`` if a non-administrator sets OS/KERNEL or OS/INITRD to a new host path.

    This applies whatever oned.conf restricts, because they can show a guest any file of the host.
    """
    if not call.author.is_admin:
        for path, _ in sorted(host_paths(new) - host_paths(old)):
            raise unauthorized(
                call.caller.uid,
                f"Template includes a restricted attribute {path}. Use {path[3:]}_DS",
            )


def resolve_context(draft: Draft, vm: Vm, text: str) -> str:
    """Acquire the images in the FILES_DS ``text`` as the VM's context files, and release old ones.

    Returns FILES_DS as OpenNebula shows it.
    """
    held = {file["IMAGE_ID"]: file for file in _records(vm, _CONTEXT)}
    wanted: dict[str, Vector] = {}
    with checks.inside("CONTEXT/FILES_DS"), checks.within("CONTEXT/FILES_DS"):
        for reference in _references(vm, text):
            record = held.get(reference.get("IMAGE_ID", "")) or _take(draft, vm, reference)
            wanted[record["IMAGE_ID"]] = record
        _check_names([file["IMAGE"] for file in wanted.values()])
    for oid in sorted(held.keys() - wanted.keys()):
        images.release(draft, int(oid), vm.oid)
    kept = boot_records(vm)
    vm.spec.remove(VECTOR)
    for record in (*kept, *wanted.values()):
        vm.spec.add(VECTOR, record)
    _check_size(vm)
    return "".join(f"{file['SOURCE']}:'{file['IMAGE']}' " for file in wanted.values()) or text


def _take(draft: Draft, vm: Vm, reference: Mapping[str, str]) -> Vector:
    """Acquire the context image that ``reference`` names, and return its FILE_IMAGE vector.

    Raises ``Failure`` if it is not ready, unless the VM is being created.
    """
    image = images.acquire_file(draft, vm, reference, Type.CONTEXT)
    if image.is_locked and vm.lifecycle_state is not State.INIT:  # Only a new VM can wait for it.
        raise internal_error(f"Image {image.oid} is not READY yet")
    return _record(draft.call, image, _CONTEXT)


def script_warnings(vm: Vm, others: Iterable[str] = ()) -> Iterator[str]:
    """Yield a warning for each of the INIT_SCRIPTS that is not on the context CD.

    ``others`` are the names of the CD's files and directories that do not come from images.
    """
    names = {*(it["IMAGE"] for it in _records(vm, _CONTEXT)), *others}
    for name in section(vm, "CONTEXT").get("INIT_SCRIPTS", "").split()[:FILES_MAX]:
        if name.partition("/")[0] not in names:
            yield f"CONTEXT/INIT_SCRIPTS names {name[:NAME_BYTES_MAX]}, which is not in FILES_DS"


def image_ids(vm: Vm) -> list[int]:
    """Return the IDs of the images of the VM's kernel, initrd and context files."""
    return [int(it["IMAGE_ID"]) for it in vm.spec.vectors(VECTOR)]


def boot_records(vm: Vm) -> list[Vector]:
    """Return the FILE_IMAGE vectors of the VM's kernel and initrd.

    As in OpenNebula, their datastores limit the VM's clusters, unlike those of context files.
    """
    return [it for it in vm.spec.vectors(VECTOR) if it["USE"] != _CONTEXT]


def has(vm: Vm, use: str) -> bool:
    """Return True if the VM has a file image for ``use``, such as "KERNEL" or "INITRD"."""
    return bool(_records(vm, use))


def for_host(call: Call, vm: Vm) -> list[VmFile]:
    """Return the name and location of each of the VM's files, for the host to fetch.

    Deleted images, which a VM that has ended may have, are skipped.
    """
    return [
        VmFile(
            name=f"{CONTEXT_FILE}{image.oid}"
            if record["USE"] == _CONTEXT
            else record["USE"].lower(),
            name_on_cd=record["IMAGE"] if record["USE"] == _CONTEXT else "",
            source=images.location(call, image),
        )
        for record in vm.spec.vectors(VECTOR)
        if (image := Image.load(call.reader, int(record["IMAGE_ID"])))
    ]


def _records(vm: Vm, use: str) -> list[Vector]:
    """Return the VM's FILE_IMAGE vectors for one ``use``: KERNEL, INITRD or CONTEXT."""
    return [it for it in vm.spec.vectors(VECTOR) if it["USE"] == use]


def _record(call: Call, image: Image, use: str) -> Vector:
    """Build the FILE_IMAGE vector for an image that serves as KERNEL, INITRD or CONTEXT."""
    return build_record(image, use, call.view(Datastore, image.datastore_id).clusters)


def build_record(image: Image, use: str, clusters: set[int]) -> Vector:
    """Build the FILE_IMAGE of an image whose datastore is in these clusters."""
    return Vector(
        {
            "USE": use,
            "IMAGE": image.name,
            "IMAGE_ID": str(image.oid),
            "SOURCE": image.source,
            "SIZE": str(image.size),
            "DATASTORE_ID": str(image.datastore_id),
            "CLUSTER_ID": ",".join(map(str, sorted(clusters))),
        }
    )


def named_in(template: Template) -> Iterator[dict[str, str]]:
    """Yield a dict for each image in a VM template's KERNEL_DS, INITRD_DS and FILES_DS.

    It names the image as a DISK would, such as {"IMAGE_ID": "7"}. Raises ``Failure`` for bad
    syntax.
    """
    for name, item in (("OS", "KERNEL_DS"), ("OS", "INITRD_DS"), (_CONTEXT, "FILES_DS")):
        yield from _parse((template.vector(name) or Vector()).get(item, ""), {})


def names(call: Call, text: str, uid: int, image: Image) -> bool:
    """Return True if a KERNEL_DS, INITRD_DS or FILES_DS of user ``uid`` names ``image``."""
    with suppress(Failure):
        return any(weak_references.resolves_to(call, it, uid, image) for it in _parse(text, {}))
    return False


def _references(vm: Vm, text: str) -> Iterator[dict[str, str]]:
    """Yield a dict, such as {"IMAGE_ID": "7"}, that names the image of each file in ``text``.

    A file is written as ``$FILE[...]``, or as ``PATH:'NAME'`` if the VM already has it as a context
    file. Raises ``Failure`` for bad syntax or too many files.
    """
    if not is_off(text):
        yield from _parse(text, {it["IMAGE"]: it["IMAGE_ID"] for it in _records(vm, _CONTEXT)})


def _parse(text: str, held: Mapping[str, str]) -> Iterator[dict[str, str]]:
    """Yield the items that name an image, such as IMAGE_ID, for each file reference in ``text``.

    ``held`` maps the names of the VM's current files to their IDs. Raises ``Failure`` for bad
    syntax or too many files.
    """
    if is_off(text):
        return
    for count, match in enumerate(_matches(_REFERENCE, text.strip())):
        if count >= FILES_MAX:
            raise internal_error(f"A VM has {FILES_MAX} context files at most")
        if match["held"] in held:
            yield {"IMAGE_ID": held[match["held"]]}
            continue
        pairs = _matches(_ITEM, match["items"] or "")
        items = {pair[1].upper(): pair[2] or pair[3] or pair[4] or "" for pair in pairs}
        if not (items.keys() <= _KEYS and (items.get("IMAGE") or items.get("IMAGE_ID"))):
            raise internal_error(_SYNTAX)
        yield items


def _matches(pattern: re.Pattern[str], text: str) -> Iterator[re.Match[str]]:
    """Yield consecutive matches that cover all of ``text``. Raise ``Failure`` where none fits."""
    position = 0
    while position < len(text):
        if not (match := pattern.match(text, position)):
            raise internal_error(_SYNTAX)
        yield match
        position = match.end()


def _check_names(names: list[str]) -> None:
    """Raise ``Failure`` if a file name on the context CD is reserved, repeated or too long."""
    taken = {CONTEXT_SCRIPT, ".", ".."}
    for name in names:
        if name.lower() in taken:  # Windows ignores case.
            raise internal_error(f"The context CD already has a file {name}. Rename the image")
        if len(name.encode()) > NAME_BYTES_MAX:
            raise internal_error(f"The name {name} is longer than {NAME_BYTES_MAX} bytes")
        taken.add(name.lower())


def _check_size(vm: Vm) -> None:
    """Raise ``Failure`` if the VM's kernel, initrd and context files exceed ``TOTAL_MB_MAX``."""
    if sum(int(it["SIZE"]) for it in vm.spec.vectors(VECTOR)) > TOTAL_MB_MAX:
        raise internal_error(
            f"A VM's kernel, initrd and context files have {TOTAL_MB_MAX} MB at most. Use a DISK"
        )
