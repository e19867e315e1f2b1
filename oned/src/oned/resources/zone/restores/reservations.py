"""Reserves ("holds") the addresses, console ports and images of VMs that differ after a restore.

The restored database may list them as free, although a guest uses them.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial

from msgspec import Struct

from oned.model import comparison
from oned.model.access.permissions import Lock
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.calls.json_rows import JsonRows
from oned.model.pools import objects, search
from oned.model.tables import attributes, rows
from oned.resources.hosts.model import Host
from oned.resources.images import Image
from oned.resources.networks import ranges
from oned.resources.networks.holders import HELD
from oned.resources.networks.lease_rows import LeaseEditor
from oned.resources.networks.model import Network
from oned.resources.vms.capacity import vnc_ports
from oned.resources.vms.capacity.vnc_ports import UNKNOWN
from oned.resources.vms.model import Vm
from oned.resources.vms.records.model import VmRecord
from oned.resources.zone.restores import contrast, holds
from oned.resources.zone.restores.sightings import Sighting

_VOLUME = re.compile(r"[^/]+/one-([0-9]{1,9})\b.*")
"""The name of an image's volume in a pool, or of a clone of it."""


class Held(Struct, frozen=True, omit_defaults=True):
    """What is held for one VM.

    Attributes:
        addresses: each as network ID, range ID and index.
        ports: each as host ID and port.
    """

    addresses: tuple[tuple[int, int, int], ...] = ()
    ports: tuple[tuple[int, int], ...] = ()
    images: tuple[int, ...] = ()


class _ImageHold(Struct):
    vms: int
    former_lock: Lock | None
    lock: Lock | None


_IMAGES = JsonRows(comparison.IMAGE_HOLD, _ImageHold)


def needed(
    call: Call, record: VmRecord | None, sightings: Sequence[Sighting], booked: Vm | None
) -> Held:
    """Return the addresses, ports and images to hold for a VM's record and running guests.

    Addresses and images that the database's version ``booked`` already has are left out.
    """
    nics: list[Mapping[str, str]] = [*contrast.leased_nics(record.vm())] if record else []
    # Once a host has answered, only a running guest keeps its port.
    places = record.placements if record and not sightings else ()
    ports = {(place.host_id, place.port) for place in places}
    images = list(_recorded_images(call, record)) if record else []
    own = contrast.leased_nics(booked) if booked else []
    macs = {nic["MAC"] for nic in (*nics, *own)}
    for sighting in sightings:
        if domain := sighting.domain:
            unnamed = (nic for nic in domain["nics"] if nic["mac"] not in macs)
            nics += [{"MAC": nic["mac"], "BRIDGE": nic["bridge"]} for nic in unnamed]
            ports.update((sighting.source.host_id, port) for port in domain["ports"])
            for disk in domain["disks"]:
                images += _image_of_volume(call, disk["source"])
    leased = {(nic["NETWORK_ID"], nic["MAC"]) for nic in own}
    nics = [nic for nic in nics if (nic.get("NETWORK_ID"), nic["MAC"]) not in leased]
    ports = {(host, port) for host, port in ports if objects.exists(call.reader, Host.KIND, host)}
    disks = booked.spec.vectors("DISK") if booked else []
    used = {disk.get("IMAGE_ID") for disk in disks}
    return Held(
        tuple(sorted({address for nic in nics for address in _addresses(call, nic)})),
        tuple(sorted((host, port) for host, port in ports if port)),
        tuple(sorted({oid for oid in images if str(oid) not in used})),
    )


def _recorded_images(call: Call, record: VmRecord) -> Iterator[int]:
    """Yield the IDs of the record's images that this zone has, with the same creation time."""
    for oid in record.images:
        image = call.peek(Image, oid)
        reference = record.reference(Image.KIND, oid)
        if image and reference and reference.facts["REGTIME"] == str(image.regtime):
            yield oid


def _image_of_volume(call: Call, volume: str) -> Iterator[int]:
    """Yield the ID of the image that a volume belongs to or was cloned from, if there is one."""
    image = (match := _VOLUME.fullmatch(volume)) and call.peek(Image, int(match[1]))
    if image and image.source and volume.startswith(image.source):
        yield image.oid


