"""Finds the optional programs and firmware that some guests need."""

from __future__ import annotations

import os
from glob import glob

from oned.agent.linux import programs, uefi

_LOADERS = ("usr/share/*VMF/*_CODE*.fd", "usr/share/edk2/*/*_CODE*.fd")


def attributes(root: str = "/") -> dict[str, str]:
    """Return them as host attributes. None is empty, since a missing one means unknown."""
    emulated = {it for it in ("aarch64", "x86_64") if programs.is_installed(f"qemu-system-{it}")}
    loaders = [path for pattern in _LOADERS for path in glob(os.path.join(root, pattern))]
    return {
        "GUEST_ARCHS": " ".join(sorted({os.uname().machine, *emulated})),
        "SWTPM": "YES" if programs.is_installed("swtpm") else "NO",
        "UEFI_FIRMWARE": " ".join(sorted(_described(root)) + sorted(loaders)) or "NONE",
    }


def _described(root: str) -> set[str]:
    """List the firmware that libvirt can select by itself, such as x86_64 and x86_64-secure."""
    return {
        architecture + ("-secure" if firmware.has_keys else "")
        for firmware in uefi.described(root)
        for architecture in firmware.architectures
    }
