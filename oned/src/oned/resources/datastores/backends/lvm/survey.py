"""Compares the logical volumes that hosts see, and have active, with OpenNebula's database.

This runs before an imported zone is activated. A *remark* is a finding for the administrator.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from oned.agent.protocol.disk_types.lvm import ALLOW_SUDO, mapped_name, old_snapshot_names
from oned.resources.datastores.backends.surveys import OldVolume, Remark, Survey

_SCRIPT = """\
id -nG | grep -qw disk || echo ungrouped
command -v lvm >/dev/null && sudo -n dmsetup version >/dev/null &&
    sudo -n lvm lvs --all --noheadings --separator=/ -o vg_name,lv_name,lv_attr,pool_lv &&
    echo listed"""
_FIELDS = 4


class _Lv(NamedTuple):
    pool: str
    is_active: bool
    is_open: bool


Listing = Mapping[str, _Lv]
"""The volumes that one host sees, by ``group/volume``."""


def _judge(volumes: Sequence[OldVolume], answers: Mapping[str, Sequence[str]]) -> Iterator[Remark]:
    """Yield remarks on missing or wrongly active volumes, and on hosts that cannot use LVM.

    ``volumes`` come from the database. ``answers`` has each host's output of ``_SCRIPT``, which
    lists its logical volumes.
    """
    listings = {host: _parse(lines) for host, lines in answers.items() if "listed" in lines}
    for host in sorted({it.adopter for it in volumes} & answers.keys()):
        if host not in listings:
            yield Remark(f"{host} cannot use LVM. Install lvm2 there, and run: {ALLOW_SUDO}")
        if "ungrouped" in answers[host]:
            yield Remark(f"{host} cannot open volumes. Run there: sudo usermod -aG disk oneadmin")
    groups = {host: {it.partition("/")[0] for it in listing} for host, listing in listings.items()}
    unseen: dict[tuple[str, str], OldVolume] = {}
    for volume in (it for it in volumes if it.adopter in listings):
        if (group := volume.name.partition("/")[0]) in groups[volume.adopter] or volume.link == "":
            yield from _compare(volume, listings[volume.adopter])
        else:
            unseen.setdefault((volume.adopter, group), volume)
    for (host, group), volume in unseen.items():
        other = "" if volume.host else ", or put a host that has it first in BRIDGE_LIST"
        yield Remark(
            f"{host} sees no volume in {group}, where {volume.user} should be. Connect it to the"
            f" disk of that group{other}. {volume.escape}"
        )
    for host, listing in sorted(listings.items()):
        foreign = [it for it in volumes if it.host != host and it.name in listing]
        yield from _strays(host, listing, [it for it in foreign if not it.is_shared])


def _parse(lines: Sequence[str]) -> Listing:
    """Parse a host's ``lvs`` output into the state of each volume, by ``group/volume``."""
    listing = {}
    for fields in (it.split("/") for it in lines):
        if len(fields) == _FIELDS:
            group, name, flags, pool = fields
            is_active = flags[4:5] != "-"
            is_open = flags[5:6] == "o"
            listing[f"{group}/{name.strip('[]')}"] = _Lv(
                pool and f"{group}/{pool}", is_active, is_open
            )
    return listing


def _compare(volume: OldVolume, found: Listing) -> Iterator[Remark]:
    """Yield remarks on how ``volume`` differs from ``found``, the volumes that a host sees.

    Reports a VM's disk file that is not a link to the volume, or else a missing volume, or else
    each missing snapshot.
    """
    device = f"/dev/{volume.name}"
    if volume.link not in (None, device):
        yield Remark(
            f"{volume.user} should be {device}, but is {volume.link or 'a file'}. In OpenNebula,"
            f" save the disk as an image, and use that. Then import again. {volume.escape}"
        )
    elif volume.name not in found:
        yield Remark(f"{volume.name}, which is {volume.user}, is missing. {volume.escape}")
    else:
        group, _, name = volume.name.partition("/")
        for number in volume.snapshots:
            if not any(f"{group}/{it}" in found for it in old_snapshot_names(name, number)):
                text = f"Snapshot {number} of {volume.user} has no volume. Delete it later"
                yield Remark(text, is_problem=False)


def _strays(host: str, found: Listing, volumes: Sequence[OldVolume]) -> Iterator[Remark]:
    """Yield remarks, with remedies, for volumes that are wrongly open or active on ``host``.

    ``volumes`` are those that do not belong on that host, and ``found`` is the host's listing. An
    active thin pool of theirs is reported too, unless one of its volumes is open. Hosts activate
    thick volumes at boot.
    """
    idle: list[str] = []
    pools: dict[str, OldVolume] = {}
    members: defaultdict[str, list[str]] = defaultdict(list)
    for name, listed in found.items():
        if listed.is_active:
            members[listed.pool].append(name)
    for volume in volumes:
        state = found[volume.name]
        if state.is_open:
            yield Remark(
                f"{volume.user} is open on {host}, where it does not belong. Stop the guest or"
                f" program that has /dev/{volume.name}, or import again if the VM has moved"
            )
        elif state.pool and (part := found.get(f"{state.pool}_tmeta")) and part.is_active:
            pools.setdefault(state.pool, volume)
        elif state.is_active:
            idle.append(volume.name)
    if idle:
        command = f"sudo lvm lvchange -an {' '.join(idle)}"
        yield Remark(f"{host} has volumes active that are not its own. Run there: {command}")
    for pool, volume in pools.items():
        if not any(found[it].is_open for it in members[pool]):
            yield Remark(
                f"{host} has the thin pool of {volume.user} active, and could corrupt it. Run"
                f" there: {_discard(pool, members[pool], has_device=found[pool].is_active)}"
            )


def _discard(pool: str, members: Sequence[str], *, has_device: bool) -> str:
    """Return the shell command that removes a thin pool's device-mapper devices from a host.

    ``members`` are the pool's active volumes, and ``has_device`` says that the pool itself is
    active. The command avoids lvchange, because a pool writes its outdated metadata when it is
    deactivated.
    """
    base = mapped_name(pool)
    devices = list(map(mapped_name, members))
    if has_device:
        devices.append(base)
    devices += [base + it for it in ("-tpool", "_tdata", "_tmeta")]
    wipe = f"sudo dmsetup wipe_table --force --nolockfs {base}_tmeta"
    return f"{wipe} && sudo dmsetup remove --retry {' '.join(devices)}"


SURVEY = Survey(_SCRIPT, _judge)