def _addresses(call: Call, nic: Mapping[str, str]) -> Iterator[tuple[int, int, int]]:
    """Yield the network ID, range ID and index of each of a NIC's addresses in an unshared
    range.
    """
    for network in _networks(call, nic):
        for key in ("MAC", "IP", "IP6"):
            with suppress(Failure):  # A host may report anything as a MAC.
                matches = ranges.matching(network.ranges, {key: nic[key]}) if key in nic else []
                # One hold covers all ranges that overlap, so prefer the NIC's own.
                own = [lease for lease in matches if str(lease.range.id) == nic.get("AR_ID")]
                for lease in (own or matches)[:1]:
                    if not lease.range.is_shared:
                        yield network.oid, lease.range.id, lease.offset


def _networks(call: Call, nic: Mapping[str, str]) -> list[Network]:
    """Return the network with a NIC's ID and name, or else all those with its name or bridge."""
    name = nic.get("NETWORK", "")
    bridge = nic.get("BRIDGE", "")
    own = call.peek(Network, int(nic.get("NETWORK_ID", -1)))
    if own and own.name == name:
        return [own]
    matching = partial(search.matching, call.reader, Network, form=rows.loose)
    named = matching(name, lambda network: network.name == name) if name else ()
    bridged = matching(bridge, lambda network: network.bridge == bridge) if bridge else ()
    return [*named, *bridged]


def change(
    draft: Draft, vm_id: int, before: Held, after: Held, *, keeps_holds: bool = False
) -> None:
    """Change a VM's holds from ``before`` to ``after``.

    An address or image that several VMs use stays held until the last one releases it.

    With ``keeps_holds``, released addresses and images stay as if an administrator had held them.
    """
    for address in sorted({*before.addresses} ^ {*after.addresses}):
        key = comparison.address_key(*address)
        is_needed = address in after.addresses
        others = [oid for oid in comparison.CLAIMS.drafted(draft, key) or () if oid != vm_id]
        comparison.CLAIMS.put(draft, key, [*others, vm_id] if is_needed else others or None)
        if is_needed or not (others or keeps_holds):
            _set_address(draft, *address, is_held=is_needed)
    for host, port in sorted({*before.ports} - {*after.ports}):
        row = draft.get(attributes.ROWS, vnc_ports.row_name(host, port))
        if row and row.body == f"{vm_id}{UNKNOWN}":
            draft.delete(attributes.ROWS, row.name)
    for host, port in after.ports:
        hold_port(draft, host, port, vm_id)
    for oid in sorted({*after.images} - {*before.images}):
        _hold_image(draft, oid)
    for oid in sorted({*before.images} - {*after.images}):
        _release_image(draft, oid, keeps_lock=keeps_holds)


def _set_address(
    draft: Draft, network_id: int, range_id: int, index: int, *, is_held: bool
) -> None:
    """Put a free address on hold if ``is_held``. Otherwise free the address if it is on hold.

    A leased address is left alone here: it is put on hold when its lease ends.
    """
    if draft.call.peek(Network, network_id) is None:
        return
    if address_range := draft.edit(Network, network_id).find_range(range_id):
        editor = LeaseEditor.of(draft, network_id, address_range)
        if is_held and editor.holder(index) is None:
            editor.take(index, HELD)
        elif not is_held and editor.holder(index) == HELD:
            editor.free(index)


def hold_port(draft: Draft, host: int, port: int, vm: int, ended: Collection[int] = ()) -> None:
    """Hold a console port if it is free, or belongs to one of the VMs that have ``ended``."""
    name = vnc_ports.row_name(host, port)
    row = draft.get(attributes.ROWS, name)
    if row is None or int(row.body.split()[0]) in ended:
        draft.put(attributes.ROWS, attributes.Attribute(name, f"{vm}{UNKNOWN}"))


def _hold_image(draft: Draft, oid: int) -> None:
    """Count one more VM that holds an image. The first one locks it, and saves its former lock."""
    hold = _IMAGES.drafted(draft, oid)
    if hold is None:
        image = draft.edit(Image, oid)
        former_lock = image.lock
        holds.hold_image(draft, image)
        hold = _ImageHold(0, former_lock, image.lock)
    hold.vms += 1
    _IMAGES.put(draft, oid, hold)


def _release_image(draft: Draft, oid: int, *, keeps_lock: bool) -> None:
    """Count one VM fewer that holds an image. The last one restores the image's former lock.

    A lock that was changed since is left alone. With ``keeps_lock``, the hold's lock stays for
    good.
    """
    if (hold := _IMAGES.drafted(draft, oid)) is None:
        return
    hold.vms -= 1
    if keeps_lock:
        hold.former_lock = hold.lock
    _IMAGES.put(draft, oid, hold if hold.vms else None)
    if not hold.vms and draft.call.peek(Image, oid):
        image = draft.edit(Image, oid)
        if image.lock == hold.lock:
            image.lock = hold.former_lock
