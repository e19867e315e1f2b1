"""Virtual environments for programs that are too large or too rarely used to belong in .venv."""

import fcntl
import hashlib
import subprocess
import sys
import venv
from pathlib import Path

from lab.goprograms import CACHE


class LockedVenv:
    """The cached environment of one lock file in requirements/, for the running Python."""

    def __init__(self, name: str, lock_file: str) -> None:
        self._requirements = Path(__file__).resolve().parents[1] / "requirements" / lock_file
        digest = hashlib.sha256(self._requirements.read_bytes() + sys.version.encode()).hexdigest()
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
            venv.create(self._home, clear=True, symlinks=True)
            pip = (sys.executable, "-m", "pip", "--python", str(self._home))
            options = ("-q", "--no-compile", "--require-hashes")
            subprocess.run([*pip, "install", *options, "-r", str(self._requirements)], check=True)
            self._stamp.touch()
