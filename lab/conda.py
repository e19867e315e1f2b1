"""Installs the programs that tests take from conda-forge, because Debian 12 lacks them.

``python -m lab.conda PACKAGE...`` installs each into the user's cache, with micromamba.
Everywhere, ``PACKAGE=VERSION`` stands for another version than that of ``VERSIONS``.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

from lab import goprograms
from lab.goprograms import NotBuilt
from oned.agent.protocol import oldest

VERSIONS = {
    "cosign": "3.0.4",
    "etcd": "3.4.16",
    "kubernetes-helm": oldest.HELM.number,
    "python": oldest.PYTHON.number,
    "sqlite": oldest.SQLITE.number,
    "traefik": "3.7.1",
}
"""By package."""
_PROGRAMS = {"sqlite": "sqlite3", "kubernetes-helm": "helm", "kubernetes-server": "kube-apiserver"}
"""The main program of each package that is not named after it."""
CACHE = goprograms.CACHE.parent / "conda"


def binary(name: str) -> Path:
    """Return the path of a package's main program.

    Raises:
        NotBuilt: it is not installed.
    """
    path = _program(name)
    if not path.exists():
        raise NotBuilt(f"{name} is not installed yet: make prepare")
    return path


def install(name: str) -> None:
    """Install a package unless it is there.

    Raises:
        NotBuilt: micromamba is missing, or has failed.
    """
    if _program(name).exists():
        return
    if shutil.which("micromamba") is None:
        raise NotBuilt(f"{name} comes from conda-forge, and micromamba is not on the PATH")
    package = "=".join(_parse(name))
    print(f"installing {package} from conda-forge", flush=True)
    options = ("--yes", "--quiet", "--override-channels", "--channel=conda-forge")
    command = ["micromamba", "create", *options, f"--prefix={_prefix(name)}", package]
    if subprocess.run(command, stdin=subprocess.DEVNULL, check=False).returncode:
        raise NotBuilt(f"micromamba could not install {package}")


def _program(name: str) -> Path:
    package, _ = _parse(name)
    return _prefix(name) / "bin" / _PROGRAMS.get(package, package)


def _prefix(name: str) -> Path:
    return CACHE / "-".join(_parse(name))


def _parse(name: str) -> tuple[str, str]:
    """Return the package and its version."""
    package, _, version = name.partition("=")
    return package, version or VERSIONS[package]


def provide(names: Iterable[str]) -> None:
    """Install packages. If that fails, exit in CI, and elsewhere print a note."""
    for name in names:
        try:
            install(name)
        except NotBuilt as error:
            if os.environ.get("CI") == "true":
                sys.exit(f"error: {error}")
            print(f"note: tests that need {name} will be skipped: {error}")


if __name__ == "__main__":
    provide(sys.argv[1:])
