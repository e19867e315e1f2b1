"""The basic actions on VMs: prepare, boot, stop, restart, save and clean up.

Each action inspects the host first, so it can continue an interrupted attempt.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from posixpath import join
from typing import Any

from oned.agent import network, storage
from oned.agent.errors import Failed, Stale, Unavailable, Uncertain
from oned.agent.execution.attempt import POLL_SECONDS, Attempt, clock
from oned.agent.facets.devices import DEVICES
from oned.agent.facets.pci import PCI
from oned.agent.facets.uefi import UEFI
from oned.agent.guests import context, halts, tpm, variables
from oned.agent.guests.watch import DomainWatch
from oned.agent.protocol import (
    CHECKPOINT,
    Boot,
    Control,
    Disk,
    Location,
    Machine,
    Nic,
    Prepare,
    Result,
    Save,
)
from oned.agent.protocol.guests import Booted
from oned.agent.storage import disks, vm_files
from oned.agent.storage.files import allocation, inspection, internal_snapshots, snapshot_files
from oned.agent.system import CRASHED, Signal, System

_POWER_BUTTON_SECONDS = 3


async def is_running(system: System, machine: Machine) -> bool:
    """Return True if the VM has an active domain on this host, even a paused one.

    Both name and UUID must match, because a restored zone repeats names and users can choose UUIDs.
    For the stored files of a stopped or undeployed VM, this is always False.
    """
    if machine.get("is_stored"):
        return False
    return (await system.domains()).get(machine["domain"]) == machine["uuid"]


async def prepare(attempt: Attempt, work: Prepare) -> Result:
    """Create the VM's directory and disks, and fetch its kernel and context files, if missing."""
    store = storage.of(attempt, work["machine"])
    await store.claim()
    await vm_files.provide(attempt, work["machine"])
    for disk in work["disks"]:
        await store.create(disk)
        await allocation.apply(attempt, work["machine"], disk)
    return {"outcome": "done"}


async def boot(attempt: Attempt, work: Boot) -> Result:
    """Prepare the VM's storage, network, context CD and TPM, and start its domain.

    Any saved memory is deleted. If the domain already runs, only its NICs are configured.

    Raises:
        Failed: another domain has its name, a PCI device has moved, or the start fails.
        Uncertain: an interrupted attempt may already have booted it.
    """
    system = attempt.system
    machine = work["machine"]
    domains = await system.domains()
    nics = _nics(work)
    if domains.get(machine["domain"]) == machine["uuid"]:
        await network.after(attempt, nics)
        return {"outcome": "done", "running": True, "details": await _booted(system, machine)}
    await storage.of(attempt, machine).activate()
    require_not_issued(attempt)
    if machine["domain"] in domains:
        raise Failed(
            f"Another VM runs under the name {machine['domain']}. If it is no longer needed,"
            f" run on the host: virsh -c qemu:///system destroy {machine['domain']}"
        )
    await _check_pci_devices(attempt, work)
    await attempt.say(f"Starting {machine['domain']}")
    # A restored zone may not know of a suspension. This boot outdates that memory.
    if await system.exists(checkpoint := join(machine["directory"], CHECKPOINT)):
        await disks.delete(attempt, checkpoint)
    await vm_files.provide(attempt, machine)
    await tpm.provide_state(attempt, work)
    await variables.take_over(attempt, machine)
    xml = await system.facet(UEFI).for_libvirt(work["xml"])
    await vm_files.provide_uefi_variables(attempt, xml, work.get("uefi_variables"))
    await network.before(attempt, nics)
    result = Result(outcome="done")
    if work["context_disk"]:
        path = join(machine["directory"], work["context_disk"])
        result = await context.write_cd(attempt, machine, path, work["context"])
    try:
        async with tpm.started(attempt, machine):
            await note_issued(attempt)
            await system.start_domain(
                xml,
                attempt.lock,
                validate=work.get("validate", False),
                paused=work.get("is_paused", False),
            )
    except Failed:
        await network.clean(attempt, nics)
        raise
    await network.after(attempt, nics)
    result["running"] = True
    result["details"] = await _booted(system, machine)
    return result


async def _booted(system: System, machine: Machine) -> dict[str, Any]:
    """Return the fields of ``Booted`` for a running domain; none if libvirt does not answer."""
    with suppress(Failed, Unavailable):
        return Booted.parse(await system.facet(DEVICES).domain_xml(machine["uuid"]))._asdict()
    return {}


