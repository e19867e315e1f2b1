"""Changes the machine settings and the context of an existing VM, for ``updateconf``."""

from dataclasses import replace

from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, internal_error, unauthorized
from oned.model.common import checks, guards, sealing, verbs
from oned.model.tables.orders import DUMMY
from oned.model.vm_states import State
from oned.resources.vms import attributes, bus_addresses, domain
from oned.resources.vms.backups import settings as backups
from oned.resources.vms.capacity import vnc_ports
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.contextualization import context
from oned.resources.vms.definition import spec, spellings, tpm_changes
from oned.resources.vms.lifecycle import Role, Run
from oned.resources.vms.machine import consoles, firmware, hardware, uuids
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import disks, file_images
from oned.template import Template, Vector
from oned.template.schema import Fault
from oned.template.types import bare, is_off

_MACHINE = ("OS", "FEATURES", "INPUT", "GRAPHICS", "VIDEO", "RAW", "CPU_MODEL")
NAMES = (*_MACHINE, "CONTEXT")
_CHECKED = (*NAMES, backups.NAME)
_FIXED = ("KERNEL_DS", "INITRD_DS")
"""Prefixes of the items of OS that stay as the VM was created."""
_IGNORED_SHOWN = 10


def update(run: Run, given: Template, *, appends: bool) -> None:
    """Apply the machine settings, CONTEXT and BACKUP_CONFIG in ``given`` to ``run.vm``.

    They replace the VM's, or are merged into them if ``appends``. An omitted TPM, CONTEXT,
    BACKUP_CONFIG or guard, such as the console password, stays. A TPM alone changes nothing else.
    Raises ``Failure`` for an invalid or restricted change. A refused TPM among other settings is
    only a warning, because clients send a VM's entire TEMPLATE.
    """
    if set(given.names()) == {"TPM"}:
        tpm_changes.apply(run, given)
    else:
        _update_settings(run, given, appends=appends)
        try:
            tpm_changes.apply(run, given)
        except Failure as failure:
            run.warn(f"TPM is not changed: {failure.text}")
    spec.check_size(run.vm)


def _update_settings(run: Run, given: Template, *, appends: bool) -> None:
    """Apply everything in ``given`` but the TPM to ``run.vm``, as ``update`` describes."""
    call = run.call
    vm = run.vm
    old = replace(vm, spec=vm.spec.copy())
    shown = spellings.restore(replace(vm, spec=vm.spec.copy())).spec
    given = _relevant(run, given, shown)
    run.warn(*attributes.validate(replace(vm, template=given, spec=shown), Template()))
    sealing.check_own(call, Vm.KIND, given, old=old.spec)
    file_images.check_host_paths(call, given, shown)
    merged = Template()
    for name in NAMES:
        for vector in _merge(call, name, shown.vectors(name), given.vectors(name), appends=appends):
            merged.add(name, vector)
    # The items of a GRAPHICS without a console were never checked.
    checks.validate(attributes.VM, merged, old.spec, new=Fault.VALUE)
    hardware.check_password(merged, old.spec)
    guards.keep(call, guards.OF_MACHINE, vm.oid, shown, merged)

    if (config := given.vector(backups.NAME)) is not None:
        backups.update(call, vm, config, appends=appends)
    _set_machine(run, merged)
    _keep_port(run)
    _fit_devices(vm, old)
    if "CONTEXT" in given:
        context.update(run.draft, vm, merged.vector("CONTEXT") or {})
    domain.check(call, vm)
    pci.show_guest_addresses(vm)
    _copy(merged, shown, NAMES if "CONTEXT" in given else _MACHINE)
    spellings.record(vm, shown, sealing.encrypted_paths(call, Vm.KIND))
    sealing.check_own(call, Vm.KIND, vm.spec, old=old.spec)  # variables may have added a secret
    sealing.seal(run.draft, Vm.KIND, vm.spec, old=old.spec)


def _relevant(run: Run, given: Template, shown: Template) -> Template:
    """Return the attributes of ``given`` that are in ``_CHECKED``, and warn of ignored changes.

    Clients send a VM's entire TEMPLATE, which may have changes meant for other methods. ``shown``
    is the current one. Raises ``Failure`` if ``given`` has only other attributes.
    """
    kept = Template.stored(attribute for attribute in given if attribute.name in _CHECKED)
    if len(contexts := kept.vectors("CONTEXT")) > 1:
        # Terraform sends its first items in a second vector, after those from the VM's template.
        kept.remove("CONTEXT")
        kept.add(
            "CONTEXT", Vector({key: value for vector in contexts for key, value in vector.items()})
        )
    others = [
        name
        for name in given.names()
        if name not in kept and name != "TPM" and given.values(name) != shown.values(name)
    ]
    message = f"updateconf changes only {', '.join(_CHECKED)}, TPM"
    if given and not kept:
        raise internal_error(f"{message}. See also 'onevm resize' and 'onevm update'")
    if others:
        run.warn(f"{message}, not {', '.join(others[:_IGNORED_SHOWN])}")
    return kept


