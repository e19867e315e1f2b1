"""The requests to the provider. None is made before somebody logs in, and each has a deadline."""

from __future__ import annotations

import asyncio
import base64
import hashlib
import re
import ssl
from collections.abc import Awaitable
from typing import Any, NamedTuple, TypeVar
from urllib.parse import quote_plus

import aiohttp
import msgspec
from msgspec import Struct
from yarl import URL

from oned import textfiles
from oned.agent.trust import client_context
from oned.api.logins.oidc import claims
from oned.api.logins.oidc.claims import Claims, Rejected
from oned.background import Supervisor
from oned.clock_and_rng import Sources
from oned.config.oidc import OidcSettings, is_protected
from oned.net import fetching
from oned.net.fetching import FetchError

T = TypeVar("T")

REQUEST_SECONDS = 8.0
KEPT_SECONDS = 5.0
"""How long the provider's description is used, or its failure. Visitors cannot make us flood it."""

ANSWER_MAX = 1 << 20
_SECRET_MAX = 4096
_DESCRIPTION = "/.well-known/openid-configuration"


class Unavailable(Exception):
    """The provider cannot be asked, or is not set up for us. The message has no secret."""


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
    """Return an error code of OAuth. Any other text may be a secret, or a stranger's message."""
    return given if isinstance(given, str) and re.fullmatch("[a-z_]{1,40}", given) else "unknown"


class Provider:
    """One for each server. Its methods raise ``Unavailable``."""

    def __init__(self, settings: OidcSettings, sources: Sources) -> None:
        self._settings = settings
        self._sources = sources
        self._loading: asyncio.Task[_Setup | Unavailable] | None = None
        self._loaded_at = 0.0
        self._http: aiohttp.ClientSession | None = None
        self._tasks = Supervisor()

    def stop(self) -> None:
        if self._loading:
            self._loading.cancel()
        if self._http:
            self._tasks.spawn("provider disconnection", self._http.close())

    async def login_url(self, challenge: Challenge) -> str:
        """Return the page of the provider to which the browser goes."""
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
        """Exchange a code for the user's verified claims. Raises ``Rejected`` too."""
        setup = await self._setup()
        settings = self._settings
        description = setup.description
        context = setup.context
        # Fetched for each login, so that a new key counts at once, and a withdrawn one no longer.
        keys = await self._ask("keys", description.jwks_uri, _Keys, context)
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
        now = int(self._sources.wall())
        times = self._sources.offsets().candidates(now)
        found = await asyncio.to_thread(
            claims.verify, tokens.id_token, keys.keys, settings, challenge.nonce, *times
        )
        if claims.is_complete(found, settings) or not description.userinfo_endpoint:
            return found
        bearer = {"Authorization": f"Bearer {tokens.access_token}"}
        more = await self._ask("userinfo", description.userinfo_endpoint, Claims, context, bearer)
        if more.get("sub") != found["sub"]:
            raise Rejected("the userinfo is about another user")
        return more | found

    def _credentials(self, setup: _Setup) -> tuple[dict[str, str], dict[str, str]]:
        """Return the fields and the headers that identify this client."""
        client = self._settings.client_id
        methods = setup.description.token_endpoint_auth_methods_supported
        if not setup.secret:
            return {"client_id": client}, {}
        if methods and "client_secret_basic" not in methods:
            return {"client_id": client, "client_secret": setup.secret}, {}
        pair = f"{quote_plus(client)}:{quote_plus(setup.secret)}"
        return {}, {"Authorization": f"Basic {base64.b64encode(pair.encode()).decode()}"}

    async def _setup(self) -> _Setup:
        is_old = self._sources.now() - self._loaded_at >= KEPT_SECONDS
        if self._loading is None or (self._loading.done() and is_old):
            self._loading = self._tasks.awaited("provider discovery", self._kept(self._load()))
        found = await asyncio.shield(self._loading)
        if isinstance(found, Unavailable):
            raise Unavailable(*found.args)
        return found

    async def _kept(self, loading: Awaitable[_Setup]) -> _Setup | Unavailable:
        try:
            return await loading
        except Unavailable as error:
            return error
        finally:
            self._loaded_at = self._sources.now()

    async def _load(self) -> _Setup:
        issuer = self._settings.issuer
        secret, context = await asyncio.to_thread(read_files, self._settings)
        url = issuer.rstrip("/") + _DESCRIPTION
        found = await self._ask("discovery", url, _Description, context)
        if found.issuer != issuer:
            raise Unavailable(f"the provider calls itself {found.issuer[:200]!r}: see OIDC/ISSUER")
        endpoints = [found.authorization_endpoint, found.token_endpoint, found.jwks_uri]
        for each in (*endpoints, found.userinfo_endpoint or issuer):
            if not is_protected(each) or URL(each).scheme not in {"https", URL(issuer).scheme}:
                raise Unavailable("the provider names an endpoint without HTTPS")
        return _Setup(found, secret, context)

    async def _ask(
        self,
        what: str,
        url: str,
        shape: type[T],
        context: ssl.SSLContext,
        headers: dict[str, str] | None = None,
        *,
        form: dict[str, str] | None = None,
    ) -> T:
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
        except (ValueError, RecursionError):
            raise Unavailable(f"{what}: the answer is not that of OpenID Connect") from None
        code = _error_in(body)
        if form and response.status < 500 and code in {"invalid_grant", "invalid_code"}:  # noqa: PLR2004
            raise Rejected("the provider does not accept the code, which may be old or used")
        raise Unavailable(f"{what}: the provider answered {response.status} ({code})")


def read_files(settings: OidcSettings) -> tuple[str, ssl.SSLContext]:
    """Return the client's secret, and a context that trusts the provider's CA. This blocks."""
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
    try:
        return error_code(msgspec.json.decode(body, type=dict[str, Any]).get("error"))
    except (ValueError, RecursionError):
        return error_code(None)
