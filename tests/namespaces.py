"""Acts from the network namespace of a lab's host or a pod, without starting a program there."""

import http.client
import os
import socket
import ssl
import xmlrpc.client
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

SECONDS = 30


def network_of(pid: int) -> Path:
    """Return the path of a process's network namespace."""
    return Path(f"/proc/{pid}/ns/net")


@contextmanager
def inside(network: Path) -> Iterator[None]:
    """The sockets and threads that this thread makes in the block belong to that namespace."""
    with Path("/proc/thread-self/ns/net").open() as own, network.open() as other:
        os.setns(other, os.CLONE_NEWNET)
        try:
            yield
        finally:
            os.setns(own, os.CLONE_NEWNET)


class Refused(Exception):
    """The server has answered a call with an error."""


@dataclass(frozen=True)
class Api:
    """One server's XML-RPC API, as a client in the namespace ``network`` reaches it.

    Attributes:
        authority: the CA (PEM) that verifies the server; empty for plain HTTP.
        name: what the server's certificate must name, if that is not ``host``.
    """

    network: Path
    host: str
    port: int = 2633
    authority: str = ""
    name: str = ""

    def call(self, session: str, method: str, *arguments: Any) -> Any:
        """Make one call on a new connection, and return its value. Nothing is repeated.

        Raises:
            Refused: the answer is an error. For an HTTP status, its text is in the message.
            OSError, HTTPException: there is no answer, or the certificate is not valid.
        """
        with closing(http.client.HTTPConnection(self.host, self.port)) as connection:
            with inside(self.network):
                connection.sock = socket.create_connection((self.host, self.port), SECONDS)
            if self.authority:
                context = ssl.create_default_context(cadata=self.authority)
                name = self.name or self.host
                connection.sock = context.wrap_socket(connection.sock, server_hostname=name)
            body = xmlrpc.client.dumps((session, *arguments), f"one.{method}")
            connection.request("POST", "/RPC2", body.encode(), {"Content-Type": "text/xml"})
            with connection.getresponse() as response:
                text = response.read().decode()
        if response.status != http.HTTPStatus.OK:
            raise Refused(f"{response.status} {response.reason}\n{text}")
        answer: Any = xmlrpc.client.loads(text)[0][0]
        if not answer[0]:
            raise Refused(answer[1])
        return answer[1]
