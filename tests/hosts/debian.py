"""Debians for the hosts, unpacked once: ``python -m tests.hosts.debian``, or ``make prepare``.

What our packages need is fetched as well, so that tests build and install them offline.
"""

import argparse
import hashlib
import os
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from lab import apt
from lab.goprograms import NotBuilt
from tools.artifacts import packages

CACHE = Path(os.environ.get("ONEZONE_CACHE", Path.home() / ".cache" / "onezone")) / "debian"
SUITES = {11: "bullseye", 12: "bookworm", 13: "trixie"}
BASE = ("systemd", "systemd-sysv", "iproute2", "passwd", "ca-certificates", "tzdata")
UNREAD = ("doc", "info", "locale", "man")


@dataclass(frozen=True)
class Debian:
    """A minimal installation of a release, with ``BASE`` and some more packages."""

    release: int
    more: tuple[str, ...] = ()

    def root(self) -> Path:
        """Return the folder with its files.

        Raises:
            NotBuilt: they are not there yet.
        """
        if not self._place.exists():
            raise NotBuilt(f"Debian {self.release} for hosts is not there yet: make prepare")
        return self._place

    def unpack(self) -> None:
        """Unpack it, unless that is done."""
        if self._place.exists():
            return
        print(f"unpacking Debian {self.release} for the lab's hosts (a minute)", flush=True)
        CACHE.mkdir(parents=True, exist_ok=True)
        made = self._place.with_suffix(f".{os.getpid()}")
        options = [f"--dpkgopt=path-exclude=/usr/share/{each}/*" for each in UNREAD]
        options += ["--quiet", "--variant=minbase", f"--include={','.join(BASE + self.more)}"]
        subprocess.run(["mmdebstrap", *options, SUITES[self.release], made], check=True)
        # Only the tests that use MariaDB start it.
        (made / "etc/systemd/system/multi-user.target.wants/mariadb.service").unlink(True)
        made.rename(self._place)

    @property
    def _place(self) -> Path:
        suite = SUITES[self.release]
        wanted = " ".join((suite, *BASE, *self.more, *UNREAD))
        return CACHE / f"{suite}-{hashlib.sha256(wanted.encode()).hexdigest()[:12]}"


USUAL = Debian(12, ("python3", "openssh-server", "mariadb-server"))
"""What a host boots unless its test chooses another."""
WITHOUT_PYTHON = {11: Debian(11, ("rpm",)), 12: Debian(12), 13: Debian(13)}
"""Debian 11 has the `rpm` of RHEL 9, version 4.16."""


def root() -> Path:
    """Return the files of the usual Debian."""
    return USUAL.root()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--all", action="store_true", help="also those without Python")
    wanted = [USUAL, *WITHOUT_PYTHON.values()] if parser.parse_args().all else [USUAL]
    apt.provide(["mmdebstrap"])
    if os.geteuid() != 0 or not shutil.which("mmdebstrap"):
        print("note: tests of the packages need root and mmdebstrap")
        return
    for each in wanted:
        each.unpack()
    packages.fetch()


if __name__ == "__main__":
    main()
