"""Stands in for FireEdge or OneFlow in a pod: ``python3 stand_in.py fireedge``.

It reads the same files and variables as the real program, logs in with the same token, and
subscribes at the same address without any socket option. GET / reports what it knows, and GET /vm
creates a VM first.
"""

import base64
import hashlib
import http.server
import json
import os
import socket
import ssl
import sys
import threading
import time
import urllib.request
import xmlrpc.client
from pathlib import Path
from urllib.parse import urlsplit
from xml.etree import ElementTree as ET

import yaml
import zmq
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.padding import PKCS7

KEYS = Path("/var/lib/one/.one")


class Program:
    """What both have in common. Like them, it reads its credentials and CAs only once."""

    def __init__(self, credentials, authority_variable, endpoint):
        self.user, _, password = (KEYS / credentials).read_text().rstrip().partition(":")
        self.key = hashlib.sha256(password.encode()).hexdigest()[:32].encode()
        self.context = ssl.create_default_context(cafile=os.environ.get(authority_variable))
        self.endpoint, self.events = endpoint, []
        Path("/var/log/one/stand-in.log").touch()

    def call(self, method, *arguments):
        padder = PKCS7(128).padder()
        text = padder.update(f"{self.user}:{self.user}:{int(time.time()) + 1800}".encode())
        cipher = Cipher(algorithms.AES(self.key), modes.CBC(self.key[:16])).encryptor()
        token = base64.b64encode(cipher.update(text + padder.finalize()) + cipher.finalize())
        with xmlrpc.client.ServerProxy(self.endpoint, context=self.context) as server:
            session = f"{self.user}:{self.user}:{token.decode()}"
            good, answer, *_ = getattr(server, f"one.{method}")(session, *arguments)
        if not good:
            raise PermissionError(answer)
        return answer

    def listen(self, url, topic):
        with zmq.Context() as context, context.socket(zmq.SUB) as subscriber:
            subscriber.connect(url)
            subscriber.subscribe(topic)
            while True:
                message = ET.fromstring(base64.b64decode(subscriber.recv_multipart()[1]))
                self.events.append(int(message.findtext("VM/ID")))

    def report(self):
        return {"pod": socket.gethostname(), "events": self.events}


class FireEdge(Program):
    def __init__(self):
        self.settings = yaml.safe_load(Path("/etc/one/fireedge-server.conf").read_text())
        super().__init__("sunstone_auth", "NODE_EXTRA_CA_CERTS", self.settings["one_xmlrpc"])
        assert len((KEYS / "fireedge_key").read_bytes()) == 32
        assert list(Path("/var/lib/one/remotes/etc/im").glob("*-probes.d/forecast.conf"))
        own = f"ZONE[ID='{self.settings['default_zone']['id']}']/TEMPLATE/ENDPOINT"
        self.endpoint = ET.fromstring(self.call("zonepool.info")).findtext(own)
        self.address = self.settings["host"], self.settings["port"]
        self.subscription = f"tcp://{urlsplit(self.endpoint).hostname}:2101", "EVENT VM "

    def report(self):
        try:
            with urllib.request.urlopen(self.settings["oneflow_server"], timeout=3) as answer:
                flow = json.load(answer)
        except OSError, KeyError:
            flow = None
        return super().report() | {"oneflow": flow}


class OneFlow(Program):
    def __init__(self):
        settings = yaml.safe_load(Path("/etc/one/oneflow-server.conf").read_text())
        super().__init__("oneflow_auth", "SSL_CERT_FILE", settings[":one_xmlrpc"])
        assert os.environ["HOME"]
        self.call("documentpool.info", -2, -1, -1, 100)
        self.address = settings[":host"], settings[":port"]
        self.subscription = settings[":subscriber_endpoint"], "EVENT SERVICE"


def main():
    socket.setdefaulttimeout(5)
    program = {"fireedge": FireEdge, "oneflow": OneFlow}[sys.argv[1]]()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            if self.path == "/vm":
                program.call("vm.allocate", "CPU=1 MEMORY=64 SERVICE_ID=1", True)
            body = json.dumps(program.report()).encode()
            self.send_response(200)
            self.end_headers()
            self.wfile.write(body)

    threading.Thread(target=program.listen, args=program.subscription, daemon=True).start()
    http.server.ThreadingHTTPServer(program.address, Handler).serve_forever()


if __name__ == "__main__":
    main()
