"""The attributes of an image's template."""

from __future__ import annotations

from collections.abc import Iterable

from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.template import types
from oned.template.schema import Schema


class _Size(types.Size):
    def parse(self, text: str) -> int:
        try:
            return super().parse(text)
        except types.BadValue as error:
            # Clients look for OpenNebula's words.
            raise types.BadValue(f"a positive integer value: {error}") from None


SIZE = _Size(1)
FORMAT = types.Choice("raw", "qcow2")
FILE_SYSTEM = types.Unsupported("ext2", "ext3", "ext4", "xfs", "swap")

OF_DISKS = Schema(
    {
        "DEV_PREFIX": types.Choice("hd", "sd", "vd"),
        "TARGET": types.Pattern(
            "[hsv]d[a-z]", "hd, sd or vd and a letter, such as vda", lower=True
        ),
        "READONLY": types.BOOLEAN,
        "SERIAL": types.Pattern(r"[\w.+-]{1,36}", "up to 36 letters, digits and _.+-"),
    }
)
"""What a VM's disk inherits."""

_LATER = ("FROM_APP", "FROM_BACKUP_DS", "PERSISTENT_TYPE", "LUKS_SECRET", "MD5", "SHA1")

TEMPLATE = Schema(
    {
        **OF_DISKS.fields,
        **dict.fromkeys(_LATER, types.NEVER),
        "DISK_TYPE": types.Unsupported("FILE"),
        "PERSISTENT": types.BOOLEAN,
        # How these are read depends on where the image comes from.
        **dict.fromkeys(("TYPE", "PATH", "SOURCE", "SIZE", "FORMAT", "DRIVER", "FS"), types.TEXT),
    },
    guarded=("PERSISTENT", "READONLY", "DEV_PREFIX"),
)


def stays_writable(values: checks.Values) -> bool:
    """Whether an image or DISK asks for read-only IDE in a spelling that release 0.2 read as NO.

    Such a disk cannot be read-only. It still boots if it is stored, but no call can add one.
    """
    device = types.bare(values.get("TARGET", "") or values.get("DEV_PREFIX", ""))
    return (
        device.lower().startswith("hd")
        and checks.is_yes(values, "READONLY")
        and values.get("READONLY", "").upper() != "YES"
    )


def check_read_only(new: Iterable[checks.Values], old: Iterable[checks.Values]) -> None:
    """Refuse a change that adds a disk which ``stays_writable``."""
    if sum(map(stays_writable, new)) > sum(map(stays_writable, old)):
        raise internal_error(
            "A read-only DISK needs DEV_PREFIX=vd. For a CD-ROM, write READONLY=YES"
        )
