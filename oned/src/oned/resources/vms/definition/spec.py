"""Resolves a user's template into a VM's TEMPLATE, and takes its images and leases."""

import re
from collections.abc import Iterable

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, internal_error
from oned.model.common import checks, sealing
from oned.resources import images
from oned.resources.datastores import Datastore
from oned.resources.vms import attributes, domain
from oned.resources.vms.attributes import requirements
from oned.resources.vms.backups import settings as backups
from oned.resources.vms.capacity.dedicated import numa, pci
from oned.resources.vms.contextualization import context, context_paths
from oned.resources.vms.contextualization.variables import Variables
from oned.resources.vms.definition import spellings
from oned.resources.vms.lifecycle import group_membership
from oned.resources.vms.machine import hardware, uuids
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nics, routers
from oned.resources.vms.origin import Origin
from oned.resources.vms.schedules import editing as schedules
from oned.resources.vms.storage import disks, file_images, volumes
from oned.template import Template, Vector, warnings
from oned.template.schema import Fault, nth
from oned.template.types import bare

SIZE_MAX = 256 * 1024
"""The most characters of a VM's XML. Each change of its state writes all of it to the log."""

_DROPPED = (
    *("VMID", "SECURITY_GROUP_RULE", "AUTOMATIC_REQUIREMENTS"),
    *("AUTOMATIC_DS_REQUIREMENTS", "AUTOMATIC_NIC_REQUIREMENTS"),
)


def validate(call: Call, vm: Vm, origin: Origin) -> None:
    """Decrypt a new VM's template in place, and validate its size and each attribute's type.

    Raises ``Failure`` for an invalid one, and adds lesser faults to ``origin.warnings``.
    """
    check_size(vm)
    sealing.unseal(call, Vm.KIND, vm.template)  # a secret of a VM template may have variables
    hardware.check_capacity(vm.template)
    vm.template.remove(warnings.ATTRIBUTE)  # those of its VM template
    origin.warnings.extend(attributes.validate_new(vm, origin.template))
    hardware.check_password(vm.template, origin.template)


def check_template(new: Template, old: Template) -> None:
    """Validate a VM template's new content, and replace the warnings that are stored in ``new``.

    ``old`` is its previous content. Most faults only cause a warning, since a template may be
    incomplete or meant for another zone. A new misspelling of a protective item, such as
    SECURITY_GROUPS or the console's PASSWD, raises ``Failure``: once it is stored, ``instantiate``
    would only warn of it.
    """
    devices = Template.stored(
        attribute for attribute in new if attribute.name in attributes.VECTORS
    )
    checks.validate(attributes.VM, devices, old, new=Fault.NAME)
    hardware.check_password(new, old)
    new.remove(warnings.ATTRIBUTE)
    checks.warn(new, *attributes.stored_warnings(new))


def updated(_call: Call, vm: Vm, old: Template) -> None:
    """Refresh the warnings and scheduling requirements in ``vm.template``, after an update.

    ``old`` is the user template before the update. An update changes no hardware, so faults only
    cause warnings. Values that repeat the VM's TEMPLATE, and plain labels such as OS = linux, cause
    none.
    """
    vm.template.remove(warnings.ATTRIBUTE)
    checked = Template.stored(
        attribute
        for attribute in vm.template
        if isinstance(attribute.value, Vector) or attribute.name not in attributes.VECTORS
    )
    messages = attributes.stored_warnings(checked, vm.spec)
    for check in (schedules.check_update, backups.check_update, group_membership.check_update):
        try:
            check(vm, old)
        except Failure as failure:
            messages.append(failure.text)
    checks.warn(vm.template, *messages, *requirements.resolve(vm.template, old))


