"""Single sign-on by OpenID Connect: the authorization code flow with PKCE.

No server stores an open attempt. Its state, nonce and verifier are derived with ``one_key`` from
its ID and a cookie, so any server can finish it, but only for the browser that began it. The
provider sends the browser back to the console's page, whose script posts the answer.
"""

import hmac
import re
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Annotated

import structlog
from aiohttp import web
from cachetools import FIFOCache
from msgspec import Meta, Struct

from oned.api.channels.http_access import Refusal
from oned.api.logins.oidc import claims, refusals
from oned.api.logins.oidc.claims import Claims, Rejected
from oned.api.logins.oidc.provider import Challenge, Provider, Unavailable, error_code
from oned.api.logins.tickets import Holder
from oned.api.oidc_logins import ATTEMPT_SECONDS, ProviderLogins
from oned.api.server import Internals
from oned.config.oidc import OidcSettings
from oned.console import guards
from oned.console.logins import Logins
from oned.console.viewer import catch_up
from oned.model.audit.rates import Rates, Source
from oned.model.calls.failures import Code, Failure
from oned.resources.accounts import provider_users, receipts
from oned.resources.accounts.provider_users import Person

COOKIE = "onezone_sign_on"
WAY = "oidc"

WAITING_MAX = 64
WAITING_EACH = 16
"""Logins that wait for the provider or the leader, in total and from one address."""

ANSWERED_MAX = 4096
"""Finished attempts that a server remembers, because a standby cannot record them."""

LOG_SECONDS = 5.0
"""The minimum interval between log lines of one kind, since anybody can cause failures."""

_REFUSED = "a single sign-on was refused"
_LACKS_CLAIM = "Your account at the provider may not use this cloud. Ask its administrator"
_BROWSER = re.compile("[0-9a-f]{32}")
_STATE = re.compile(rf"({receipts.KEY})\.[0-9a-f]{{64}}")
_Text = Annotated[str, Meta(max_length=8192)]

_log = structlog.get_logger()


class _Answer(Struct, forbid_unknown_fields=True):
    state: _Text
    code: _Text = ""
    iss: _Text = ""
    error: _Text = ""


