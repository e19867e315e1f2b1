"""Finds the optional programs and firmware that some guests need."""

from __future__ import annotations

import os
from collections import defaultdict
from glob import glob

from oned.agent.linux import programs, uefi

_LOADERS = ("usr/share/*VMF/*_CODE*.fd", "usr/share/edk2/*/*_CODE*.fd")


def attributes(root: str = "/") -> dict[str, str]:
    """Return the host attributes for guest architectures, swtpm and UEFI firmware.

    A missing or empty attribute means unknown.
    """
    emulated = {
        arch for arch in ("aarch64", "x86_64") if programs.is_installed(f"qemu-system-{arch}")
    }
    families = firmware(root)
    pairs = (f"{name}:{family}" for name in families for family in families[name])
    return {
        "GUEST_ARCHS": " ".join(sorted({os.uname().machine, *emulated})),
        "SWTPM": "YES" if programs.is_installed("swtpm") else "NO",
        "UEFI_FIRMWARE": " ".join(families) or "NONE",
        "UEFI_MACHINES": " ".join(pairs),
    }


def firmware(root: str = "/") -> dict[str, list[str]]:
    """Return a map from each installed UEFI firmware to the machine families (such as q35) that it
    supports.

    The first keys are the names that libvirt can select by itself, such as x86_64 and
    x86_64-secure. The others are the paths of loader files. A list is empty if no QEMU firmware
    descriptor covers the file.
    """
    named: defaultdict[str, set[str]] = defaultdict(set)
    loaders: defaultdict[str, set[str]] = defaultdict(set)
    for descriptor in uefi.described(root):
        loaders[os.path.realpath(os.path.join(root, descriptor.loader.lstrip("/")))] |= (
            descriptor.families
        )
        for architecture in descriptor.architectures if descriptor.is_selectable else ():
            named[architecture + ("-secure" if descriptor.has_keys else "")] |= descriptor.families
    paths = sorted(path for pattern in _LOADERS for path in glob(os.path.join(root, pattern)))
    return {
        **{name: sorted(named[name]) for name in sorted(named)},
        **{path: sorted(loaders[os.path.realpath(path)]) for path in paths},
    }
