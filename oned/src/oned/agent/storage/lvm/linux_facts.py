"""Reads the facts about an LVM volume group for ``diagnosis``. No command here changes a group."""

from __future__ import annotations

import glob
import grp
import os
import re
from contextlib import suppress

from oned.agent.errors import Failed
from oned.agent.linux import programs
from oned.agent.storage.lvm.diagnosis import UDEV_FILE, UDEV_RULE, Facts, Inspector, Lun
from oned.agent.storage.lvm.linux import Group


class _Reader(Group):
    async def require_tools(self) -> None:
        """Raise ``Failed`` with the fix if a program or its sudo rule is missing."""
        await self._sudo("lvm", "version", is_query=True)
        await self._sudo("dmsetup", "version", is_query=True)
        programs.find("thin_check")

    async def is_unlisted(self) -> bool:
        """Return True if this host sees the volume group when LVM's devices file is ignored.

        For a group that is otherwise invisible, this means that the file omits its disks.
        """
        with suppress(Failed):  # LVM before 2.03.12 has no devices file.
            return bool(await self.fields("vg_name", "--shared", "--devicesfile="))
        return False

    async def scans_volumes(self) -> bool:
        """Return True if LVM looks for volume groups inside logical volumes (``scan_lvs``)."""
        arguments = ("config", "--typeconfig=full", "devices/scan_lvs")
        return "=1" in await self._sudo("lvm", *arguments, is_query=True)

    async def luns(self) -> list[Lun]:
        """Return the group's disks that this host sees."""
        rows = await self._report("vgs", "vg", "pv_name,dev_size,pe_start,pv_size", self._group)
        luns = []
        for row in rows:
            if size := int(row["dev_size"]):
                tail = size - int(row["pe_start"]) - int(row["pv_size"])
                luns.append(Lun(row["pv_name"], size, tail, _other_paths(row["pv_name"])))
        return luns

    async def automatic(self) -> list[str]:
        """Return the names of the volumes that this host would activate when it boots."""
        try:
            fields = "lv_name,lv_attr,lv_autoactivation,vg_autoactivation"
            rows = await self._report("lvs", "lv", fields, self._group)
        except Failed:  # LVM before 2.03.12 lacks the last two.
            rows = await self._report("lvs", "lv", "lv_name,lv_attr", self._group)
        names = [row["lv_name"] for row in rows if all(row.values()) and row["lv_attr"][-1] != "k"]
        with suppress(Failed):  # Without the setting, all groups are activated.
            setting = "activation/auto_activation_volume_list"
            listed = re.findall(
                r'"(.*?)"', await self._sudo("lvm", "config", setting, is_query=True)
            )
            return [name for name in names if self._group in listed or self._path(name) in listed]
        return names


class _Inspector:
    async def require_tools(self) -> None:
        """Raise ``Failed`` with the fix if a program or its sudo rule is missing."""
        await _Reader("").require_tools()

    async def uuid(self, group: str) -> str:
        """Return a volume group's UUID, or "" if this host has no such group."""
        row = await _Reader(group).fields("vg_uuid", "--shared")
        return row["vg_uuid"] if row else ""

    async def facts(self, group: str) -> Facts | None:
        """Return the facts about a volume group, or None if this host does not see it."""
        reader = _Reader(group)
        if (row := await reader.fields("vg_systemid,vg_lock_type", "--shared")) is None:
            return None
        lock_type = row["vg_lock_type"].replace("none", "")
        return Facts(
            system_id=row["vg_systemid"],
            lock_type=lock_type,
            automatic=[] if lock_type else await reader.automatic(),
            is_in_disk_group=_is_in_disk_group(),
            health=None if lock_type else await reader.health(),
            has_udev_rule=_has_udev_rule(),
            scans_volumes=await reader.scans_volumes(),
            luns=[] if lock_type else await reader.luns(),
        )

    async def is_unlisted(self, group: str) -> bool:
        """Return True if this host sees the volume group when LVM's devices file is ignored.

        For a group that is otherwise invisible, this means that the file omits its disks.
        """
        return await _Reader(group).is_unlisted()


def facet() -> Inspector:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Inspector()


def _is_in_disk_group() -> bool:
    """Return True if this process is in the Unix group ``disk``."""
    with suppress(KeyError):
        return grp.getgrnam("disk").gr_gid in os.getgroups()
    return False


def _has_udev_rule() -> bool:
    """Return True if ``UDEV_FILE`` has ``UDEV_RULE``, or if this user may not read the file."""
    try:
        with open(UDEV_FILE, errors="replace") as file:
            lines = file.read().replace("\\\n", "").splitlines()
    except OSError as error:
        return isinstance(error, PermissionError)  # Root's umask may hide it, but not from udev.
    return UDEV_RULE.split() in (it.split() for it in lines)


def _other_paths(device: str) -> list[str]:
    """Return the other SCSI disks that have the same WWID as this disk or partition."""
    wwids = {}
    for path in glob.iglob("/sys/block/sd*/device/wwid"):
        with suppress(OSError), open(path, "rb") as file:
            wwids[f"/dev/{path.split('/')[3]}"] = file.read().strip()
    own = wwids.pop(os.path.realpath(device).rstrip("0123456789"), None)
    return sorted(name for name, wwid in wwids.items() if own and wwid == own)
