"""A Debian for the hosts, unpacked once: ``python -m tests.hosts.debian``, or ``make prepare``.

What a package of ours needs is fetched as well, so that tests build and install it offline.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
from pathlib import Path

from lab import apt
from lab.goprograms import NotBuilt
from tools.artifacts import packages

CACHE = Path(os.environ.get("ONEZONE_CACHE", Path.home() / ".cache" / "onezone")) / "debian"
RELEASE, SUITE = "12", "bookworm"
PACKAGES = (
    *("systemd", "systemd-sysv", "iproute2", "python3", "passwd"),
    *("openssh-server", "mariadb-server"),
)
UNREAD = ("doc", "info", "locale", "man")


def root() -> Path:
    """The files of a host that has only Debian on it.

    Raises:
        NotBuilt: they are not there yet.
    """
    path = _place()
    if not path.exists():
        raise NotBuilt(f"Debian {RELEASE} for hosts is not there yet: make prepare")
    return path


def _place() -> Path:
    wanted = " ".join((SUITE, *PACKAGES, *UNREAD))
    return CACHE / f"{SUITE}-{hashlib.sha256(wanted.encode()).hexdigest()[:12]}"


def main() -> None:
    """Unpack it where that is still to be done."""
    path = _place()
    if not path.exists():
        apt.provide(["mmdebstrap"])
        if os.geteuid() != 0 or not shutil.which("mmdebstrap"):
            print("note: tests of the Debian package need root and mmdebstrap")
            return
        print(f"unpacking Debian {RELEASE} for the lab's hosts (a minute)", flush=True)
        path.parent.mkdir(parents=True, exist_ok=True)
        made = path.with_suffix(f".{os.getpid()}")
        unread = [f"--dpkgopt=path-exclude=/usr/share/{each}/*" for each in UNREAD]
        include = f"--include={','.join(PACKAGES)}"
        subprocess.run(
            ["mmdebstrap", "--quiet", "--variant=minbase", *unread, include, SUITE, made],
            check=True,
        )
        # Only the tests that use MariaDB start it.
        (made / "etc/systemd/system/multi-user.target.wants/mariadb.service").unlink()
        made.rename(path)
    packages.fetch(RELEASE)


if __name__ == "__main__":
    main()
