"""Checks whether a host can use a volume group. ``linux_facts`` gathers the facts."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple, Protocol

from oned.agent.storage.lvm import health
from oned.agent.storage.lvm.health import Health
from oned.agent.system import Facet

UDEV_FILE = "/etc/udev/rules.d/12-onezone.rules"
"""It sorts before the rule that runs blkid, which has the number 13 on RHEL and 60 on Debian."""
UDEV_RULE = (
    'SUBSYSTEM=="block", ATTR{dm/name}=="vg--one--*|onezone.*", ENV{SYSTEMD_READY}="0",'
    ' ENV{DM_UDEV_DISABLE_DISK_RULES_FLAG}="1", ENV{DM_UDEV_DISABLE_OTHER_RULES_FLAG}="1",'
    ' ENV{DM_COOKIE_DISABLE_OTHER_RULES_FLAG}="1"'
)
"""Keeps udev from reading volumes and stand-ins. Debian 13 resets the second flag to the third."""
_TAIL_BYTES = 2 << 20
"""blkid looks for RAID signatures this near the end of a disk, before it looks for LVM's."""
_NAMED_MAX = 3


class Lun(NamedTuple):
    """A disk of a volume group.

    Attributes:
        tail_bytes: what follows its last extent, so that no guest can write there.
        unused_paths: this host's other devices for it, if LVM uses a single one.
    """

    device: str
    size_bytes: int
    tail_bytes: int
    unused_paths: Sequence[str] = ()


class Facts(NamedTuple):
    """A volume group as this host sees it.

    Attributes:
        lock_type: set if it needs lvmlockd.
        automatic: the volumes that this host would activate when it boots.
        scans_volumes: LVM looks for volume groups inside logical volumes.
    """

    system_id: str
    lock_type: str
    automatic: Sequence[str]
    is_in_disk_group: bool
    health: Health | None = None
    has_udev_rule: bool = True
    scans_volumes: bool = False
    luns: Sequence[Lun] = ()


class Inspector(Protocol):
    async def require_tools(self) -> None:
        """Raise ``Failed`` with the fix if a program or its sudo rule is missing."""

    async def uuid(self, group: str) -> str:
        """Return a volume group's UUID, or "" if this host has no such group."""

    async def facts(self, group: str) -> Facts | None:
        """Return the facts about a volume group, or None if this host does not see it."""

    async def is_unlisted(self, group: str) -> bool:
        """Return True if this host sees the volume group when LVM's devices file is ignored.

        For a group that is otherwise invisible, this means that the file omits its disks.
        """


LVM_FACTS = Facet[Inspector]("lvm_facts", linux=f"{__package__}.linux_facts")


async def absence(inspector: Inspector, group: str, *, is_optional: bool) -> str:
    """Return a message that says why this host does not see a group.

    Return "" if the group is optional, and not merely missing from LVM's devices file.
    """
    if await inspector.is_unlisted(group):
        return (
            f"Volume group {group} is not in this host's devices file."
            f" Run on the host: sudo lvm vgimportdevices {group}"
        )
    return "".join(findings(group, None, is_optional=is_optional))


def findings(group: str, facts: Facts | None, *, is_optional: bool) -> Iterator[str]:
    """Yield a message for each problem with a group. ``facts`` is None if it is not visible.

    An optional group that is not visible is no problem.
    """
    if facts is None:
        if not is_optional:
            yield (
                f"Volume group {group} is not visible. Connect the shared disk, or create the group"
                " on one host. To see the disks, run on the host: sudo pvs --all"
            )
        return
    if facts.health:
        yield from health.findings(group, facts.health)
    if not facts.is_in_disk_group:
        yield "oneadmin may not open volumes. Run on the host: sudo usermod -aG disk oneadmin"
    yield from _exposures(group, facts)
    for lun in (it for it in facts.luns if it.unused_paths):
        yield (
            f"{group} uses {lun.device} but not {', '.join(lun.unused_paths)}, which is the same"
            " LUN, so guests lose their disks with that one path. To set up multipath, see"
            " 'onezone manual lvm#connect-an-iscsi-san'"
        )
    if facts.lock_type:
        yield (
            f"{group} needs lvmlockd, which OneZone does not use."
            f" Run on one host: sudo vgchange --locktype none {group}"
        )
    if facts.system_id:
        yield (
            f"{group} has a system ID, which hides it from other hosts."
            f" Run on the host: sudo vgchange --systemid '' {group}"
        )
    if facts.automatic:
        more = len(facts.automatic) - _NAMED_MAX
        named = ", ".join(facts.automatic[:_NAMED_MAX])
        if more > 0:
            named += f" and {more} more"
        yield (
            f"Each boot activates {named} of {group}, even if another host uses them."
            f" Run on one host, while no VM or image changes:"
            f" sudo vgchange --setautoactivation n {group}"
        )


def _exposures(group: str, facts: Facts) -> Iterator[str]:
    """Yield a message for each way in which udev or LVM could act on data that a guest wrote."""
    if not facts.has_udev_rule:
        yield (
            "udev reads what guests write to their volumes, and may assemble their RAID or take"
            f" their labels for the host's. Run on the host: echo '{UDEV_RULE}' | sudo tee"
            f" {UDEV_FILE} && sudo udevadm control --reload && sudo udevadm trigger -y 'dm-*'"
        )
    if facts.scans_volumes:
        yield (
            "LVM takes the volume groups of guests for the host's."
            " Set scan_lvs = 0 in /etc/lvm/lvm.conf"
        )
    for lun in (it for it in facts.luns if it.tail_bytes < _TAIL_BYTES):
        yield (
            f"A guest can write to the end of {lun.device}, where a RAID signature would hide"
            f" {group} from all hosts. Run on one host, while no VM or image changes: sudo pvresize"
            f" --yes --setphysicalvolumesize {lun.size_bytes - _TAIL_BYTES}b {lun.device}"
        )
