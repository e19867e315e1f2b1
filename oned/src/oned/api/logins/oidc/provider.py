"""Sends the requests of the authorization code flow to an OpenID Connect provider.

Each request has a timeout, and each answer a size limit.
"""

import asyncio
import base64
import hashlib
import re
import ssl
from collections.abc import Awaitable
from typing import Any, NamedTuple
from urllib.parse import quote_plus

import aiohttp
import msgspec
from msgspec import Struct
from yarl import URL

from oned.agent.trust import client_context
from oned.api.logins.oidc import claims
from oned.api.logins.oidc.claims import Claims, Rejected
from oned.base import textfiles
from oned.base.background import Supervisor
from oned.base.clock_and_rng import Sources
from oned.config.oidc import OidcSettings, is_protected
from oned.net import fetching
from oned.net.fetching import FetchError

REQUEST_SECONDS = 8.0
KEPT_SECONDS = 5.0
"""How long a discovery result or error is cached, so that visitors cannot flood the provider."""

ANSWER_MAX = 1 << 20
_SECRET_MAX = 4096
_DESCRIPTION = "/.well-known/openid-configuration"


class Unavailable(Exception):
    """The provider is unreachable or misconfigured. The message contains no secret."""


class Challenge(NamedTuple):
    """The values that tie an answer to one attempt. The ``verifier`` never reaches the browser."""

    redirect_uri: str
    state: str
    nonce: str
    verifier: str


class _Description(Struct):
    issuer: str
    authorization_endpoint: str
    token_endpoint: str
    jwks_uri: str
    userinfo_endpoint: str | None = None
    token_endpoint_auth_methods_supported: list[str] | None = None


class _Keys(Struct):
    keys: list[Claims]


class _Tokens(Struct):
    id_token: str
    access_token: str = ""


class _Setup(NamedTuple):
    description: _Description
    secret: str
    context: ssl.SSLContext


def error_code(given: object) -> str:
    """Return ``given`` if it looks like an OAuth error code, and otherwise "unknown".

    Any other text may be a secret or an attacker's message, and must not be shown.
    """
    return given if isinstance(given, str) and re.fullmatch("[a-z_]{1,40}", given) else "unknown"


