"""Makes a copy of QEMU whose emulated CPU lacks AES, so that a lab has unequal hosts.

QEMU has no option for that: it decides which models are usable from a table in the program.
"""

import re
import struct
from pathlib import Path

from lab.hostlab.processes import LabError

HOST = "node2"

_CPUID_1_ECX = re.compile(
    re.escape(struct.pack("<4I", 1, 0, 0, 1)) + rb"\x0b[\x22\x32]..\0{4}", re.DOTALL
)
"""The end of ``feature_word_info[FEAT_1_ECX]``: leaf and register, then the emulated features."""

_AES = 1 << 25


def install(tree: Path, disk: Path) -> None:
    """Write the QEMU of ``tree``, without AES, onto a host's disk, where ``host/boot`` finds it."""
    program = bytearray((tree / "usr/bin/qemu-system-x86_64").read_bytes())
    offsets = [entry.end() - 8 for entry in _CPUID_1_ECX.finditer(program)]
    if len(offsets) != 1:
        raise LabError(f"the QEMU in {tree} has {len(offsets)} tables of CPU features, not one")
    (features,) = struct.unpack_from("<Q", program, offsets[0])
    struct.pack_into("<Q", program, offsets[0], features & ~_AES)
    copy = disk / "older-qemu"
    copy.write_bytes(program)
    copy.chmod(0o755)
