"""Lists PCI devices from sysfs."""

from __future__ import annotations

import asyncio

from oned.agent.facets.pci import ListDevices
from oned.agent.linux import sysfs
from oned.agent.protocol.inventory import Device


async def _devices() -> list[Device]:
    return (await asyncio.to_thread(sysfs.read_inventory))["devices"]


def facet() -> ListDevices:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _devices
