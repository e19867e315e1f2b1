"""The attributes of an image's template."""

from __future__ import annotations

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
