"""LVM's and the device mapper's programs on a simulated host."""

from collections.abc import Callable, Collection
from dataclasses import replace
from functools import partial

from oned.agent.errors import Failed
from oned.agent.protocol import Space
from oned.agent.storage.lvm.facet import Groups, Lv
from oned.agent.storage.lvm.health import Health
from oned.agent.system import Lock
from proof.sim.cloud import lvm
from proof.sim.cloud.files import DiskImage, File, Link
from proof.sim.cloud.lvm import DEVICES, EXTENT_MB, ROOT, Kind, StandIn, Volume
from proof.sim.cloud.system import SimSystem, lock_path

_TOTAL_MB = 100_000
_STAND_INS = "mapper"


def _rounded(size_mb: int) -> int:
    return -(-size_mb // EXTENT_MB) * EXTENT_MB


class _Devices:
    """What a host has active of one group."""

    def __init__(
        self,
        system: SimSystem,
        group: str,
        lock: Lock | None = None,
        group_lock: Lock | None = None,
    ) -> None:
        self._system, self._host, self._files = system, system.host, system.host.files
        self._group, self._lock, self._group_lock = group, lock, group_lock
        self._san, self._devices = lvm.san_of(self._files), lvm.devices_of(self._files)
        self._sizes = self._devices.sizes
        self.host = system.host.name

    def device(self, name: str) -> str:
        return f"{DEVICES}/{self._group}/{name}"

    async def activate(self, name: str) -> None:
        await self._switch(f"activate {name}", [name], lambda: self._map(self._find(name)))

    async def deactivate(self, names: Collection[str]) -> None:
        def unmap() -> None:
            for name in names:
                self._unmap(self._find(name))

        await self._switch(f"deactivate {' '.join(names)}", names, unmap)

    async def discard(self, name: str) -> None:
        found = self._volumes.get(name) or next((it for it in self._sizes if it.name == name), None)
        if found is None:
            return
        await self._system.step(f"discard {name}")
        for volume in [*(it for it in self._sizes if it.pool is found), found]:
            self._unmap(volume)

    async def foreign_devices(self, name: str) -> list[str]:
        return [path for path, it in self._devices.foreign.items() if it.name == name]

    async def link(self, name: str, path: str) -> None:
        await self._link(self.device(name), path)

    async def is_linked(self, name: str, datastore: str) -> bool:
        target = self.device(name).encode()
        return any(file.content == target for _, file in self._files.walk(datastore))

    async def create_stand_in(self, name: str, size_mb: int, path: str) -> None:
        await self._system.step(f"create a stand-in for {name}")
        self._stand_ins.setdefault(self._stand_in_name(name), StandIn(size_mb))
        await self._link(f"{DEVICES}/{_STAND_INS}/{self._stand_in_name(name)}", path)

    async def has_stand_in(self, name: str) -> bool:
        return self._stand_in_name(name) in self._stand_ins

    async def connect_stand_in(self, name: str, size_mb: int) -> None:
        await self._system.step(f"connect the stand-in of {name}")
        stand_in, volume = self._stand_in(name), self._active(name)
        if size_mb > self._sizes[volume]:
            raise Failed(f"reload ioctl on the stand-in of {name} failed: Invalid argument")
        stand_in.volume, stand_in.size_mb = volume, size_mb

    async def remove_stand_in(self, name: str) -> None:
        await self._system.step(f"remove the stand-in of {name}")
        if self._is_open(self._stand_in(name)):
            raise Failed(f"remove ioctl on the stand-in of {name} failed: Device or resource busy")
        del self._stand_ins[self._stand_in_name(name)]

    async def _link(self, target: str, path: str) -> None:
        await self._system.step(f"link {path}")
        self._files.write(path, Link(target.encode()))
        self._files.sync(path)

    @property
    def _stand_ins(self) -> dict[str, object]:
        return self._devices.directory(_STAND_INS)  # type: ignore[return-value]

    def _stand_in_name(self, name: str) -> str:
        return f"stand-in-{self._group}-{name}"

    def _stand_in(self, name: str) -> StandIn:
        if not isinstance(found := self._stand_ins.get(self._stand_in_name(name)), StandIn):
            raise Failed(f"The stand-in of {name}: No such device or address")
        return found

    @property
    def _volumes(self) -> dict[str, Volume]:
        return self._san.directory(self._group).entries  # type: ignore[return-value]

    def _find(self, name: str) -> Volume:
        if name not in self._volumes:
            raise Failed(f'Failed to find logical volume "{self._group}/{name}"')
        return self._volumes[name]

    def _active(self, name: str) -> Volume:
        volume = self._files.open(self.device(name))
        assert isinstance(volume, Volume)
        return volume

    def _is_open(self, device: File) -> bool:
        guests = (it for domain in self._host.domains.values() for it in domain.opened())
        stand_ins = (it.volume for it in self._stand_ins.values() if isinstance(it, StandIn))
        return device in (*guests, *stand_ins, *self._devices.foreign.values())

    def _map(self, volume: Volume) -> None:
        """Activate a volume. One that is active keeps its size."""
        if volume.pool:
            self._map(volume.pool)
        if volume.kind == "pool":
            self._require_alone(volume)
        self._sizes.setdefault(volume, volume.size_mb)
        self._devices.directory(self._group)[volume.name] = volume

    def _require_alone(self, pool: Volume) -> None:
        for peer in self._host.peers.values():
            if peer is not self._host and pool in lvm.devices_of(peer.files).sizes:
                seen = f"{self.host} uses {pool.name}, which is active on {peer.name}"
                self._san.violations.append((lvm.ONE_POOL, seen))

    def _unmap(self, volume: Volume) -> None:
        """Deactivate a volume. A pool stays while a thin volume uses it."""
        if self._is_open(volume):
            raise Failed(f"Logical volume {self._group}/{volume.name} in use.")
        if not any(it.pool is volume for it in self._sizes):
            self._sizes.pop(volume, None)
            self._drop_nodes(volume)

    def _drop_nodes(self, volume: Volume) -> None:
        nodes = self._devices.directory(self._group)
        for name in [name for name, it in nodes.items() if it is volume]:
            del nodes[name]

    async def _switch(self, what: str, names: Collection[str], effect: Callable[[], None]) -> None:
        """LVM may write the metadata when it activates or deactivates anything thin."""
        if any(self._find(name).kind != "thick" for name in names):
            await self._change(what, effect)
        else:
            await self._system.step(what, self._host.health.lvm_seconds)
            effect()
            self._host.observer.changed(ROOT)

    async def _change(self, what: str, effect: Callable[[], None]) -> None:
        """Run a command that changes the metadata. It outlives a killed agent."""
        host, san = self._host, self._san
        await self._system.step(f"run lvm: {what}")
        lock = lock_path(self._group_lock) if self._group_lock else ""
        if not lock.endswith(f"/group.{self._group}") or not host.locks.get(lock):
            san.violations.append((lvm.ONE_WRITER, f"{host.name} lacks the lock to {what}"))
            lock = ""
        for group, name, boots in san.commands:
            if group == self._group and host.peers[name].boots == boots:
                seen = f"{host.name} begins to {what} while {name} changes {group}"
                san.violations.append((lvm.ONE_WRITER, seen))
        san.commands.append(command := (self._group, host.name, host.boots))
        host.observer.changed(ROOT)

        def end() -> None:
            san.commands.remove(command)
            effect()
            host.observer.changed(ROOT)

        host.observer.step(host, f"wait for lvm: {what}")
        own = lock_path(self._lock) if self._lock else ""
        await host.run_program(host.health.lvm_seconds, end, lock, own)


class _Group(_Devices):
    async def space(self) -> Space | None:
        if self._group not in self._san.entries:
            return None
        return Space(total_mb=_TOTAL_MB, used_mb=1000, free_mb=_TOTAL_MB - 1000)

    async def health(self) -> Health:
        return Health(0, 128 << 20, 60 << 20, len(self._volumes))

    async def volumes(self) -> dict[str, Lv]:
        return {
            name: Lv(
                name,
                it.kind,
                it.size_mb,
                it.tags,
                pool=it.pool.name if it.pool else "",
                origin=it.origin.name if it.origin else "",
                is_read_only=it.is_read_only,
                is_active=it in self._sizes,
                is_open=it in self._sizes and self._is_open(it),
            )
            for name, it in self._volumes.items()
        }

    async def create(self, name: str, size_mb: int, tags: Collection[str]) -> None:
        def create() -> None:
            volume = self._add(name, "thick", size_mb, tags)
            volume.earlier = frozenset(range(volume.size_mb))

        await self._change(f"create {name}", create)

    async def create_pool(self, name: str, size_mb: int, tags: Collection[str]) -> None:
        def create() -> None:
            self._add(name, "pool", size_mb, tags)

        await self._change(f"create {name}", create)

    async def create_thin(self, name: str, size_mb: int, pool: str, tags: Collection[str]) -> None:
        def create() -> None:
            self._map(found := self._find(pool))
            self._add(name, "thin", size_mb, tags).pool = found

        await self._change(f"create {name}", create)

    async def create_snapshot(
        self, name: str, origin: str, pool: str, tags: Collection[str]
    ) -> None:
        def create() -> None:
            source = self._find(origin)
            is_origin = any(it.external_origin is source for it in self._volumes.values())
            if pool and not (source.is_read_only and (is_origin or source not in self._sizes)):
                raise Failed(f"Cannot use {origin} as external origin: it is writable or active")
            self._map(found := source.pool or self._find(pool))
            volume = self._add(name, "thin", source.size_mb, tags)
            volume.pool, volume.origin, volume.earlier = found, source, source.earlier
            volume.external_origin = source if pool else source.external_origin
            volume.store(source.image)

        await self._change(f"create {name}", create)

    async def extend(self, name: str, size_mb: int) -> None:
        def extend() -> None:
            volume, size = self._find(name), _rounded(size_mb)
            if size <= volume.size_mb:
                raise Failed(f"New size of {name} is not larger than its existing size")
            if volume.kind == "thick":
                self._allocate()
                volume.earlier |= frozenset(range(volume.size_mb, size))
            else:
                self._map(volume.pool or volume)
            volume.grown_from_mb, volume.size_mb = volume.size_mb, size
            volume.store(replace(volume.image, size_mb=size))
            if volume in self._sizes:
                self._sizes[volume] = size

        await self._change(f"extend {name}", extend)

    async def rename(self, name: str, target: str) -> None:
        def rename() -> None:
            self._require_free(target)
            volume = self._volumes[target] = self._find(name)
            del self._volumes[name]
            volume.name = target
            if volume in self._sizes:
                self._drop_nodes(volume)
                self._map(volume)

        await self._change(f"rename {name} to {target}", rename)

    async def retag(self, name: str, add: Collection[str], remove: Collection[str]) -> None:
        def retag() -> None:
            volume = self._find(name)
            volume.tags = (volume.tags | set(add)) - set(remove)

        await self._change(f"tag {name}", retag)

    async def make_read_only(self, name: str) -> None:
        def protect() -> None:
            if (volume := self._find(name)).is_read_only:
                raise Failed(f'Logical volume "{name}" is already read only')
            volume.is_read_only = True

        await self._change(f"protect {name}", protect)

    async def skip_activation(self, name: str) -> None:
        def skip() -> None:
            self._find(name).skips_activation = True

        await self._change(f"skip the activation of {name}", skip)

    async def remove(self, name: str) -> None:
        await self._change(f"remove {name}", lambda: self._remove(self._find(name)))

    async def sector_bytes(self, name: str) -> int:
        self._active(name)
        return self._san.sector_bytes

    async def zero(self, name: str, from_mb: int, to_mb: int) -> None:
        volume = await self._fill(name, to_mb)
        volume.earlier -= frozenset(range(from_mb, to_mb))
        if from_mb < max(volume.grown_from_mb, 1):
            volume.store(DiskImage(size_mb=volume.size_mb))
            self._host.observer.changed(ROOT)

    async def write(self, name: str, path: str, disk_format: str, *, is_zero: bool) -> None:
        source = lvm.follow(self._files, path)
        if not isinstance(image := source.content, DiskImage) or image.format != disk_format:
            raise Failed(f"{path} is not in {disk_format} format")
        if isinstance(source, Volume):
            lvm.expose(self._files, source, image.size_mb)
        volume = self._active(name)
        kept = volume.image.writes if is_zero else ()
        volume.store(replace(volume.image, complete=False))
        await self._fill(name, image.size_mb)
        if not is_zero:
            volume.earlier -= frozenset(range(image.size_mb))
        writes = kept + image.writes
        volume.store(DiskImage(size_mb=volume.size_mb, complete=image.complete, writes=writes))

    async def read(self, name: str, path: str, disk_format: str) -> None:
        volume = self._active(name)
        lvm.expose(self._files, volume, self._sizes[volume])
        assert self._lock is not None
        copy = replace(volume.image, format=disk_format, size_mb=self._sizes[volume])
        await self._system.fill({"host": "", "path": path}, copy, lock_path(self._lock))

    async def _fill(self, name: str, size_mb: int) -> Volume:
        """Take the time to write. The program is killed with its agent."""
        volume = self._active(name)
        if volume.is_read_only or size_mb > self._sizes[volume]:
            raise Failed(f"{name} is read-only, or smaller than {size_mb} MB")
        await self._system.step(f"fill {name}", self._host.health.copy_seconds)
        self._allocate()
        return volume

    def _allocate(self) -> None:
        if self._host.health.copies_fail:
            self._host.fail(f"{self._group}: No space left on device")

    def _require_free(self, name: str) -> None:
        if name in self._volumes:
            raise Failed(f'Logical Volume "{name}" already exists in "{self._group}"')

    def _add(self, name: str, kind: Kind, size_mb: int, tags: Collection[str]) -> Volume:
        self._require_free(name)
        volume = self._san.add(self._group, name, DiskImage(size_mb=_rounded(size_mb)), kind)
        volume.tags = frozenset(tags)
        return volume

    def _remove(self, volume: Volume) -> None:
        for other in list(self._volumes.values()):
            if volume in (other.pool, other.external_origin):
                self._remove(other)
            elif other.origin is volume:
                other.origin = other.external_origin
        if volume.kind != "thick":
            self._map(volume.pool or volume)
        self._unmap(volume)
        del self._volumes[volume.name]


def facet(system: SimSystem) -> Groups:
    return partial(_Group, system)
