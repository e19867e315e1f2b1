"""Keeps the UEFI variables in a VM's directory current while its domain writes them elsewhere.

Such a *stray* file is usually in libvirt's own folder. Guests of OpenNebula have one, and so do
domains without a ``<loader>`` on libvirt up to 8.4. A domain keeps its file until it stops, also
through a suspension or a migration. So a changed stray is copied before and after each order, and
with each report. The next boot uses the copy.
"""

from __future__ import annotations

from contextlib import suppress
from posixpath import basename, dirname

from oned.agent import files, storage
from oned.agent.errors import Failed, Unavailable
from oned.agent.execution import journal
from oned.agent.execution.attempt import Attempt
from oned.agent.execution.mounts import Mounts
from oned.agent.facets.uefi import UEFI, Stray
from oned.agent.protocol import Machine
from oned.agent.protocol.adoption import DEPLOYMENT, libvirt_variables
from oned.agent.storage import directories
from oned.agent.system import System

_PLAIN = "nvram"
"""The name of the variables of a guest without Secure Boot."""


def _notes(system: System) -> str:
    """Return the directory that names, for each domain, a stray outside libvirt's folder."""
    return f"{journal.directory(system)}/variables"


async def note(system: System, domain: str, path: str, name: str) -> None:
    """Record that a domain writes to ``path`` what belongs in the file ``name`` of its VM."""
    if path != libvirt_variables(domain):
        await system.make_directory(_notes(system))
        await files.replace(system, f"{_notes(system)}/{domain}", f"{name}\n{path}".encode())


async def collect(attempt: Attempt, machine: Machine) -> None:
    """Copy the VM's stray if it has changed. After an error, a later order or report does it."""
    with suppress(Failed, Unavailable):
        if stray := await _find(attempt.system, machine):
            await attempt.mounts.space(dirname(machine["directory"]))
            await storage.of(attempt, machine).require()
            await _copy(attempt.system, stray, machine["directory"], machine["state_files"][0])


async def take_over(attempt: Attempt, machine: Machine) -> None:
    """Copy the stray of a VM that is about to boot, and then delete it from libvirt's folder.

    Raises ``Failed`` if it cannot be copied, because the boot would make older variables current.
    """
    system = attempt.system
    if not (stray := await _find(system, machine)):
        return
    copy = await _copy(system, stray, machine["directory"], machine["state_files"][0])
    if copy and stray.path == libvirt_variables(machine["domain"]):
        with suppress(Failed):
            if await system.read(stray.path) == await system.read(copy):
                await attempt.check()
                await system.remove(stray.path)


async def _find(system: System, machine: Machine) -> Stray | None:
    """Return the stray that this host has for a VM, or None."""
    if not machine.get("state_files") or machine.get("is_stored"):
        return None
    return (await system.facet(UEFI).strays(_notes(system))).get(machine["domain"])


async def _copy(system: System, stray: Stray, directory: str, in_use: str = "") -> str:
    """Update the file that a stray belongs in, and return its path, or "" if the VM has none.

    ``in_use`` names the VM's present variables. Only an imported VM gets a file that it lacks:
    for another, the stray is what a former VM of the same name has left.
    """
    present = await system.names(directory)
    if any(name.startswith(DEPLOYMENT) for name in present):
        present.append(in_use)
    candidates = (stray.name,) if stray.name else (basename(stray.path), _PLAIN)
    if not (name := next((name for name in candidates if name in present), "")):
        return ""
    await system.facet(UEFI).update(f"{directory}/{name}", stray.path)
    return f"{directory}/{name}"


class Collector:
    """Copies strays between orders, for a guest that shuts itself down or loses its host."""

    def __init__(self, mounts: Mounts, datastores: str) -> None:
        self._mounts = mounts
        self._system = mounts.system
        self._datastores = datastores
        self._copied: dict[str, Stray] = {}
        """By VM directory: the stray as it was before its last copy."""

    async def run(self, vm_directories: list[str]) -> None:
        """Copy the changed strays of the VMs with these paths below the datastores' directory."""
        strays = await self._system.facet(UEFI).strays(_notes(self._system))
        copied = {}
        for path in vm_directories if strays else ():
            stray = strays.get(f"one-{basename(path)}")
            if stray and (self._copied.get(path) == stray or await self._try(stray, path)):
                copied[path] = stray
        self._copied = copied

    async def _try(self, stray: Stray, path: str) -> bool:
        """Copy a stray, and return True, unless an order is at work or the directory fails."""
        system = self._system

        async def copy_variables(directory: str) -> bool:
            owner = await system.read(f"{directory}/{directories.OWNER}") or b""
            if not (subject := owner.decode(errors="replace").strip()):
                return False  # It is not adopted yet.
            if (
                lock := await system.try_lock(f"{journal.lock_path(system, subject)}.work")
            ) is None:
                return False
            try:
                await _copy(system, stray, directory)
            finally:
                lock.release()
            return True

        with suppress(Failed, Unavailable):
            return await self._mounts.read(copy_variables, f"{self._datastores}/{path}")
        return False
