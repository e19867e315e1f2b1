"""A running zone changes its protocol as docs/how-to/tls.md says, and no call fails."""

import itertools
import os
import ssl
import subprocess
import sys
import threading
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from oned.cli.client import Client, ClientError
from oned.model.calls.failures import FailureKind
from oned.net import pki
from tests.oned.processes.mixed_zone import PRESENT, MixedZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


class Zone(MixedZone):
    """With a client that writes through every server in turn, except the one that restarts."""

    scheme, restarts = "http", ""

    def __init__(self, directory):
        super().__init__(directory)
        self.written, self.errors = [], []
        self.turn, self.stopping = threading.Lock(), threading.Event()
        self.tls = directory / "tls"

    def at(self, server, scheme):
        url = f"{scheme}:{server['endpoint'].partition(':')[2]}"
        trust = (
            ssl.create_default_context(cafile=self.tls / "ca.crt") if scheme == "https" else None
        )
        return Client(url, self.session, 30, trust)

    def call(self, name, *arguments):
        return self.at(self.leader(), self.scheme).call(name, *arguments)

    def write(self):
        for number, server in enumerate(itertools.cycle(self.listed())):
            if self.stopping.wait(0.01):
                return
            with self.turn:
                if server["name"] == self.restarts:
                    continue
                try:
                    client = self.at(server, self.scheme)
                    self.written.append(client.call("one.document.allocate", f"NAME=d{number}", 7))
                except ClientError as error:
                    self.errors.append(f"{server['name']}, as {self.restarts} restarts: {error}")

    def roll(self, allow_http=None):
        """Restart each server while it leads, with API_TLS unless ``allow_http`` is None."""
        files = (
            f'CERTIFICATE="{self.tls}/tls.crt", KEY="{self.tls}/tls.key", CA="{self.tls}/ca.crt"'
        )
        line = "" if allow_http is None else f"API_TLS=[ {files}, ALLOW_HTTP={allow_http} ]\n"
        for name in self.order(0):
            path = self.directory / name / "oned.conf"
            path.write_text(path.read_text().partition("API_TLS")[0] + line)
            with self.turn:
                self.restarts = name
            self.replace(name, PRESENT)
            self.restarts, count = "", len(self.written)
            self.until(lambda: self.errors or len(self.written) > count + 6, "all write")  # noqa: B023
            assert self.errors == []

    def schemes(self):
        """Those of the servers' endpoints, in the zone's row and in the member set."""
        shown = ET.fromstring(self.call("one.zone.info", 0)).iterfind("SERVER_POOL/SERVER/ENDPOINT")
        members = self.status(self.leader())["members"]
        urls = [*(it.text for it in shown), *(it["endpoint"] for it in members)]
        return {url.partition(":")[0] for url in urls}

    def onezone(self, *arguments):
        server = self.leader()
        named = {"ONE_XMLRPC": self.at(server, self.scheme).endpoint, "ONE_CERT_DIR": str(self.tls)}
        return subprocess.run(
            [Path(sys.executable).with_name("onezone"), *arguments],
            env=os.environ | named | {"ONE_AUTH": str(self.directory / "one_auth")},
            capture_output=True,
            text=True,
            check=True,
        ).stdout


def test_a_zone_is_switched_to_https_and_back(tmp_path):
    zone = Zone(tmp_path / "zone")
    zone.up()
    writer = threading.Thread(target=zone.write, daemon=True)
    try:
        authority = pki.load_authority(zone.directory / "authority")
        pki.issue_api(authority, hosts=["127.0.0.1"], directory=zone.tls)
        writer.start()
        zone.roll("yes")
        assert zone.schemes() == {"http"}
        with zone.turn:
            zone.scheme = "https"
        zone.roll("no")
        zone.until(lambda: zone.schemes() == {"https"}, "the endpoints follow")
        with pytest.raises(ClientError, match="serves only HTTPS") as refusal:
            zone.at(zone.leader(), "http").call("one.document.allocate", "NAME=plain", 7)
        assert refusal.value.kind is FailureKind.REFUSED
        plain = zone.at(zone.leader(), "http").endpoint
        zone.call("one.zone.update", 0, f'ENDPOINT="{plain}"', 1)
        zone.until(lambda: "servers serve only HTTPS" in zone.onezone("check"), "it is listed")
        assert "document.allocate" in zone.onezone("audit")

        zone.roll("yes")
        zone.until(lambda: zone.schemes() == {"http"}, "the endpoints follow")
        with zone.turn:
            zone.scheme = "http"
        zone.roll()
    finally:
        zone.stopping.set()
        if writer.is_alive():
            writer.join()
        zone.down()
    assert zone.errors == []
    for server in zone.listed():
        assert [row[0] for row in zone.tables(server["name"])["document_pool"]] == zone.written
