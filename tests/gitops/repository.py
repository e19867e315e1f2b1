"""A Git repository that `git http-backend` serves on loopback."""

import contextlib
import os
import subprocess
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import yaml


@dataclass(frozen=True)
class Repository:
    """A work tree, and the URL from which its branch main is cloned."""

    folder: Path
    url: str

    def git(self, *words: str) -> str:
        author = ("-c", "user.name=Test", "-c", "user.email=test@example.org")
        return subprocess.check_output(["git", *author, *words], cwd=self.folder, text=True).strip()

    def read(self, name: str) -> dict[str, Any]:
        manifest: dict[str, Any] = yaml.safe_load((self.folder / name).read_text())
        return manifest

    def write(self, name: str, *manifests: dict[str, Any]) -> None:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(yaml.safe_dump_all(manifests))

    def commit(self) -> str:
        """Commit the work tree, also if it is unchanged, and return the commit's ID."""
        self.git("add", "--all")
        self.git("commit", "--quiet", "--allow-empty", "--message=Change")
        return self.git("rev-parse", "HEAD")


@contextlib.contextmanager
def served(folder: Path) -> Iterator[Repository]:
    """Create an empty repository in a new folder, and serve it."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            path, _, query = self.path.partition("?")
            request = {
                "GIT_PROJECT_ROOT": str(folder.parent),
                "GIT_HTTP_EXPORT_ALL": "1",
                "REQUEST_METHOD": self.command,
                "PATH_INFO": path,
                "QUERY_STRING": query,
                "CONTENT_TYPE": self.headers.get("Content-Type", ""),
                "HTTP_CONTENT_ENCODING": self.headers.get("Content-Encoding", ""),
            }
            answer = subprocess.check_output(
                ["git", "http-backend"], input=self._read_body(), env=os.environ | request
            )
            self.send_response(HTTPStatus.OK)
            self.flush_headers()
            self.wfile.write(answer)  # It begins with further headers.

        def do_POST(self) -> None:
            self.do_GET()

        def _read_body(self) -> bytes:
            if self.headers.get("Transfer-Encoding") != "chunked":
                return self.rfile.read(int(self.headers.get("Content-Length", 0)))
            body = b""
            while size := int(self.rfile.readline(), 16):
                body += self.rfile.read(size + 2)[:size]
            self.rfile.readline()
            return body

        def log_message(self, *_: Any) -> None:
            """Log nothing."""

    folder.mkdir()
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        repository = Repository(folder, f"http://127.0.0.1:{server.server_port}/{folder.name}")
        repository.git("init", "--quiet", "--initial-branch=main")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield repository
        finally:
            server.shutdown()
