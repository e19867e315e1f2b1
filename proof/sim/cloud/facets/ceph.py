"""Ceph's programs on a simulated host. A dead client is forgotten at once."""

from dataclasses import replace
from functools import partial
from posixpath import split

from oned.agent.errors import Failed, Unavailable
from oned.agent.protocol import Space
from oned.agent.protocol.disk_types.ceph import Ceph
from oned.agent.storage.ceph.facet import Clusters
from oned.agent.system import Lock
from proof.sim.cloud.ceph import ROOT, SECRETS, Cluster, RbdImage, images, path_of
from proof.sim.cloud.facets.backups import changes
from proof.sim.cloud.files import Content, Directory, DiskImage
from proof.sim.cloud.system import SimSystem, lock_path


class _Cluster:
    def __init__(self, system: SimSystem, ceph: Ceph, lock: Lock | None = None) -> None:
        self._system, self._host, self._files = system, system.host, system.host.files
        self._secret, self._lock = ceph["secret"], lock
        cluster = self._files.find(ROOT)
        if not isinstance(cluster, Cluster):
            raise Failed("rbd is not installed")
        self._blocklist = cluster.blocklist

    async def space(self, pool: str) -> Space:
        self._pool(pool)
        return Space(total_mb=100_000, used_mb=1000, free_mb=99_000)

    async def names(self, pool: str) -> list[str]:
        return sorted(self._pool(pool).entries)

    async def metadata(self, image: str) -> dict[str, str] | None:
        return dict(found.metadata) if (found := self._find(image)) else None

    async def set_metadata(self, image: str, key: str, value: str) -> None:
        await self._system.step(f"mark {image}")
        self._open(image).metadata[key] = value

    async def remove_metadata(self, image: str, key: str) -> None:
        await self._system.step(f"unmark {image}")
        self._open(image).metadata.pop(key, None)

    async def clients(self, image: str) -> list[str]:
        opened, found = self._open(image), []
        for peer in self._host.peers.values():
            for domain in peer.domains.values():
                client = f"{peer.name}:0/{peer.events.count(('start', domain.name))}-{domain.name}"
                if opened in domain.disks.values() and client not in self._blocklist:
                    self._host.observer.locked_out(peer, domain)
                    found.append(client)
        return found

    async def size_mb(self, image: str) -> int:
        return self._system.disk(path_of(image)).size_mb

    async def create(self, image: str, size_mb: int) -> None:
        await self._add(image, RbdImage(DiskImage("raw", size_mb)))

    async def clone(self, snapshot: str, image: str) -> None:
        parent = self._open(snapshot)
        new = RbdImage(self._read(snapshot), metadata=dict(parent.metadata), parent=parent)
        await self._add(image, new)

    async def grow(self, image: str, size_mb: int) -> None:
        if await self.size_mb(image) < size_mb:
            await self._system.step(f"resize {image}")
            self._write(image, replace(self._system.disk(path_of(image)), size_mb=size_mb))

    async def rename(self, image: str, target: str) -> None:
        await self._system.step(f"rename to {target}")
        if snapshot := image.partition("@")[2]:
            snapshots = self._open(image).snapshots
            snapshots[target.partition("@")[2]] = snapshots.pop(snapshot)
            return
        self._require_free(target)
        self._host.observer.acts(self._host, "replace", path_of(target))
        self._change({image: None, target: self._open(image)})

    async def snapshots(self, image: str) -> list[str]:
        return list(self._open(image).snapshots)

    async def create_snapshot(self, snapshot: str) -> None:
        await self._system.step(f"create {snapshot}")
        image = self._open(snapshot)
        image.snapshots.setdefault(snapshot.partition("@")[2], image.content)

    async def remove_snapshot(self, snapshot: str) -> None:
        await self._system.step(f"remove {snapshot}")
        self._read(snapshot)
        del self._open(snapshot).snapshots[snapshot.partition("@")[2]]

    async def copy(self, source: str, image: str) -> None:
        await self._add(image, RbdImage(metadata=dict(self._open(source).metadata)))
        await self._fill(image, self._read(source))

    async def upload(self, path: str, disk_format: str, image: str) -> None:
        assert self._system.disk(path).format == disk_format
        await self._fill(image, replace(self._system.disk(path), format="raw"))

    def qemu_name(self, image: str) -> str:
        return path_of(image)

    async def export(self, image: str, path: str) -> None:
        await self._write_file(path, self._read(image))

    async def back_up(self, snapshot: str, since: str, path: str) -> None:
        now, before = self._read(snapshot), self._open(snapshot).snapshots.get(since, DiskImage())
        assert isinstance(now, DiskImage)
        assert isinstance(before, DiskImage)
        await self._write_file(path, changes(now, len(before.writes)))

    async def children(self, snapshot: str) -> list[str]:
        parent = self._open(snapshot)
        return [name for name, it in images(self._files) if it.parent is parent]

    async def flatten(self, image: str) -> None:
        await self._system.step(f"flatten {image}")
        self._open(image).parent = None

    async def overwrite(self, image: str, snapshot: str) -> None:
        await self._fill(image, self._read(snapshot))

    async def roll_back(self, snapshot: str) -> None:
        await self._fill(snapshot.partition("@")[0], self._read(snapshot))

    async def remove(self, image: str) -> None:
        if found := self._find(image):
            await self._system.step(f"remove {image}")
            if await self.clients(image):
                raise Unavailable("image still has watchers")
            if found.snapshots or any(it.parent is found for _, it in images(self._files)):
                raise Failed(f"{image} is in use by a guest's disk, or by another clone")
            self._host.observer.acts(self._host, "remove", path_of(image))
            self._change({image: None})

    async def blocklist(self) -> dict[str, int]:
        return dict(self._blocklist)

    async def block(self, address: str, seconds: int) -> None:
        await self._system.step(f"blocklist {address}")
        self._blocklist.setdefault(address, seconds)

    async def unblock(self, address: str) -> None:
        await self._system.step(f"unblock {address}")
        self._blocklist.pop(address, None)

    async def provide_secret(self) -> None:
        if self._secret:
            self._files.put(f"{SECRETS}/{self._secret}", b"key")

    async def _write_file(self, path: str, content: Content) -> None:
        assert self._lock is not None
        await self._system.fill({"host": "", "path": path}, content, lock_path(self._lock))

    def _pool(self, pool: str) -> Directory:
        if not isinstance(found := self._files.find(path_of(pool)), Directory):
            raise Failed(f"error opening pool '{pool}'")
        return found

    def _find(self, name: str) -> RbdImage | None:
        pool, image = split(name.partition("@")[0])
        return found if isinstance(found := self._pool(pool).entries.get(image), RbdImage) else None

    def _open(self, name: str) -> RbdImage:
        if (image := self._find(name)) is None:
            raise Failed(f"error opening image {name}: No such file or directory")
        return image

    def _require_free(self, name: str) -> None:
        if self._find(name):
            raise Failed(f"{name}: File exists")

    def _read(self, name: str) -> Content:
        image, snapshot = self._open(name), name.partition("@")[2]
        if snapshot and snapshot not in image.snapshots:
            raise Failed(f"{name}: No such file or directory")
        return image.snapshots[snapshot] if snapshot else image.content

    def _write(self, name: str, content: Content) -> None:
        image = self._open(name)
        image.content = image.synced = content

    async def _add(self, name: str, image: RbdImage) -> None:
        await self._system.step(f"create {name}")
        self._require_free(name)
        if self._host.health.copies_fail:
            self._host.fail(f"{name}: Disk quota exceeded")
        image.synced = image.content
        self._change({name: image})

    async def _fill(self, name: str, content: Content) -> None:
        """The program is killed with its agent, and leaves a partial image."""
        self._write(name, DiskImage(complete=False))
        await self._system.step(f"fill {name}", self._host.health.copy_seconds)
        self._write(name, content)

    def _change(self, changes: dict[str, RbdImage | None]) -> None:
        for name, image in changes.items():
            pool, entry = split(name)
            self._pool(pool).change({entry: image})
            self._files.sync(path_of(pool))
        self._host.observer.changed(ROOT)


def facet(system: SimSystem) -> Clusters:
    return partial(_Cluster, system)
