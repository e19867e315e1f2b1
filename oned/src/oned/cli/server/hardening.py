"""``oned harden``: gives this server of a running zone what it lacks of the production profile.

HTTPS takes two rounds over the servers. The first adds it beside HTTP, because clients, and
servers that are still to come, call over HTTP. The second turns HTTP off.
"""

import os
import shlex
import socket
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from oned.agent.trust import client_context
from oned.base import textfiles
from oned.base.errors import JoinError
from oned.cli.confirmation import agrees
from oned.cli.server import draining, protecting, units
from oned.cli.settings import settings as load_settings
from oned.cli.terminal import echo
from oned.cli.toolkit import outages
from oned.cli.toolkit.own_zone import local_status
from oned.config import parse_config, profile
from oned.config.installation import installation_of
from oned.manual import cite
from oned.model.accounts.protection import State
from oned.net import pki
from oned.net.pki.files import load_certificate, write
from oned.server import identity
from oned.server.enrolment import joining, renewal
from oned.server.installation import checks, settings
from oned.server.probes.backups import NIGHTLY_FILE
from oned.server.sealing import deposits
from oned.server.sealing.layout import Layout
from oned.storage.sealed.keys import Keyring

DRAIN_SECONDS = 600.0
RESTART_DUE = ".restart-due"
"""A marker beside oned.conf from its change to the restart, for a run that is interrupted."""

_APPEND = 1
_FIRST_ROUND = "First run 'oned harden' without --https-only on every server"
_SOLO = (
    "A server without a zone (SERVER_ID = -1) has no CA to renew its certificate. To enable HTTPS,"
    f" see {cite('tls')}"
)


class Step(NamedTuple):
    """A change: what the user is told beforehand, and what makes it."""

    text: str
    run: Callable[[], object]


def harden(config_path: Path, *, https_only: bool, confirm: bool) -> None:
    """Show what this server lacks, ask unless ``confirm``, and add it. This can be repeated."""
    path = config_path.absolute()
    joining.require_writable(path, "harden")
    is_packaged = units.adopt(path)
    machine = Layout(*load_settings(path))
    if local := installation_of(machine.config, machine.environment).directory:
        command = f"oned zone harden --dir {shlex.quote(local)}"
        raise JoinError(f"This server is part of a local zone. Run: {command}")
    status = local_status(machine.config.admin)
    if not status.get("serving"):
        raise JoinError(
            "This server does not serve. Start it, and wait until its zone has a leader"
        )
    steps = list(_plan(machine, status, https_only=https_only, is_packaged=is_packaged))
    if not steps:
        echo("There is nothing to change on this server.")
    else:
        echo("This will:")
        for step in steps:
            echo(f"  - {step.text}")
        if not (confirm or agrees()):
            echo("Nothing was changed. To do this, add --confirm.")
            return
    for step in steps:
        step.run()
    _advise(Layout(*load_settings(path)))


def _plan(
    machine: Layout, status: Mapping[str, Any], *, https_only: bool, is_packaged: bool
) -> Iterator[Step]:
    """Yield the steps that are still needed. Raise ``JoinError`` if one could not succeed."""
    config = machine.config
    var = machine.environment.var
    source = None
    if not config.federation.solo:
        source = renewal.find_source(config, machine.environment, machine.folders["ca"], None)
    seals = Keyring.of(config.path).seals()
    if not seals:
        yield _sealing(machine, source)
    if status["credentials"] != State.PROTECTED and not config.standby:
        yield Step(
            "hash the passwords and encrypt the other credentials. This applies to a whole"
            f" federation, and cannot be undone: see {cite('protect-credentials')}",
            lambda: protecting.protect_credentials(machine),
        )
    text, changes = _new_settings(machine, source, https_only=https_only)
    endpoint = urlsplit(identity.zone_endpoint(var / "one.db"))
    if https_only and endpoint.scheme == "http" and endpoint.port == config.port:
        url = endpoint._replace(scheme="https").geturl()
        yield Step(f"change the zone's ENDPOINT to {url}", lambda: _set_endpoint(machine, url))
    if changes:
        yield Step(
            f"change {config.path}, to {'; and to '.join(changes)}",
            lambda: _rewrite(machine, text, source),
        )
    if changes or config.path.with_name(RESTART_DUE).exists():
        yield Step(
            "restart this server, once the zone can spare it"
            if is_packaged
            else "leave it to you to restart this server",
            lambda: _restart(machine, is_packaged=is_packaged),
        )
    if is_packaged and not (seals and (var / NIGHTLY_FILE).exists()):
        yield Step("take the first sealed backup", protecting.back_up)


