"""Real servers present a public certificate for its names, and follow its renewals."""

import asyncio
import json
import os
import socket
import ssl
import subprocess
import sys
from hashlib import sha256
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from lab.processes import wait_until
from lab.public_authority import PublicAuthority
from oned.cli import authorities
from oned.cli.client import Client, ClientError, UntrustedError
from oned.cli.programs.onezone import first_contact
from oned.cli.server import local_zone
from oned.cli.toolkit import tunnel
from oned.model.pools.encryption import AttributeCipher
from oned.net import pki
from oned.net.api_certificates import MEMBER_NAME
from onezone_operator.kube.certificates import parse_public_certificate
from onezone_operator.zone.codec import parse_report
from tests.oned.processes.local_zone import LocalZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

NAME = "cloud.example.org"
AUTHORITY = PublicAuthority()


class Zone(LocalZone):
    def onezone(self, *arguments, **variables):
        environment = {
            "PATH": os.environ["PATH"],
            "ONE_AUTH": str(self.directory / "one_auth"),
            "ONE_XMLRPC": self.listed()[-1]["endpoint"],
            "ONE_CERT_DIR": str(self.directory / "authority"),
        }
        command = [Path(sys.executable).with_name("onezone"), *map(str, arguments)]
        done = subprocess.run(
            command, env=environment | variables, capture_output=True, text=True, check=False
        )
        return done.returncode, done.stdout + done.stderr

    def ports(self):
        return [urlsplit(server["endpoint"]).port for server in self.listed()]

    def presents(self, name):
        """Return the fingerprint of the certificate that each server presents for ``name``."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        found = []
        for port in self.ports():
            with (
                socket.create_connection(("127.0.0.1", port), 30) as plain,
                context.wrap_socket(plain, server_hostname=name) as secure,
            ):
                found.append(sha256(secure.getpeercert(binary_form=True)).hexdigest())
        return found

    def wait_for(self, issued):
        wait_until(lambda: set(self.presents(NAME)) == {issued.fingerprint}, "presented", 60)

    def problems(self):
        return {each["name"]: each["text"] for each in self.status(self.leader())["problems"]}

    def named_client(self, authority):
        endpoint = f"https://{NAME}:{self.ports()[0]}/RPC2"
        context = authorities.context_of(authority)
        return Client(endpoint, self.session, context=context, address="127.0.0.1")

    def has_in_a_file(self, text):
        files = (each for each in self.directory.rglob("*") if each.is_file())
        return any(text.encode() in each.read_bytes() for each in files)


async def open_tunnel(client):
    async with tunnel.connect(client, "7/vnc"):
        pass


@pytest.fixture
def zone(tmp_path):
    """A zone whose own certificate names ``NAME`` too."""
    directory = tmp_path / "zone"
    local_zone.LocalZone(directory).prepare(2, base_port=None, election_timeout_ms=3000)
    zone = Zone(directory, 2)
    for server in directory.glob("server-*"):
        hosts = ("--host", NAME, "--host", "127.0.0.1")
        issue = ("pki", "api", "--ca", directory / "authority", *hosts, "--out", server / "tls")
        subprocess.run([sys.executable, "-m", "oned", *issue], check=True)
    try:
        zone.up()
        yield zone
    finally:
        zone.down()


def test_the_life_of_a_public_certificate(zone, tmp_path, monkeypatch):
    usual = {name: zone.presents(name) for name in (None, "other.org", "localhost", MEMBER_NAME)}
    assert zone.onezone("certificate") == (0, "The zone has no public certificate.\n")
    internal = AUTHORITY.issue("zone.one.svc").save(tmp_path / "internal")
    code, text = zone.onezone("certificate", "--cert", internal)
    assert (code != 0, "not used for internal names" in text) == (True, True), text

    first = AUTHORITY.issue(NAME, "*.example.net", "localhost", MEMBER_NAME, days=(-80, 10))
    (tmp_path / "both.pem").write_text(first.key + first.chain, "utf-8-sig", newline="\r\n")
    code, text = zone.onezone("certificate", "--cert", tmp_path / "both.pem")
    assert (code, first.fingerprint in text, "Warning" in text) == (0, True, True), text
    zone.wait_for(first)
    assert set(zone.presents("A.example.net")) == {first.fingerprint}
    assert {name: zone.presents(name) for name in usual} == usual
    wait_until(lambda: "expires at" in zone.problems().get("public_certificate", ""), "listed", 60)

    # Our clients work with either CA, and with no other.
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda _host, *a, **k: resolve("127.0.0.1", *a, **k))
    pinned = (zone.directory / "authority" / pki.AUTHORITY_CERTIFICATE).read_text()
    for authority in (pinned, AUTHORITY.root.pem):
        assert zone.named_client(authority).call("one.system.version")
        with pytest.raises(ClientError, match=r"\[7\]"):
            asyncio.run(open_tunnel(zone.named_client(authority)))
    named = (f"https://{name}:{zone.ports()[0]}/RPC2" for name in (NAME, "127.0.0.1"))
    assert [first_contact.hides_own_certificate(it, pinned) for it in named] == [True, False]
    with pytest.raises(UntrustedError):
        zone.named_client(PublicAuthority().root.pem).call("one.system.version")

    renewed = AUTHORITY.issue(NAME)
    live = renewed.save(tmp_path / "live")
    assert zone.onezone("certificate", RENEWED_LINEAGE=str(live))[0] == 0
    zone.wait_for(renewed)
    assert zone.presents("a.example.net") == usual[None]
    wait_until(lambda: "public_certificate" not in zone.problems(), "no problem", 60)
    (live / "privkey.pem").write_text(first.key)
    assert "does not belong" in zone.onezone("certificate", "--cert", live)[1]

    # A new one_key encrypts it again, and restarted servers present it from their first handshake.
    old_key = tmp_path / "one_key.old"
    old_key.write_text((zone.directory / "one_key").read_text())
    (zone.directory / "one_key").write_text("2" * 32)
    assert zone.onezone("adopt-key", "--old", old_key)[0] == 0
    zone.wait_for(renewed)
    wait_until(lambda: "No data migration" in zone.onezone("migrations")[1], "encrypted again", 90)
    zone.down()
    row = dict(zone.tables("server-0")["system_attributes"])["PUBLIC_CERTIFICATE"]
    assert AttributeCipher("2" * 32).open(json.loads(row)["sealed_key"])
    zone.up()
    assert set(zone.presents(NAME)) == {renewed.fingerprint}
    secret = {"tls.crt": renewed.chain.encode(), "tls.key": renewed.key.encode()}
    reported = parse_report(zone.status(zone.leader())).public_certificate
    assert reported == parse_public_certificate("public", secret), "the operator would set it again"
    stored_form = AttributeCipher("2" * 32).open(json.loads(row)["sealed_key"])
    for key in (first.key, renewed.key, stored_form):
        assert not zone.has_in_a_file(key.splitlines()[2])

    # A lost one_key stops no server.
    zone.down()
    (zone.directory / "one_key").write_text("3" * 32)
    zone.up()
    assert zone.presents(NAME) == usual[None]
    assert zone.status(zone.leader())["public_certificate"]["refused"]
    assert zone.onezone("adopt-key", "--lost")[0] == 0
    assert zone.onezone("certificate", "--cert", renewed.save(live))[0] == 0
    zone.wait_for(renewed)

    assert zone.onezone("certificate", "--remove") == (0, "The zone has no public certificate.\n")
    wait_until(lambda: zone.presents(NAME) == usual[None], "removed", 60)
