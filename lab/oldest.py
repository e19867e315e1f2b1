"""Runs tests with the oldest supported Kubernetes, Helm, SQLite and MariaDB.

``python -m lab.oldest prepare`` fetches them from conda-forge and Debian 11, and
``prepare-kubernetes`` only the first two.
``python -m lab.oldest pytest ARGUMENT...`` runs any tests with them. ``oned.agent.protocol.oldest``
declares the versions.
"""

import os
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from lab import apt, conda
from lab.goprograms import NotBuilt
from oned.agent.protocol import oldest

VARIABLE = "ONEZONE_OLDEST"
IS_CHOSEN = bool(os.environ.get(VARIABLE))
"""Whether the labs of this process start the oldest programs."""

KUBERNETES = oldest.KUBERNETES.number
KUBERNETES_WITH_POLICIES = "1.30"
"""The first on which the chart has admission policies, which install.yaml always has."""

_KUBERNETES_PACKAGES = (
    *("etcd", "kubernetes-helm"),
    *(f"kubernetes-server={it}" for it in (KUBERNETES, KUBERNETES_WITH_POLICIES)),
)
_DEBIAN_PACKAGES = ("mariadb-server-10.5", "mariadb-client-10.5", "restic")
_DEBIAN = conda.CACHE.parent / "debian" / "-".join(("bullseye", *_DEBIAN_PACKAGES))
LIBRARIES = f"usr/lib/{platform.machine()}-linux-gnu"
"""In ``debian()``. It lacks the C library, so the programs use this machine's."""


def kubernetes(program: str, version: str) -> Path:
    """Return ``etcd`` or a server of Kubernetes. Raise ``NotBuilt`` if it is not installed."""
    package = "etcd" if program == "etcd" else f"kubernetes-server={version}"
    return conda.binary(package).with_name(program)


def helm() -> Path:
    """Return Helm. Raise ``NotBuilt`` if it is not installed."""
    return conda.binary("kubernetes-helm")


def debian() -> Path:
    """Return the root of Debian 11's unpacked packages. Raise ``NotBuilt`` if it is missing."""
    if not _DEBIAN.exists():
        raise NotBuilt("Debian 11's programs are not unpacked yet: python -m lab.oldest prepare")
    return _DEBIAN


def unpack_debian() -> None:
    """Unpack Debian 11's programs, unless that is done."""
    if _DEBIAN.exists():
        return
    apt.provide(["mmdebstrap"])
    if not shutil.which("mmdebstrap"):
        raise NotBuilt("Debian 11's programs are unpacked with mmdebstrap, which is missing")
    print(f"unpacking from Debian 11: {' '.join(_DEBIAN_PACKAGES)}", flush=True)
    _DEBIAN.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=_DEBIAN.parent) as folder:
        options = ("--quiet", "--variant=extract", f"--include={','.join(_DEBIAN_PACKAGES)}")
        subprocess.run(["mmdebstrap", *options, "bullseye", f"{folder}/root"], check=True)
        Path(folder, "root").rename(_DEBIAN)


def variables() -> dict[str, str]:
    """Return the environment variables that make a process and its children use the programs."""
    return {
        VARIABLE: "1",
        "PATH": f"{helm().parent}:{os.environ['PATH']}",
        "LD_PRELOAD": str(conda.binary("sqlite").parents[1] / "lib/libsqlite3.so.0"),
    }


def main() -> None:
    try:
        match sys.argv[1:]:
            case ["prepare"]:
                conda.provide((*_KUBERNETES_PACKAGES, "sqlite"))
                unpack_debian()
            case ["prepare-kubernetes"]:
                conda.provide(_KUBERNETES_PACKAGES)
            case ["pytest", *arguments]:
                command = [sys.executable, "-P", "-m", "pytest", *arguments]
                os.execve(command[0], command, os.environ | variables())
            case _:
                sys.exit(__doc__)
    except NotBuilt as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
