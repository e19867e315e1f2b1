"""Starts and stops the package's systemd units."""

import os
import shutil
import subprocess
from pathlib import Path

from oned.base import textfiles
from oned.base.constants import CONFIG_PATH
from oned.base.errors import JoinError
from oned.config import environment_file

UNIT = "opennebula.service"
CA_UNIT = "opennebula-ca.service"
BACKUP_UNIT = "opennebula-backup.service"


def systemctl(verb: str, unit: str) -> bool:
    """Run ``systemctl VERB UNIT`` and return True, or return False without systemd or that unit.

    Raises:
        JoinError: the command failed.
    """
    if (program := _program_for(unit)) is None:
        return False
    done = subprocess.run(  # noqa: S603
        [program, verb, unit], capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise JoinError(f"systemctl {verb} {unit}: {done.stderr.strip()}")
    return True


def is_installed() -> bool:
    """Return True if systemd runs, and has the server's unit."""
    return _program_for(UNIT) is not None


def adopt(config_path: Path) -> bool:
    """Return True if the package's unit runs the server whose oned.conf is at ``config_path``.

    In that case ONE_AUTH is set as the unit has it, since the caller's may name another login.
    """
    if config_path.absolute() != Path(CONFIG_PATH) or not is_installed():
        return False
    file = config_path.with_name(environment_file.NAME)
    variables = environment_file.parse(textfiles.read_text(file))[0] if file.exists() else {}
    os.environ["ONE_AUTH"] = variables.get("ONE_AUTH", "")
    return True


def _program_for(unit: str) -> str | None:
    """Return the path of ``systemctl`` if systemd runs and has this unit."""
    program = shutil.which("systemctl")
    if program is None or not Path("/run/systemd/system").exists():
        return None
    known = subprocess.run([program, "cat", unit], capture_output=True, check=False)  # noqa: S603
    return None if known.returncode else program
