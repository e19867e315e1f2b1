"""Checks the directory of a datastore."""

from __future__ import annotations

from oned.agent.facets.health import Directory
from oned.agent.findings import readiness


def directory(path: str, found: Directory, free_mb: int) -> list[str]:
    """Return messages if a directory is not writable, unreachable with root_squash, or full."""
    if point := found.read_only_mount:
        return [
            (
                f"{path} is mounted read-only. Correct its line in /etc/fstab."
                f" Run on the host: sudo mount -o remount,rw {point}"
            )
        ]
    findings = [] if found.is_writable else [readiness.unwritable(path)]
    if found.closed:
        findings.append(
            f"With root_squash, libvirt cannot reach the disks in {path}."
            f" Run as the directory's owner: chmod o+x {' '.join(found.closed)}"
        )
    return findings + readiness.space(path, free_mb, readiness.FULL_MB)
