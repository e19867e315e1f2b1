"""Installs the Python that the packages carry: conda-forge's CPython, without what oned never uses.

packaging/python.json pins it and its libraries. Run this module to pin their newest builds.
"""

import dataclasses
import json
import os
import platform
import shutil
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tools import commands
from tools.artifacts import elf, wheels

VERSION = commands.PYTHON_VERSION
HOME = Path("/usr/lib/one/python")
LIBRARY = Path("lib", f"python{VERSION}")
LOCK = commands.ROOT / "packaging" / "python.json"
PLATFORMS = {"x86_64": "linux-64", "aarch64": "linux-aarch64"}
"""The kernel's name of an architecture -> conda's."""

UNUSED_PACKAGES = (
    *("ca-certificates", "tzdata", "libgcc"),  # The machine's are used.
    *("pip", "tk", "readline", "ncurses", "python_abi", "libpython"),
    *(f"ld_impl_{each}" for each in PLATFORMS.values()),
)
UNUSED_FILES = (
    *("site-packages/*", "config-*", "ensurepip", "venv", "test", "pydoc_data", "*.orig"),
    *("idlelib", "tkinter", "turtle*", "curses", "lib-dynload/readline.*"),
    *(f"lib-dynload/{each}*" for each in ("_curses", "_tkinter", "_test", "*_test.", "*xx")),
)
"""Of the standard library."""


@dataclass(frozen=True)
class Pin:
    """One of conda-forge's packages."""

    name: str
    version: str
    build: str
    platform: str
    sha256: str
    licence: str
    needs: list[str]

    @property
    def reference(self) -> str:
        """The package URL."""
        where = f"build={self.build}&channel=conda-forge&subdir={self.platform}"
        return f"pkg:conda/{self.name}@{self.version}?{where}"


def pins(machine: str = platform.machine()) -> list[Pin]:
    """Return the interpreter and its libraries for an architecture, or exit if there are none."""
    locked = json.loads(LOCK.read_text())
    if machine not in locked:
        commands.fail(f"packages can be built on {' and '.join(locked)}, but this is {machine}")
    return [Pin(**each) for each in locked[machine]]


def install(target: Path) -> None:
    """Create ``target`` with a Python that is meant to lie in ``HOME``, without bytecode."""
    wanted = pins()
    with tempfile.TemporaryDirectory(prefix="conda-", dir=target.parent) as scratch:
        whole = Path(scratch, "python")
        builds = [f"{each.name}=={each.version}={each.build}" for each in wanted]
        _create(whole, "--no-deps", "--no-pyc", "--copy", f"--relocate-prefix={HOME}", *builds)
        for pin in wanted:
            name = f"conda-meta/{pin.name}-{pin.version}-{pin.build}.json"
            record = json.loads((whole / name).read_text())
            if record["sha256"] != pin.sha256:
                commands.fail(f"{record['fn']} does not have the checksum that {LOCK} pins")
            texts = Path(record["extracted_package_dir"], "info/licenses")
            if texts.exists():  # SQLite has none: it is in the public domain.
                shutil.copytree(texts, target / "share/licenses" / pin.name)
        _copy_used(whole, target)
    commands.run("strip", "--strip-debug", *elf.files(target))
    # This keeps a user's own packages, in ~/.local, from replacing ours.
    (target / "pyvenv.cfg").write_text("include-system-site-packages = false\n")


def _copy_used(whole: Path, target: Path) -> None:
    """Copy the interpreter, the used modules, and the libraries that these are linked to."""
    for pattern in (*UNUSED_FILES, "**/__pycache__"):
        for path in list((whole / LIBRARY).glob(pattern)):
            shutil.rmtree(path) if path.is_dir() else path.unlink()
    shutil.copytree(whole / LIBRARY, target / LIBRARY)
    (target / "bin").mkdir()
    shutil.copy(whole / f"bin/python{VERSION}", target / "bin")
    (target / "bin/python3").symlink_to(f"python{VERSION}")
    waiting = list(elf.files(target))
    while waiting:
        for name in elf.needs(waiting.pop()).libraries:
            library, copy = whole / "lib" / name, target / "lib" / name
            if library.exists() and not copy.exists():
                shutil.copy(library, copy)
                waiting.append(copy)


def _create(prefix: Path, *words: str) -> str:
    """Run `micromamba create` with conda-forge alone, and return its report."""
    if shutil.which("micromamba") is None:
        commands.fail(
            "the packages' Python comes from conda-forge, and micromamba is not on the PATH",
            next_command="install micromamba, as in docs/development/releases.md",
        )
    glibc = f"CONDA_OVERRIDE_GLIBC={'.'.join(map(str, wheels.OLDEST_GLIBC))}"
    options = ("--yes", "--quiet", "--json", "--override-channels", "--channel=conda-forge")
    return commands.output("env", glibc, "micromamba", "create", *options, "-p", prefix, *words)


def _newest(conda_platform: str) -> list[Pin]:
    """Resolve the newest Python of ``VERSION``, and return it with the used packages it needs."""
    python = f"python={VERSION}.*=*_cp{VERSION.replace('.', '')}"  # not the free-threaded build
    nowhere = Path(tempfile.gettempdir(), f"unused-{os.getpid()}")
    report = json.loads(_create(nowhere, "--dry-run", f"--platform={conda_platform}", python))
    records: dict[str, Any] = {each["name"]: each for each in report["actions"]["LINK"]}
    used = records.keys() - UNUSED_PACKAGES
    found: dict[str, Pin] = {}
    waiting = ["python"]
    while waiting:
        it = records[waiting.pop()]
        needs = sorted(used & {each.split()[0] for each in it["depends"]})
        found[it["name"]] = Pin(
            it["name"], it["version"], it["build"], it["subdir"], it["sha256"], it["license"], needs
        )
        waiting += [name for name in needs if name not in found]
    return [found[name] for name in sorted(found)]


def main() -> None:
    locked = {
        machine: [dataclasses.asdict(pin) for pin in _newest(conda_platform)]
        for machine, conda_platform in PLATFORMS.items()
    }
    LOCK.write_text(json.dumps(locked, indent=2) + "\n")
    commands.say(f"wrote {LOCK.relative_to(commands.ROOT)}")


if __name__ == "__main__":
    main()
