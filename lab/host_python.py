"""Installs pytest on the oldest Python that a host may have: ``python -m lab.host_python``."""

from contextlib import suppress
from pathlib import Path

from lab import conda
from lab.goprograms import NotBuilt
from lab.venvs import LockedVenv


def _venv() -> LockedVenv:
    return LockedVenv("host-python", "host-python.txt", conda.binary("python"))


def interpreter() -> Path:
    """Return the path of that Python, in an environment with pytest.

    Raises:
        NotBuilt: it is not installed.
    """
    if not (venv := _venv()).is_installed():
        raise NotBuilt("The hosts' Python has no pytest yet. Run: make prepare PARTS=host-python")
    return venv.bin / "python"


if __name__ == "__main__":
    conda.provide(["python"])
    with suppress(NotBuilt):  # It has said why.
        _venv().install()