class SignOn:
    """Serves the two requests of a single sign-on: ``begin`` and ``finish``."""

    def __init__(
        self, api: Internals, settings: OidcSettings, logins: Logins, zone: ProviderLogins
    ) -> None:
        self._api = api
        self._services = api.services
        self._settings = settings
        self._logins = logins
        self._zone = zone
        self._provider = Provider(settings, api.services.sources)
        self._waiting: Counter[str] = Counter()
        self._answered: FIFOCache[str, None] = FIFOCache(ANSWERED_MAX)
        self._logged_at: dict[str, float] = {}
        self._refusal_rates = Rates()

    def stop(self) -> None:
        """Cancel the provider's discovery, and close its HTTP client."""
        self._provider.stop()

    async def begin(self, request: web.BaseRequest) -> web.Response:
        """Start an attempt: respond with the provider's login URL, and set the browser's cookie."""
        services = self._services
        sources = self._services.sources
        # The attempts of a browser's tabs share the cookie.
        browser = request.cookies.get(COOKIE, "")
        browser = browser if _BROWSER.fullmatch(browser) else sources.token(16)
        challenge = self._challenge(request, browser, f"{services.now():010}-{sources.token(8)}")
        with self._waiting_login(services.clients.address(request)):
            response = guards.json_response({"url": await self._provider.login_url(challenge)})
        response.set_cookie(
            COOKIE,
            browser,
            max_age=ATTEMPT_SECONDS,
            path=guards.PATH,
            httponly=True,
            samesite="Strict",
            secure=challenge.redirect_uri.startswith("https:"),
        )
        return response

    async def finish(self, request: web.BaseRequest) -> web.Response:
        """Verify the provider's answer, create or update the account, and log the user in.

        The response sets the session cookie, or asks for a second factor if one is needed. A failed
        sign-on is audited, and raises ``Failure`` or ``Refusal``.
        """
        answer = await guards.read_json(request, _Answer)
        services = self._services
        settings = self._settings
        name = ""
        user_claims: Claims = {}
        address = services.clients.address(request)
        try:
            with self._waiting_login(address):
                attempt, challenge = self._attempt(request, answer)
                user_claims = await self._provider.redeem(answer.code, challenge)
                self._note_answered(attempt)
                await catch_up(self._api)  # The mapping of groups may be new.
                reader = services.database.reader
                identity = provider_users.identity(settings.issuer, user_claims["sub"])
                name = account.name if (account := provider_users.find(reader, identity)) else ""
                user = await self._zone.record(await self._person(identity, user_claims), attempt)
        except Failure as failure:
            if user_claims:
                raise self._report_refusal(failure, user_claims, name, address) from None
            self._log_failure(_REFUSED, failure.text, user=name)
            services.audit.login(name, address, via="console", way=WAY, error=failure.code.name)
            raise
        except Refusal:
            services.audit.login(name, address, via="console", way=WAY, error="UNAVAILABLE")
            raise
        return self._logins.admit(request, Holder(user, None), WAY)

    def _report_refusal(
        self, failure: Failure, verified: Claims, name: str, address: str
    ) -> Failure:
        """Log and audit the refusal of a verified person, and return the failure to show them.

        ``name`` is that of their account, or "". Each subject has its own limit of log lines.
        """
        services = self._services
        facts = refusals.describe(services.database.reader, self._settings, verified)
        self._refusal_rates.advance(services.sources.now())
        if self._refusal_rates.admit(Source(_REFUSED, address=verified["sub"])):
            _log.warning(_REFUSED, error=failure.text, user=name, **facts)
        facts["reason"] = failure.text
        error = failure.code.name
        services.audit.login(name, address, via="console", way=WAY, error=error, facts=facts)
        lacks_account = not name and failure.code is Code.AUTHENTICATION
        if lacks_account or isinstance(failure, provider_users.NotEntitled):
            return provider_users.refusal(f"{failure.text}. {refusals.for_page(facts)}")
        return failure

    async def _person(self, identity: str, user_claims: Claims) -> Person:
        """Return the person whom verified claims describe.

        Raises:
            NotEntitled: the claims do not admit the person, whose account is then suspended.
            Rejected: the claims are incomplete or malformed. This revokes nothing.
        """
        settings = self._settings
        reader = self._services.database.reader
        refusal = provider_users.NotEntitled(_LACKS_CLAIM)
        if claims.has_required(user_claims, settings):
            name = claims.user_name(user_claims, settings)
            claimed = claims.groups(user_claims, settings)
            try:
                return provider_users.person_of(reader, settings, identity, name, claimed)
            except provider_users.NotEntitled as error:
                refusal = error
        await self._zone.suspend(identity)
        raise refusal

    def _challenge(self, request: web.BaseRequest, browser: str, attempt: str) -> Challenge:
        """Derive an attempt's redirect URI, state, nonce and PKCE verifier.

        ``browser`` is the cookie's value, and ``attempt`` the attempt's ID.
        """
        # The origin is this console's, and the provider accepts only those that it knows.
        target = f"{request.headers['Origin'].lower()}{guards.PATH}/"
        facts = (self._settings.issuer, self._settings.client_id, target, browser, attempt)
        state, nonce, verifier = (
            self._zone.sign(purpose, *facts) for purpose in ("state", "nonce", "verifier")
        )
        return Challenge(target, f"{attempt}.{state}", nonce, verifier)

    def _attempt(self, request: web.BaseRequest, answer: _Answer) -> tuple[str, Challenge]:
        """Validate the answer's state and issuer, and return its attempt's ID and challenge.

        Raises:
            Rejected: the attempt has expired or is another browser's, or the answer has another
                issuer, an error or no code.
        """
        match = _STATE.fullmatch(answer.state)
        browser = request.cookies.get(COOKIE, "")
        if match and not self._zone.is_open(match[1]):
            raise Rejected("the login took too long")
        is_formed = match and _BROWSER.fullmatch(browser)
        challenge = self._challenge(request, browser, match[1]) if match and is_formed else None
        if not (match and challenge and hmac.compare_digest(challenge.state, answer.state)):
            raise Rejected("this browser did not begin the login")
        if answer.iss not in {"", self._settings.issuer}:
            raise Rejected("the answer is from another provider")
        if answer.error or not answer.code:
            raise Rejected(f"the provider reports the error {error_code(answer.error)}")
        return match[1], challenge

    def _note_answered(self, attempt: str) -> None:
        """Mark an attempt as used in this server's memory. Raise ``Failure`` if it already is."""
        if attempt in self._answered:
            raise provider_users.refusal(provider_users.USED)
        self._answered[attempt] = None

    @contextmanager
    def _waiting_login(self, address: str) -> Iterator[None]:
        """Count a login as waiting inside the block, and translate the provider's errors.

        Raises:
            Refusal: too many logins are waiting, or the block raised ``Unavailable``, which is
                logged.
            Failure: the block raised ``Rejected``.
        """
        waiting = self._waiting
        if waiting.total() >= WAITING_MAX or waiting[address] >= WAITING_EACH:
            raise Refusal(429, "Too many logins wait for the provider. Try again")
        waiting[address] += 1
        try:
            yield
        except Rejected as error:
            raise provider_users.refusal(f"Single sign-on failed: {error}") from None
        except Unavailable as error:
            self._log_failure("the OpenID Connect provider cannot be used", str(error))
            raise Refusal(502, "Single sign-on is unavailable: see this server's log") from None
        finally:
            waiting -= Counter([address])

    def _log_failure(self, event: str, error: str, **more: str) -> None:
        """Log a warning, at most once in ``LOG_SECONDS`` for each ``event``."""
        now = self._services.sources.now()
        if event not in self._logged_at or now - self._logged_at[event] >= LOG_SECONDS:
            self._logged_at[event] = now
            _log.warning(event, error=error, **more)
