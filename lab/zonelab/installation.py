"""Runs the programs as on a server's own machine, with its files below ``ONE_LOCATION``."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path
from typing import IO

from lab.processes import BenchmarkError

SECONDS = 300


class Machine:
    """Runs the programs with the files of one machine."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.etc, self.var = home / "etc", home / "var"
        for folder in (self.etc, self.var):
            folder.mkdir(parents=True)
        self.running: list[subprocess.Popen[str]] = []
        self.environment = {"ONE_LOCATION": str(home), "ONED_SERVER_NAME": home.name}

    def variables(self) -> dict[str, str]:
        """Return the whole environment of a program on this machine."""
        inherited = {k: v for k, v in os.environ.items() if not k.startswith("ONE")}
        return {**inherited, **self.environment, "ONE_AUTH": str(self.var / ".one/one_auth")}

    def _start(self, program: str, *words: object, stderr: int | IO[str]) -> subprocess.Popen[str]:
        return subprocess.Popen(
            [Path(sys.executable).parent / program, *map(str, words)],
            env=self.variables(),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            stderr=stderr,
        )

    def run(self, program: str, *words: object, given: str = "") -> tuple[int, str]:
        """Run a program with ``given`` as its input, and return its exit code and output."""
        process = self._start(program, *words, stderr=subprocess.STDOUT)
        try:
            output, _ = process.communicate(given, timeout=SECONDS)
        finally:
            process.kill()
        return process.returncode, output

    def succeeds(self, program: str, *words: object, given: str = "") -> str:
        """Run a program, and return its output. Raise BenchmarkError if it fails."""
        code, output = self.run(program, *words, given=given)
        if code:
            command = " ".join(map(str, (program, *words)))
            raise BenchmarkError(f"{command} on {self.home.name} exits with {code}: {output}")
        return output

    def edit(self, pattern: str, replacement: str) -> None:
        """Replace each match of a regular expression in oned.conf."""
        path = self.etc / "oned.conf"
        path.write_text(re.sub(pattern, replacement, path.read_text()))

    def accept(self, invitation: str, first: Machine, ca_address: str) -> None:
        """Run ``oned join --no-start`` with the token in ``invitation``, an output of ``first``."""
        (token,) = re.findall(r"echo (\S+) \|", invitation)
        # The command copies oned.conf. On real machines, both have the same paths.
        first.edit(str(first.etc), str(self.etc))
        self.succeeds("oned", "join", "--no-start", ca_address, given=f"{token}\n")
        first.edit(str(self.etc), str(first.etc))

    def serve(self, *words: object) -> None:
        """Run a command of ``oned`` in the background, until ``stop`` is called."""
        with (self.home / "log").open("a") as log:
            self.running.append(self._start("oned", *words, stderr=log))

    def stop(self) -> None:
        for process in self.running:
            process.send_signal(signal.SIGTERM)
        for process in self.running:
            process.communicate(timeout=SECONDS)
        self.running.clear()
