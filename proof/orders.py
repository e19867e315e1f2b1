"""Orders as a leader sends them, for tests that talk to a host without a zone.

The agent's tests import this on Python 3.9 too.
"""

from __future__ import annotations

import uuid
from itertools import count
from typing import Any, cast

from oned.agent.protocol import Disk, Machine, Order, Origin, Work

DATASTORES = "/var/lib/one/datastores"

_ids = count()


def disk(
    source: str = "",
    *,
    host: str = "",
    disk_format: str = "raw",
    size_mb: int = 1,
    filesystem: str = "",
) -> Disk:
    return Disk(
        name="disk.0",
        source={"host": host, "path": source} if source else None,
        format=disk_format,
        size_mb=size_mb,
        filesystem=filesystem,
    )


def origin(path: str, safe: str = "/") -> Origin:
    return Origin(path=path, safe_dirs=[safe], restricted_dirs=["/"])


class Subject:
    """An image, or whatever else has a sequence of orders."""

    def __init__(self) -> None:
        self.name = str(uuid.uuid4())
        self.sequence = 0

    def order(self, action: str, seconds: int = 600, **arguments: Any) -> Order:
        self.sequence += 1
        return Order(
            id=uuid.uuid4().hex,
            subject=self.name,
            sequence=self.sequence,
            timeout_seconds=seconds,
            work=cast("Work", {"action": action, **arguments}),
        )


class Vm(Subject):
    """A VM with one disk. A restored zone may give its ``oid`` to another one."""

    def __init__(self, oid: int | None = None) -> None:
        super().__init__()
        self.oid = next(_ids) if oid is None else oid
        self.domain = f"one-{self.oid}"
        self.directory = f"{DATASTORES}/0/{self.oid}"
        self.disk = f"{self.directory}/disk.0"

    def order(self, action: str, seconds: int = 600, **arguments: Any) -> Order:
        machine = Machine(directory=self.directory, domain=self.domain, uuid=self.name)
        return super().order(action, seconds, machine=machine, **arguments)

    def prepare(self, image: str = "", host: str = "") -> Order:
        return self.order("prepare", disks=[disk(image, host=host)])

    def boot(self, **changes: Any) -> Order:
        xml = f"""<domain type='qemu'>
          <name>{self.domain}</name><uuid>{self.name}</uuid>
          <memory unit='MiB'>16</memory>
          <os><type machine='q35'>hvm</type></os><features><acpi/></features>
          <devices>
            <disk type='file'><source file='{self.disk}'/><target dev='vda'/></disk>
          </devices>
        </domain>"""
        usual: dict[str, Any] = {"xml": xml, "bridges": [], "context_disk": "", "context": {}}
        return self.order("boot", **usual | changes)
