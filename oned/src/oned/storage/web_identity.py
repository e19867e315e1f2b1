"""Temporary S3 keys from a token service (STS), in exchange for a token in a file.

obstore has such an exchange too, but asks the cloud's metadata address when a variable is missing.
The token goes only to the configured service, and appears in no message.
"""

import http.client
import re
import ssl
import time
import urllib.request
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlencode

from lxml import etree

from oned.agent.trust import client_context
from oned.base import textfiles
from oned.base.errors import StorageError

if TYPE_CHECKING:
    from obstore.store import S3Credential

VARIABLES = ("AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE")

REQUEST_SECONDS = 10
PAUSES_SECONDS = (0.5, 1.0, 2.0)
"""Before each retry, while the service is unreachable or busy."""

_ANSWER_BYTES_MAX = 64 * 1024
_MESSAGE_CHARACTERS = 200
_TRANSIENT_CODES = frozenset({"IDPCommunicationError", "Throttling"})
"""Error codes that are transient, although their status is 400."""


class _TransientError(StorageError):
    """A transient failure: a retry may succeed."""


class WebIdentity:
    """A credential provider for obstore, which calls it again shortly before the keys expire.

    Attributes:
        endpoint: the URL of the token service.
        failure: why the last call failed, if it did. obstore reports only that it has no keys.
    """

    def __init__(self, environ: Mapping[str, str], region: str) -> None:
        """Read the variables that AWS's SDKs read. ``VARIABLES`` must be set.

        Raises:
            StorageError: the service's URL or the CA's file is not valid.
        """
        self._environ = environ
        self.failure = ""
        self.endpoint = (
            environ.get("AWS_ENDPOINT_URL_STS")
            or environ.get("AWS_ENDPOINT_URL")
            or f"https://sts.{check_region(region)}.amazonaws.com"
        )
        if not re.fullmatch(r"https?://[^\s@?#/]+(/[^\s?#]*)?", self.endpoint):
            raise StorageError("AWS_ENDPOINT_URL_STS must be a URL such as https://sts.example.com")
        context = client_context()
        if bundle := environ.get("AWS_CA_BUNDLE"):
            try:
                client_context(bundle)  # Its error names the file and the cause.
                context.load_verify_locations(bundle)
            except OSError as error:
                raise StorageError(f"AWS_CA_BUNDLE cannot be read: {error.strerror}") from None
        # Without the default handlers, a redirect is not followed, and an error is just an answer.
        self._opener = urllib.request.OpenerDirector()
        self._opener.add_handler(urllib.request.ProxyHandler())
        self._opener.add_handler(urllib.request.HTTPHandler())
        self._opener.add_handler(urllib.request.HTTPSHandler(context=context))

    def __call__(self) -> S3Credential:
        """Return new temporary keys, retrying transient errors. A failure is kept in ``failure``.

        Raises:
            StorageError: there is no token, or the service refuses it or does not answer.
        """
        self.failure = ""
        try:
            for pause in PAUSES_SECONDS:
                try:
                    return self._exchange()
                except _TransientError:
                    time.sleep(pause)
            return self._exchange()
        except StorageError as error:
            self.failure = str(error)
            raise

    def _exchange(self) -> S3Credential:
        """Send the token to the service once, and return the temporary keys.

        Raises:
            StorageError: the exchange failed; ``_TransientError`` if a retry may succeed.
        """
        role = self._environ["AWS_ROLE_ARN"]
        token = self._read_token()
        status, answer = self._post(
            Action="AssumeRoleWithWebIdentity",
            Version="2011-06-15",
            RoleArn=role,
            RoleSessionName=self._environ.get("AWS_ROLE_SESSION_NAME") or "onezone",
            WebIdentityToken=token,
        )
        if status == http.client.OK:
            return self._keys(answer)
        code = answer.get("Code", "")
        reason = _without_secrets(f"{status} {code} {answer.get('Message', '')}", token)
        is_busy = status >= http.client.INTERNAL_SERVER_ERROR
        is_transient = (
            is_busy or status == http.client.TOO_MANY_REQUESTS or code in _TRANSIENT_CODES
        )
        kind = _TransientError if is_transient else StorageError
        raise kind(f"the token service {self.endpoint} gives no keys for {role}: {reason}")

    def _read_token(self) -> str:
        """Return the token from its file; raise ``StorageError`` if that is unreadable or empty.

        The file is read for each request, because the kubelet replaces it.
        """
        path = self._environ["AWS_WEB_IDENTITY_TOKEN_FILE"]
        try:
            token = textfiles.read_text(Path(path)).strip()
        except OSError as error:
            reason = error.strerror or error
            raise StorageError(f"AWS_WEB_IDENTITY_TOKEN_FILE cannot be read: {reason}") from None
        if not token:
            raise StorageError(f"AWS_WEB_IDENTITY_TOKEN_FILE is empty: {path}")
        return token

    def _post(self, **form: str) -> tuple[int, dict[str, str]]:
        """POST a form to the service; return the HTTP status and the XML elements' texts by name.

        Raises:
            StorageError: the service cannot be reached.
        """
        try:
            with self._opener.open(
                self.endpoint, urlencode(form).encode(), REQUEST_SECONDS
            ) as response:
                status, body = response.status, response.read(_ANSWER_BYTES_MAX)
        except (OSError, ValueError, http.client.HTTPException) as error:
            cause = getattr(error, "reason", error)
            reason = cause if isinstance(cause, OSError) else type(cause).__name__
            kind = (
                StorageError if isinstance(cause, ssl.SSLCertVerificationError) else _TransientError
            )
            raise kind(f"the token service {self.endpoint} cannot be reached: {reason}") from None
        try:
            root = etree.fromstring(body, etree.XMLParser(resolve_entities=False))
        except etree.XMLSyntaxError:
            return status, {}
        return status, {
            etree.QName(element).localname: (element.text or "").strip()
            for element in root.iter("{*}*")
        }

    def _keys(self, answer: Mapping[str, str]) -> S3Credential:
        """Return the keys and their expiry from the service's answer, or raise ``StorageError``."""
        try:
            end = datetime.fromisoformat(answer["Expiration"])
            return {
                "access_key_id": answer["AccessKeyId"],
                "secret_access_key": answer["SecretAccessKey"],
                "token": answer.get("SessionToken") or None,
                "expires_at": end.astimezone(UTC) if end.tzinfo else end.replace(tzinfo=UTC),
            }
        except KeyError, ValueError:
            raise StorageError(
                f"{self.endpoint} does not answer like a token service: check AWS_ENDPOINT_URL_STS"
            ) from None


def check_region(region: str) -> str:
    """Return ``region`` unchanged, after validating it for use in an AWS host name.

    Raises:
        StorageError: it is malformed, and could turn the URL into that of another site.
    """
    if not re.fullmatch(r"[A-Za-z0-9-]+", region):
        raise StorageError(f"{region!r} is not a region of Amazon's, such as eu-west-1")
    return region


def _without_secrets(text: str, token: str) -> str:
    """Return an error text as one short line, with the token and any token-like words redacted."""
    words = "".join(char if char.isprintable() else " " for char in text.replace(token, "…"))
    return " ".join(re.sub(r"[\w.-]{40,}", "…", words).split())[:_MESSAGE_CHARACTERS]
