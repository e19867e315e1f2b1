"""Holds the monitoring samples of hosts and VMs.

Every server keeps them outside the Raft log, and no replicated change depends on them. An object's
*current* sample is its latest, held in memory. An argument ``kind`` is ``HOST`` or ``VM``.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from operator import attrgetter
from typing import ClassVar

from msgspec import Struct

QUEUE_MAX = 100_000
"""Samples that may wait to be sent or saved. Beyond that, the oldest are dropped."""

HOST, VM = 0, 1
"""The kinds of samples."""

_COUNTERS = {
    "DISKRDBYTES": "read_bytes",
    "DISKRDIOPS": "reads",
    "DISKWRBYTES": "written_bytes",
    "DISKWRIOPS": "writes",
    "NETRX": "received",
    "NETTX": "sent",
}
"""The elements of a VM's counters, and their fields."""

_counted = attrgetter(*_COUNTERS.values())


class _Sample(Struct, array_like=True, frozen=True, gc=False):
    """Files and peers get the fields by position: only append new ones, with a default."""

    oid: int
    time: int


class NodeSample(Struct, array_like=True, frozen=True, gc=False):
    """The memory of a NUMA node, with the free huge pages of each size in KB."""

    id: int
    free_kb: int
    used_kb: int
    free_pages: tuple[tuple[int, int], ...]

    def to_xml(self) -> str:
        pages = [
            f"<HUGEPAGE><FREE>{count}</FREE><SIZE>{size_kb}</SIZE></HUGEPAGE>"
            for size_kb, count in self.free_pages
        ]
        return (
            f"<NUMA_NODE>{''.join(pages)}<MEMORY><FREE>{self.free_kb}</FREE>"
            f"<USED>{self.used_kb}</USED></MEMORY><NODE_ID>{self.id}</NODE_ID></NUMA_NODE>"
        )


class HostSample(_Sample, tag=HOST, frozen=True):
    """A host's load. CPU is in percent of a core, and traffic in bytes since its boot."""

    KIND: ClassVar[int] = HOST

    free_cpu: int
    free_memory_kb: int
    used_cpu: int
    used_memory_kb: int
    received: int
    sent: int
    nodes: tuple[NodeSample, ...] = ()

    def to_xml(self) -> str:
        return (
            f"<MONITORING><TIMESTAMP>{self.time}</TIMESTAMP><ID>{self.oid}</ID><CAPACITY>"
            f"<FREE_CPU>{self.free_cpu}</FREE_CPU><FREE_MEMORY>{self.free_memory_kb}</FREE_MEMORY>"
            f"<USED_CPU>{self.used_cpu}</USED_CPU><USED_MEMORY>{self.used_memory_kb}</USED_MEMORY>"
            f"</CAPACITY><SYSTEM><NETRX>{self.received}</NETRX><NETTX>{self.sent}</NETTX></SYSTEM>"
            f"{''.join([node.to_xml() for node in self.nodes])}</MONITORING>"
        )


