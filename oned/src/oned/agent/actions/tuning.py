"""Actions that resize a running guest or limit its traffic. They do nothing if it is gone."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.devices import DEVICES
from oned.agent.facets.tuning import TUNING
from oned.agent.guests import machines
from oned.agent.protocol import Machine, Result
from oned.agent.protocol.devices import LimitNic
from oned.agent.protocol.guests import Resize

_POLL_SECONDS = 1
_DIMM = "<memory model='dimm'><target><size unit='MiB'>{}</size><node>0</node></target></memory>"


async def resize(attempt: Attempt, work: Resize) -> Result:
    """Set the memory, vCPUs and CPU shares of a running guest, as far as ``work`` gives them."""
    return await _unless_stopped(attempt, work["machine"], partial(_resize, attempt, work))


async def limit_nic(attempt: Attempt, work: LimitNic) -> Result:
    """Set the bandwidth limits of the NIC with the MAC address ``work["mac"]``, if the guest
    runs.
    """
    return await _unless_stopped(attempt, work["machine"], partial(_limit_nic, attempt, work))


async def _unless_stopped(
    attempt: Attempt, machine: Machine, change: Callable[[], Awaitable[None]]
) -> Result:
    """Call ``change`` if the guest runs, and return a successful result.

    If ``change`` raises ``Failed`` and the guest has stopped meanwhile, the error becomes a
    warning. A stopped guest gets the change with its next boot.
    """
    if not await machines.is_running(attempt.system, machine):
        return {"outcome": "done", "running": False}
    try:
        await change()
    except Failed as error:
        if await machines.is_running(attempt.system, machine):
            raise
        return {"outcome": "done", "running": False, "warning": f"The guest has stopped: {error}"}
    return {"outcome": "done"}


async def _resize(attempt: Attempt, work: Resize) -> None:
    """Set the guest's memory (by DIMMs or balloon), vCPUs and CPU shares. Skip any that is 0."""
    tuning = attempt.system.facet(TUNING)
    uuid = work["machine"]["uuid"]
    await attempt.say(f"Resizing {work['machine']['domain']}")
    domain = await _describe(attempt, uuid)
    if work["memory_mb"] and (work["plugs_memory"] or domain.find("maxMemory") is not None):
        await _set_dimms(attempt, uuid, work["memory_mb"])
    elif work["memory_mb"]:
        await attempt.check()
        await tuning.set_balloon(uuid, work["memory_mb"], attempt.lock)
    if work["vcpus"]:
        await _set_vcpus(attempt, uuid, work["vcpus"])
    if work["shares"]:
        await attempt.check()
        await tuning.set_shares(uuid, work["shares"], attempt.lock)


async def _set_vcpus(attempt: Attempt, uuid: str, count: int) -> None:
    """Set the number of vCPUs, or raise ``Failed``.

    libvirt gives the guest only five seconds to release a vCPU, so a removal is retried until the
    order's timeout.
    """
    while True:
        (vcpu,) = (await _describe(attempt, uuid)).iterfind("vcpu")
        if count == (present := int(vcpu.get("current") or vcpu.text or 0)):
            return
        await attempt.check()
        try:
            await attempt.system.facet(TUNING).set_vcpus(uuid, count, attempt.lock)
        except Failed as error:
            if count > present:
                raise
            if "timed out" not in str(error) or attempt.is_overdue:
                raise Failed(
                    f"The guest did not release a vCPU, but may have taken it offline ({error})."
                    " Power the VM off, and resize it then"
                ) from error
            await attempt.pause(_POLL_SECONDS)
        else:
            return


async def _set_dimms(attempt: Attempt, uuid: str, wanted_mb: int) -> None:
    """Unplug and plug memory modules until the guest has ``wanted_mb``.

    Raises ``Failed`` if too little memory is removable, or the guest does not release it in time.
    """
    devices = attempt.system.facet(DEVICES)
    while True:
        domain = await _describe(attempt, uuid)
        excess_mb = _megabytes(domain, "memory") - wanted_mb
        if excess_mb <= 0:
            break
        dimms = {
            dimm: _megabytes(dimm, "target/size") for dimm in domain.iterfind("devices/memory")
        }
        if sum(dimms.values()) < excess_mb:
            raise Failed("Only memory that was added since the boot can be removed while it runs")
        if attempt.is_overdue:
            raise Failed("The guest did not release the memory. Power the VM off first")
        closest = min(reversed(dimms), key=lambda dimm: abs(dimms[dimm] - excess_mb))
        await attempt.check()
        await devices.detach(uuid, ET.tostring(closest, encoding="unicode"), attempt.lock)
        await attempt.pause(_POLL_SECONDS)
    if excess_mb:
        await attempt.check()
        await devices.attach(uuid, _DIMM.format(-excess_mb), attempt.lock)


async def _limit_nic(attempt: Attempt, work: LimitNic) -> None:
    """Have libvirt apply the bandwidth limits in ``work`` to the NIC with the address
    ``work["mac"]``.
    """
    await attempt.check()
    tuning = attempt.system.facet(TUNING)
    uuid = work["machine"]["uuid"]
    await tuning.set_bandwidth(uuid, work["mac"], work["limits"], attempt.lock)


async def _describe(attempt: Attempt, uuid: str) -> ET.Element:
    """Return the domain's current XML."""
    xml = await attempt.system.facet(DEVICES).domain_xml(uuid)
    return ET.fromstring(xml)  # noqa: S314 (written by libvirt)


def _megabytes(parent: ET.Element, path: str) -> int:
    """Return the size in the XML element at ``path``, converted to MiB."""
    (size,) = parent.iterfind(path)
    return int(size.text or 0) // (1 if size.get("unit") == "MiB" else 1024)


ACTIONS = {"resize": Action(resize), "limit-nic": Action(limit_nic)}
