"""Implements ``oned join``, ``setup``, ``pki serve`` and ``pki renew``.

These give a machine the certificates and settings of a zone's server. One server has the key of the
zone's CA, in the directory ``authority``, and issues the certificates of the others.
"""

import asyncio
import os
import re
import sys
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509

from oned.base import private
from oned.base.constants import CA_PORT
from oned.base.errors import JoinError, OnedError
from oned.cli.server import joining
from oned.cli.settings import settings
from oned.cli.terminal import echo
from oned.config import Config, Environment
from oned.fitness.conditions import AUTHORITY_DAYS
from oned.net.endpoint import located
from oned.net.pki import AUTHORITY_KEY
from oned.net.pki.validation import ROTATE_ADVICE
from oned.server.enrolment import first_server, issuer, renewal, returning
from oned.server.enrolment.calls import Address
from oned.server.enrolment.first_server import Step
from oned.server.enrolment.zone import Zone
from oned.server.installation.choices import Choices
from oned.server.sealing import deposits
from oned.server.sealing.layout import Layout
from oned.telemetry import logs
from oned.telemetry.destinations import Descriptor
from oned.telemetry.log_queue import LogQueue

_PORT_MAX = 65535


def address(text: str) -> Address:
    """Parse HOST, HOST:PORT or [HOST]:PORT. The default port is the CA's.

    Raises:
        JoinError: it is none of these.
    """
    host, colon, port = text.rpartition(":")
    if not colon or (":" in host and not host.endswith("]")):
        host = text
        port = str(CA_PORT)
    if not host or not re.fullmatch(r"[0-9]{1,5}", port) or int(port) > _PORT_MAX:
        raise JoinError(f'"{text}": must be the address of the server with the CA')
    return Address(host.strip("[]"), int(port))


def join(
    place: str, config_path: Path, *, force: bool, start: bool, choices: Choices | None = None
) -> None:
    """Join this machine to a zone through the CA's server at ``place``: see ``joining.join``."""
    joining.join(address(place), config_path, choices or Choices(), force=force, start=start)


def setup(config: Config, environment: Environment, authority: Path) -> None:
    """Create a first server's missing credentials, certificates and database.

    On any server, this also corrects the owner of the credentials. It then tries to renew outdated
    certificates and to update the files for sealed (encrypted) backups, and only warns if either
    fails.
    """
    private.give_back_credentials(environment.var)
    if not environment.is_located:
        environment = located(environment, config)
        if "ONED_ZONE_ENDPOINT" not in os.environ:
            environment = replace(environment, zone_endpoint=environment.server_endpoint)
    steps = first_server.decide(first_server.look(config, environment, authority, os.environ))
    first_server.make(steps, config, environment, authority, os.environ)
    descriptions = {
        Step.CREDENTIALS: f"oneadmin's credentials: {environment.auth_file}",
        Step.CERTIFICATE: f"certificate, issued by the CA in {authority}",
        Step.NAME: "certificate for this server's name in the zone",
        Step.DATABASE: f"database of a new zone, with this server: {environment.server_name}",
    }
    for step in steps:
        echo(f"Created {descriptions[step]}")
    if Step.NAME in steps:
        config, environment = settings(config.path)
    tls = config.api_tls
    if tls and not tls.certificate.exists() and (authority / AUTHORITY_KEY).exists():
        renew(config, environment, authority, None)
    try:
        for path in returning.catch_up(config, environment, authority):
            echo(f"Renewed: {path}")
    except OnedError as error:  # The server itself decides whether it can start.
        echo(f"Warning: the certificates were not renewed: {error}", err=True)
    _update_sealing(Layout(config, environment), authority)


def _update_sealing(machine: Layout, authority: Path, source: renewal.Source | None = None) -> None:
    """Update the files that this server needs for sealed (encrypted) backups.

    The sealing key is fetched from ``source`` if that is another server. Then the encrypted copy of
    the files that only root can read is refreshed. A failure only prints a warning.
    """
    try:
        if isinstance(source, renewal.There):
            for path in deposits.accept(machine, source.sealing_files()):
                echo(f"Received: {path}")
        deposits.refresh(machine, authority)
    except OnedError as error:
        echo(f"Warning: the files for sealed backups were not updated: {error}", err=True)


def serve_ca(config: Config, environment: Environment, authority: Path, port: int) -> None:
    """Serve requests to join and to renew certificates on ``port``, until stopped."""
    with LogQueue(Descriptor(sys.stderr)) as queue:
        logs.setup(config.log.debug_level, queue)
        zone = Zone(config, environment, authority)
        asyncio.run(issuer.serve(zone, config.peer.listen_address, port))


def renew(
    config: Config, environment: Environment, authority: Path, place: str | None, vouched: str = ""
) -> None:
    """Renew this server's certificates that are due, and update its files for sealed backups.

    ``place`` is the address of the CA's server, or None to find it. ``vouched`` is the fingerprint
    of a new CA to trust. A warning is printed if the CA expires soon.
    """
    if config.federation.solo:
        echo("This server is in no zone (SERVER_ID = -1): it has no certificates to renew")
        _update_sealing(Layout(config, environment), authority)
        return
    if not re.fullmatch(r"([0-9a-f]{64})?", vouched):
        raise JoinError("--trust takes the 64 hexadecimal digits that 'oned pki rotate' printed")
    where = address(place) if place else None
    source = renewal.find_source(config, environment, authority, where, vouched)
    renewed = renewal.renew(config, environment, source)
    for path in renewed:
        echo(f"Renewed: {path}")
    if not renewed:
        echo("No certificate is due")
    _update_sealing(Layout(config, environment), authority, source)
    end = x509.load_pem_x509_certificate(source.authorities()).not_valid_after_utc
    if end - datetime.now(UTC) < timedelta(days=AUTHORITY_DAYS):
        echo(f"Warning: the zone's CA expires on {end:%Y-%m-%d}. {ROTATE_ADVICE}", err=True)
