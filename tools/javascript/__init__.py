"""Checks the repository's JavaScript with the linter Biome and the type checker tsc.

Every script is checked, except those of release 0.5, which ``unchecked.txt`` lists. That list never
grows. Both tools come from npm, in the versions of ``package-lock.json``. To change a version, edit
``package.json``, and run ``npm install --package-lock-only`` in this directory.
"""

import fcntl
import hashlib
import json
import re
import shutil
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

from lab import goprograms
from lab.goprograms import NotBuilt
from tools import commands

_HERE = Path(__file__).parent
_LOCK = _HERE / "package-lock.json"
_DIGEST = hashlib.sha256(_LOCK.read_bytes()).hexdigest()[:12]
_CACHE = goprograms.CACHE.parent / f"javascript-{_DIGEST}"
_INSTALLED = _CACHE / "installed"
_PATTERNS = ("*.[jt]s", "*.[cm][jt]s", "*.[jt]sx")
_EXPORT = re.compile(r"^export (?:const|let|class|function|async function) (\w+)", re.MULTILINE)

MODULES = _CACHE / "node_modules"
"""Also has the libraries of the manual's search."""
UNCHECKED = frozenset((_HERE / "unchecked.txt").read_text().split())


def install() -> None:
    """Install the locked tools into the user's cache, unless they are there. Needs no root."""
    _CACHE.mkdir(parents=True, exist_ok=True)
    with (_CACHE / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # CI runs the lint and the tests concurrently.
        if not _INSTALLED.exists():
            commands.require("npm")
            for file in (_HERE / "package.json", _LOCK):
                shutil.copy(file, _CACHE)
            options = (
                "--engine-strict",
                "--ignore-scripts",
                "--include=dev",
                "--no-audit",
                "--no-fund",
            )
            commands.run("npm", "ci", "--prefix", _CACHE, *options)
            _INSTALLED.touch()


def list_scripts(root: Path) -> set[str]:
    """Return the relative paths of a checkout's scripts, including those not yet added to Git."""
    options = ("-z", "--cached", "--others", "--exclude-standard")
    listing = commands.output("git", "-C", root, "ls-files", *options, "--", *_PATTERNS)
    return {name for name in listing.split("\0") if (root / name).is_file()}


def check(root: Path) -> dict[str, str]:
    """Check a checkout's new scripts, and return the output of each tool that fails, by its name.

    tsc checks every file that a script imports, and infers wrong types from code without
    annotations. So the tools run on a temporary copy, in which stubs replace the unchecked scripts.

    Raises:
        NotBuilt: the tools are not installed.
    """
    scripts = list_scripts(root)
    if not (new := sorted(scripts - UNCHECKED)):
        return {}
    if not _INSTALLED.exists():
        raise NotBuilt("Biome and tsc are not installed yet: make prepare PARTS=lint")
    with TemporaryDirectory() as folder:
        for name in scripts:
            copy = Path(folder, name)
            copy.parent.mkdir(parents=True, exist_ok=True)
            source = (root / name).read_text()
            copy.write_text(_build_stub(source) if name in UNCHECKED else source)
        shutil.copy(_HERE / "biome.json", folder)
        project = {"extends": str(_HERE / "tsconfig.json"), "files": new}
        Path(folder, "tsconfig.json").write_text(json.dumps(project))
        failures = {}
        for tool, *arguments in (("biome", "lint", "--error-on-warnings", *new), ("tsc",)):
            command = [str(MODULES / ".bin" / tool), *arguments]
            done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
            if done.returncode:
                failures[tool] = done.stdout + done.stderr
        return failures


def _build_stub(source: str) -> str:
    """Return a module that exports the same names as ``source``, each with the type ``any``."""
    return "".join(f"/** @type {{any}} */ export let {name};\n" for name in _EXPORT.findall(source))
