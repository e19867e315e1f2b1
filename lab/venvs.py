"""Virtual environments for programs that are too large or too rarely used to belong in .venv."""

import fcntl
import hashlib
import subprocess
import sys
from pathlib import Path

from lab.goprograms import CACHE


class LockedVenv:
    """The cached environment of one lock file in requirements/."""

    def __init__(self, name: str, lock_file: str, python: Path | None = None) -> None:
        """``python`` is the interpreter, by default the running one."""
        self._python = python or sys.executable
        self._requirements = Path(__file__).resolve().parents[1] / "requirements" / lock_file
        identity = str(python or sys.version).encode()
        digest = hashlib.sha256(self._requirements.read_bytes() + identity).hexdigest()
        self._home = CACHE.parent / name / digest[:16]
        self._stamp = self._home / ".installed"
        self.bin = self._home / "bin"

    def is_installed(self) -> bool:
        return self._stamp.exists()

    def install(self) -> None:
        """Install the requirements, unless they are installed. Concurrent callers wait."""
        self._home.parent.mkdir(parents=True, exist_ok=True)
        with self._home.with_suffix(".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if self.is_installed():
                return
            subprocess.run([self._python, "-m", "venv", "--clear", self._home], check=True)
            pip = (str(self.bin / "python"), "-m", "pip", "--disable-pip-version-check")
            options = ("-q", "--no-compile", "--require-hashes")
            subprocess.run([*pip, "install", *options, "-r", str(self._requirements)], check=True)
            self._stamp.touch()
