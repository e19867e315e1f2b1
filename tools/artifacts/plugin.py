"""Bundles `kubectl onezone` with its locked dependencies, so that it needs only Python."""

import shutil
import tempfile
import tomllib
from pathlib import Path

from tools import commands
from tools.artifacts import tarballs, wheels

PYTHONS = ("3.11", "3.12", "3.13", "3.14")
"""One folder serves them all, because a compiled module has Python's version in its name."""
LAUNCHER = commands.ROOT / "packaging" / "plugin-launcher"
PROJECT = commands.ROOT / "operator"


def fetch() -> list[Path]:
    """Download the dependencies, and return their wheels."""
    found: dict[str, Path] = {}
    # Of a file that several wheels have, the last one's stays: the oldest Python's suits them all.
    for python in reversed(PYTHONS):
        folder = wheels.CACHE / f"plugin-{python}"
        wheels.collect(python, [commands.ROOT / "requirements" / "operator.txt"], folder)
        found |= {path.name: path for path in sorted(folder.glob("*.whl"))}
    return list(found.values())


def build(own_wheel: Path, target: Path, time: int) -> None:
    """Write the archive, for this machine's architecture."""
    scripts = tomllib.loads((PROJECT / "pyproject.toml").read_text())["project"]["scripts"]
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch, "kubectl-onezone")
        for wheel in (*fetch(), own_wheel):
            shutil.unpack_archive(wheel, folder / "lib", "zip")
        for program, place in scripts.items():
            if program.startswith("kubectl"):
                module, _, function = place.partition(":")
                text = LAUNCHER.read_text().format(
                    module=module, function=function, pythons=PYTHONS
                )
                (folder / program).write_text(text)
                (folder / program).chmod(0o755)
        shutil.copy(PROJECT / "LICENSE", folder)
        tarballs.pack(folder, target, time)
