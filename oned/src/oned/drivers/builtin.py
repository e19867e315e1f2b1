"""The drivers that come with the server."""

from __future__ import annotations

from pathlib import Path

from oned.drivers.dummy import DummyDriver
from oned.drivers.interface import Driver
from oned.drivers.ssh.driver import SshDriver


def drivers(ssh_directory: Path) -> dict[str, Driver]:
    """Drivers by the name that an order's target has."""
    return {"dummy": DummyDriver(), "ssh": SshDriver(ssh_directory)}
