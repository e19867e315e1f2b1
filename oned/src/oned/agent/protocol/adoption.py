"""The orders that *adopt* a VM or an image: they take over what OpenNebula created on a host."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal, TypedDict

from oned.agent.protocol import Disk, Location, Machine, Work


class _AdoptVmOptions(TypedDict, total=False):
    as_defined: list[str]
    checkpoint: Location


class AdoptVm(_AdoptVmOptions):
    """Take over a VM's directory, disks, snapshots and NICs. The details are ``Findings``.

    Attributes:
        disks: by device, each with the IDs of its snapshots.
        has_directory: False for an undeployed VM that has no file.
        former_directory: where the ``front_ends`` have the files of a stored VM; or empty.
        memory: the VM's MEMORY, for its system snapshots.
        as_defined: the devices that get their format from the domain's definition even if the
            guest is not running. Without this item, the leader would not record another format.
        checkpoint: the volume that may hold the guest's memory.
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


def obstacle(domain: Any, machine: Machine, files: Mapping[str, Disk], *, is_running: bool) -> str:
    """Return why a guest with the root element ``domain`` cannot be adopted, with the fix, or "".

    ``files`` are the disks that take their format from the domain, by device. Every refusal that
    depends on the domain belongs here, because the survey before the activation calls this too.
    """
    for device, used in used_formats(domain, files).items():
        if used not in ("raw", "qcow2"):
            disk = files[device]
            return (
                f"The guest uses {disk['name']} as {used}, not as {disk['format']}. Shut it down,"
                " and convert the file with qemu-img"
            )
    if is_running and domain.find("devices/tpm") is not None:
        return (
            "libvirt has the state of this guest's TPM, and deletes it when the guest stops. Run on"
            f" the host: sudo /var/tmp/one/vtpm_setup backup {machine['uuid']}"
            f" {machine['directory']}; then shut the guest down from inside"
        )
    return ""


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