def _merge(
    call: Call, name: str, old: list[Vector], given: list[Vector], *, appends: bool
) -> list[Vector]:
    """Return the new vectors ``name``: ``given``, merged into ``old`` by position if ``appends``.

    Restricted items stay if they are omitted, and may be repeated. Changing one raises ``Failure``.
    """
    paths = set(verbs.restricted(call, Vm.KIND))
    merged = []

    def is_restricted(key: str) -> bool:
        """Return True if the caller may not change this item, because it is a restricted
        attribute.
        """
        return not paths.isdisjoint((name, f"{name}/*", f"{name}/{key}"))

    for number in range(max(len(old), len(given))):
        before, after = (
            vectors[number] if number < len(vectors) else Vector() for vectors in (old, given)
        )
        for key, value in after.items():
            if is_restricted(key) and bare(value) != bare(before.get(key, "")):
                raise unauthorized(
                    call.caller.uid,
                    f"Template includes a restricted attribute {name}/{key}",
                    attribute=f"{name}/{key}",
                )
        kept = {key: value for key, value in before.items() if appends or is_restricted(key)}
        if kept or after:
            merged.append(Vector({**kept, **after}))
    return merged


def _set_machine(run: Run, merged: Template) -> None:
    """Replace the VM's OS, FEATURES, GRAPHICS and similar vectors with those of ``merged``.

    They are resolved as for a new VM. The items that the server has recorded in OS stay, except
    that ``merged`` may give a new UUID. Raises ``Failure`` if that UUID is refused, or if KERNEL_DS
    or INITRD_DS would change.
    """
    vm = run.vm
    system = hardware.section(run.vm, "OS")
    for key, value in (merged.vector("OS") or Vector()).items():
        if key.startswith(_FIXED) and not is_off(value) and value != system.get(key):
            raise internal_error(f"OS/{key} cannot be changed", attribute=f"OS/{key}")
    scratch = replace(vm, spec=Template(), template=Template())
    _copy(merged, scratch.template, _MACHINE)
    sealing.unseal(run.call, Vm.KIND, scratch.template)
    run.warn(*hardware.warnings(scratch.template))
    hardware.resolve(scratch, run.call.fresh)
    consoles.carry_over(vm, scratch)
    _copy(scratch.spec, vm.spec, _MACHINE)
    internal = {key: system.get(key, "") for key in hardware.INTERNAL_ITEMS}
    internal |= {key: value for key, value in system.items() if key.startswith(_FIXED)}
    vm.spec.set("OS", Vector(checks.given({**hardware.section(vm, "OS"), **internal})))
    if (uuid := hardware.given_uuid(merged)) not in ("", system.get("UUID")):
        uuids.change(run.draft, vm, uuid)


def _keep_port(run: Run) -> None:
    """Set a deployed VM's GRAPHICS/PORT to its reserved port, reserving one if it has none.

    Warns if the update asked for another port. Does nothing for a VM without a host or without
    GRAPHICS. A port stays reserved after GRAPHICS is removed, since the guest may still use it.
    """
    vm = run.vm
    if not run.state.is_on_host or run.is_stored or not hardware.section(vm, "GRAPHICS"):
        return
    for placement in run.placements:
        if placement.role in (Role.HOME, Role.TARGET) and not (
            placement.port or placement.is_stored
        ):
            run.revise(placement._replace(port=vnc_ports.assign(run.draft, vm, placement.host_id)))
    port = run.placement(Role.HOME).port
    if vnc_ports.port_of(vm) not in (None, port):
        run.warn(f"GRAPHICS/PORT stays {port}: it can change only while the VM has no host")
    vnc_ports.show(vm, port)


def _fit_devices(vm: Vm, old: Vm) -> None:
    """Adapt the VM's boot order and bus addresses to its new settings.

    ``old`` is the VM before them. The disks and NICs of a VM that has been deployed keep their
    addresses, unless the machine type or a disk's bus has changed. Raises ``Failure`` for a bad
    OS/BOOT, or if the buses or the firmware of a VM that runs on a real host would change.
    """
    if hardware.section(vm, "OS").get("BOOT") != hardware.section(old, "OS").get("BOOT"):
        spec.reset_boot_order(vm)
    has_new_buses = _buses(vm) != _buses(old)
    if has_new_buses or firmware.state_files(vm) != firmware.state_files(old):
        if (
            vm.lifecycle_state.without_backup is State.RUNNING
            and vm.current_history.vm_mad != DUMMY
        ):
            raise internal_error(
                "The machine type, firmware and disk buses cannot change while the VM runs."
                " Power it off first, or use --append to keep the items of OS that you omit"
            )
    layout = bus_addresses.current(old)
    if has_new_buses:
        vm.spec.set(
            "OS", Vector(checks.given(hardware.section(vm, "OS"), without=(hardware.ADDRESSES,)))
        )
        disks.check_targets(vm)
    elif hardware.ADDRESSES in hardware.section(vm, "OS") or (
        vm.record and bus_addresses.current(vm) != layout
    ):
        if vm.spec.vectors("INPUT") != old.spec.vectors("INPUT"):
            layout = {
                key: address for key, address in layout.items() if not key.startswith("input")
            }
        bus_addresses.store(vm, layout)


def _buses(vm: Vm) -> tuple[object, ...]:
    """Return the VM's architecture, machine family and disk buses, as a value to compare."""
    drives = (disks.bus(vm, disk) for disk in disks.with_context(vm))
    return hardware.is_arm(vm), hardware.is_q35(vm), *drives


def _copy(source: Template, target: Template, names: tuple[str, ...]) -> None:
    """Replace the attributes ``names`` in ``target`` with the vectors of the same names in
    ``source``.
    """
    for name in names:
        target.remove(name)
        for vector in source.vectors(name):
            target.add(name, vector)
