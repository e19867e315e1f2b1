"""Turns OpenNebula's chain of qcow2 layers into a disk file and independent snapshots, in place.

In OpenNebula, ``<disk>.snap/<n>`` is snapshot n, with its parent as backing file. The guest writes
to the *top* layer, which has the highest number. ``<n>.current`` names the file of a snapshot whose
parent was deleted. A persistent image on shared storage is its own first layer, through a link. The
*disk base* is the image that a thin disk keeps as its backing file.

First each layer gets the data of those below it, which changes no content. Then files are only
renamed. A disk without snapshots has one layer, and no data is copied.
"""

from __future__ import annotations

from collections.abc import Sequence
from posixpath import basename, dirname

from oned.agent import files
from oned.agent.errors import Failed
from oned.agent.execution import progress
from oned.agent.execution.attempt import POLL_SECONDS, Attempt
from oned.agent.facets.disk_files import DISK_FILES
from oned.agent.facets.migrations import MIGRATIONS
from oned.agent.facets.opennebula import OPENNEBULA
from oned.agent.facets.transfers import TRANSFERS
from oned.agent.facets.volumes import VOLUMES
from oned.agent.protocol import layer_names
from oned.agent.protocol.disks import MB
from oned.agent.storage import disks
from oned.agent.storage.files import snapshot_files
from oned.agent.storage.files.adoption import links, write_lock
from oned.agent.storage.guest import Guest

_CURRENT = ".current"
_DEPTH_MAX = 256


