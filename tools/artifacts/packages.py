"""Builds the .deb and the .rpm of oned. Both have the same files, with their own Python."""

import argparse
import fcntl
import itertools
import os
import platform
import re
import shutil
import string
import tempfile
import tomllib
from collections.abc import Sequence
from pathlib import Path

from lab import goprograms
from oned.config import default_text, for_member
from tools import commands
from tools.artifacts import interpreter, man_pages, runtime, wheels
from tools.artifacts.dist import DIST

FORMATS = ("deb", "rpm")
DEBIAN_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
SOURCE = commands.ROOT / "packaging"
NOVNC = wheels.CACHE / "novnc"

LAUNCHER = """\
#!{home}/bin/python3 -I
import sys

from {module} import {function}

sys.exit({function}())
"""
EVERY_START = (
    "opennebula-ca.service",
    "opennebula-renew.timer",
    "opennebula-backup.timer",
)
"""Units that run while the server does."""

SCRIPTS = ("preinstall", "postinstall", "preremove", "postremove", "posttrans")


def build(
    formats: Sequence[str] = FORMATS,
    revisions: Sequence[int] = (1,),
    *,
    folder: Path = DIST,
    effort: int = 6,
) -> dict[tuple[str, int], Path]:
    """Build packages for this machine's architecture, and return them by format and revision.

    Args:
        formats: deb, rpm or both.
        revisions: package revisions, all with the same content; a higher one is an upgrade.
        folder: where to write the files.
        effort: gzip's level, 0 to 9.
    """
    python = fetch()
    project = tomllib.loads((commands.ROOT / "oned" / "pyproject.toml").read_text())["project"]
    # With a tilde, dpkg and rpm sort a development build before its release.
    version = project["version"].replace(".dev", "~dev")
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="package-", dir=wheels.CACHE) as made:
        root = Path(made)
        _install_python(root, python)
        for program, place in project["scripts"].items():
            _launcher(root / "usr/bin" / program, place)
        man_pages.install(root / "man", project["scripts"])
        _install_units(root)
        _install_novnc(root / "usr/share/one/novnc")
        (root / "usr/share/one/oned.conf").write_text(settings())
        _install_scripts(root / "scripts")
        # Neither the builder's umask nor a wheel's modes may reach the package.
        commands.run("chmod", "-R", "u=rwX,go=rX,a-s", root)
        built = {}
        for kind, revision in itertools.product(formats, revisions):
            package = _pack(root, kind, version, revision, effort)
            built[kind, revision] = Path(shutil.move(package, folder / package.name))
        return built


def settings() -> str:
    """Return the oned.conf of a zone member that logs where OpenNebula does."""
    text = for_member(default_text())
    changed = re.sub(r'^(  SYSTEM +=) "std"', r'\1 "file"', text, count=1, flags=re.MULTILINE)
    assert changed != text, "LOG/SYSTEM is not where it was"
    return changed


def fetch() -> Path:
    """Download and build the tools and dependencies, so that packages build offline.

    Returns:
        The folder of the Python, which lacks only oned.
    """
    commands.require("apt-get", "dpkg-deb")
    wheels.CACHE.mkdir(exist_ok=True)
    with (wheels.CACHE / "packages.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        python = runtime.prepare()
        _fetch_novnc()
    try:
        goprograms.NFPM.build()
    except goprograms.NotBuilt as error:
        commands.fail(f"nfpm, which writes the packages, cannot be built: {error}")
    return python


def _fetch_novnc() -> None:
    if not NOVNC.exists():
        with tempfile.TemporaryDirectory(prefix="novnc-", dir=wheels.CACHE) as made:
            commands.run("env", "-C", made, "apt-get", "-qq", "download", "novnc", quiet=True)
            commands.run("dpkg-deb", "-x", *Path(made).glob("*.deb"), f"{made}/root", quiet=True)
            Path(made, "root").rename(NOVNC)


def _install_python(root: Path, python: Path) -> None:
    home = root / interpreter.HOME.relative_to("/")
    shutil.copytree(python, home, symlinks=True, copy_function=os.link)
    shutil.unpack_archive(wheels.build("oned", root / "wheel"), home / runtime.SITE, "zip")
    runtime.compile_modules(home, runtime.SITE / "oned")


def _install_novnc(target: Path) -> None:
    """Copy the library out of Debian's package, which depends on Node and NumPy for its proxy."""
    for name in ("core", "vendor"):
        shutil.copytree(NOVNC / "usr/share/novnc" / name, target / name)
    shutil.copy(NOVNC / "usr/share/doc/novnc/copyright", target)


def _launcher(path: Path, place: str) -> None:
    module, _, function = place.partition(":")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(LAUNCHER.format(home=interpreter.HOME, module=module, function=function))
    path.chmod(0o755)


def _install_units(root: Path) -> None:
    shutil.copytree(SOURCE / "systemd", root / "units")
    (root / "wants").mkdir()
    for unit in EVERY_START:
        (root / "wants" / unit).symlink_to(f"../{unit}")
    for program in ("nightly-backup", "sendmail"):
        shutil.copy2(SOURCE / program, root / "usr/lib/one")
    shutil.copy2(SOURCE / "needrestart.conf", root)


def _install_scripts(folder: Path) -> None:
    folder.mkdir()
    for name in SCRIPTS:
        text = (SOURCE / "maintainer-script").read_text()
        (folder / name).write_text(text.replace("@SCRIPT@", name))


def _pack(root: Path, kind: str, version: str, revision: int, effort: int) -> Path:
    """Write a package of the files in ``root`` to that folder, and return it."""
    machine = platform.machine()
    architecture = DEBIAN_ARCHITECTURES[machine]
    names = {
        "deb": f"onezone_{version}-{revision}_{architecture}.deb",
        "rpm": f"onezone-{version}-{revision}.{machine}.rpm",
    }
    declaration = string.Template((SOURCE / "nfpm.yaml").read_text()).substitute(
        VERSION=version, REVISION=revision, ARCHITECTURE=architecture, EFFORT=effort
    )
    (root / "nfpm.yaml").write_text(declaration)
    options = ("--packager", kind, "--target", names[kind])
    commands.run("env", "-C", root, goprograms.NFPM.binary(), "package", *options, quiet=True)
    return root / names[kind]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=FORMATS, help="one format")
    parser.add_argument("--revision", type=int, default=1, help="of the package, 1 unless given")
    given = parser.parse_args()
    for package in build([given.only] if given.only else FORMATS, [given.revision]).values():
        print(package)


if __name__ == "__main__":
    main()
