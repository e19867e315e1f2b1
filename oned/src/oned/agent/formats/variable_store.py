"""Moves UEFI variables between the files of different builds of EDK2, the firmware behind OVMF.

Such a file is a firmware volume that begins with a *store*: a header, and then a log of *variable
records*, each with one version of a variable. A *firmware template* is the file that a firmware's
new VMs begin with.
"""

from __future__ import annotations

import re
import struct
from uuid import UUID

_VOLUME = struct.Struct("<40x4s4xH")  # signature, length of the header
_STORE = struct.Struct("<16sI8x")  # format, size
_RECORD = struct.Struct("<2sB33xII16s")  # marker, state, sizes of name and value, vendor
_AUTHENTICATED_FORMAT = UUID("aaf32c78-947b-439a-a180-2e144ec37792").bytes_le
_GLOBAL_VENDOR = UUID("8be4df61-93ca-11d2-aa0d-00e098032b8c").bytes_le
_MARKER = b"\xaa\x55"
_VALID = 0x3F
_BEING_REPLACED = 0x3E
_ERASED = b"\xff"
_BOOT_ENTRY = re.compile(r"Boot([0-9A-F]{4}|Order)\0")


def fitted(saved: bytes, template: bytes, *, is_same_firmware: bool) -> bytes:
    """Return a file with the layout of ``template``, and the variables of the file ``saved``.

    If the VM's firmware setting has changed, take only the boot entries, so that Secure Boot and
    its keys are the template's. Raise ``ValueError`` if a format is unknown, or they do not fit.
    """
    if is_same_firmware and len(saved) == len(template):
        return saved
    records = _records(saved)
    if not is_same_firmware:
        records = _records(template) | {
            (vendor, name): record
            for (vendor, name), record in records.items()
            if vendor == _GLOBAL_VENDOR and _BOOT_ENTRY.fullmatch(name)
        }
    start, end = _bounds(template)
    log = b"".join(records.values())
    if len(log) > end - start:
        raise ValueError("this host's firmware has too little room for them")
    return template[:start] + log.ljust(end - start, _ERASED) + template[end:]


def _bounds(file: bytes) -> tuple[int, int]:
    """Return the offsets at which the room for records begins and ends, or raise ``ValueError``."""
    try:
        signature, start = _VOLUME.unpack_from(file)
        store_format, size = _STORE.unpack_from(file, start)
    except struct.error:
        raise ValueError("they or the firmware's template are incomplete") from None
    if (signature, store_format) != (b"_FVH", _AUTHENTICATED_FORMAT) or start + size > len(file):
        raise ValueError("this host's firmware stores them in another format")
    return start + _STORE.size, start + size


def _records(file: bytes) -> dict[tuple[bytes, str], bytes]:
    """Return the current record of each variable, with its padding, by vendor GUID and name."""
    offset, end = _bounds(file)
    records = {}
    while offset + _RECORD.size <= end:
        marker, state, name_size, value_size, vendor = _RECORD.unpack_from(file, offset)
        name_offset = offset + _RECORD.size
        next_offset = (name_offset + name_size + value_size + 3) // 4 * 4
        if marker != _MARKER or next_offset > end:
            break
        if state in (_VALID, _BEING_REPLACED):  # A complete replacement comes later in the log.
            name = file[name_offset : name_offset + name_size].decode("utf-16-le", "replace")
            records[vendor, name] = file[offset:next_offset]
        offset = next_offset
    return records
