"""Packing UEFI variables, and moving them to a firmware with another size or other keys."""

import random
import struct
from uuid import UUID

import pytest

from oned.agent.formats.variable_store import fitted
from oned.agent.protocol.uefi_variables import pack, unpack

GLOBAL = UUID("8be4df61-93ca-11d2-aa0d-00e098032b8c").bytes_le
FORMAT = UUID("aaf32c78-947b-439a-a180-2e144ec37792").bytes_le
DELETED, BEING_REPLACED = 0x3C, 0x3E


def record(name, value, state=0x3F):
    encoded = f"{name}\0".encode("utf-16-le")
    header = struct.pack("<HB33xII", 0x55AA, state, len(encoded), len(value)) + GLOBAL
    content = header + encoded + value
    return content + b"\xff" * (-len(content) % 4)


def file(size, *records):
    store = FORMAT + struct.pack("<I8x", size) + b"".join(records)
    return struct.pack("<40x4s4xH22x", b"_FVH", 72) + store.ljust(size, b"\xff") + b"spare"


ENTRY, ORDER, KEY = record("Boot0004", b"debian"), record("BootOrder", b"4"), record("PK", b"mine")
SAVED = file(
    1024,
    *(record("Boot0001", b"gone", DELETED), record("BootOrder", b"1", BEING_REPLACED)),
    *(ORDER, ENTRY, KEY),
)


def test_the_same_firmware_gets_all_variables_whatever_its_size():
    assert fitted(SAVED, file(1024), is_same_firmware=True) == SAVED
    assert fitted(SAVED, file(512), is_same_firmware=True) == file(512, ORDER, ENTRY, KEY)


def test_another_firmware_keeps_its_keys_and_gets_the_boot_entries():
    own_key = record("PK", b"vendor")
    template = file(1024, own_key, record("BootOrder", b"0"))
    assert fitted(SAVED, template, is_same_firmware=False) == file(1024, own_key, ORDER, ENTRY)


@pytest.mark.parametrize(
    ("saved", "size", "reason"),
    [(SAVED, 128, "room"), (SAVED[:300], 512, "format"), (b"x", 512, "incomplete")],
    ids=["too small", "cut off", "no header"],
)
def test_variables_that_cannot_move_are_refused(saved, size, reason):
    with pytest.raises(ValueError, match=reason):
        fitted(saved, file(size), is_same_firmware=True)


def test_packing_drops_padding_and_has_a_limit():
    padded = SAVED.ljust(4 << 20, b"\0")
    (piece,) = pack(padded)
    assert unpack([piece]) == padded
    assert pack(random.Random(1).randbytes(300_000)) == pack(b"") == []
    with pytest.raises(ValueError, match="incomplete"):
        unpack([piece[:-8]])
