"""Prepares and caches the packages' Python, with oned's locked dependencies and all bytecode."""

import hashlib
import re
import shutil
import tempfile
from pathlib import Path

from tools import commands
from tools.artifacts import elf, interpreter, wheels

REQUIREMENTS = commands.ROOT / "requirements" / "oned.txt"
SITE = interpreter.LIBRARY / "site-packages"
MACHINE_LIBRARIES = re.compile(r"(lib(c|dl|m|pthread|rt|util|gcc_s|stdc\+\+)|ld-linux-.*)\.so\.\d")
"""Those of glibc and GCC, which the packages depend on."""


def prepare() -> Path:
    """Return the folder of the Python, and create it unless it is up to date."""
    recipe = (interpreter.LOCK, REQUIREMENTS, interpreter.__file__, wheels.__file__, __file__)
    content = hashlib.sha256(b"".join(Path(each).read_bytes() for each in recipe)).hexdigest()
    runtime = wheels.CACHE / f"python-{content[:12]}"
    if not runtime.exists():
        commands.require("readelf", "strip")
        _build(runtime)
    return runtime


def compile_modules(home: Path, folder: Path) -> None:
    """Write the bytecode of a folder below ``home``, with the Python that is there."""
    # The packaged sources never change, so Python need not check the bytecode against them.
    options = ("-q", "-f", "-j", "0", "--invalidation-mode", "unchecked-hash")
    place = ("-d", interpreter.HOME / folder, home / folder)
    commands.run(home / "bin/python3", "-IB", "-m", "compileall", *options, *place)


def _unmet_needs(folder: Path) -> list[str]:
    """Say what the binaries below a folder need that the oldest supported system may lack."""
    binaries = list(elf.files(folder))
    own = {path.name for path in binaries}
    found = []
    for path in binaries:
        needs = elf.needs(path)
        lacking = [it for it in needs.libraries - own if not MACHINE_LIBRARIES.fullmatch(it)]
        if needs.glibc > wheels.OLDEST_GLIBC:
            lacking.append(f"glibc {'.'.join(map(str, needs.glibc))}")
        found += [f"{path.relative_to(folder)} needs {each}" for each in sorted(lacking)]
    return found


def _build(runtime: Path) -> None:
    """Create the folder that ``prepare`` returns, and delete its predecessors."""
    commands.say(f"preparing Python {interpreter.VERSION} for the packages, once")
    with tempfile.TemporaryDirectory(prefix="runtime-", dir=wheels.CACHE) as made:
        home, folder = Path(made, "python"), wheels.CACHE / f"wheels-{interpreter.VERSION}"
        interpreter.install(home)
        wheels.collect(interpreter.VERSION, [REQUIREMENTS], folder)
        for wheel in folder.glob("*.whl"):
            shutil.unpack_archive(wheel, home / SITE, "zip")
        for data in (home / SITE).glob("*.data"):
            if any(it.is_file() and not it.match("man/*/*") for it in data.rglob("*")):
                commands.fail(f"{data.name} needs an installer: unpacking the wheel is not enough")
            shutil.rmtree(data)  # It has only manual pages.
        if unmet := _unmet_needs(home):
            commands.fail("\n  ".join(["the packages would not run everywhere:", *unmet]))
        compile_modules(home, interpreter.LIBRARY)
        for former in wheels.CACHE.glob("python-*"):
            shutil.rmtree(former)
        home.rename(runtime)
