"""Installs Ansible for the tests, in an environment of its own: ``python -m lab.ansible``."""

from pathlib import Path

from lab.goprograms import NotBuilt
from lab.venvs import LockedVenv

_VENV = LockedVenv("ansible", "clients.txt")


def program(name: str) -> Path:
    """Return the path of one of Ansible's programs.

    Raises:
        NotBuilt: Ansible is not installed.
    """
    if not _VENV.is_installed():
        raise NotBuilt("Ansible is not installed. Run: make prepare PARTS=clients")
    return _VENV.bin / name


if __name__ == "__main__":
    _VENV.install()
