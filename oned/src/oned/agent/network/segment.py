"""A bridge that several VMs share (*network segment*), and its record, a JSON file on the host.

A link is a version of a network's settings, including its uplink: the physical, VLAN or VXLAN
device that leads to other hosts. The record has the latest link of each network on the bridge, so
that an order with older settings does not undo an update.

It also has the *expected* taps, which libvirt is about to create. A clean-up could not see those,
and would delete the bridge under a boot or an incoming migration.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import TypedDict

from oned.agent import files
from oned.agent.errors import Failed
from oned.agent.network import uplinks
from oned.agent.network.actor import Actor
from oned.agent.network.bridge import LinuxBridge
from oned.agent.protocol import Nic
from oned.agent.protocol.links import ETHERNET_MTU, Link, Uplink, switch_port


class _Record(TypedDict):
    history: str
    links: dict[str, Link]
    expected: list[str]


def directory(attempt: Actor) -> str:
    """Return the directory of the bridges' records."""
    return f"{attempt.system.home}/journal/bridges"


class Segment:
    """A bridge and its record. The caller holds the lock of all bridges."""

    def __init__(self, bridge: LinuxBridge, path: str, stored: bytes | None) -> None:
        """Parse ``stored``, the content of the record at ``path``, or None if it is missing."""
        self._bridge = bridge
        self._path = path
        self._stored = stored
        self._history = bridge.attempt.history
        record: _Record = json.loads(stored or '{"history": "", "links": {}, "expected": []}')
        self._links = record["links"]
        self._expected = set(record["expected"])
        if record["history"] != self._history:  # a restored zone counts its versions again
            for link in self._links.values():
                link["version"] = -1

    @classmethod
    async def load(cls, bridge: LinuxBridge) -> Segment:
        """Read the bridge's record from its file, and return the segment.

        A missing file gives an empty record.
        """
        path = f"{directory(bridge.attempt)}/{bridge.name}.json"
        return cls(bridge, path, await bridge.attempt.system.read(path))

    async def connect(self, link: Link, tap: str, former: Uplink | None) -> None:
        """Create the bridge and its uplink for a future tap, set their MTU, and update the record.

        A newer link in the record wins over ``link``. Outdated uplinks are detached, and an unused
        bridge that holds the new uplink is deleted. ``former`` is the network's previous uplink, in
        case the record lacks it. If the new uplink is unusable, ``Failed`` is raised and the old
        one stays.
        """
        bridge = self._bridge
        network = link["network"]
        if former and network not in self._links:  # no order named it, or the record is lost
            self._links[network] = {**link, "uplink": former, "version": -1}
            await self._save()
        known = self._links.get(network, link)
        if known["version"] > link["version"]:
            link = known
        if uplink := link["uplink"]:
            await self._reclaim(uplink)
            await uplinks.check(bridge, uplink)
        await uplinks.usable_mtu(bridge, uplink, link["mtu"])
        await self._replace(link, tap)
        if network:
            self._links[network] = link
        if not link["keeps_bridge"]:
            self._expected.add(tap)
        await self._save()
        await bridge.create(link["bridge_options"])
        if uplink:
            await uplinks.attach(bridge, uplink, await self._shared_mtu(uplink))
        await self._set_mtu(link, bridge.name)

    async def configure(self, nic: Nic) -> None:
        """Set the VLAN tags and MTU of an existing tap, and record that it is no longer
        expected.
        """
        link = nic["link"]
        await self.tag(nic)
        await self._set_mtu(self._links.setdefault(link["network"], link), nic["tap"])
        self._expected.discard(nic["tap"])
        await self._save()

    async def tag(self, nic: Nic) -> None:
        """Set the VLANs of a NIC's Open vSwitch port, if the NIC has ``tags``."""
        if "tags" in nic:
            port = switch_port(nic["tap"]) if nic.get("is_filtered") else nic["tap"]
            await self._bridge.host.tag_port(port, nic["tags"], self._bridge.lock)

    async def leave(self, tap: str) -> None:
        """Remove ``tap`` from the expected taps, and delete the bridge, its VLAN devices and its
        record if it is unused.

        The bridge stays if any of its links has ``keeps_bridge``.
        """
        self._expected.discard(tap)
        if (
            any(link["keeps_bridge"] for link in self._links.values())
            or not await self.delete_if_idle()
        ):
            await self._save()

    async def delete_if_idle(self) -> bool:
        """Delete the bridge, its VLAN or VXLAN devices and its record if it is unused.

        Return True if deleted.

        A bridge without recorded links is kept.
        """
        if not self._links or not await self._is_idle():
            return False
        await self._drop(list(self._links))
        await self._bridge.delete()
        await self._bridge.attempt.system.remove(self._path)
        return True

    async def _is_idle(self, but_for: str = "") -> bool:
        """Return True if the bridge is unused: it has only uplinks as ports and no expected tap,
        and no address or route of the host depends on it.

        An expected tap named ``but_for`` is ignored.
        """
        bridge = self._bridge
        own = {uplink["name"] for uplink in self._uplinks()}
        if self._expected - {but_for} or set(await bridge.ports()) - own:
            return False
        return not await bridge.host_use()

    async def _reclaim(self, uplink: Uplink) -> None:
        """Delete the other bridge that has this VLAN or VXLAN device, if that bridge is unused.

        A guest that shuts down by itself can leave a bridge behind, whose VLAN ID is then reused.
        """
        bridge = self._bridge
        interface = await bridge.host.inspect(uplink["name"])
        if uplink["kind"] and interface and interface.master not in ("", bridge.name):
            other = await Segment.load(LinuxBridge(bridge.attempt, interface.master, bridge.lock))
            await other.delete_if_idle()

    async def _replace(self, link: Link, tap: str) -> None:
        """Remove the recorded links that cannot stay beside ``link``, and detach their uplinks.

        These are an older link of the same network with a different uplink, and links on another
        VLAN. For the latter, raises ``Failed`` if anything but the expected ``tap`` uses the
        bridge, so that two VLANs are never joined.
        """
        outdated = []
        for network, other in self._links.items():
            if network == link["network"] and other["version"] < link["version"]:
                if other["uplink"] != link["uplink"]:
                    await self._release_phydev(other, link)
                    outdated.append(network)
            elif _conflict(other["uplink"], link["uplink"]):
                if not await self._is_idle(but_for=tap):
                    raise Failed(
                        f"{self._bridge.name} is in use with another VLAN, by virtual network"
                        f" {network}. Give each VLAN its own BRIDGE"
                    )
                outdated.append(network)
        await self._drop(outdated)

    async def _release_phydev(self, old: Link, new: Link) -> None:
        """Prepare to replace the uplink of the link ``old``, if it is in the bridge, with that of
        ``new``.

        If the old uplink is a physical device and ``new`` has an uplink, remove the old one from
        the bridge, to avoid a loop.

        If the host itself depends on the bridge, the old uplink must stay instead. Then raise
        ``Failed`` if ``new`` has an uplink, and otherwise clear ``old["uplink"]`` so that it is not
        detached later.
        """
        bridge = self._bridge
        uplink = old["uplink"]
        if not uplink or uplink["name"] not in await bridge.ports():
            return
        if use := await bridge.host_use():
            if new["uplink"]:
                raise Failed(
                    f"{use}, so {uplink['name']} stays in {bridge.name}."
                    " Replace it in the host's own configuration"
                )
            old["uplink"] = None
        elif new["uplink"] and not uplink["kind"]:
            await bridge.remove(uplink["name"])

    async def _drop(self, networks: Iterable[str]) -> None:
        """Forget these networks' links, and detach the uplinks that no other network uses."""
        for network in networks:
            uplink = self._links.pop(network)["uplink"]
            if uplink and all(it["name"] != uplink["name"] for it in self._uplinks()):
                await uplinks.detach(self._bridge, uplink)

    def _uplinks(self) -> list[Uplink]:
        """Return the uplinks of the networks in the record."""
        return [link["uplink"] for link in self._links.values() if link["uplink"]]

    async def _set_mtu(self, link: Link, name: str) -> None:
        """Set the MTU of the bridge or tap ``name``, and of the link's VLAN or VXLAN device.

        With such a device, it is the largest MTU of the bridge's links, as far as PHYDEV allows.
        Without one, the bridge may be the host's own, so the MTU is only raised, and only for a
        link whose MTU is above Ethernet's default.
        """
        bridge = self._bridge
        uplink = link["uplink"]
        if uplink and (mtu := await self._shared_mtu(uplink)):
            for interface in (uplink["name"], name):
                await bridge.set_mtu(interface, mtu, may_lower=True)
        elif link["mtu"] > ETHERNET_MTU:
            await bridge.set_mtu(name, link["mtu"], may_lower=False)

    async def _shared_mtu(self, uplink: Uplink) -> int:
        """Return the links' largest MTU as far as PHYDEV allows, or 0 for a physical uplink."""
        if not uplink["kind"]:
            return 0
        wanted = max(link["mtu"] for link in self._links.values())
        return await uplinks.usable_mtu(self._bridge, uplink, wanted)

    async def _save(self) -> None:
        """Write the record if it has changed and has any link."""
        record = _Record(history=self._history, links=self._links, expected=sorted(self._expected))
        if self._links and (content := json.dumps(record).encode()) != self._stored:
            await files.replace(self._bridge.attempt.system, self._path, content)
            self._stored = content


def _conflict(one: Uplink | None, other: Uplink | None) -> bool:
    """Return True if two uplinks are different devices, and either is a VLAN or VXLAN."""
    return bool(one and other and (one["kind"] or other["kind"]) and one["name"] != other["name"])
