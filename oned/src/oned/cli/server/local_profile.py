"""Gives a local zone the protections of the production profile that apply on loopback.

These are the profile's settings, sealed backups and protected credentials. The recovery key is left
in the zone's directory, outside those of the servers.
"""

from pathlib import Path

from oned.base import textfiles
from oned.cli.client import ClientError
from oned.cli.polling import attempts
from oned.cli.server.local_server import LocalServer, load_server
from oned.cli.server.local_zone import POLL_SECONDS, WAIT_SECONDS, LocalZone, Status, zone_id
from oned.cli.toolkit.outages import is_outage
from oned.config import load_environment, profile
from oned.fitness.problems import PLAIN_CREDENTIALS
from oned.server.sealing import deposits
from oned.server.sealing.layout import Layout
from oned.storage.sealed.keys import Keyring, RecoveryKey, SealingKey
from oned.template import with_attributes


def write_files(zone: LocalZone) -> None:
    """Give each server the profile's settings and the sealing key, unless it has them.

    What one server has goes to the others. A running server needs a restart.
    """
    key = _sealing_key(zone) or _recovery_key(zone.directory).sealing_keys()[0]
    chosen = {setting.name: setting.added_to("") for setting in profile.SETTINGS} | _chosen(zone)
    for name in zone.servers:
        _complete(zone, name, key, chosen)


def inherit(zone: LocalZone) -> None:
    """Give the servers that have never started the settings and sealing key of the others."""
    for name in zone.servers.keys() - zone.entries.keys():
        _complete(zone, name, _sealing_key(zone), _chosen(zone))


def _complete(zone: LocalZone, name: str, key: SealingKey | None, chosen: dict[str, str]) -> None:
    """Give a server ``key`` and the settings in ``chosen``, if it has none of its own."""
    server = zone.servers[name]
    if names := [it.name for it in profile.missing(server.config) if it.name in chosen]:
        path = server.config.path
        text = textfiles.read_text(path)
        for setting in names:
            text = with_attributes(text, chosen[setting], [setting])
        path.write_text(text, encoding="utf-8")
        server = zone.servers[name] = load_server(server.directory)
    if key and not _keyring(server).seals():
        variables = server.environment(auth_file=zone.auth_file, zone_endpoint="", bootstrap="")
        machine = Layout(server.config, load_environment(server.config, variables))
        deposits.turn_on(machine, key, zone.directory / "authority")


def _keyring(server: LocalServer) -> Keyring:
    return Keyring.of(server.config.path)


def _sealing_key(zone: LocalZone) -> SealingKey | None:
    """Return the key of the first server that seals its backups, or None."""
    keyrings = map(_keyring, zone.servers.values())
    return next((keyring.sealing_key() for keyring in keyrings if keyring.seals()), None)


def _chosen(zone: LocalZone) -> dict[str, str]:
    """Map each setting of the profile that a server has to the oned.conf of the first such one."""
    return {
        setting.name: textfiles.read_text(server.config.path)
        for server in reversed(zone.servers.values())
        for setting in profile.SETTINGS
        if setting.is_chosen(server.config)
    }


def _recovery_key(directory: Path) -> RecoveryKey:
    """Read the recovery key in a zone's directory, after creating it if there is none."""
    path = directory / profile.RECOVERY_KEY
    if not path.exists():
        RecoveryKey.generate().save(path)
    return RecoveryKey.read(path)


def protect_credentials(zone: LocalZone) -> None:
    """Begin the conversion of the running zone's credentials, unless that has been done.

    Raises:
        ClientError: the zone refuses, or stays unavailable.
    """
    for _ in attempts(WAIT_SECONDS, POLL_SECONDS):
        leader, status = zone.wait_for_leader()
        try:
            client = zone.client(zone.servers[leader].endpoint)
            client.call("one.zone.protectcredentials", zone_id(status))
        except ClientError as error:  # A server that has just started must first check its key.
            if not is_outage(failure := error):
                raise
        else:
            return
    raise failure


def wait_until_protected(zone: LocalZone) -> None:
    """Wait until no server lists unprotected credentials any more. Raises ``ServerFailed``."""

    def is_protected(status: Status) -> bool:
        lacks = {lack["name"] for lack in status.get("lacks", ())}
        return status.get("credentials") == "protected" and PLAIN_CREDENTIALS.name not in lacks

    for name in zone.servers:
        zone.wait(name, "done converting credentials", is_protected)
