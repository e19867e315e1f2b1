"""HAProxy, configured by examples/haproxy/sunstone.cfg, keeps a browser at its FireEdge.

FireEdge itself takes ten minutes to build. Of it this needs only what makes it hard to balance: who
logged in is in the memory of one process.
"""

import contextlib
import http.client
import re
import secrets
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from lab.processes import free_ports
from tests.routing.haproxies import EXAMPLES, haproxy

SECONDS = 30.0
BROWSERS = 6
NETWORK = "127.0.2."
"""Addresses of this machine in the place of the page's: each server has the page's ports."""

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]


class FireEdge:
    """A web server with sessions of its own, and the admin port of the ``oned`` beside it."""

    def __init__(self, name: str, address: str) -> None:
        self.name = name
        self.sessions: set[str] = set()
        self.is_ready = True
        self.servers = [
            ThreadingHTTPServer((address, 2616), self._handler(self._page)),
            ThreadingHTTPServer((address, 2636), self._handler(self._admin)),
        ]
        for server in self.servers:
            server.daemon_threads = True
            threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()

    def stop(self) -> None:
        for server in self.servers:
            server.shutdown()
            server.server_close()

    def _page(self, path: str, cookies: dict[str, str]) -> tuple[int, str]:
        """Status, and the session that is set."""
        if path == "/login":
            self.sessions.add(session := secrets.token_hex(8))
            return 200, session
        if path == "/":
            return 302, ""
        return (200 if cookies.get("FireedgeToken") in self.sessions else 401), ""

    def _admin(self, path: str, _cookies: dict[str, str]) -> tuple[int, str]:
        return (200 if self.is_ready and path == "/readyz" else 503), ""

    def _handler(self, answer):
        name = self.name

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                pairs = re.findall(r"(\w+)=([^;]*)", self.headers.get("Cookie", ""))
                status, session = answer(self.path, dict(pairs))
                self.send_response(status)
                if session:
                    self.send_header("Set-Cookie", f"FireedgeToken={session}; HttpOnly")
                self.send_header("X-Server", name)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_arguments: object) -> None:
                """Nothing is printed."""

        return Handler


class Browser:
    """Keeps cookies, and no connection."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.cookies: dict[str, str] = {}
        self.server = ""

    def get(self, path: str) -> int:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=10)
        try:
            pairs = "; ".join(f"{name}={value}" for name, value in self.cookies.items())
            connection.request("GET", path, headers={"Cookie": pairs} if pairs else {})
            response = connection.getresponse()
            response.read()
        finally:
            connection.close()
        for cookie in response.headers.get_all("Set-Cookie", []):
            name, _, value = cookie.split(";")[0].partition("=")
            self.cookies[name] = value
        self.server = response.headers.get("X-Server", "")
        return response.status

    def until(self, path: str, status: int) -> None:
        end = time.monotonic() + SECONDS
        found = 0
        while found != status:
            assert time.monotonic() < end, found
            with contextlib.suppress(ConnectionRefusedError):  # HAProxy is starting
                found = self.get(path)
            time.sleep(0.02)


@pytest.fixture
def fireedges() -> Iterator[dict[str, FireEdge]]:
    made = {f"zone-{i}": FireEdge(f"zone-{i}", f"{NETWORK}1{i + 1}") for i in range(3)}
    yield made
    for fireedge in made.values():
        fireedge.stop()


@pytest.fixture
def port(tmp_path: Path) -> Iterator[int]:
    """HAProxy's."""
    (chosen,) = free_ports(1)
    text = (EXAMPLES / "sunstone.cfg").read_text().replace("192.0.2.10:80", f"127.0.0.1:{chosen}")
    with haproxy(text.replace("192.0.2.", NETWORK), tmp_path):
        yield chosen


def test_a_browser_stays_where_it_logged_in(fireedges: dict[str, FireEdge], port: int) -> None:
    Browser(port).until("/", 302)
    browsers = [Browser(port) for _ in range(BROWSERS)]
    for browser in browsers:
        browser.until("/login", 200)
    assert {browser.server for browser in browsers} == set(fireedges)
    for browser in browsers * 3:
        assert browser.get("/page") == 200


@pytest.mark.parametrize("trouble", ["its FireEdge dies", "its front-end is not ready"])
def test_users_of_a_lost_server_log_in_elsewhere(
    fireedges: dict[str, FireEdge], port: int, trouble: str
) -> None:
    browser, others = Browser(port), [Browser(port) for _ in range(BROWSERS)]
    for each in (browser, *others):
        each.until("/login", 200)
    lost = fireedges[browser.server]
    if trouble == "its FireEdge dies":
        lost.stop()
    else:
        lost.is_ready = False
    browser.until("/page", 401)
    assert browser.server != lost.name
    browser.until("/login", 200)
    new = browser.server
    for _ in range(3):
        assert (browser.get("/page"), browser.server) == (200, new)
    for other in others:
        if other.server != lost.name:
            assert other.get("/page") == 200
