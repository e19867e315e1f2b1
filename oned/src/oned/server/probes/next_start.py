"""Finds what would keep this server from starting again, while it still runs."""

import asyncio
import os
from collections.abc import Iterator, Mapping
from pathlib import Path

from oned.base.advice import PACKAGE
from oned.base.background import until_tick
from oned.base.errors import ConfigError
from oned.config import Config, environment_file, load_config, load_environment
from oned.fitness import problems
from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.server.probes.files import Background, Watched

PAUSE_SECONDS = 5.0

_UNIT_FOLDERS = ("etc/systemd/system", "usr/lib/systemd/system", "lib/systemd/system")


class NextStart(Probe[None]):
    """Checks the settings on disk and, if systemd runs the server, that its unit is enabled.

    Args:
        config: the settings with which the server has started.
        platform: that of its installation.
        root: the directory that has ``etc`` and ``proc``.
    """

    name = "next_start"

    def __init__(self, config: Config, platform: str, root: Path = Path("/")) -> None:
        self._config = config
        self._root = root
        self._unit = _own_unit(root) if platform == PACKAGE else ""
        self._files = {
            "oned.conf": Watched(config.path, self._refuses_config),
            environment_file.NAME: Watched(
                config.path.with_name(environment_file.NAME), self._refuses_variables
            ),
        }
        self._background: Background[list[Finding]] = Background()
        self._findings: list[Finding] = []

    async def run(self) -> None:
        """Call ``step`` every ``PAUSE_SECONDS``, until cancelled."""
        while True:
            await asyncio.sleep(until_tick(PAUSE_SECONDS))
            await self.step()

    async def step(self) -> None:
        """Check the files again. While they hang, the last result stays."""
        if (findings := await self._background.result(self._check)) is not None:
            self._findings = findings

    def judge(self, _peers: Mapping[str, None]) -> Iterator[Finding]:
        """Yield a finding for the first obstacle to the next start, if there is one."""
        yield from self._findings

    def _check(self) -> list[Finding]:
        """Return a finding for the first obstacle, or none. This blocks.

        A finding is public, so it does not quote the error, which may quote a secret.
        """
        for name, is_refused in self._files.items():
            if is_refused.value():
                return [problems.NEXT_START.found(f"would refuse its {name} at its next start")]
        if self._unit and not _is_enabled(self._root, self._unit):
            text = "would not start after a reboot: its unit is not enabled"
            remedy = f"Run 'systemctl enable {self._unit}' there."
            return [problems.NEXT_START.found(text, remedy=remedy)]
        return []

    def _refuses_config(self, path: Path) -> bool:
        """Return True if the oned.conf at ``path`` is missing, unreadable or invalid."""
        try:
            load_config(path, os.environ)
        except ConfigError:
            return True
        return False

    def _refuses_variables(self, _path: Path) -> bool:
        """Return True if oned.env has an invalid value."""
        variables, _ = environment_file.read(self._config.path)
        try:
            if variables:
                load_environment(self._config, {**os.environ, **variables})
        except ConfigError:
            return True
        return False


def _own_unit(root: Path) -> str:
    """Return the name of the system service that runs this process, or "" if that is unknown."""
    try:
        groups = (root / "proc/self/cgroup").read_text().splitlines()
    except OSError:
        return ""
    units = (group.rpartition("/system.slice/")[2] for group in groups)
    return next((unit for unit in units if unit.endswith(".service") and "/" not in unit), "")


def _is_enabled(root: Path, unit: str) -> bool:
    """Return True if another unit wants or requires ``unit``, as ``systemctl enable`` arranges.

    The links are read, because ``systemctl is-enabled`` needs D-Bus for any user but root.
    """
    return any(
        (links / unit).is_symlink()
        for folder in _UNIT_FOLDERS
        for kind in ("wants", "requires")
        for links in (root / folder).glob(f"*.{kind}")
    )
