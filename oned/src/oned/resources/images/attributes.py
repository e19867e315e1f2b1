"""The attributes of an image's template."""

from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.template import types
from oned.template.schema import Schema


class _Size(types.Size):
    def parse(self, text: str) -> int:
        """Parse a size in MB, and report a bad value in OpenNebula's words."""
        try:
            return super().parse(text)
        except types.BadValue as error:
            # Clients look for OpenNebula's words.
            raise types.BadValue(f"a positive integer value: {error}", error.brief) from None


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
).lenient()
"""What a VM's disk inherits."""

_LATER = ("FROM_BACKUP_DS", "LUKS_SECRET")

MEMBER = "ARCHIVE_MEMBER"
UPLOAD = "UPLOAD_BYTES"
UPLOAD_BYTES = types.Integer(0, SIZE.most << 20)
CHECKSUMS = {
    name: types.Pattern(f"[0-9a-f]{{{digits}}}", f"{digits} hexadecimal digits", lower=True)
    for name, digits in (("MD5", 32), ("SHA1", 40), ("SHA256", 64), ("SHA512", 128))
}
_PERSISTENT_TYPE = types.Choice("IMMUTABLE", later=("SHAREABLE",))

TEMPLATE = Schema(
    {
        **OF_DISKS.fields,
        **dict.fromkeys(_LATER, types.NEVER),
        "DISK_TYPE": types.Unsupported("FILE"),
        "FROM_APP": types.Integer(),
        "PERSISTENT": types.BOOLEAN,
        "PERSISTENT_TYPE": _PERSISTENT_TYPE,
        # How these are read depends on where the image comes from.
        **dict.fromkeys(("TYPE", "PATH", "SOURCE", "SIZE", "FORMAT", "DRIVER", "FS"), types.TEXT),
    },
    guarded=("PERSISTENT", "READONLY"),
    hinted=("DEV_PREFIX",),
)


def check_size(size_mb: int) -> None:
    """Refuse a size above the maximum for an image."""
    if size_mb > SIZE.most:
        raise internal_error(f"An image has {SIZE.most} MB at most", attribute="SIZE")


def is_immutable(values: checks.Values) -> bool:
    """Return True if PERSISTENT_TYPE is IMMUTABLE."""
    return _PERSISTENT_TYPE.read(values.get("PERSISTENT_TYPE", ""), "") == "IMMUTABLE"


def stays_writable(values: checks.Values) -> bool:
    """Return True for an IDE disk whose READONLY is true, but not spelled "YES".

    An IDE disk cannot be read-only. Stored images and templates may have such a spelling, and their
    VMs must boot, so the disk stays writable, with a warning.
    """
    device = types.bare(values.get("TARGET", "") or values.get("DEV_PREFIX", ""))
    return (
        device.lower().startswith("hd")
        and checks.is_yes(values, "READONLY")
        and values.get("READONLY", "").upper() != "YES"
    )
