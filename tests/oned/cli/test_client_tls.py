"""The client verifies the endpoint's name, even if it connects to another address."""

import ssl
import subprocess
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest

from oned.cli.client import Client, ClientError

pytestmark = pytest.mark.integration


def test_the_certificate_must_name_the_endpoint(tmp_path):
    request = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=zone -out crt -keyout key"
    command = [*request.split(), "-addext", "subjectAltName=DNS:localhost"]
    subprocess.run(command, cwd=tmp_path, check=True, capture_output=True)
    serving = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    serving.load_cert_chain(tmp_path / "crt", tmp_path / "key")
    trusting = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trusting.load_verify_locations(tmp_path / "crt")

    def get_status(name):
        Thread(target=server.handle_request, daemon=True).start()
        endpoint = f"https://{name}:{server.server_port}/RPC2"
        client = Client(endpoint, "", context=trusting, address="127.0.0.2")
        with client.answer("GET", None, None, {}) as response:
            response.read()
            return response.status

    with HTTPServer(("127.0.0.2", 0), BaseHTTPRequestHandler) as server:
        server.socket = serving.wrap_socket(server.socket, server_side=True)
        assert get_status("localhost") == 501
        with pytest.raises(ClientError, match="No TLS with"):
            get_status("127.0.0.3")
