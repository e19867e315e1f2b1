"""The host interface for what OpenNebula has left: qcow2 backing chains, checkpoints and iptables
rules.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from oned.agent.protocol import Location
from oned.agent.system import Facet, Lock


class Leftovers(Protocol):
    async def saved_definition(self, checkpoint: str) -> str:
        """Return the domain XML in a checkpoint; empty if it has none. This needs no libvirt."""

    async def start_pull(self, uuid: str, device: str, lock: Lock, *, keeps_base: bool) -> None:
        """Start a job that copies the backing files of a running guest's disk into its top layer.

        With ``keeps_base``, the lowest file is not copied, and stays the backing file.
        """

    async def pull_progress(self, uuid: str, device: str) -> tuple[int, int] | None:
        """Return the bytes done and the total of a disk's block pull, or None once it has ended."""

    async def rebase(self, path: str, backing: str, lock: Lock, *, is_same: bool = False) -> None:
        """Make ``backing`` ("" for none) the backing file of the qcow2 file ``path``, and keep the
        disk's content.

        No guest may have the file open. ``is_same`` promises that the new backing file has the same
        content as the old one, which then need not exist.
        """

    async def used_mb(self, directory: Location, names: Sequence[str]) -> int:
        """Return the space that these entries of a directory take."""

    async def fetch(self, source: Location, names: Sequence[str], target: str, lock: Lock) -> None:
        """Copy the entries ``names`` of the directory ``source`` into the local directory
        ``target``, and sync them.

        Sparse files and symbolic links are preserved. The call is safe to cancel.
        """

    async def remove_rules(self, tap: str, lock: Lock) -> None:
        """Delete the iptables chains and the ipsets of a NIC, if there are any."""


OPENNEBULA = Facet[Leftovers]("opennebula")
