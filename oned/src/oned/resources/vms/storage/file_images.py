"""The kernel, initrd and context files that a VM takes from file datastores.

The VM holds these images until it ends, so any host can fetch them again. Each has a FILE_IMAGE
vector in the VM's TEMPLATE, which users cannot write.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping

from oned.agent.protocol import CONTEXT_FILE, CONTEXT_SCRIPT, VmFile
from oned.agent.protocol.context_cd import NAME_BYTES_MAX
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error, unauthorized
from oned.model.common import checks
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
"""Of a VM's files together. No quota counts their copies on its host."""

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
    """Take the images that a new VM's KERNEL_DS and INITRD_DS name."""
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
    """Restrict OS/KERNEL and OS/INITRD whatever oned.conf says: they show a guest any file."""
    if not call.author.is_admin:
        for path, _ in sorted(host_paths(new) - host_paths(old)):
            raise unauthorized(
                call.caller.uid,
                f"Template includes a restricted attribute {path}. Use {path[3:]}_DS",
            )


def resolve_context(draft: Draft, vm: Vm, text: str) -> str:
    """Make the images in a FILES_DS the VM's context files. Return it as OpenNebula shows it."""
    held = {it["IMAGE_ID"]: it for it in _records(vm, _CONTEXT)}
    wanted: dict[str, Vector] = {}
    with checks.inside("CONTEXT/FILES_DS"), checks.within("CONTEXT/FILES_DS"):
        for reference in _references(vm, text):
            record = held.get(reference.get("IMAGE_ID", "")) or _take(draft, vm, reference)
            wanted[record["IMAGE_ID"]] = record
        _check_names([it["IMAGE"] for it in wanted.values()])
    for oid in sorted(held.keys() - wanted.keys()):
        images.release(draft, int(oid), vm.oid)
    kept = boot_records(vm)
    vm.spec.remove(VECTOR)
    for record in (*kept, *wanted.values()):
        vm.spec.add(VECTOR, record)
    _check_size(vm)
    return "".join(f"{it['SOURCE']}:'{it['IMAGE']}' " for it in wanted.values()) or text


def _take(draft: Draft, vm: Vm, reference: Mapping[str, str]) -> Vector:
    image = images.acquire_file(draft, vm, reference, Type.CONTEXT)
    if image.is_locked and vm.lifecycle_state is not State.INIT:  # Only a new VM can wait for it.
        raise internal_error(f"Image {image.oid} is not READY yet")
    return _record(draft.call, image, _CONTEXT)


def script_warnings(vm: Vm, others: Iterable[str] = ()) -> Iterator[str]:
    """``others`` are the names of the CD's further files and directories."""
    names = {*(it["IMAGE"] for it in _records(vm, _CONTEXT)), *others}
    for name in section(vm, "CONTEXT").get("INIT_SCRIPTS", "").split()[:FILES_MAX]:
        if name.partition("/")[0] not in names:
            yield f"CONTEXT/INIT_SCRIPTS names {name[:NAME_BYTES_MAX]}, which is not in FILES_DS"


def image_ids(vm: Vm) -> list[int]:
    return [int(it["IMAGE_ID"]) for it in vm.spec.vectors(VECTOR)]


def boot_records(vm: Vm) -> list[Vector]:
    """Kernel and initrd. As in OpenNebula, only their datastores limit the VM's clusters."""
    return [it for it in vm.spec.vectors(VECTOR) if it["USE"] != _CONTEXT]


def has(vm: Vm, use: str) -> bool:
    """Whether the VM's ``KERNEL`` or ``INITRD`` is an image."""
    return bool(_records(vm, use))


def for_host(call: Call, vm: Vm) -> list[VmFile]:
    """Describe the files for an order. Those of a VM that has ended may be gone."""
    return [
        VmFile(
            name=f"{CONTEXT_FILE}{image.oid}" if it["USE"] == _CONTEXT else it["USE"].lower(),
            name_on_cd=it["IMAGE"] if it["USE"] == _CONTEXT else "",
            source=images.location(call, image),
        )
        for it in vm.spec.vectors(VECTOR)
        if (image := Image.load(call.reader, int(it["IMAGE_ID"])))
    ]


def _records(vm: Vm, use: str) -> list[Vector]:
    return [it for it in vm.spec.vectors(VECTOR) if it["USE"] == use]


def _record(call: Call, image: Image, use: str) -> Vector:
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
    """Yield the references of a VM template to files, with the items that a DISK would have."""
    for name, item in (("OS", "KERNEL_DS"), ("OS", "INITRD_DS"), (_CONTEXT, "FILES_DS")):
        yield from _parse((template.vector(name) or Vector()).get(item, ""), {})


def _references(vm: Vm, text: str) -> Iterator[dict[str, str]]:
    """Parse ``$FILE[...]`` variables, and the entries of the VM's present FILES_DS."""
    if not is_off(text):
        yield from _parse(text, {it["IMAGE"]: it["IMAGE_ID"] for it in _records(vm, _CONTEXT)})


def _parse(text: str, held: Mapping[str, str]) -> Iterator[dict[str, str]]:
    if is_off(text):
        return
    for count, found in enumerate(_matches(_REFERENCE, text.strip())):
        if count >= FILES_MAX:
            raise internal_error(f"A VM has {FILES_MAX} context files at most")
        if found["held"] in held:
            yield {"IMAGE_ID": held[found["held"]]}
            continue
        pairs = _matches(_ITEM, found["items"] or "")
        items = {it[1].upper(): it[2] or it[3] or it[4] or "" for it in pairs}
        if not (items.keys() <= _KEYS and (items.get("IMAGE") or items.get("IMAGE_ID"))):
            raise internal_error(_SYNTAX)
        yield items


def _matches(pattern: re.Pattern[str], text: str) -> Iterator[re.Match[str]]:
    """Split all of a text into consecutive matches."""
    position = 0
    while position < len(text):
        if not (found := pattern.match(text, position)):
            raise internal_error(_SYNTAX)
        yield found
        position = found.end()


def _check_names(names: list[str]) -> None:
    taken = {CONTEXT_SCRIPT, ".", ".."}
    for name in names:
        if name.lower() in taken:  # Windows ignores case.
            raise internal_error(f"The context CD already has a file {name}. Rename the image")
        if len(name.encode()) > NAME_BYTES_MAX:
            raise internal_error(f"The name {name} is longer than {NAME_BYTES_MAX} bytes")
        taken.add(name.lower())


def _check_size(vm: Vm) -> None:
    if sum(int(it["SIZE"]) for it in vm.spec.vectors(VECTOR)) > TOTAL_MB_MAX:
        raise internal_error(
            f"A VM's kernel, initrd and context files have {TOTAL_MB_MAX} MB at most. Use a DISK"
        )
