"""Primitives for what OpenNebula has left on a host: qcow2 layers, checkpoints and iptables."""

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
        """Give a closed qcow2 file another backing file, or none, and keep its content.

        With ``is_same``, the new one has the same content as the old one, which may be missing.
        """

    async def used_mb(self, directory: Location, names: Sequence[str]) -> int:
        """Return the space that these entries of a directory take."""

    async def fetch(self, source: Location, names: Sequence[str], target: str, lock: Lock) -> None:
        """Copy entries of a directory, with holes and links, and sync them. May be cancelled."""

    async def remove_rules(self, tap: str, lock: Lock) -> None:
        """Delete the iptables chains and the ipsets of a NIC, if there are any."""


OPENNEBULA = Facet[Leftovers]("opennebula")
