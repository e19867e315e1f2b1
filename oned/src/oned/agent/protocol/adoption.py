"""The orders that adopt a VM or an image: they take over what OpenNebula created on a host."""

from __future__ import annotations

from collections.abc import Mapping
from posixpath import basename
from typing import Any, Literal, TypedDict

from oned.agent.protocol import CHECKPOINT, Disk, Location, Machine, Work
from oned.agent.protocol.devices import TPM_STATE

DEPLOYMENT = "deployment."
"""How OpenNebula's files with the XML of each boot begin."""

LIBVIRT_VARIABLES = "/var/lib/libvirt/qemu/nvram"
"""Where libvirt keeps the UEFI variables of a domain that names no file for them."""

VARIABLES_SUFFIX = "_VARS.fd"

TPM_BACKUP = f"tpm/{TPM_STATE}"
"""OpenNebula's copy of a TPM's state, in the VM's directory."""

_LIBVIRT_TPMS = "/var/lib/libvirt/swtpm"
_EMULATED_TPM = "devices/tpm/backend[@type='emulator']"


class _AdoptVmOptions(TypedDict, total=False):
    as_defined: list[str]
    checkpoint: Location
    last_host: str


class AdoptVm(_AdoptVmOptions):
    """Take over a VM's directory, disks, snapshots and NICs. The details are ``Findings``.

    Attributes:
        disks: by device, each with the IDs of its snapshots.
        has_directory: False for an undeployed VM that has no file.
        former_directory: where the ``front_ends`` have the files of a stored VM; or empty.
        memory: the VM's MEMORY, for its system snapshots.
        as_defined: the devices that get their format from the domain's definition even if the
            guest is not running.
        checkpoint: the volume that may hold the guest's memory.
        last_host: the host on which a stopped or undeployed VM ran, if it is another one.
    """

    action: Literal["adopt-vm"]
    machine: Machine
    disks: dict[str, Disk]
    has_directory: bool
    former_directory: str
    front_ends: list[str]
    system_snapshots: list[str]
    memory: str


class _FindingsOptions(TypedDict, total=False):
    formats: dict[str, str]


class Findings(_FindingsOptions):
    """Facts about a VM that its host reports, because OpenNebula's database lacks them.

    Attributes:
        definition: the domain's XML as the guest last saw it, without passwords; may be empty.
            Each tag is an item, because the leader shortens long texts.
        thin: the devices whose disk has its image as backing file.
        reserved: by device, the snapshot ID whose file name the running domain uses.
        formats: by device, the format in which the guest uses a file.
    """

    definition: list[str]
    thin: list[str]
    reserved: dict[str, int]


class AdoptImage(TypedDict):
    """Take over an image. If this host lacks it, it comes from one of the ``front_ends``.

    ``snapshots`` is None if the file must stay as it is: it is raw, or the base of thin clones.
    """

    action: Literal["adopt-image"]
    image: Location
    snapshots: list[int] | None
    front_ends: list[str]


def used_formats(domain: Any, files: Mapping[str, Disk]) -> dict[str, str]:
    """Return the format in the root element ``domain`` of each of ``files`` that has another.

    Both mappings are keyed by device.
    """
    formats = {}
    for node in domain.iterfind("devices/disk"):
        device = "".join(it.get("dev", "") for it in node.iterfind("target"))
        used = "".join(it.get("type", "") for it in node.iterfind("driver"))
        if device in files and used not in ("", files[device]["format"]):
            formats[device] = used
    return formats


def obstacle(
    domain: Any,
    machine: Machine,
    files: Mapping[str, Disk],
    *,
    is_running: bool,
    is_saved: bool = False,
) -> str:
    """Return why a guest with the root element ``domain`` cannot be adopted, with the fix, or "".

    ``files`` are the disks that take their format from the domain, by device. ``is_saved`` says
    that the VM's directory has a checkpoint. Every refusal that depends only on the domain belongs
    here, because the survey before the activation calls this too.
    """
    for device, used in used_formats(domain, files).items():
        if used not in ("raw", "qcow2"):
            disk = files[device]
            return (
                f"The guest uses {disk['name']} as {used}, not as {disk['format']}. Shut it down,"
                " and convert the file with qemu-img"
            )
    if domain.find(_EMULATED_TPM) is None or not (is_running or is_saved):
        return ""
    directory = machine["directory"]
    remedy = (
        f"Run on the host: sudo /var/tmp/one/vtpm_setup backup {_uuid(domain, machine)}"
        f" {directory}; then shut the guest down from inside"
        if is_running
        else f"To keep its disks and TPM, but not its memory, delete {directory}/{CHECKPOINT}"
    )
    return (
        f"libvirt has the state of this guest's TPM, and deletes it when the guest stops. {remedy}"
    )