class Chain:
    """One qcow2 disk or image. Each step inspects first, so it can be killed anywhere.

    Args:
        attempt: the agent's run of the order.
        path: the name that the disk has afterwards.
        base: the image that it may keep as its backing file; empty if it must stand alone.
        guest: the running guest that has it open.
        entry: the name by which a VM boots from it; empty for an image that no VM has in place.
        source: the image of which it is a clone. That may be raw, and is never changed.
    """

    def __init__(
        self,
        attempt: Attempt,
        path: str,
        base: str,
        guest: Guest | None,
        *,
        entry: str = "",
        source: str = "",
    ) -> None:
        """Prepare to convert the chain of the disk or image at ``path``.

        ``guest`` is the running guest that uses it, ``entry`` its path in a VM's directory, and
        ``source`` the image that it was cloned from. With an empty ``base``, the result has no
        backing file.
        """
        self._attempt = attempt
        self._system = attempt.system
        self._guest = guest
        self._path = path
        self._base = base
        self._entry = entry
        self._source = source or base
        self._directory = snapshot_files.directory(path)
        self._qemu = attempt.system.facet(DISK_FILES)
        self._leftovers = attempt.system.facet(OPENNEBULA)

    async def convert(self, snapshots: Sequence[int]) -> None:
        """Convert the chain into a disk file, and an independent file for each of these snapshots.

        Other layers are renamed to ``*.stale-*``. Raises ``Failed`` if the disk is missing or
        cannot be converted safely.
        """
        layers = {
            snapshot: path for snapshot in snapshots if (path := await self._layer_of(snapshot))
        }
        top = await self._top(list(layers.values()))
        if not await self._system.exists(top):
            raise Failed(f"{self._path} is missing. Check that its datastore is mounted")
        if top in layers.values():
            raise Failed(f"{top} is both a snapshot and the disk. Import the database again")
        await self._check_users(top)
        await self._check_own([top, *layers.values()])
        await self._repair_names([top, *layers.values()])
        # Keep the base only if all layers have it, so that a revert cannot change whether the disk
        # is thin.
        if not all([(await self._below(file))[1] for file in (top, *layers.values())]):
            self._base = ""
        await self._merge(top, self._guest, is_top=True)
        for number in sorted(layers, reverse=True):
            await self._merge(layers[number], None, is_top=False)
        for number, layer in layers.items():
            await self._rename(layer, snapshot_files.path_of(self._path, number))
        await self._tidy(top, layers)
        await self._rename(top, self._path)
        await self._remove(self._marker)
        await self._leave_link()

    async def is_thin(self) -> bool:
        """Return True if the disk has a backing file."""
        return bool(await self._backing(self._path))

    async def reserved_number(self) -> int:
        """Return n if the running domain still names this disk ``<disk>.snap/<n>``, or else -1.

        New snapshots must not take that ID.
        """
        name = basename(await self._former_name())
        return int(name) if name.isdecimal() else -1

    @property
    def _marker(self) -> str:
        """The path of the link from ``<disk>.snap`` to itself, which OpenNebula creates.

        Layers on shared storage name each other through it.
        """
        return f"{self._directory}/{basename(self._directory)}"

    async def _layer_of(self, number: int) -> str:
        """Return the real path of a snapshot's layer, or "" if it is missing."""
        path = snapshot_files.path_of(self._path, number)
        if not await self._system.exists(path):
            named = await self._system.read(path + _CURRENT) or b""
            path = f"{self._directory}/{basename(named.decode(errors='replace').strip())}"
            if not named or not await self._system.exists(path):
                return ""
        return await self._system.real_path(path)

    async def _top(self, snapshots: list[str]) -> str:
        """Return the real path of the top layer.

        ``snapshots`` has the real paths of the snapshots' layers.

        Usually the disk's own path resolves to the top layer. For an image on shared storage, the
        layer with the highest number is the top, unless that layer is a snapshot.
        """
        is_image = self._entry != self._path
        if (
            is_image
            and await self._system.exists(self._marker)
            and not await self._is_link(self._path)
        ):
            numbers = await snapshot_files.numbers(self._system, disks.local(self._path))
            for number in numbers[-1:]:
                last = await self._system.real_path(snapshot_files.path_of(self._path, number))
                if last not in snapshots:
                    return last
        return await self._system.real_path(self._path)

    async def _check_users(self, top: str) -> None:
        """Raise ``Failed`` if the VM uses another layer than ``top``.

        Also raise it if ``top`` has to be renamed, and an unknown guest has it open.
        """
        for path in filter(None, (await self._guest_path(), self._entry)):
            real = await self._system.real_path(path)
            if real != top and await self._system.exists(real):
                raise Failed(f"The guest writes to {path}, but the disk's top layer is {top}")
        if self._guest is None and top != await self._own_name(self._path):
            await disks.require_unused(self._system, top)

    async def _check_own(self, layers: list[str]) -> None:
        """Raise ``Failed`` unless each layer is the disk's file, or in its directory of snapshots.

        Links may lead to the files of other disks.
        """
        own = await self._own_name(self._path)
        directory = await self._own_name(self._directory)
        for layer in layers:
            if layer != own and dirname(layer) != directory:
                raise Failed(
                    f"{self._path} has the layer {layer}, which is not in {self._directory}."
                    " Shut its guest down, and replace the link with that file"
                )

    async def _repair_names(self, layers: list[str]) -> None:
        """Point the layers' backing file names at this disk's directory, unless the guest runs.

        Layers that were copied here may still name the former directory. This empties ``layers``.
        """
        seen: set[str] = set()
        while layers:
            if (layer := layers.pop()) in seen or not (backing := await self._backing(layer)):
                continue
            seen.add(layer)
            if layer_names.disk_of(backing) != backing:
                own = f"{self._directory}/{basename(backing)}"
                real = await self._system.real_path(own)
                if self._guest is None and await self._system.real_path(backing) != real:
                    await self._attempt.check()
                    await self._leftovers.rebase(layer, own, self._attempt.lock, is_same=True)
                layers.append(real)

    async def _merge(self, layer: str, guest: Guest | None, *, is_top: bool) -> None:
        """Copy the data of the lower layers into ``layer``, so that it has no backing file other
        than the base.

        If ``guest`` is given, its QEMU copies the data while it runs. Raises ``Failed`` if space is
        lacking, or if ``layer`` is the top and has internal snapshots, which the merge would
        damage.
        """
        if guest:
            await self._wait_for_pull(guest)
        lower, base = await self._below(layer)
        if not lower:
            return
        attempt = self._attempt
        info = await self._qemu.describe(layer, "qcow2")
        if info.internal and is_top:
            raise Failed(
                f"{self._path} has disk snapshots and the system snapshot {min(info.internal)},"
                " which would be damaged. Delete that with virsh snapshot-delete or qemu-img"
            )
        size = sum([await self._system.facet(TRANSFERS).size(it) for it in lower])
        size_mb = min(size // MB + 1, info.size_mb)
        async with write_lock.taken(
            attempt, dirname(layer), size_mb, f"separate {layer} from its parent"
        ):
            await attempt.say(f"Merging the layers below {layer}")
            await attempt.check()
            if guest:
                await self._leftovers.start_pull(
                    guest.uuid, guest.device, attempt.lock, keeps_base=bool(base)
                )
                await self._wait_for_pull(guest)
            else:
                await self._leftovers.rebase(layer, base, attempt.lock)
        await self._system.sync(layer)
        if (await self._below(layer))[0]:
            raise Failed(f"The layers below {layer} were not merged. Is its datastore full?")

    async def _wait_for_pull(self, guest: Guest) -> None:
        """Report progress until the guest's disk has no block pull job."""
        delay = POLL_SECONDS
        while job := await self._leftovers.pull_progress(guest.uuid, guest.device):
            await self._attempt.say(progress.line(f"Merging the layers of {self._path}", *job))
            await self._attempt.pause(delay)
            delay = progress.SECONDS

    async def _below(self, layer: str) -> tuple[list[str], str]:
        """Follow the backing chain of ``layer``, and return the pair (files to merge into it,
        base).

        The files are real paths, nearest first, and exclude the base. The base is "" if the disk
        keeps none, or the chain does not reach it.
        """
        source = self._source and await self._system.real_path(self._source)
        lower: list[str] = []
        while backing := await self._backing(layer):
            if (layer := await self._system.real_path(backing)) == source:
                return (lower, self._base) if self._base else ([*lower, layer], "")
            if len(lower) == _DEPTH_MAX:
                raise Failed(f"The layers of {self._path} form a loop")
            lower.append(layer)
        return lower, ""

    async def _backing(self, layer: str) -> str:
        """Return the path of a layer's backing file, or "" if it has none."""
        return (await self._qemu.describe(layer, "qcow2")).backing

    async def _tidy(self, top: str, layers: dict[int, str]) -> None:
        """Delete ``.current`` files and unused links among the snapshots, and rename unknown
        layers.

        ``top`` and the snapshots in ``layers`` stay as they are.
        """
        in_use = basename(await self._former_name())
        for name in await self._system.names(self._directory):
            path = f"{self._directory}/{name}"
            if name.endswith(_CURRENT):
                await self._remove(path)
            elif not name.isdecimal() or int(name) in layers:
                continue
            elif await self._is_link(path):
                if name != in_use:
                    await self._remove(path)
            elif await self._system.real_path(path) != top:
                await self._set_aside(path)

    async def _set_aside(self, path: str) -> None:
        """Rename a file to a unique ``*.stale-*`` name."""
        await self._rename(path, f"{path}.stale-{self._attempt.unique_name()}")

    async def _leave_link(self) -> None:
        """Link the top layer's old path to the disk, if the running domain still names that
        path.
        """
        if (former := await self._former_name()) and not await self._system.exists(former):
            await self._attempt.check()
            await self._system.facet(VOLUMES).link(former, f"../{basename(self._path)}")
            await self._system.sync(self._directory)

    async def _former_name(self) -> str:
        """Return the running domain's path for the disk if it is in ``<disk>.snap``, else ""."""
        path = await self._guest_path()
        return path if layer_names.disk_of(path) != path else ""

    async def _guest_path(self) -> str:
        """Return the disk's path in the running domain's XML, or "" if there is none."""
        if self._guest is None:
            return ""
        drives = await self._system.facet(MIGRATIONS).drives(self._guest.uuid)
        return drives[self._guest.device].path if self._guest.device in drives else ""

    async def _is_link(self, path: str) -> bool:
        return await links.is_link(self._system, path)

    async def _own_name(self, path: str) -> str:
        """Resolve the symbolic links in a path's directory, but not in its last part."""
        return await links.own_name(self._system, path)

    async def _rename(self, path: str, target: str) -> None:
        """Rename ``path`` to ``target`` durably, unless they are the same.

        A link at ``target`` is replaced. A regular file there is first renamed to ``*.stale-*``.
        """
        if await self._own_name(path) != await self._own_name(target):
            if await self._system.exists(target) and not await self._is_link(target):
                await self._set_aside(target)
            await self._attempt.check()
            await files.rename(self._system, path, target)
            await self._system.sync(dirname(path))

    async def _remove(self, path: str) -> None:
        """Delete an entry of the directory of snapshots durably, if it exists."""
        if await self._system.exists(path):
            await self._attempt.check()
            await self._system.remove(path)
            await self._system.sync(self._directory)
