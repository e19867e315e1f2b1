"""The process that sends one message with Apprise, or one heartbeat, and prints why that failed.

It reads its job as JSON from standard input. The reasons are its own words, because those of the
libraries quote the URL.
"""

import json
import logging
import re
import signal
import smtplib
import socket
import ssl
import sys
from collections.abc import Iterator, Mapping
from http import HTTPStatus
from types import ModuleType
from urllib.parse import urlsplit

lazy import apprise
lazy import requests
lazy import urllib3.connection
lazy from apprise.plugins.email import NotifyEmail

_TIMEOUT_SECONDS = 20
_LIFETIME_SECONDS = 40
"""After this time it ends even if the server, which would kill it, has died."""

_STATUS = re.compile(r"error=([1-5]\d\d)\b")
"""How Apprise's plugins log an HTTP status."""

_CAUSES: tuple[tuple[type[BaseException], str], ...] = (
    (ssl.SSLCertVerificationError, "its TLS certificate is not trusted, or is for another name"),
    (ssl.SSLError, "the TLS handshake failed: check the scheme and the port"),
    (socket.gaierror, "its host name cannot be resolved"),
    (ConnectionRefusedError, "it refused the connection"),
    (TimeoutError, "it did not answer in time: check the port, firewalls and NetworkPolicies"),
    (smtplib.SMTPAuthenticationError, "the mail server refused the user or the password"),
    (smtplib.SMTPNotSupportedError, "the mail server offers no STARTTLS, or no login"),
    (smtplib.SMTPSenderRefused, "the mail server refused the sender's address"),
    (smtplib.SMTPRecipientsRefused, "the mail server refused the recipients"),
    (smtplib.SMTPException, "the mail server refused the message, or closed the connection"),
    (OSError, "the connection failed"),
)
"""The reason for each exception, the most specific first."""

_REDIRECTED = (
    "it answered with a redirect, which is not followed: give the final URL, or exempt this one"
    " from the login"
)
_INVALID = "the URL has an unknown scheme, or lacks a part that its service needs, or names a file"


class _Causes(logging.Handler):
    """Collects reasons from Apprise's log, since Apprise catches all exceptions."""

    def __init__(self) -> None:
        super().__init__()
        self.found: list[str] = []

    def emit(self, record: logging.LogRecord) -> None:
        if reason := _explain(sys.exception()):
            self.found.append(reason)
        elif record.levelno >= logging.WARNING and (status := _STATUS.search(record.getMessage())):
            self.found.append(_answered(int(status[1])))


def _answered(status: int) -> str:
    return f"it answered with the HTTP status {status}"


def _chain(error: BaseException | None) -> Iterator[BaseException]:
    """Yield an exception, and those that have led to it."""
    while error is not None:
        yield error
        error = error.__cause__ or error.__context__


def _explain(error: BaseException | None) -> str:
    """Return the reason for a network error; "" for any other."""
    errors = list(_chain(error))
    if any(isinstance(it, requests.TooManyRedirects) for it in errors):
        return _REDIRECTED
    return next((text for kind, text in _CAUSES if any(isinstance(it, kind) for it in errors)), "")


def _trust_system() -> None:
    """Make this process verify servers as ``oned.agent.trust`` does, with the machine's CAs.

    Apprise takes no TLS context, so the factories of its mail and HTTP clients are wrapped.
    """

    def wrap(module: ModuleType, name: str) -> None:
        create = getattr(module, name)

        def create_context(*args: object, **kwargs: object) -> ssl.SSLContext:
            context: ssl.SSLContext = create(*args, **kwargs)
            context.load_default_certs()
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            return context

        setattr(module, name, create_context)

    wrap(ssl, "create_default_context")
    wrap(urllib3.connection, "create_urllib3_context")


def _refuse_redirects() -> None:
    """Make every redirect in this process raise ``TooManyRedirects``.

    A login page answers 200 too, so success at another URL proves no delivery. Apprise's own
    setting is not enough: a URL can override it, and some services take a redirect for success.
    """
    vars(requests.sessions)["DEFAULT_REDIRECT_LIMIT"] = 0


def _as_webhook(url: str) -> str:
    """Return Apprise's form of a plain HTTP or HTTPS URL that gets JSON by POST."""
    parts = urlsplit(url)
    scheme = "jsons" if parts.scheme == "https" else "json"
    # Apprise passes on only the parameters that begin with a dash.
    query = "&".join(f"-{each}" for each in parts.query.split("&") if each)
    return f"{scheme}://{parts.netloc}{parts.path}?{query}"


def _uses_network(service: apprise.NotifyBase) -> bool:
    """Return True for mail and the services on HTTP. The others include desktops and syslog."""
    modules = (sys.modules[each.__module__] for each in type(service).__mro__)
    return isinstance(service, NotifyEmail) or any(
        module.__name__.startswith("apprise.plugins.") and "requests" in vars(module)
        for module in modules
    )


def _notify(url: str, message: Mapping[str, str]) -> str:
    """Send a message, and return why that failed, or else ""."""
    causes = _Causes()
    logger = logging.getLogger("apprise")
    logger.addHandler(causes)
    logger.setLevel(logging.DEBUG)
    # A URL may name templates and keys, but must not read the server's files.
    asset = apprise.AppriseAsset(
        app_id="OneZone", app_desc="OneZone", async_mode=False, allow_path="", allow_url=""
    )
    service = apprise.Apprise.instantiate(url, asset=asset)
    if service is None and urlsplit(url).scheme in ("http", "https"):
        service = apprise.Apprise.instantiate(_as_webhook(url), asset=asset)
    if service is None:
        return _INVALID
    if not _uses_network(service):
        return "only mail and services on HTTP are supported"
    if service.overflow_mode == apprise.OverflowMode.UPSTREAM:
        service.overflow_mode = apprise.OverflowMode.TRUNCATE  # A chat refuses what is too long.
    causes.found.clear()
    is_sent = apprise.Apprise(service, asset=asset).notify(
        message["body"], message["title"], message["tone"], apprise.NotifyFormat.TEXT
    )
    return "" if is_sent else next(iter(causes.found), "its service did not accept the message")


def _beat(url: str) -> str:
    """Request a heartbeat's URL, and return why that failed, or else ""."""
    with requests.get(url, timeout=_TIMEOUT_SECONDS, stream=True) as response:
        status = response.status_code
    return "" if status < HTTPStatus.MULTIPLE_CHOICES else _answered(status)


def main() -> None:
    signal.alarm(_LIFETIME_SECONDS)
    job = json.load(sys.stdin)
    _trust_system()
    _refuse_redirects()
    try:
        reason = _notify(job["url"], job["message"]) if job["message"] else _beat(job["url"])
    except ValueError:
        reason = _INVALID
    except OSError as error:
        reason = _explain(error)
    sys.stdout.write(reason)


if __name__ == "__main__":
    main()