def _uuid(domain: Any, machine: Machine) -> str:
    return str(domain.findtext("uuid") or machine["uuid"])


def former_tpm(domain: Any, machine: Machine) -> str | None:
    """Return the file in which libvirt keeps the state of a domain's TPM, or None without one.

    It is "" for a state in a single file, which has another format.
    """
    if (backend := domain.find(_EMULATED_TPM)) is None:
        return None
    if (named := backend.find("source[@path]")) is None:
        return f"{_LIBVIRT_TPMS}/{_uuid(domain, machine)}/tpm2/{TPM_STATE}"
    return f"{named.get('path')}/{TPM_STATE}" if named.get("type") == "dir" else ""


def libvirt_variables(domain: str) -> str:
    """Return the file in which libvirt keeps a domain's UEFI variables by default."""
    return f"{LIBVIRT_VARIABLES}/{domain}{VARIABLES_SUFFIX}"


def former_variables(domain: Any) -> tuple[str, str]:
    """Return the path of a domain's UEFI variables, and their name in the VM's directory.

    ``domain`` is its XML, as an element of ElementTree or lxml. Both are empty for a BIOS, and the
    path is empty if the variables are not in a file.
    """
    default = libvirt_variables(domain.findtext("name", ""))
    if (source := domain.find("os/nvram/source")) is not None:
        path = source.get("file", "")
    elif not (path := domain.findtext("os/nvram", "").strip()):
        markers = ("os[@firmware='efi']", "os/loader[@type='pflash']")
        if all(domain.find(marker) is None for marker in markers):
            return "", ""
        path = default
    return path, basename(path if path.endswith(VARIABLES_SUFFIX) else default)


def variables_fault(domain: Any) -> str:
    """Return why the UEFI variables of a domain that has some cannot be copied, or ""."""
    if not (path := former_variables(domain)[0]).startswith("/"):
        return "they are not in a file"
    return "" if domain.find("os/nvram[@format='qcow2']") is None else f"{path} is not a raw file"


def as_qcow2(path: str) -> str:
    """Return the file that libvirt uses instead of ``path`` if it has chosen a qcow2 firmware."""
    return f"{path.removesuffix('.fd')}.qcow2"


def state_refusal(own: str, reason: str) -> str:
    """Return the error, with its fix, for variables or a TPM that cannot be copied to ``own``."""
    if basename(own) == TPM_STATE:
        return (
            f"The state of the guest's TPM cannot be kept: {reason}. Copy it to {own}, owned by"
            " oneadmin"
        )
    return (
        f"The guest's UEFI variables cannot be kept: {reason}. Once it is off, store them, or the"
        f" firmware's template, as the raw file {own}, owned by oneadmin"
    )


def state_warning(name: str, path: str) -> str:
    """Return the warning that nothing at ``path`` can be copied to the VM's file ``name``."""
    if name == TPM_STATE:
        return "The TPM has no saved state, so the next boot gets a new one"
    return f"{path} is missing, so the next boot gets blank UEFI variables"


def is_device(path: str) -> bool:
    """Return True if ``path`` is under ``/dev``, but not under ``/dev/shm``.

    A disk that links to such a path is a block device, which a driver for files must not adopt.
    """
    return path.startswith("/dev/") and not path.startswith("/dev/shm/")  # noqa: S108


def may_copy(work: Work) -> bool:
    """Return True if the adoption may copy data, and so may be slow.

    Quick adoptions should not queue behind such a one.
    """
    holders = work["disks"].values() if "disks" in work else [work]
    is_fetched = bool(work["front_ends"]) or "checkpoint" in work
    return is_fetched or any(holder.get("snapshots") for holder in holders)
