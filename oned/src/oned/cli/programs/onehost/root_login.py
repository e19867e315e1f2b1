"""Runs a script on a host as root, with the caller's own ``ssh`` and its settings."""

import shutil
import subprocess
from collections import defaultdict
from contextlib import suppress
from pathlib import Path

from oned.cli.toolkit.resource import CommandError

RUN_SECONDS = 3600
"""The timeout of a script, which may wait for another package manager, and then download."""

_SSH_FAILED = 255
_ERROR_LINES = 20
_OPTIONS = (
    *("-T", "-oConnectTimeout=20", "-oServerAliveInterval=15", "-oServerAliveCountMax=8"),
    # One connection serves both runs, so that a password is asked for once.
    *("-oControlMaster=auto", "-oControlPersist=600"),
)


class RootLogin:
    """The login to one host, as root or as a user who may use sudo without a password.

    Args:
        host: a valid host name or address.
        user: the account on the host.
        socket: an unused path in a private directory, for the shared connection.
    """

    def __init__(self, host: str, user: str, socket: Path) -> None:
        if (ssh := shutil.which("ssh")) is None:
            raise CommandError(
                "ssh is not installed here. Install OpenSSH's client, or use --script"
            )
        self.host = host
        self._user = user
        self._ssh = (ssh, *_OPTIONS, "-S", str(socket), "-l", user)

    def run(self, script: str, *arguments: str) -> dict[str, list[str]]:
        """Run a script, and return the texts of its ``KIND: TEXT`` lines by kind.

        Raises:
            CommandError: the login or the script has failed.
        """
        sudo = () if self._user == "root" else ("sudo", "-n")
        command = (*sudo, "sh", "-s", "--", *arguments)
        try:
            done = self._call(*self._trust_options(), "--", self.host, *command, text=script)
        except subprocess.TimeoutExpired:
            raise CommandError(f"{self.host} has not finished in {RUN_SECONDS} seconds") from None
        if done.returncode:
            raise CommandError(self._explain(done))
        lines = defaultdict(list)
        for line in done.stdout.splitlines():
            kind, _, text = line.partition(": ")
            lines[kind].append(text)
        return lines

    def close(self) -> None:
        """End the shared connection, if there is one."""
        with suppress(subprocess.TimeoutExpired):
            self._call("-O", "exit", "--", self.host)

    def _trust_options(self) -> tuple[str, ...]:
        """Return the option that accepts a host's first key, unless the caller's settings decide.

        The command shows that key before its confirmation. ssh still refuses a changed one.
        """
        settings = self._call("-G", "--", self.host).stdout.splitlines()
        return ("-oStrictHostKeyChecking=accept-new",) * ("stricthostkeychecking ask" in settings)

    def _call(self, *arguments: str, text: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(  # noqa: S603 (the host stands behind --)
            [*self._ssh, *arguments],
            input=text,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=RUN_SECONDS,
            check=False,
        )

    def _explain(self, done: subprocess.CompletedProcess[str]) -> str:
        """Return the message for a failed run, with the end of its standard error."""
        lines = [it for it in done.stderr.splitlines() if not it.startswith("Warning: Permanently")]
        reason = "\n".join(lines[-_ERROR_LINES:]) or f"exit code {done.returncode}"
        if done.returncode == _SSH_FAILED:
            return (
                f"ssh {self._user}@{self.host} has failed: {reason}\nName a user with sudo as"
                f" USER@{self.host}, or run the output of 'onehost prepare --script' on the host."
            )
        if self._user != "root" and "sudo:" in reason:
            return (
                f"{self._user}@{self.host} cannot use sudo without a password: {reason}\n"
                "Run the output of 'onehost prepare --script' on the host instead."
            )
        return f"{self.host}: {reason}"