class Provider:
    """One server's client of the identity provider. Its requests may raise ``Unavailable``."""

    def __init__(self, settings: OidcSettings, sources: Sources) -> None:
        self._settings = settings
        self._sources = sources
        self._loading: asyncio.Task[_Setup | Unavailable] | None = None
        self._loaded_at = 0.0
        self._http: aiohttp.ClientSession | None = None
        self._tasks = Supervisor()

    def stop(self) -> None:
        """Cancel a running discovery, and close the HTTP session in the background."""
        if self._loading:
            self._loading.cancel()
        if self._http:
            self._tasks.spawn("provider disconnection", self._http.close())

    async def login_url(self, challenge: Challenge) -> str:
        """Return the provider's authorization URL for this login attempt, with a PKCE challenge."""
        digest = hashlib.sha256(challenge.verifier.encode()).digest()
        query = {
            "response_type": "code",
            "client_id": self._settings.client_id,
            "scope": " ".join(dict.fromkeys(["openid", *self._settings.scopes.split()])),
            "redirect_uri": challenge.redirect_uri,
            "state": challenge.state,
            "nonce": challenge.nonce,
            "code_challenge": base64.urlsafe_b64encode(digest).decode().rstrip("="),
            "code_challenge_method": "S256",
        }
        return str(
            URL((await self._setup()).description.authorization_endpoint).update_query(query)
        )

    async def redeem(self, code: str, challenge: Challenge) -> Claims:
        """Exchange an authorization code for the user's verified claims.

        If the ID token lacks a configured claim, that is requested from the userinfo endpoint,
        if the provider has one.

        Raises:
            Rejected: the code or the ID token is invalid, or the userinfo is about another user.
            Unavailable: a request to the provider failed, its answer is malformed, or the secret or
                CA file cannot be read.
        """
        setup = await self._setup()
        settings = self._settings
        description = setup.description
        context = setup.context
        form = {
            "grant_type": "authorization_code",
            "code": code,
            "redirect_uri": challenge.redirect_uri,
            "code_verifier": challenge.verifier,
        }
        fields, headers = self._credentials(setup)
        tokens = await self._ask(
            "token", description.token_endpoint, _Tokens, context, headers, form=form | fields
        )
        # Fetched for each login, so that withdrawing a key takes effect immediately; and after the
        # token, because a provider may create a key only when it first signs with it.
        keys = await self._ask("keys", description.jwks_uri, _Keys, context)
        now = int(self._sources.wall())
        times = self._sources.offsets().candidates(now)
        token_claims = await asyncio.to_thread(
            claims.verify, tokens.id_token, keys.keys, settings, challenge.nonce, *times
        )
        if claims.is_complete(token_claims, settings) or not description.userinfo_endpoint:
            return token_claims
        bearer = {"Authorization": f"Bearer {tokens.access_token}"}
        userinfo = await self._ask(
            "userinfo", description.userinfo_endpoint, Claims, context, bearer
        )
        if userinfo.get("sub") != token_claims["sub"]:
            raise Rejected("the userinfo is about another user")
        return userinfo | token_claims

    def _credentials(self, setup: _Setup) -> tuple[dict[str, str], dict[str, str]]:
        """Return the form fields and the HTTP headers that authenticate this client's token
        request.
        """
        client = self._settings.client_id
        methods = setup.description.token_endpoint_auth_methods_supported
        if not setup.secret:
            return {"client_id": client}, {}
        if methods and "client_secret_basic" not in methods:
            return {"client_id": client, "client_secret": setup.secret}, {}
        pair = f"{quote_plus(client)}:{quote_plus(setup.secret)}"
        return {}, {"Authorization": f"Basic {base64.b64encode(pair.encode()).decode()}"}

    async def _setup(self) -> _Setup:
        """Return the discovery document, client secret and TLS context, or raise ``Unavailable``.

        Concurrent callers share one load, whose result or error is cached for ``KEPT_SECONDS``.
        """
        is_old = self._sources.now() - self._loaded_at >= KEPT_SECONDS
        if self._loading is None or (self._loading.done() and is_old):
            self._loading = self._tasks.awaited(
                "provider discovery", self._outcome_of(self._load())
            )
        outcome = await asyncio.shield(self._loading)
        if isinstance(outcome, Unavailable):
            raise Unavailable(*outcome.args)
        return outcome

    async def _outcome_of(self, loading: Awaitable[_Setup]) -> _Setup | Unavailable:
        """Await ``loading``, and return its result.

        An ``Unavailable`` error is returned, not raised.

        Stores the time of completion in ``_loaded_at``, from which the cached outcome's age is
        counted.
        """
        try:
            return await loading
        except Unavailable as error:
            return error
        finally:
            self._loaded_at = self._sources.now()

    async def _load(self) -> _Setup:
        """Read the client secret and CA file, and fetch and validate the discovery document.

        Raises:
            Unavailable: any of this fails, the issuer differs, or an endpoint is insecure.
        """
        issuer = self._settings.issuer
        secret, context = await asyncio.to_thread(read_files, self._settings)
        url = issuer.rstrip("/") + _DESCRIPTION
        description = await self._ask("discovery", url, _Description, context)
        if description.issuer != issuer:
            raise Unavailable(
                f"the provider calls itself {description.issuer[:200]!r}: see OIDC/ISSUER"
            )
        endpoints = [
            description.authorization_endpoint,
            description.token_endpoint,
            description.jwks_uri,
        ]
        for endpoint in (*endpoints, description.userinfo_endpoint or issuer):
            if not is_protected(endpoint) or URL(endpoint).scheme not in {
                "https",
                URL(issuer).scheme,
            }:
                raise Unavailable("the provider names an endpoint without HTTPS")
        return _Setup(description, secret, context)

    async def _ask[T](
        self,
        what: str,
        url: str,
        shape: type[T],
        context: ssl.SSLContext,
        headers: dict[str, str] | None = None,
        *,
        form: dict[str, str] | None = None,
    ) -> T:
        """GET ``url``, or POST ``form`` to it, and return the JSON answer decoded as ``shape``.

        Raises:
            Rejected: the provider refuses the authorization code.
            Unavailable: any other error. Its message begins with ``what``.
        """
        # With one connector, all logins share a lookup of the name, which holds a thread.
        self._http = self._http or aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(force_close=True),
            cookie_jar=aiohttp.DummyCookieJar(),
            headers={"Accept": "application/json"},
            trust_env=True,
        )
        try:
            async with (
                fetching.limited(REQUEST_SECONDS),
                self._http.request(
                    "POST" if form else "GET",
                    url,
                    data=form,
                    headers=headers,
                    ssl=context,
                    allow_redirects=False,
                ) as response,
            ):
                body = await fetching.read(response, ANSWER_MAX)
            if response.status == 200:  # noqa: PLR2004
                return msgspec.json.decode(body, type=shape)
        except FetchError as error:
            raise Unavailable(f"{what}: {error}") from None
        except ValueError, RecursionError:
            raise Unavailable(f"{what}: the answer is not that of OpenID Connect") from None
        code = _error_in(body)
        if form and response.status < 500 and code in {"invalid_grant", "invalid_code"}:  # noqa: PLR2004
            raise Rejected("the provider does not accept the code, which may be old or used")
        raise Unavailable(f"{what}: the provider answered {response.status} ({code})")


def read_files(settings: OidcSettings) -> tuple[str, ssl.SSLContext]:
    """Return the client's secret ("" if none is configured) and a TLS context for the provider.

    This blocks. Raises ``Unavailable`` if the secret or CA file cannot be read, or the secret is
    empty.
    """
    name = "CLIENT_SECRET_FILE"
    file = settings.client_secret_file
    try:
        secret = textfiles.first_line(textfiles.read_text(file, _SECRET_MAX)) if file else ""
        if file and not secret:
            raise Unavailable(f"OIDC/{name} is empty")
        name = "CA_FILE"
        return secret, client_context(cafile=settings.ca_file)
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or "it is no short text"
        raise Unavailable(f"OIDC/{name} cannot be read: {reason}") from None


def _error_in(body: bytes) -> str:
    """Return the OAuth error code in a JSON response body, or "unknown"."""
    try:
        return error_code(msgspec.json.decode(body, type=dict[str, Any]).get("error"))
    except ValueError, RecursionError:
        return error_code(None)