def resolve(draft: Draft, vm: Vm, origin: Origin) -> None:
    """Move the known attributes from ``vm.template`` to ``vm.spec``, and acquire images and leases.

    Also create the VM's scheduled actions, add it to its VM group, expand its variables and encrypt
    its secrets. Warnings are added to ``origin.warnings``. The VM must have passed ``validate``.

    Raises:
        Failure: the template is wrong, or the caller may not use what it names.
    """
    user_template = vm.template
    original = Template.stored(vm.template)
    vm.spec.set("VMID", str(vm.oid))
    for name, value in origin.fixed.items():
        vm.spec.set(name, value)
    for name in _DROPPED:
        user_template.remove(name)
    origin.warnings.extend(hardware.warnings(user_template))
    uuid = hardware.given_uuid(user_template)
    hardware.resolve(vm, draft.call.fresh)
    hardware.prefer_q35(vm)
    if uuid:
        uuids.claim(draft, vm, uuid)
    numa.resolve(vm)
    file_images.resolve_boot(draft, vm, origin)

    schedules.take(draft, vm)
    group_membership.resolve(draft, vm)
    wanted_context = context.take(vm)
    devices = {
        **nics.resolve(draft, vm),
        "DISK": disks.resolve(draft, vm, wanted_context, origin),
    }
    _set_boot_order(vm, devices)
    for name, vectors in devices.items():
        for device in vectors:
            vm.spec.add(name, Vector(device))
    set_automatic_requirements(vm, _common_clusters(vm))
    volumes.check_local_copies(vm)
    backups.take(vm, origin)

    variables = Variables(draft, vm, wanted_context or {})
    if wanted_context is not None:
        vm.spec.set("CONTEXT", context.resolve(draft, vm, wanted_context, variables, origin))
        origin.warnings.extend(file_images.script_warnings(vm, context_paths.names(vm)))
    hardware.check_bootable_memory(vm)
    domain.check(draft.call, vm)
    origin.warnings.extend(requirements.resolve(user_template, Template(), variables.expand))
    spellings.record(vm, original, sealing.encrypted_paths(draft.call, Vm.KIND))
    for template in (vm.spec, user_template):
        sealing.check_own(draft.call, Vm.KIND, template, old=Template())
        sealing.seal(draft, Vm.KIND, template, old=Template())
    check_size(vm)


def release(draft: Draft, vm: Vm, *, damaged: bool) -> None:
    """Release an ending VM's images, leases, VM group and router, and delete its scheduled actions.

    ``damaged`` says that its persistent disks were not saved.
    """
    schedules.delete(draft, vm, *vm.sched_actions)
    nics.release(draft, vm)
    group_membership.release(draft, vm)
    routers.release(draft, vm)
    for oid in {*_ids(vm, "IMAGE_ID"), *file_images.image_ids(vm)}:
        images.release(draft, oid, vm.oid, damaged=damaged)


def clusters(call: Call, vm: Vm) -> frozenset[int] | None:
    """Return the IDs of the clusters that now have all of a VM's datastores and networks.

    Returns None if the VM uses neither, so that any cluster will do.
    """
    cluster_sets = [call.view(Datastore, oid).clusters for oid in _ids(vm, "DATASTORE_ID")]
    cluster_sets += [network.clusters for network in nics.networks(call, vm)]
    return frozenset(set.intersection(*cluster_sets)) if cluster_sets else None


def _ids(vm: Vm, key: str) -> list[int]:
    """Return the distinct IMAGE_IDs or DATASTORE_IDs (``key``) of a VM's disk and boot images."""
    holders = (*vm.spec.vectors("DISK"), *file_images.boot_records(vm))
    return sorted({int(disk[key]) for disk in holders if "IMAGE_ID" in disk})


def check_size(vm: Vm) -> None:
    """Raise ``Failure`` if the VM's XML is longer than ``SIZE_MAX``."""
    if len(vm.body()) > SIZE_MAX:
        raise internal_error(f"The template of a VM has {SIZE_MAX >> 10} KiB at most")


