"""make runs nothing on another Python than the one that it was given."""

import subprocess
import sys
from pathlib import Path

import pytest

from tools.commands import ROOT
from tools.envs import deps


def planned(folder: Path, *words: str) -> str:
    """What make would run, whatever the make that runs this test was given."""
    command = ["make", "--dry-run", "-f", ROOT / "Makefile", *words]
    return subprocess.check_output(command, cwd=folder, env={"PATH": "/usr/bin:/bin"}, text=True)


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """A folder whose .venv is up to date, and has this Python."""
    for name in ("requirements", "oned", "operator", ".python-version"):
        (tmp_path / name).symlink_to(ROOT / name)
    (tmp_path / ".venv/bin").mkdir(parents=True)
    (tmp_path / ".venv/bin/python").symlink_to(sys.executable)
    (tmp_path / ".venv/.installed").touch()
    return tmp_path


@pytest.mark.parametrize("verb", ["test", "run"])
def test_only_another_python_that_is_named_replaces_the_environment(checkout: Path, verb: str):
    assert "--recreate" not in planned(checkout, verb, f"PYTHON={sys.executable}")
    (checkout / ".venv/bin/python").unlink()
    (checkout / ".venv/bin/python").symlink_to("/bin/echo")
    assert "--recreate" in planned(checkout, verb, f"PYTHON={sys.executable}")
    assert "--recreate" not in planned(checkout, verb)


def test_a_python_that_is_too_old_is_refused(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(deps.commands, "PYTHON_VERSION", "4.0")
    monkeypatch.setattr(sys, "argv", ["deps"])
    with pytest.raises(SystemExit, match=r"Python 4\.0 is needed, and this is 3\."):
        deps.main()
