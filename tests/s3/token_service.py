"""A token service (STS) on loopback, which checks tokens and hands out an S3 server's keys."""

import base64
import contextlib
import hmac
import json
import secrets
import ssl
import threading
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl

from tests.s3.server import S3Server

ROLE = "arn:aws:iam::123456789012:role/zone"
AUDIENCE = "sts.amazonaws.com"
SUBJECT = "system:serviceaccount:front:zone"
_XMLNS = 'xmlns="https://sts.amazonaws.com/doc/2011-06-15/"'


class TokenService(ThreadingHTTPServer):
    """Answers AssumeRoleWithWebIdentity.

    Attributes:
        requests: the form of each request, whatever its method.
        headers: of the last request.
        lifetime: of the keys, as the answer states it.
        scripted: status, headers and body of the next answers, instead of the true ones.
        revoked: tokens that count as expired.
        session: the keys' session token. The real store accepts none that it has not issued.
    """

    def __init__(self, store: S3Server) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.store, self.scheme = store, "http"
        self.requests: list[dict[str, str]] = []
        self.lifetime = timedelta(hours=1)
        self.headers: dict[str, str] = {}
        self.scripted: list[tuple[int, dict[str, str], str]] = []
        self.revoked: set[str] = set()
        self.session = ""
        self._key = secrets.token_bytes(32)

    @property
    def endpoint(self) -> str:
        return f"{self.scheme}://127.0.0.1:{self.server_port}"

    def issue(self, **changes: object) -> str:
        """A token like a ServiceAccount's."""
        claims = {"sub": SUBJECT, "aud": [AUDIENCE], "exp": time.time() + 3600, **changes}
        signed = ".".join(_encode(json.dumps(it).encode()) for it in ({"alg": "HS256"}, claims))
        return f"{signed}.{self._sign(signed)}"

    def environment(self, token_file: Path) -> dict[str, str]:
        """Write a token, and return the variables of a pod that has it and no keys."""
        token_file.write_text(self.issue())
        store = {name: it for name, it in self.store.environment().items() if "KEY" not in name}
        return store | {
            "AWS_ROLE_ARN": ROLE,
            "AWS_WEB_IDENTITY_TOKEN_FILE": str(token_file),
            "AWS_ENDPOINT_URL_STS": self.endpoint,
        }

    def answer(self, form: dict[str, str]) -> tuple[int, dict[str, str], str]:
        self.requests.append(form)
        if self.scripted:
            return self.scripted.pop(0)
        if code := self._refusal(form):
            # Some services quote what they refuse.
            error = f"<Code>{code}</Code><Message>Got {form.get('WebIdentityToken')}</Message>"
            return 400, {}, f"<ErrorResponse {_XMLNS}><Error>{error}</Error></ErrorResponse>"
        keys = {
            "AccessKeyId": self.store.access_key,
            "SecretAccessKey": self.store.secret_key,
            "SessionToken": self.session,
            "Expiration": f"{datetime.now(UTC) + self.lifetime:%Y-%m-%dT%H:%M:%SZ}",
        }
        body = "".join(f"<{name}>{value}</{name}>" for name, value in keys.items())
        call = "AssumeRoleWithWebIdentity"
        result = f"<{call}Result><Credentials>{body}</Credentials></{call}Result>"
        return 200, {}, f"<{call}Response {_XMLNS}>{result}</{call}Response>"

    def _refusal(self, form: dict[str, str]) -> str:
        if form.get("Action") != "AssumeRoleWithWebIdentity" or not form.get("RoleSessionName"):
            return "InvalidAction"
        token = form["WebIdentityToken"]
        signed, _, signature = token.rpartition(".")
        if signature != self._sign(signed):
            return "InvalidIdentityToken"
        claims = json.loads(base64.urlsafe_b64decode(signed.partition(".")[2] + "=="))
        if AUDIENCE not in claims["aud"]:
            return "InvalidIdentityToken"
        if claims["exp"] < time.time() or token in self.revoked:
            return "ExpiredTokenException"
        return "" if (claims["sub"], form["RoleArn"]) == (SUBJECT, ROLE) else "AccessDenied"

    def _sign(self, text: str) -> str:
        return _encode(hmac.digest(self._key, text.encode(), "sha256"))


class _Handler(BaseHTTPRequestHandler):
    server: TokenService

    def do_POST(self) -> None:
        form = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.server.headers = {name.lower(): value for name, value in self.headers.items()}
        status, headers, body = self.server.answer(dict(parse_qsl(form)))
        self.send_response(status)
        for name, value in (headers | {"Content-Length": str(len(body.encode()))}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body.encode())

    do_GET = do_PUT = do_POST  # noqa: N815

    def log_message(self, *_: object) -> None:
        pass


def _encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


@contextlib.contextmanager
def running(store: S3Server) -> Iterator[TokenService]:
    """The service of a store, with the same certificate if that has one."""
    with TokenService(store) as service:
        if store.authority is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(
                *(store.authority.with_name(it) for it in ("tls.crt", "tls.key"))
            )
            service.socket = context.wrap_socket(service.socket, server_side=True)
            service.scheme = "https"
        threading.Thread(target=service.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield service
        finally:
            service.shutdown()
