"""Writes the credentials, keys and folder that OpenNebula's services need on a server.

Every server writes them once it has the zone's content, so that FireEdge works on any of them, also
after a failover.
"""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import structlog

from oned.base import textfiles
from oned.base.errors import StorageError
from oned.model.accounts import services
from oned.model.federation import membership
from oned.model.tables.entry import Reader
from oned.model.zones import Zone
from oned.storage.backup import write_whole

SERVICES = ("sunstone", "onegate", "oneflow", "oneform", "oneks")
"""Each service reads serveradmin's credentials from its own file."""

FORECASTS = """\
# Forecasts in the charts of hosts and virtual machines: none are computed yet.
host:
  forecast: {enabled: false}
  forecast_far: {enabled: false}
virtualmachine:
  forecast: {enabled: false}
  forecast_far: {enabled: false}
"""
"""The content of forecast.conf. FireEdge serves no page while that file's folder is missing."""

ENDPOINTS = ".one/zone_servers"
"""Lists the URLs of the zone's servers, so that a machine with a copy of ``.one`` can find it."""

_log = structlog.get_logger()


def provide(var: Path, reader: Reader) -> None:
    """Create the services' missing files in the state directory ``var``.

    Auth files with a wrong password for serveradmin are replaced. Write errors are only logged,
    because the server itself does not need the files.
    """
    try:
        for path, text in _wanted(var, reader):
            write(var, path, text)
            _log.info("written for OpenNebula's services", file=str(path))
    except (OSError, StorageError) as error:
        _log.warning("OpenNebula's services may lack files on this server", error=str(error))


def write(var: Path, path: Path, text: str) -> None:
    """Write a file for the owner of ``var``; raises OSError or StorageError."""
    write_whole(path, text.encode())
    _give_to_owner(path, var)


def read_endpoints(var: Path) -> list[str]:
    """Return the URLs in ``ENDPOINTS`` of the state directory ``var``; none if it is unreadable."""
    with suppress(OSError, ValueError):
        return (var / ENDPOINTS).read_text(encoding="utf-8").split()
    return []


def missing_forecasts(var: Path) -> Iterator[tuple[Path, str]]:
    """Yield the path and text of FireEdge's forecast.conf, unless ``var`` has a probes folder."""
    probes = var / "remotes" / "etc" / "im"
    if not any(probes.glob("*-probes.d")):
        yield probes / "kvm-probes.d" / "forecast.conf", FORECASTS


def _wanted(var: Path, reader: Reader) -> Iterator[tuple[Path, str]]:
    """Yield the path and text of each service file that has to be written in ``var``."""
    yield from _missing_credentials(var, reader)
    zone = Zone.load(reader, membership.zone_id(reader))
    endpoints = [server.get("ENDPOINT", "") for server in zone.servers.values()] if zone else []
    if endpoints != read_endpoints(var):
        yield var / ENDPOINTS, "".join(f"{endpoint}\n" for endpoint in endpoints)
    # In a pod, the parent of mounted hook scripts belongs to root, and FireEdge runs elsewhere.
    remotes = var / "remotes"
    if not remotes.exists() or os.access(remotes, os.W_OK) or (remotes / "etc").exists():
        yield from missing_forecasts(var)


def _missing_credentials(var: Path, reader: Reader) -> Iterator[tuple[Path, str]]:
    """Yield the path and text of each missing or invalid auth file, and of a missing FireEdge key.

    Yield nothing if the zone stores no password for the services.
    """
    password = services.password(reader)
    if not password:
        return
    credentials = f"{services.NAME}:{password}\n"
    for service in SERVICES:
        path = var / ".one" / f"{service}_auth"
        if not _has_valid_credentials(path, reader):
            yield path, credentials
    key = var / ".one" / "fireedge_key"
    if not key.exists():
        # Without a newline: FireEdge would take it for a part of the key.
        yield key, services.fireedge_key(password)


def _give_to_owner(path: Path, var: Path) -> None:
    """As root, chown a file and its parent folders below ``var`` to the owner of ``var``.

    A server may run as root, but the services that read the file do not.
    """
    if os.geteuid() == 0:
        owner = var.stat()
        for entry in (path, *path.parents[: len(path.relative_to(var).parts) - 1]):
            os.chown(entry, owner.st_uid, owner.st_gid)


def _has_valid_credentials(path: Path, reader: Reader) -> bool:
    """Whether a file has valid credentials for serveradmin, or names another user."""
    try:
        name, _, password = textfiles.first_line(textfiles.read_text(path)).partition(":")
    except FileNotFoundError, textfiles.NotText:
        return False
    return bool(name) and (name != services.NAME or services.is_right(reader, password))
