"""Gives the servers of a local zone the sealing key of its recovery key, if it has one."""

from oned.cli.server.local_zone import LocalZone
from oned.config import load_environment
from oned.server.sealing import deposits
from oned.server.sealing.layout import Layout
from oned.storage.sealed.keys import LOOSE_RECOVERY_KEY, Keyring, RecoveryKey, SealingKey


def create_key(zone: LocalZone) -> None:
    """Seal a new zone's backups for a recovery key in its directory, outside the servers' own."""
    if not (path := zone.directory / LOOSE_RECOVERY_KEY).exists():
        RecoveryKey.generate().save(path)
    _install(zone, RecoveryKey.read(path).sealing_keys()[0])


def inherit(zone: LocalZone) -> None:
    """Give the servers that have never started the sealing key of the others, if they have one."""
    keyrings = (Keyring.of(server.config.path) for server in zone.servers.values())
    if key := next((keyring.sealing_key() for keyring in keyrings if keyring.seals()), None):
        _install(zone, key)


def _install(zone: LocalZone, key: SealingKey) -> None:
    """Give ``key`` to each server that has never started, and has none of its own."""
    for name, server in zone.servers.items():
        if name not in zone.entries and not Keyring.of(server.config.path).seals():
            variables = server.environment(auth_file=zone.auth_file, zone_endpoint="", bootstrap="")
            machine = Layout(server.config, load_environment(server.config, variables))
            deposits.turn_on(machine, key, zone.directory / "authority")
