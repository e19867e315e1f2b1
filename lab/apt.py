"""Installs the Debian packages that tests and labs need, without a prompt and without services.

``python -m lab.apt PROGRAM...`` installs the packages of the programs that are missing.
Without root or apt it only names them.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from lab.processes import BenchmarkError

PACKAGE_OF = {
    "arping": "iputils-arping",
    "cc": "gcc",
    "chromium": "chromium",
    "docker-registry": "docker-registry",
    "dockerd": "docker.io",
    "haproxy": "haproxy",
    "lvm": "lvm2",
    "ip": "iproute2",
    "iptables": "iptables",
    "lua5.1": "lua5.1",
    "mariadb-dump": "mariadb-client",
    "mariadbd": "mariadb-server-core",
    "mmdebstrap": "mmdebstrap",
    "mvn": "maven",
    "/usr/share/novnc/core/rfb.js": "novnc",
    "openssl": "openssl",
    "ping": "iputils-ping",
    "promtool": "prometheus",
    "redis-server": "redis-server",
    "shellcheck": "shellcheck",
    "skopeo": "skopeo",
    "slapd": "slapd",
    "ssh-keygen": "openssh-client",
    "zbarimg": "zbar-tools",
}

_SEARCH_PATH = f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin"
_POLICY = '#!/bin/sh\n[ -z "$ONEZONE_NO_SERVICES" ] || exit 101\n'
"""Applies to our own apt-get only, so it does no harm if a killed run leaves it behind."""


def provide(programs: Iterable[str]) -> None:
    """Install the packages of missing programs, or print the command that does."""
    missing = sorted({PACKAGE_OF[it] for it in programs if not _is_installed(it)})
    if os.geteuid() == 0 and shutil.which("apt-get"):
        install(missing)
    elif missing:
        print(f"note: programs are missing. On Debian: sudo apt-get install {' '.join(missing)}")


def _is_installed(name: str) -> bool:
    """A package without a program is known by the absolute path of one of its files."""
    is_file = name.startswith("/")
    return Path(name).exists() if is_file else bool(shutil.which(name, path=_SEARCH_PATH))


def install(packages: Sequence[str]) -> None:
    """Install packages as root.

    Raises:
        BenchmarkError: apt-get failed.
    """
    if not packages:
        return
    print(f"installing Debian packages, with services disabled: {' '.join(packages)}", flush=True)
    _apt_get("update")
    with services_disabled(Path("/")):
        _apt_get("install", "--no-install-recommends", *packages)


@contextmanager
def services_disabled(root: Path) -> Iterator[None]:
    """Keep services that are installed meanwhile from starting, now and at the next boot."""
    policy = root / "usr/sbin/policy-rc.d"
    had_policy, enabled = os.path.lexists(policy), _start_links(root)
    if not had_policy:
        policy.write_text(_POLICY)
        policy.chmod(0o755)
    try:
        yield
    finally:
        if not had_policy:
            policy.unlink()
        for link in _start_links(root) - enabled:
            if link.parent.suffix == ".d":
                link.rename(link.with_name(f"K{link.name[1:]}"))  # as `update-rc.d disable` does
            else:
                link.unlink()


def _start_links(root: Path) -> set[Path]:
    return {*root.glob("etc/systemd/system/*.wants/*"), *root.glob("etc/rc?.d/S*")}


def _apt_get(*arguments: str) -> None:
    unattended = {"DEBIAN_FRONTEND": "noninteractive", "NEEDRESTART_SUSPEND": "1"}
    options = ("-qy", "-oDPkg::Lock::Timeout=600", "-oDPkg::Options::=--force-confold")
    done = subprocess.run(
        ["apt-get", *options, *arguments],
        env=os.environ | unattended | {"ONEZONE_NO_SERVICES": "1", "PATH": _SEARCH_PATH},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode:
        raise BenchmarkError(f"apt-get {arguments[0]} failed:\n{done.stdout[-1000:]}{done.stderr}")


if __name__ == "__main__":
    try:
        provide(sys.argv[1:])
    except BenchmarkError as error:
        sys.exit(f"error: {error}")
