"""A mail server and a webhook, by default on loopback, which keep what they are sent."""

import email
import email.policy
import json
import ssl
import threading
import time
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, NamedTuple, Self

from aiosmtpd.controller import Controller

from lab.processes import free_ports

ADDRESS = "127.0.0.1"
SECRET = "s3cr3t-of-the-receiver"
"""A part of both URLs, which must appear nowhere else."""


class Received(NamedTuple):
    title: str
    body: str
    at: float


class Mailbox:
    """An SMTP server, while it is used as a context manager."""

    def __init__(self, address: str = ADDRESS) -> None:
        self.messages: list[Received] = []
        (port,) = free_ports(1)
        self._server = Controller(self, address, port, server_hostname="lab", ready_timeout=30)
        self.url = f"mailto://{address}:{port}?from=zone@example.org&to={SECRET}@example.org"

    def __enter__(self) -> Self:
        self._server.start()
        return self

    def __exit__(self, *_error: object) -> None:
        self._server.stop()

    async def handle_DATA(self, _server: object, _session: object, envelope: Any) -> str:  # noqa: N802
        mail = email.message_from_bytes(envelope.content, policy=email.policy.default)
        text = mail.get_body(("plain",))
        assert text is not None
        body = text.get_content().replace("\r\n", "\n")
        self.messages.append(Received(str(mail["Subject"]), body, time.monotonic()))
        return "250 OK"


class Webhook:
    """An HTTP server, while it is used as a context manager.

    Attributes:
        status: what it answers. It keeps a request only if that is 200.
        location: the Location header of its answers, if any.
        open: while this is cleared, it answers nothing.
        paths: of the requests that it has kept.
        beats: the times of those with the method GET.
    """

    def __init__(self, tls: ssl.SSLContext | None = None, address: str = ADDRESS) -> None:
        self.messages: list[Received] = []
        self.beats: list[float] = []
        self.paths: list[str] = []
        self.status = HTTPStatus.OK
        self.location = ""
        self.open = threading.Event()
        self.open.set()
        self._server = ThreadingHTTPServer((address, 0), self._handler())
        if tls:
            self._server.socket = tls.wrap_socket(self._server.socket, server_side=True)
        scheme = "https" if tls else "http"
        self.url = f"{scheme}://{address}:{self._server.server_port}/hook/{SECRET}"

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_error: object) -> None:
        self.open.set()
        self._server.shutdown()
        self._server.server_close()

    def _keep(self, path: str, content: bytes) -> None:
        self.paths.append(path)
        if content:
            sent = json.loads(content)
            self.messages.append(Received(sent["title"], sent["message"], time.monotonic()))
        else:
            self.beats.append(time.monotonic())

    def _handler(self) -> type[BaseHTTPRequestHandler]:
        hook = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                content = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                if not hook.open.is_set():
                    hook.open.wait()
                    return
                if hook.status == HTTPStatus.OK:
                    hook._keep(self.path, content)
                self.send_response(hook.status)
                if hook.location:
                    self.send_header("Location", hook.location)
                self.end_headers()

            do_GET = do_POST  # noqa: N815

            def log_message(self, *_arguments: object) -> None:
                """Print nothing."""

        return Handler
