"""``oned drain``: waits until the zone can spare this server, and transfers leadership."""

from __future__ import annotations

import json
import ssl
import time
import urllib.request
from contextlib import suppress
from http.client import HTTPException
from typing import Any

from oned.cli.client import Client, ClientError
from oned.cli.terminal import echo
from oned.config import AdminSettings, Config, Environment
from oned.model.zones import LOCAL_ZONE
from oned.server.forced_bootstrap import read_credentials

BEST_SERVER = -1
ASK_SECONDS = 1.0


def drain(config: Config, environment: Environment, seconds: float) -> bool:
    """Wait for this server's turn to stop. Return False on a timeout.

    A server that does not run, or is alone, need not wait.
    """
    deadline = time.monotonic() + seconds
    reason = ""
    while True:
        status = local_status(config.admin)
        if status.get("state") not in ("leader", "follower", "candidate"):
            return True
        if not any(
            member["voter"] and member["id"] != status["server_id"] for member in status["members"]
        ):
            return True
        client, zone = _client(config, environment), status.get("zone_id") or LOCAL_ZONE
        try:
            client.call("one.zone.restartserver", zone, status["server_id"])
        except ClientError as error:
            if str(error) != reason:
                reason = str(error)
                echo(reason)
        else:
            if status["state"] == "leader":
                with suppress(ClientError):  # it also transfers leadership when it stops
                    client.call("one.zone.transferleader", zone, BEST_SERVER)
            return True
        if time.monotonic() > deadline:
            return False
        time.sleep(ASK_SECONDS)


def show_command(admin: AdminSettings) -> str:
    """Return the command that lists the servers of this server's zone."""
    return f"onezone show {local_status(admin).get('zone_id') or LOCAL_ZONE}"


def _host(address: str) -> str:
    """Return the host at which this machine reaches its own port that listens on ``address``."""
    host = "localhost" if address in ("0.0.0.0", "::") else address  # noqa: S104
    return f"[{host}]" if ":" in host else host


def local_status(admin: AdminSettings, *, seconds: float = 5) -> dict[str, Any]:
    """Return ``/status`` of the server on this machine; empty if it is not running."""
    try:
        url = f"http://{_host(admin.listen_address)}:{admin.port}/status"
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(url, timeout=seconds) as answer:
            status: dict[str, Any] = json.load(answer)
    except (OSError, ValueError, HTTPException):
        return {}
    return status


def _client(config: Config, environment: Environment) -> Client:
    context = None
    if config.api_tls is not None:
        authority = config.api_tls.authority
        context = ssl.create_default_context(cafile=str(authority) if authority else None)
        context.check_hostname = False  # the certificate need not name localhost
    session = ":".join(read_credentials(environment.auth_file))
    place = f"{_host(config.listen_address)}:{config.port}"
    return Client(f"{config.api_scheme}://{place}/RPC2", session, context=context)