async def _check_pci_devices(attempt: Attempt, work: Boot) -> None:
    """Raise ``Failed`` unless each passthrough device is still at its expected PCI address.

    Addresses can shift when cards are added, and the guest must not get the host's own disk.
    """
    if expected := work.get("pci_devices"):
        present = {
            device["address"]: list(device["ids"]) for device in await attempt.system.facet(PCI)()
        }
        for address, ids in expected.items():
            if present.get(address) != ids:
                raise Failed(
                    f"The PCI device {':'.join(ids)} is no longer at {address}."
                    " Detach and attach it, or undeploy the VM"
                )


def _nics(work: Boot) -> list[Nic]:
    """Return the VM's NICs. If the order has none, return a placeholder for each of its bridges."""
    return work["machine"].get("nics") or [
        Nic(backend="bridge", bridge=bridge["name"], phydev=bridge["phydev"], tap="", mac="")
        for bridge in work["bridges"]
    ]


async def shutdown(attempt: Attempt, work: Control) -> Result:
    """Press the power button until the guest is off, then clean up its network.

    A guest that has crashed is destroyed, and the result has a warning. So is one that still runs
    at the order's timeout, unless the order has ``is_patient``: then ``Failed`` is raised.
    """
    system = attempt.system
    machine = work["machine"]
    # The guest's time does not start again with each new leader.
    if attempt.noted("deadline") is None:
        await attempt.note("deadline", system.now() + attempt.order["timeout_seconds"])
    await attempt.say(f"Waiting for {machine['domain']} to shut down")
    watch = DomainWatch(system)
    next_press = clock()
    while not await watch.may_have_changed() or await is_running(system, machine):
        if attempt.is_overdue or system.now() >= attempt.noted("deadline"):
            return await _give_up(attempt, work)
        # A guest that is still booting misses the button, and a paused or hung one refuses it.
        if clock() >= next_press:
            await attempt.check()
            with suppress(Unavailable):
                if not await _press_power_button(attempt, machine):
                    return await _give_up(attempt, work)
            next_press = clock() + _POWER_BUTTON_SECONDS
        await attempt.pause(POLL_SECONDS)
    await network.clean(attempt, machine.get("nics", ()))
    return _shut_down(attempt)


async def _press_power_button(attempt: Attempt, machine: Machine) -> bool:
    """Press the power button. If that fails, try to resume a paused or sleeping guest.

    Return False if the guest has crashed, so that waiting cannot help.
    """
    with suppress(Failed):
        await attempt.system.signal_domain(machine["uuid"], "shutdown", attempt.lock)
        return True
    try:
        await halts.wake(attempt, machine)
    except Failed as error:
        await attempt.say(str(error))
        return await halts.state_of(attempt, machine) != CRASHED
    return True


async def _give_up(attempt: Attempt, work: Control) -> Result:
    """Destroy a guest that did not shut down, and return a result with the reason as a warning.

    If the order has ``is_patient``, raise ``Failed`` instead, unless the guest has crashed and so
    can write nothing more.
    """
    machine = work["machine"]
    reason = f"did not shut down within {attempt.order['timeout_seconds']} seconds"
    state = None
    with suppress(Unavailable):
        if state := await halts.state_of(attempt, machine):
            reason = f"was {state} and could not shut down"
    if work.get("is_patient") and state != CRASHED and not attempt.noted("forced"):
        raise Failed(
            f"The guest {reason}, and its power was left on. Try again, or cut the power with"
            " --hard (--poff-hard for a migration), which loses unwritten data"
        )
    await attempt.say(f"{machine['domain']} {reason}: destroying it")
    await attempt.note("forced", reason)
    await destroy(attempt, work)
    return _shut_down(attempt)


def _shut_down(attempt: Attempt) -> Result:
    """Return the result of a finished shutdown, with a warning if the guest was destroyed."""
    result = Result(outcome="done", running=False)
    if reason := attempt.noted("forced"):
        result["warning"] = f"The guest {reason}, so it was destroyed. Unwritten data is lost"
    return result


async def destroy(attempt: Attempt, work: Control) -> Result:
    """Power the domain off if it runs, stop its TPM emulator, and clean up its network."""
    system = attempt.system
    machine = work["machine"]
    if await is_running(system, machine):
        await attempt.check()
        try:
            await system.signal_domain(machine["uuid"], "destroy", attempt.lock)
        except Failed:
            if await is_running(system, machine):
                raise
    await tpm.stop(attempt, machine)
    await network.clean(attempt, machine.get("nics", ()))
    return {"outcome": "done", "running": False}


