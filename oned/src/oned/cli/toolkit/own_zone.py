"""Directs the commands that concern this machine's server to that server's zone.

``onezone set`` and ONE_XMLRPC may send a user's other commands to another zone of the federation.
The client or session of those other commands is called ``usual`` here.
"""

import json
import os
import urllib.request
from contextlib import suppress
from dataclasses import replace
from http.client import HTTPException
from pathlib import Path
from typing import Any

from oned.agent.trust import client_context
from oned.base.constants import RPC_PORT
from oned.base.errors import OnedError
from oned.cli import authorities
from oned.cli.client import Client, ClientError, client_from_environment
from oned.cli.credentials import DEFAULT_ENDPOINT, pod_endpoint
from oned.cli.failover import with_failover
from oned.cli.settings import default_path, server_variables, settings
from oned.cli.toolkit.resource import CommandError
from oned.cli.toolkit.session import Session
from oned.cli.toolkit.zones import ANSWER_SECONDS
from oned.config import AdminSettings, Config, Environment, load_config
from oned.server import identity


def client_for(usual: Client, config_path: Path) -> Client:
    """Return a client for the zone of the server whose oned.conf is at ``config_path``.

    If ``config_path`` is not the default and its server runs, the client calls that server. With
    the default path, ``usual`` is returned unchecked if it has the default or the pod's endpoint,
    or if this machine's zone is unknown.

    Otherwise ``usual`` is returned if it reaches the same zone. If it does not, the local server is
    called, provided that it runs and ONE_XMLRPC is unset. Failing that, a ``usual`` that does not
    answer is returned, so that the command reports its error.

    Raises:
        CommandError: ``usual`` reaches another zone and cannot be replaced, or the server of a
            non-default ``config_path`` is down and has no readable database.
        OnedError: a non-default ``config_path`` cannot be loaded.
    """
    is_named = config_path.absolute() != default_path().absolute()
    if not is_named and usual.endpoint in (DEFAULT_ENDPOINT, pod_endpoint(os.environ)):
        return usual
    try:
        config, environment = settings(config_path)
    except OnedError, OSError:
        if is_named:
            raise
        return usual
    status = local_status(config.admin)
    if status and is_named:
        return _local(usual, config)
    local_zone = status.get("zone_id") if status else stored_zone(environment)
    if local_zone is None and is_named:
        raise CommandError(
            f"The server of {config_path} does not run. Start it, or name another server of its"
            " zone with --endpoint."
        )
    if local_zone is None or (reached := _zone_at(usual)) == local_zone:
        return usual
    is_exported = bool(os.environ.get("ONE_XMLRPC"))
    if status and not is_exported:
        return _local(usual, config)
    if reached is None:
        return usual  # The command reports why it does not answer.
    raise CommandError(
        f"This machine's server belongs to zone {local_zone}, but"
        f" {'ONE_XMLRPC' if is_exported else 'one_endpoint'} leads to zone {reached}. Name a server"
        " of the zone that you mean with --endpoint."
    )


def with_tls(usual: Client) -> Client:
    """Return a client for the local server if it has API_TLS on the default port.

    It may run release 0.7, which then demands TLS. Without API_TLS, or if its settings or its CA
    cannot be loaded, return ``usual``.
    """
    try:
        config = load_config(default_path().absolute(), server_variables(default_path()))
        return (
            _local(usual, config)
            if config.names_api_certificate and config.port == RPC_PORT
            else usual
        )
    except OnedError, OSError:
        return usual  # The server's answer says what is wrong.


def this_server(session: str) -> Client:
    """Return a client for the server on this machine, whatever other commands call.

    If its oned.conf cannot be read, the default port is assumed.
    """
    in_pod = pod_endpoint(os.environ)
    usual = client_from_environment(os.environ, in_pod or DEFAULT_ENDPOINT, session)
    if not in_pod:
        with suppress(OnedError, OSError):
            path = default_path().absolute()
            return _local(usual, load_config(path, server_variables(path)))
    return usual


def session_for(usual: Session, config_path: Path) -> Session:
    """Return a session with the zone of the server that ``config_path`` describes.

    If the command line names a server or a zone, return ``usual`` unchanged.
    """
    if usual.is_directed:
        return usual
    return Session(lambda: client_for(usual.client, config_path), verbose=usual.verbose)


def stored_zone(environment: Environment) -> int | None:
    """Return the zone's ID in this machine's database, if the user can read one."""
    path = environment.var / "one.db"
    try:
        return identity.zone_id(path) if path.exists() else None
    except OnedError, OSError:
        return None


def _zone_at(client: Client) -> int | None:
    """Ask the client's server for its zone's ID. Return None if the call fails."""
    try:
        return Session(lambda: client).within(ANSWER_SECONDS).zone_id()
    except ClientError:
        return None


def _local(usual: Client, config: Config) -> Client:
    """Return a client for this machine's server, with the login and timeout of ``usual``.

    If it demands TLS and names no CA, the TLS context of ``usual`` is reused, and changed to skip
    the host name check. A saved CA is not: it is trusted only for its own endpoint.
    """
    local = local_client(config, usual.session)
    is_saved = not os.environ.get("ONE_CERT_DIR") and authorities.saved(os.environ, usual.endpoint)
    is_tls = local.endpoint.startswith("https:")
    if is_tls and not config.api_tls.authority and usual.context and not is_saved:
        usual.context.check_hostname = False  # as in ``local_client``, but with the user's CAs
        local = replace(local, context=usual.context)
    return with_failover(replace(local, timeout_seconds=usual.timeout_seconds))


def _host(address: str) -> str:
    """Convert a local listen address to the host part of a URL that connects to it.

    A wildcard address becomes localhost, and an IPv6 address gets brackets.
    """
    host = "localhost" if address in ("0.0.0.0", "::") else address  # noqa: S104
    return f"[{host}]" if ":" in host else host


def local_status(admin: AdminSettings, *, seconds: float = 5) -> dict[str, Any]:
    """Return ``/status`` of the server on this machine; empty without a valid answer in time."""
    try:
        url = f"http://{_host(admin.listen_address)}:{admin.port}/status"
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(url, timeout=seconds) as answer:
            status: dict[str, Any] = json.load(answer)
    except OSError, ValueError, HTTPException:
        return {}
    return status


def local_client(config: Config, session: str) -> Client:
    """Return a client for the server on this machine, which needs no TLS.

    Only a server of release 0.7 may refuse plain HTTP from its own machine. It gets HTTPS.
    """
    place = f"{_host(config.listen_address)}:{config.port}"
    plain = Client(f"http://{place}/RPC2", session, context=authorities.of_server(config))
    with suppress(ClientError):  # The call reports it.
        if config.names_api_certificate and plain.demands_tls():
            context = client_context(config.api_tls.authority)
            context.check_hostname = False  # the certificate need not name localhost
            return Client(f"https://{place}/RPC2", session, context=context)
    return plain
