"""The built-in drivers."""

from collections.abc import Sequence
from pathlib import Path

from oned.config.cloud import DEFAULT_TIMEOUTS, TimeoutSettings
from oned.controller.drivers.dummy import DummyDriver
from oned.controller.drivers.interface import Driver, StoredKeys, no_stored_keys
from oned.controller.drivers.ssh.driver import SshDriver


def drivers(
    ssh_directory: Path,
    private: Sequence[Path] = (),
    timeouts: TimeoutSettings = DEFAULT_TIMEOUTS,
    stored: StoredKeys = no_stored_keys,
) -> dict[str, Driver]:
    """Return the drivers, keyed by the name in an order's target.

    Args:
        ssh_directory: has the key and the known hosts.
        private: the server's other files and directories, which no user may import as an image.
        timeouts: how long to wait for hosts.
        stored: returns the host keys in the zone's database.
    """
    return {"dummy": DummyDriver(), "ssh": SshDriver(ssh_directory, private, timeouts, stored)}
