"""Logs in to the API server, and verifies its certificate as kubectl does."""

import ssl
from collections.abc import Awaitable, Callable

import aiohttp
from kubernetes.aio import config
from kubernetes.aio.client import ApiClient, Configuration

from onezone_operator.errors import OperatorError


async def connect(log_in: Callable[[Configuration], Awaitable[None]]) -> ApiClient:
    """Return a client with the address and credentials that ``log_in`` fills in.

    Raises:
        OperatorError: there is no login, or it is unusable.
    """
    # Every watch holds a connection: with the default of 100, four namespaces fill the pool.
    configuration = Configuration(connection_pool_maxsize=0)
    try:
        await log_in(configuration)
    except config.ConfigException as error:
        raise OperatorError(f"no way to log in to Kubernetes: {error}") from error
    try:
        client = ApiClient(configuration=configuration)
    except OSError as error:
        raise OperatorError(f"a certificate or key for Kubernetes is unusable: {error}") from error
    # kubectl accepts certificates without key usage or key identifiers. Signatures, dates and the
    # server's name are still verified.
    client.rest_client.ssl_context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return client


def open_session(client: ApiClient) -> aiohttp.ClientSession:
    """Open a session with the client's login, proxy and TLS settings. The caller closes it."""
    configuration = client.configuration

    async def prepare(
        request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType
    ) -> aiohttp.ClientResponse:
        """Send a request with the kubeconfig's TLS server name, as an aiohttp middleware."""
        request.server_hostname = configuration.tls_server_name or None
        return await send(request)

    token = configuration.api_key.get("BearerToken")
    return aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(limit=0, ssl=client.rest_client.ssl_context),
        headers={"Authorization": token.strip()} if token else None,
        middlewares=(prepare,),
        proxy=configuration.proxy,
        trust_env=True,
    )
