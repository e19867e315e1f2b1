"""Snapshots of the servers' volumes, as a storage system takes them."""

import signal

from lab.zonelab.zone import Zone


class Snapshot:
    """One server's database files at one instant, as after a power cut."""

    def __init__(self, zone: Zone, name: str) -> None:
        self._directory = zone.database(name).parent
        zone.signal(name, signal.SIGSTOP)
        try:
            self._files = {path: path.read_bytes() for path in self._directory.glob("one.db*")}
        finally:
            zone.signal(name, signal.SIGCONT)

    def revert(self) -> None:
        """Put the content back under a stopped server. The files keep their inodes."""
        for path in set(self._directory.glob("one.db*")) - self._files.keys():
            path.unlink()
        for path, content in self._files.items():
            path.write_bytes(content)
