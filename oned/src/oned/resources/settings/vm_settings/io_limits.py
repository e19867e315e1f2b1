"""The I/O limits of a DISK, and QEMU's rules for combining them."""

from collections.abc import Mapping

from oned.config.restricted import IO_LIMITS
from oned.model.calls.failures import internal_error
from oned.resources.settings.vm_settings.fields import OrOff
from oned.template.types import Integer, Size

_MOST = 10**15
"""QEMU's maximum, also for a burst's rate times its length."""

_BYTES = Size(1, _MOST, "B")
_COUNT = Integer(1, _MOST)
_TYPES = {
    key: _BYTES if key.endswith(("BYTES_SEC", "BYTES_SEC_MAX", "SIZE_IOPS_SEC")) else _COUNT
    for key in IO_LIMITS
}

FIELDS = {key: OrOff(kind) for key, kind in _TYPES.items()}

GROUPS = [frozenset(key for key in IO_LIMITS if unit in key) for unit in ("BYTES", "IOPS")]
"""The limits in a group depend on each other, so defaults apply to a whole group or not at all."""


def read(disk: Mapping[str, str]) -> dict[str, int]:
    """Return a disk's I/O limits by name, without those that are off or invalid."""
    keys = filter(_TYPES.__contains__, disk)
    return {key: limit for key in keys if (limit := _TYPES[key].read(disk[key], 0))}


def check(disk: Mapping[str, str]) -> None:
    """Raise ``Failure`` if a disk combines I/O limits in a way that QEMU rejects."""
    limits = read(disk)
    for key, value in limits.items():
        direction, _, rest = key.partition("_")
        base = key.rpartition("_")[0]
        if direction in {"READ", "WRITE"} and f"TOTAL_{rest}" in limits:
            raise internal_error(f"{key} cannot be combined with TOTAL_{rest}")
        if "_MAX" in key and base not in limits:
            raise internal_error(f"{key} needs {base}")
        if key.endswith("_MAX") and value < limits[base]:
            raise internal_error(f"{key} must be at least {base}")
        if key.endswith("_LENGTH") and value * limits[base] > _MOST:
            raise internal_error(f"{key} times {base} must be at most {_MOST}")
        if direction == "SIZE" and sum("IOPS" in other for other in limits) == 1:
            raise internal_error(f"{key} needs TOTAL_IOPS_SEC, READ_IOPS_SEC or WRITE_IOPS_SEC")
