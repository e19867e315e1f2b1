"""Bundles `kubectl onezone` with its locked dependencies, so that it needs only Python."""

import shutil
import tempfile
import tomllib
from pathlib import Path

from tools import commands
from tools.artifacts import tarballs, wheels

LAUNCHER = commands.ROOT / "packaging" / "plugin-launcher"
PROJECT = commands.ROOT / "operator"


def fetch() -> list[Path]:
    """Download the dependencies, and return their wheels."""
    folder = wheels.CACHE / "plugin-wheels"
    lock = commands.ROOT / "requirements" / "operator.txt"
    wheels.collect(commands.PYTHON_VERSION, [lock], folder)
    return sorted(folder.glob("*.whl"))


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
                    module=module, function=function, python=commands.PYTHON_VERSION
                )
                (folder / program).write_text(text)
                (folder / program).chmod(0o755)
        shutil.copy(PROJECT / "LICENSE", folder)
        tarballs.pack(folder, target, time)