def reset_boot_order(vm: Vm) -> None:
    """Apply a changed OS/BOOT to the devices of an existing VM."""
    devices = {
        name: [
            {key: vector[key] for key in vector if key != "ORDER"}
            for vector in vm.spec.vectors(name)
        ]
        for name in ("DISK", "NIC")
    }
    _set_boot_order(vm, devices)
    for name, vectors in devices.items():
        vm.spec.remove(name)
        for device in vectors:
            vm.spec.add(name, Vector(device))


def _set_boot_order(vm: Vm, devices: dict[str, list[dict[str, str]]]) -> None:
    """Set ORDER in those ``devices`` that OS/BOOT lists. Raise ``Failure`` for a bad entry."""
    names = bare(hardware.section(vm, "OS").get("BOOT", "")).replace(",", " ").upper().split()
    for order, name in enumerate(dict.fromkeys(names), 1):
        match = re.fullmatch(r"(DISK|NIC)([0-9]{1,4})", name)
        if not match:
            raise internal_error(
                "Wrong OS/BOOT value. It must be a list such as disk0,nic0", attribute="OS/BOOT"
            )
        kind = match[1]
        number = int(match[2])
        device = next((it for it in devices[kind] if it[f"{kind}_ID"] == str(number)), None)
        if device is None:
            raise internal_error(
                f"Wrong OS/BOOT value. Device with {kind}_ID {number} not found",
                attribute="OS/BOOT",
            )
        device["ORDER"] = str(order)


def _common_clusters(vm: Vm) -> list[int]:
    """Return the clusters that have all datastores and networks of a new VM, or [] if any will do.

    Raises ``Failure`` if no cluster has them all.
    """
    common: set[int] = set()
    for name, holder in (
        (file_images.VECTOR, "Datastore"),
        ("DISK", "Datastore"),
        ("NIC", "Network"),
        ("NIC_ALIAS", "Network"),
        ("PCI", "Network"),
    ):
        for number, device in enumerate(vm.spec.vectors(name)):
            if name == "DISK" and "IMAGE_ID" not in device:
                continue
            if (name == "PCI" and not pci.is_nic(device)) or (
                name == "NIC" and "NETWORK_ID" not in device
            ):
                continue
            cluster_ids = {int(oid) for oid in device.get("CLUSTER_ID", "").split(",") if oid}
            subject = f"{holder} for {name} {number}"
            if not cluster_ids:
                raise internal_error(
                    f"Missing clusters. {subject} is not in any cluster",
                    attribute=nth(name, number, len(vm.spec.vectors(name))),
                )
            if common and common.isdisjoint(cluster_ids):
                raise internal_error(
                    f"Incompatible clusters in {name}. {subject} is not in the same cluster as the"
                    f" one used by other VM elements"
                    f" (cluster {','.join(map(str, sorted(common)))})",
                    attribute=nth(name, number, len(vm.spec.vectors(name))),
                )
            common = common & cluster_ids if common else cluster_ids
    return sorted(common)


def _any_of(test: str, oids: Iterable[int]) -> str:
    """Return an expression such as ``(CLUSTER_ID = 1 | CLUSTER_ID = 2)`` from a prefix and IDs."""
    return f"({' | '.join([f'{test} {oid}' for oid in oids])})"


def set_automatic_requirements(vm: Vm, common: list[int]) -> None:
    """Set the VM's AUTOMATIC_*REQUIREMENTS from its pinning and the cluster IDs ``common``.

    They are only for clients to show. The scheduler calls ``clusters``, which follows later
    changes.
    """
    of_host = "(PIN_POLICY = PINNED)" if numa.is_pinned(vm) else "!(PIN_POLICY = PINNED)"
    if common:
        of_host = f"{_any_of('CLUSTER_ID =', common)} & {of_host}"
    for name in ("AUTOMATIC_DS_REQUIREMENTS", "AUTOMATIC_NIC_REQUIREMENTS"):
        if common:
            vm.spec.set(name, _any_of('"CLUSTERS/ID" @>', common))
        else:
            vm.spec.remove(name)
    vm.spec.set("AUTOMATIC_REQUIREMENTS", of_host)
