"""Sends the requests of Sunstone's pages to an Ingress: REST calls, and socket.io by polling."""

import http.client
import json
import socket
import ssl
from http.cookies import SimpleCookie
from pathlib import Path
from typing import Any

from tests.e2e import kube, timeouts

OK = 200
PING, PONG, CONNECT, EVENT, SEPARATOR = "2", "3", "40", "42", "\x1e"
"""socket.io's kinds of packets, and what stands between two."""


class Visit:
    """One browser's cookies for ``https://<host>``, which is served at ``address``."""

    def __init__(self, host: str, address: str, certificate: Path) -> None:
        self._host, self._address = host, address
        self._context = ssl.create_default_context(cafile=certificate)
        self._cookies = SimpleCookie()

    def send(self, verb: str, path: str, body: str = "", kind: str = "text/plain") -> str:
        """Return the answer to a request. Raise ``CommandFailed`` unless its status is 200."""
        cookies = "; ".join(f"{name}={it.value}" for name, it in self._cookies.items())
        connection = http.client.HTTPSConnection(self._host, context=self._context)
        try:
            plain = socket.create_connection((self._address, 443), timeouts.CALL)
            connection.sock = self._context.wrap_socket(plain, server_hostname=self._host)
            headers = {"Cookie": cookies, "Content-Type": kind}
            connection.request(verb, f"/fireedge/{path}", body or None, headers)
            answer = connection.getresponse()
            text = answer.read().decode()
        except OSError as error:
            raise kube.CommandFailed(f"{verb} {path}: {error}") from None
        finally:
            connection.close()
        for header in answer.headers.get_all("Set-Cookie", []):
            self._cookies.load(header)
        if answer.status != OK:
            raise kube.CommandFailed(f"{verb} {path}: {answer.status} {text}")
        return text

    def call(self, verb: str, path: str, **fields: object) -> Any:
        """Return the data that FireEdge's API answers."""
        text = self.send(verb, f"api/{path}", json.dumps(fields), "application/json")
        return json.loads(text).get("data")

    def log_in(self, session: str) -> None:
        user, _, password = session.partition(":")
        self.call("POST", "auth", user=user, token=password)


class LiveUpdates:
    """The subscription of a VM's page. Poll it often: FireEdge drops a silent one."""

    def __init__(self, visit: Visit, vm: int) -> None:
        visit.call("GET", f"vm/info/{vm}")  # FireEdge allows only the VM that was shown last.
        path = f"websockets/hooks/?EIO=4&transport=polling&zone=0&resource=vm&id={vm}"
        self._visit = visit
        self._path = f"{path}&sid={json.loads(visit.send('GET', path)[1:])['sid']}"
        visit.send("POST", self._path, CONNECT)
        assert visit.send("GET", self._path).startswith(CONNECT)

    def poll(self) -> list[dict[str, Any]]:
        """Wait for packets, at most until FireEdge's next ping, and return the VMs in them."""
        packets = self._visit.send("GET", self._path).split(SEPARATOR)
        if PING in packets:
            self._visit.send("POST", self._path, PONG)
        events = [json.loads(it.removeprefix(EVENT))[1] for it in packets if it.startswith(EVENT)]
        return [event["data"]["HOOK_MESSAGE"]["VM"] for event in events]
