"""A lab's folder, settings and LAN."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.hostlab import releases, switch


@dataclass(frozen=True)
class Settings:
    """The content of lab.json. A lab without a ``lan`` is being created or removed."""

    lan: int | None = None
    hosts: int = 0
    kvm: bool = False
    full: bool = False
    debian: Sequence[int] = (releases.MACHINE,)


class Layout:
    """What the hosts of a lab have in common.

    Attributes:
        ssh_directory: key, known hosts and configuration, as ``ONED_SSH_DIR`` has them.
        shared: what every host has at /shared.
    """

    def __init__(self, folder: Path) -> None:
        self.folder = folder.resolve()
        self.ssh_directory = self.folder / "ssh"
        self.shared = self.folder / "shared"
        self.switch = switch.Switch(self.folder / "switch.pid")
        self._file = self.folder / "lab.json"

    @property
    def settings(self) -> Settings:
        return Settings(**json.loads(self._file.read_text())) if self._file.exists() else Settings()

    def address(self, number: int) -> str:
        lan = self.settings.lan
        assert lan is not None
        return switch.address(lan, number)
