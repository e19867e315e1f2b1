"""Converts what OpenNebula has left on a host: qcow2 layers, checkpoints and iptables rules.

This implements ``oned.agent.facets.opennebula``.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed, Unavailable
from oned.agent.facets.opennebula import Leftovers
from oned.agent.linux import checkpoints, disks, libvirt, migrations, programs, remote
from oned.agent.protocol import Location
from oned.agent.system import Lock

_SECONDS = 60


class _Leftovers:
    saved_definition = staticmethod(checkpoints.definition)

    async def start_pull(self, uuid: str, device: str, lock: Lock, *, keeps_base: bool) -> None:
        """Start a job that copies the backing files of a running guest's disk into its top layer.

        With ``keeps_base``, the lowest file is not copied, and stays the backing file.
        """
        options = []
        if keeps_base:
            domain = ET.fromstring(await libvirt.query("dumpxml", uuid))  # noqa: S314
            chain = domain.findall(f"devices/disk/target[@dev='{device}']/..//backingStore[@index]")
            if not chain:
                raise Failed(f"libvirt does not know the backing files of {device}")
            options = [f"--base={device}[{chain[-1].attrib['index']}]"]
        await libvirt.change("blockpull", uuid, device, *options, lock=lock, outlives_agent=True)

    async def pull_progress(self, uuid: str, device: str) -> tuple[int, int] | None:
        """Return the bytes done and the total of a disk's block pull, or None once it has ended."""
        job = await migrations.block_job(uuid, device)
        return (job["cur"], job["end"]) if "end" in job else None

    async def rebase(self, path: str, backing: str, lock: Lock, *, is_same: bool = False) -> None:
        """Make ``backing`` ("" for none) the backing file of the qcow2 file ``path``, and keep the
        disk's content.

        No guest may have the file open. ``is_same`` promises that the new backing file has the same
        content as the old one, which then need not exist.
        """
        options = ["-f", "qcow2", "-b", backing]
        if backing:
            options += ["-F", "qcow2"]
        if is_same:
            options.append("-u")
        # Killing qemu-img would leak clusters. It changes the header last.
        await programs.run("qemu-img", "rebase", *options, path, lock=lock, outlives_agent=True)

    async def used_mb(self, directory: Location, names: Sequence[str]) -> int:
        """Return the space that these entries of a directory take."""
        paths = [f"{directory['path']}/{name}" for name in names]
        output = await remote.run_anywhere(directory["host"], "du", "-scm", "--", *paths)
        return int(output.split()[-2])

    async def fetch(self, source: Location, names: Sequence[str], target: str, lock: Lock) -> None:
        """Copy the entries ``names`` of the directory ``source`` into the local directory
        ``target``, and sync them.

        Sparse files and symbolic links are preserved, and all users get permission to enter the
        directories. The call is safe to cancel.
        """
        pack = ("tar", "-cSf", "-", "-b", "256", "-C", source["path"], "--", *names)
        unpack = ("tar", "-xf", "-", "-b", "256", "--no-same-owner", "-C", target)
        await disks.pipe(source["host"], pack, "", unpack, lock)
        # With root_squash, libvirt reaches the files only as one of the others.
        await programs.run("find", target, "-type", "d", "-exec", "chmod", "go+x", "{}", "+")
        await programs.run("sync", "--file-system", "--", target)

    async def remove_rules(self, tap: str, lock: Lock) -> None:
        """Delete the iptables chains and the ipsets of a NIC, if there are any."""

        def is_own(name: str) -> bool:
            """Return True if the chain or ipset of this name belongs to the tap."""
            return name.startswith(f"{tap}-")

        for program in filter(programs.is_installed, ("iptables", "ip6tables")):
            listed = await _as_root(lock, program, "-w", "-S")
            rules = [shlex.split(line) for line in listed.splitlines() if f" {tap}-" in line]
            chains = [rule[1] for rule in rules if rule[0] == "-N" and is_own(rule[1])]
            jumps = [rule[1:] for rule in rules if rule[0] == "-A" and rule[1] not in chains]
            commands = [["-D", *rule] for rule in jumps if rule[-1] in chains]
            for command in commands + [[verb, it] for verb in ("-F", "-X") for it in chains]:
                await _as_root(lock, program, "-w", *command)
        if programs.is_installed("ipset"):
            for name in filter(is_own, (await _as_root(lock, "ipset", "list", "-name")).split()):
                await _destroy_set(lock, name)


def facet() -> Leftovers:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Leftovers()


async def _destroy_set(lock: Lock, name: str) -> None:
    """Delete an ipset. Raise ``Unavailable``, for a retry, if it is still in use."""
    try:
        await _as_root(lock, "ipset", "destroy", name)
    except programs.ProgramFailed as error:
        if "in use" in str(error):  # The kernel frees deleted rules a moment later.
            raise Unavailable(f"The ipset {name} is still in use") from error
        raise


async def _as_root(lock: Lock, program: str, *arguments: str) -> str:
    """Run a program with sudo, and return its output.

    This relies on the sudo rules that OpenNebula installed for iptables, ip6tables and ipset.
    """
    command = ("sudo", "-n", programs.find(program), *arguments)
    return await programs.run(*command, lock=lock, seconds=_SECONDS)
