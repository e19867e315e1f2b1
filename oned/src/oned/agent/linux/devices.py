"""Hotplugs the devices of a running libvirt domain, through virsh.

``xml`` is one element of the domain's ``<devices>``.
"""

from __future__ import annotations

from typing import Any
from xml.etree import ElementTree as ET

from oned.agent.facets.devices import Devices
from oned.agent.linux import apparmor, libvirt
from oned.agent.system import Lock

_ANSWER_SECONDS = 45
"""libvirt waits up to 30 seconds for a busy domain, and a few more for the guest."""


class _Devices:
    async def domain_xml(self, uuid: str) -> str:
        return await libvirt.query("dumpxml", "--domain", uuid)

    async def attach(self, uuid: str, xml: str, lock: Lock) -> None:
        """Hotplug the device ``xml`` into a domain.

        For a NIC, vhost-net is turned off if AppArmor forbids it.

        Do not cancel this call, because libvirt might still add the device later.
        """
        if xml.startswith("<interface"):
            xml = apparmor.fit_nic(ET.fromstring(await self.domain_xml(uuid)), xml)  # noqa: S314
        await _change("attach-device", uuid, text=xml, lock=lock, outlives_agent=True)

    async def detach(self, uuid: str, xml: str, lock: Lock) -> None:
        """Ask the guest to release a device, which it may do at once, later or never."""
        await _change("detach-device", uuid, text=xml, lock=lock, seconds=_ANSWER_SECONDS)

    async def change_media(self, uuid: str, xml: str, lock: Lock) -> None:
        """Insert the CD that the ``<source>`` in a drive's ``xml`` names, or eject the CD if it
        has no source.
        """
        # A guest that has mounted the CD keeps the tray locked.
        await _change(
            "update-device", uuid, "--force", text=xml, lock=lock, seconds=_ANSWER_SECONDS
        )


def facet() -> Devices:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Devices()


async def _change(command: str, uuid: str, *flags: str, **options: Any) -> None:
    """Run a virsh device command on a running domain. The option ``text`` has the device's XML."""
    arguments = ("--domain", uuid, "--file", "/proc/self/fd/0", "--live", *flags)
    await libvirt.change(command, *arguments, **options)
