"""Authentication and errors for the paths of the API's port that are not XML-RPC.

Raising ``Refusal`` answers a request with an HTTP error.
"""

import base64
from collections.abc import Mapping

from aiohttp import web

from oned.api.freshness import REMOVED
from oned.api.logins.login_queue import TooManyGuesses
from oned.api.services import Services
from oned.base.errors import StorageError
from oned.model.access.callers import Caller
from oned.model.calls.failures import Code, Failure
from oned.model.calls.replies import failure_headers, kind_by_status

_CHALLENGE = {"WWW-Authenticate": 'Basic realm="OpenNebula"'}
_STATUS = {
    Code.AUTHENTICATION: 401,
    Code.AUTHORIZATION: 403,
    Code.NO_EXISTS: 404,
    Code.RPC_API: 400,
    Code.INTERNAL: 503,
}


class Refusal(Exception):
    """Raised to answer a request with an HTTP error.

    The status determines the header with the failure's kind, unless ``headers`` overrides it.
    """

    def __init__(self, status: int, text: str, headers: Mapping[str, str] | None = None) -> None:
        super().__init__(text)
        self.status = status
        self._headers = {**failure_headers(kind_by_status(status)), **(headers or {})}

    @classmethod
    def of(cls, failure: Failure) -> Refusal:
        """Convert an API failure into a refusal with the matching HTTP status, by default 409."""
        headers = failure_headers(failure.kind, failure.attribute)
        return cls(_STATUS.get(failure.code, 409), failure.text, headers)

    @property
    def response(self) -> web.Response:
        """A new plain-text HTTP response that reports this error."""
        return web.Response(status=self.status, text=f"{self}\n", headers=self._headers)


def session_of(request: web.BaseRequest) -> str:
    """Return ``user:password`` from HTTP Basic authentication, or "" if it is missing or bad."""
    scheme, _, token = request.headers.get("Authorization", "").partition(" ")
    if scheme.lower() != "basic":
        return ""
    try:
        return base64.b64decode(token, validate=True).decode()
    except ValueError:
        return ""


async def authenticate(
    services: Services, session: str, address: str, *, via: str = "api"
) -> Caller:
    """Return a session's caller from this server's tables or LDAP, or raise ``Refusal``.

    It waits in the login queue, and a wrong password is audited with ``via`` as the interface.
    """
    if services.database.is_removed:
        raise Refusal(503, REMOVED)
    try:
        caller = session and await services.authenticate(session, address, via=via)
    except Failure as failure:
        raise Refusal.of(failure) from None
    except TooManyGuesses as error:
        raise Refusal(429, str(error), {"Retry-After": str(error.seconds)}) from None
    except StorageError as error:
        raise Refusal(503, f"The database cannot be read: {error}") from None
    if not caller:
        raise Refusal(401, "User or password is wrong", _CHALLENGE)
    return caller