class VmSample(_Sample, tag=VM, frozen=True):
    """A guest's load, with the counters of ``oned.agent.protocol.usage.DomainUsage``.

    Attributes:
        clock_ms: the host's monotonic clock.
        load: CPU use since the previous sample, in hundredths of a percent of a core.
    """

    KIND: ClassVar[int] = VM

    host_id: int
    clock_ms: int
    load: int
    cpu_ms: int
    memory_kb: int
    received: int
    sent: int
    read_bytes: int
    reads: int
    written_bytes: int
    writes: int
    disks: tuple[tuple[int, int], ...]

    def to_xml(self, previous: VmSample | None = None) -> str:
        """Render the MONITORING element. With ``previous``, it includes the counters' rates."""
        read_bytes, reads, written_bytes, writes, received, sent = self._counters(previous)
        sizes = [
            f"<DISK_SIZE><ID>{disk_id}</ID><SIZE>{size_mb}</SIZE></DISK_SIZE>"
            for disk_id, size_mb in self.disks
        ]
        return (
            f"<MONITORING><CPU>{self.load / 100}</CPU>{read_bytes}{reads}{written_bytes}{writes}"
            f"{''.join(sizes)}<ID>{self.oid}</ID><MEMORY>{self.memory_kb}</MEMORY>{received}{sent}"
            f"<TIMESTAMP>{self.time}</TIMESTAMP></MONITORING>"
        )

    def _counters(self, previous: VmSample | None) -> list[str]:
        """Return the XML of each disk and network counter, with its rate since ``previous``.

        The rate is omitted without ``previous``, or if a boot or migration has reset the counter.
        """
        values = _counted(self)
        texts = [f"<{name}>{value}</{name}>" for name, value in zip(_COUNTERS, values, strict=True)]
        if previous is None or previous.host_id != self.host_id:
            return texts
        elapsed_ms = self.clock_ms - previous.clock_ms
        for at, (name, before) in enumerate(zip(_COUNTERS, _counted(previous), strict=True)):
            if elapsed_ms > 0 and (growth := values[at] - before) >= 0:
                texts[at] += f"<{name}_BW>{1000 * growth / elapsed_ms:.2f}</{name}_BW>"
        return texts


type Sample = HostSample | VmSample


class Samples:
    """This server's samples.

    Attributes:
        hosts: the current sample of each host, by id; ``vms`` has those of VMs.
        unsent: samples that this server took as the leader, and has yet to send and save.
        saved: reads the saved samples of a kind and id after a time, in short runs, oldest first.
        last_saved: reads the last of them.
        saved_ids: lists the objects of a kind that have saved samples after a time.
    """

    def __init__(self) -> None:
        self.hosts: dict[int, HostSample] = {}
        self.vms: dict[int, VmSample] = {}
        self.unsent: deque[Sample] = deque(maxlen=QUEUE_MAX)
        self.saved: Callable[[int, int, int], Iterable[list[Sample]]] = lambda *_: ()
        self.last_saved: Callable[[int, int, int], Sample | None] = lambda *_: None
        self.saved_ids: Callable[[int, int], list[int]] = lambda *_: []

    def publish(self, samples: list[Sample]) -> None:
        """Make this server's new samples current, and queue them to be sent to peers and saved."""
        self.make_current(samples)
        self.unsent.extend(samples)

    def make_current(self, samples: list[Sample]) -> None:
        """Set each sample as the current one of its host or VM, in memory."""
        for sample in samples:
            if isinstance(sample, VmSample):
                self.vms[sample.oid] = sample
            else:
                self.hosts[sample.oid] = sample

    def expire(self, before: int) -> None:
        """Drop the current samples that were taken before the time ``before``."""
        self.hosts = {oid: sample for oid, sample in self.hosts.items() if sample.time >= before}
        self.vms = {oid: sample for oid, sample in self.vms.items() if sample.time >= before}

    def current(self, kind: int, oid: int) -> Sample | None:
        """Return the current sample of a host or VM, or None. ``kind`` is ``HOST`` or ``VM``."""
        return self.vms.get(oid) if kind == VM else self.hosts.get(oid)

    def ids(self, kind: int, after: int) -> list[int]:
        """Return the sorted IDs of objects with a current sample, or a saved one newer than
        ``after``.
        """
        return sorted({*(self.vms if kind == VM else self.hosts), *self.saved_ids(kind, after)})

    def newest(self, kind: int, oid: int, after: int) -> Sample | None:
        """Return an object's current sample, else its last saved one newer than ``after``, else
        None.
        """
        return self.current(kind, oid) or self.last_saved(kind, oid, after)

    def series(self, kind: int, oid: int, after: int) -> Iterator[list[Sample]]:
        """Yield an object's samples after a time, in batches, oldest first.

        The last batch has the current sample if that is not saved yet, and is otherwise empty.
        """
        newest = after
        for run in self.saved(kind, oid, after):
            newest = run[-1].time if run else newest
            yield run
        current = self.current(kind, oid)
        yield [current] if current and current.time > newest else []
