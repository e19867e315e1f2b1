"""Installs Ansible for the tests, in an environment of its own: ``python -m lab.ansible``."""

from __future__ import annotations

import hashlib
import subprocess
import sys
import venv
from pathlib import Path

from lab.goprograms import CACHE, NotBuilt

_REQUIREMENTS = Path(__file__).resolve().parents[1] / "requirements" / "clients.txt"
_DIGEST = hashlib.sha256(_REQUIREMENTS.read_bytes() + sys.version.encode()).hexdigest()
_HOME = CACHE.parent / "ansible" / _DIGEST[:16]
_STAMP = _HOME / ".installed"


def program(name: str) -> Path:
    """Return the path of one of Ansible's programs.

    Raises:
        NotBuilt: Ansible is not installed.
    """
    if not _STAMP.exists():
        raise NotBuilt("Ansible is not installed. Run: make prepare PARTS=clients")
    return _HOME / "bin" / name


def main() -> None:
    """Install the locked requirements, unless they are installed."""
    if _STAMP.exists():
        return
    venv.create(_HOME, clear=True, symlinks=True)
    install = (sys.executable, "-m", "pip", "--python", str(_HOME), "install", "-q", "--no-compile")
    subprocess.run([*install, "--require-hashes", "-r", str(_REQUIREMENTS)], check=True)
    _STAMP.touch()


if __name__ == "__main__":
    main()
