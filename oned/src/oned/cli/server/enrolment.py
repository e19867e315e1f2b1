"""Implements ``oned setup``, ``pki serve`` and ``pki renew``.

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
from oned.cli.server import steps
from oned.cli.terminal import echo
from oned.config import Config, Environment
from oned.fitness.conditions import AUTHORITY_DAYS
from oned.net.endpoint import located
from oned.net.pki import AUTHORITY_KEY
from oned.net.pki.validation import ROTATE_ADVICE
from oned.server.enrolment import issuer, plan, renewal
from oned.server.enrolment.calls import Address
from oned.server.enrolment.machine import observe
from oned.server.enrolment.plan import Step
from oned.server.enrolment.zone import Zone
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


def setup(path: Path) -> None:
    """Give the server whose oned.conf is at ``path`` what it lacks for a start: see ``plan``.

    This also corrects the owner of the credentials.
    """
    layout = steps.load(path)
    private.give_back_credentials(layout.environment.var)

    def create_database() -> None:
        environment = layout.environment
        if not environment.is_located:
            environment = located(environment, layout.config)
            if "ONED_ZONE_ENDPOINT" not in os.environ:
                environment = replace(environment, zone_endpoint=environment.server_endpoint)
        steps.create_database(replace(layout, environment=environment))

    steps.execute(plan.setup(observe(layout, os.environ)), path, {Step.DATABASE: create_database})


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
    if config.federation.solo and not (authority / AUTHORITY_KEY).exists():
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
