"""A web server that answers like a marketplace of the driver ``one``, for tests."""

import hashlib
import json
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

type Answer = bytes | Callable[[BaseHTTPRequestHandler], None]


def appliance(name: str, content: bytes = b"disk", **more: Any) -> dict[str, Any]:
    """An entry of the list, for an image with this file."""
    file = {
        "size": str(len(content)),
        "md5": hashlib.md5(content, usedforsecurity=False).hexdigest(),
        "type": "OS",
        "dev_prefix": "vd",
    }
    return {
        "_id": {"$oid": name.encode().hex()},
        "name": name,
        "version": "1.0",
        "publisher": "Example",
        "short_description": f"About {name}",
        "tags": ["linux", "small"],
        "format": "raw",
        "creation_time": 1_700_000_000,
        "os-arch": "amd64",
        "hypervisor": "KVM",
        "opennebula_template": json.dumps({"CPU": "1", "MEMORY": "64"}),
        "files": [file],
        **more,
    }


def redirect(url: str) -> Answer:
    def answer(handler: BaseHTTPRequestHandler) -> None:
        handler.send_response(302)
        handler.send_header("Location", url)
        handler.end_headers()

    return answer


class Site:
    """A running site.

    Attributes:
        answers: by path. Without one, ``/appliance`` lists ``appliances``.
        requests: the paths that were asked for.
    """

    def __init__(self) -> None:
        self.url = ""
        self.appliances: list[dict[str, Any]] = []
        self.answers: dict[str, Answer] = {}
        self.requests: list[str] = []

    def add(self, entry: dict[str, Any], file: Answer = b"disk") -> None:
        self.appliances.append(entry)
        self.answers[f"/appliance/{entry['_id']['$oid']}/download/0"] = file

    def answer(self, handler: BaseHTTPRequestHandler) -> None:
        self.requests.append(handler.path)
        listed = {"/appliance": json.dumps({"appliances": self.appliances}).encode()}
        found = (listed | self.answers).get(handler.path)
        if found is None:
            handler.send_error(404)
        elif callable(found):
            found(handler)
        else:
            handler.send_response(200)
            handler.send_header("Content-Length", str(len(found)))
            handler.end_headers()
            handler.wfile.write(found)


@contextmanager
def running(address: str = "127.0.0.1", tls: ssl.SSLContext | None = None) -> Iterator[Site]:
    """Serve on a free port, in threads of this process."""
    site = Site()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            with suppress(ConnectionError):
                site.answer(self)

        def log_message(self, *_: object, **__: object) -> None:
            """Tests read ``requests``."""

    with ThreadingHTTPServer((address, 0), Handler) as server:
        if tls is not None:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        site.url = f"{'https' if tls else 'http'}://{address}:{server.server_port}"
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield site
        finally:
            server.shutdown()
            thread.join()