def _new_settings(
    machine: Layout, source: renewal.Source | None, *, https_only: bool
) -> tuple[str, list[str]]:
    """Return oned.conf with what it lacks, and a phrase for each change."""
    config = machine.config
    text = profile.with_settings(textfiles.read_text(config.path), config)
    changes = [setting.effect for setting in profile.missing(config)]
    if https_only and config.api_scheme != "https":
        _require_https_on_peers(machine, source)
        text = settings.with_https(text, config, allows_http=False)
        changes.append("turn plain HTTP off, so that clients which still use it fail")
    elif config.api_tls is None and source is not None:
        text = settings.with_https(text, config, allows_http=True)
        changes.append("serve HTTPS beside HTTP")
    return text, changes


def _sealing(machine: Layout, source: renewal.Source | None) -> Step:
    """Return the step that creates the recovery key, or gets the sealing key from the CA."""
    if not isinstance(source, renewal.There):
        return Step(
            f"seal all further backups for a new recovery key, in {protecting.key_file(machine)}",
            lambda: protecting.seal(machine),
        )
    if not (files := source.sealing_files()):
        raise JoinError(
            f"Nothing was changed. Run 'oned harden' first on the CA's server, {source.address}"
        )

    def accept() -> None:
        deposits.accept(machine, files)
        deposits.refresh(machine, machine.folders["ca"])

    return Step("seal all further backups for the zone's recovery key", accept)


def _require_https_on_peers(machine: Layout, source: renewal.Source | None) -> None:
    """Raise ``JoinError`` unless each other server speaks HTTPS, and so can still call this one."""
    tls = machine.config.api_tls
    if source is None and tls is None:
        raise JoinError(_SOLO)
    for member in identity.members(machine.environment).members:
        if member.name == machine.environment.server_name:
            continue
        if tls is None:
            raise JoinError(f"Nothing was changed: this server has no HTTPS yet. {_FIRST_ROUND}")
        url = urlsplit(member.endpoint)
        place = (url.hostname, url.port or 0)
        try:
            with socket.create_connection(place, checks.CONNECT_SECONDS) as raw:
                client_context(tls.authority).wrap_socket(raw, server_hostname=place[0]).close()
        except OSError as error:
            raise JoinError(
                f"Nothing was changed: HTTPS to {member.name} fails ({error}). {_FIRST_ROUND}"
            ) from None


def _rewrite(machine: Layout, text: str, source: renewal.Source | None) -> None:
    """Get the certificate that the new oned.conf ``text`` needs, and then write that file."""
    path = machine.config.path
    config = parse_config(text, path=path, environ=os.environ)
    if isinstance(source, renewal.Here):
        source = renewal.Here(replace(source.zone, config=config))
    if source is not None:
        renewal.renew(config, machine.environment, source)
    path.with_name(RESTART_DUE).touch()
    write(path, text.encode(), joining.SETTINGS_MODE)


def _restart(machine: Layout, *, is_packaged: bool) -> None:
    """Drain and restart the server, or ask the user to."""
    if is_packaged:
        echo("Waiting until the zone can spare this server.")
        if not draining.drain(machine.config, machine.environment, DRAIN_SECONDS):
            raise JoinError("The zone cannot spare this server. See 'onezone check', and try again")
        units.systemctl("restart", units.UNIT)
        protecting.wait_until(machine.config, "serve again", lambda status: status.get("serving"))
        echo("This server has restarted.")
    else:
        echo("Run 'oned drain', and restart this server.")
    machine.config.path.with_name(RESTART_DUE).unlink(missing_ok=True)


def _set_endpoint(machine: Layout, url: str) -> None:
    """Store ``url`` as the zone's ENDPOINT."""
    zone = identity.zone_id(machine.environment.var / "one.db")
    call = protecting.client(machine).call
    outages.through_outages(lambda: call("one.zone.update", zone, f'ENDPOINT = "{url}"', _APPEND))


def _advise(machine: Layout) -> None:
    """Print what is left for a person to do."""
    config = machine.config
    if (key := protecting.key_file(machine)).exists():
        echo(f"Move {key} off the servers. No new backup can be opened without it.")
    if config.api_tls is None:
        echo(_SOLO)
        return
    if not config.federation.solo:
        authority = load_certificate(config.peer.directory / pki.AUTHORITY_CERTIFICATE)
        host = urlsplit(identity.zone_endpoint(machine.environment.var / "one.db")).netloc
        command = f"onezone connect {host} --fingerprint {pki.fingerprint(authority)}"
        echo(f"When all servers have HTTPS, set up each client with:\n  {command}")
    if config.api_tls.allows_http:
        echo("Plain HTTP is still served. To end that, run on each server:")
        echo("  oned harden --https-only")
