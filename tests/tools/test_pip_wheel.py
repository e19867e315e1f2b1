"""Where Python has no ensurepip, pip is used only if it has the pinned checksum."""

import functools
import hashlib
import http.server
import threading

import pytest

from tools.envs import pip_wheel


@pytest.fixture(autouse=True)
def index(tmp_path, monkeypatch):
    (tmp_path / "pip").mkdir()
    (tmp_path / "pip" / pip_wheel.WHEEL).write_bytes(b"wheel")
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=tmp_path)
    with http.server.HTTPServer(("127.0.0.1", 0), handler) as server:
        monkeypatch.setenv("PIP_INDEX_URL", f"http://127.0.0.1:{server.server_port}")
        monkeypatch.setenv("no_proxy", "*")
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield
        server.shutdown()


def test_wheel_is_found_in_the_index(tmp_path):
    wheel = pip_wheel.download(tmp_path, hashlib.sha256(b"wheel").hexdigest())
    assert wheel.read_bytes() == b"wheel"


def test_other_content_is_refused_with_advice(tmp_path):
    with pytest.raises(SystemExit, match=r"checksum is wrong\n.*python3-venv"):
        pip_wheel.download(tmp_path)
    assert not (tmp_path / pip_wheel.WHEEL).exists()