async def restart(attempt: Attempt, work: Control) -> Result:
    """Reboot or reset a guest, as the order says, after resuming it if it is paused or asleep.

    Raises ``Failed`` if the guest is off or cannot be resumed, and ``Uncertain`` if an interrupted
    attempt may already have restarted it.
    """
    system = attempt.system
    machine = work["machine"]
    require_not_issued(attempt)
    if not await is_running(system, machine):
        raise Failed(f"{machine['domain']} is not running")
    await halts.wake(attempt, machine)
    signal: Signal = "reset" if work["action"] == "reset" else "reboot"
    await note_issued(attempt)
    await attempt.interruptible(system.signal_domain(machine["uuid"], signal, attempt.lock))
    return {"outcome": "done"}


async def inspect(attempt: Attempt, work: Control) -> Result:
    """Return success, after resuming a paused or sleeping guest if the order has ``wake``.

    The agent adds to the result whether the VM runs, which is the purpose of this action.
    """
    if work.get("wake") and await is_running(attempt.system, work["machine"]):
        await halts.wake(attempt, work["machine"])
    return {"outcome": "done"}


async def cleanup(attempt: Attempt, work: Control) -> Result:
    """Destroy the VM's domain, release its volumes, and delete its directory."""
    result = await destroy(attempt, work)
    await storage.of(attempt, work["machine"]).delete_all()
    return result


async def save(attempt: Attempt, work: Save) -> Result:
    """Copy a VM's disks back to their persistent images, without the VM's system snapshots.

    Snapshots that cannot be removed only cause a warning. Raises ``Failed`` if the guest runs.
    """
    machine = work["machine"]
    if await is_running(attempt.system, machine):
        raise Failed(f"{machine['domain']} is running, so its disks cannot be saved")
    # A stored VM whose disks are all outside its directory may have none.
    if work["disks"].keys() - _volumes(machine).keys():
        await storage.of(attempt, machine).require()
    result = await internal_snapshots.purge(attempt, work)
    for name, image in work["disks"].items():
        await save_disk(attempt, machine, name, image, work.get("formats", {}).get(name, ""))
    return result


async def save_disk(
    attempt: Attempt, machine: Machine, name: str, image: Location, disk_format: str = ""
) -> None:
    """Replace the persistent ``image`` and its snapshots with a copy of the VM's disk ``name``.

    No guest may have the disk open. A disk that this order has already saved is skipped.
    """
    if attempt.noted(f"saved {name}"):
        return
    if disk := _volumes(machine).get(name):
        await storage.volume(attempt, machine, disk).save(image)
    else:
        path = f"{machine['directory']}/{name}"
        await inspection.require_savable(attempt.system, path, disk_format, image)
        await disks.publish(attempt, image, partial(_copy_back, attempt, path, image))
        await snapshot_files.save(attempt, path, image)
    await attempt.note(f"saved {name}", True)


def _volumes(machine: Machine) -> dict[str, Disk]:
    """Return the VM's disks that are outside its directory, such as on Ceph or LVM, by name."""
    return {disk["name"]: disk for disk in machine.get("volumes", ())}


async def _copy_back(attempt: Attempt, path: str, image: Location, temporary: str) -> None:
    """Copy the disk at ``path`` to the file ``temporary`` on the image's host."""
    await attempt.say(f"Copying {path} to {disks.display(image)}")
    target = Location(host=image["host"], path=temporary)
    await attempt.system.copy(disks.local(path), target, attempt.lock)


def require_not_issued(attempt: Attempt) -> None:
    """Raise ``Uncertain`` if the order's command may already have been sent to the guest.

    That is so after ``note_issued``, or if the journal was lost. A boot or a reboot may leave no
    trace, so only the journal can prevent a second one.
    """
    action = attempt.order["work"]["action"]
    if attempt.noted("issued"):
        raise Uncertain(f"The {action} was interrupted, and may have taken place")
    # Every VM comes to a host with an order to prepare it.
    if attempt.entry["first"]:
        raise Uncertain(f"The host has lost its journal: the {action} may have taken place")


async def note_issued(attempt: Attempt) -> None:
    """Record in the journal that a command which must not be repeated, such as a boot, is about to
    be sent.

    Then raise if this attempt may no longer act. If the cause is a newer leader (``Stale``), the
    note is withdrawn, so that the new leader's attempt can send the command.
    """
    await attempt.note("issued", True)
    try:
        await attempt.check()  # Last, because the note waits for the disk.
    except Stale:
        await attempt.note("issued", False)
        raise
