"""Real programs: a first server, its CA, and machines that join or should not."""

import json
import os
import shutil
import socket
import ssl
import stat
import threading
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from cryptography import x509

from lab.processes import free_ports, wait_until
from lab.zonelab.installation import Machine
from oned.net import pki, tls
from tests.oned.server.enrolment.conftest import wait_until_ready  # type: ignore[import-not-found]

pytestmark = [pytest.mark.integration, pytest.mark.timeout(240)]


def fingerprint(machine, name: str) -> str:
    (certificate,) = pki.read_authorities(machine.etc / "peers" / f"{name}.crt")
    return pki.fingerprint(certificate)


def test_machine_joins_once_and_renews_its_certificate(zone):
    token = zone.invite("server-1")
    joining = zone.machine("server-1")
    script = zone.first.var / "remotes/hooks/site/dns.sh"
    script.parent.mkdir(parents=True)
    script.write_text("#!/bin/sh\n")
    script.chmod(0o750)
    script.with_name("key").symlink_to(zone.first.etc / "ca" / "ca.key")
    code, output = joining.run("oned", "join", "--no-start", zone.place, given=f"{token}\n")
    assert code == 0, output
    (copied,) = (joining.var / "remotes/hooks/site").iterdir()
    assert (copied.read_text(), stat.S_IMODE(copied.stat().st_mode)) == ("#!/bin/sh\n", 0o750)
    assert "not copied: 'site/key'" in output
    assert "This machine is server-1" in output
    assert joining.run("oned", "check")[0] == 0
    for file in (
        *(zone.first.var / ".one").glob("*_[ak]*"),
        zone.first.var / ".ssh" / "id_ed25519",
    ):
        copy = joining.var / file.relative_to(zone.first.var)
        assert copy.read_text() == file.read_text()
        assert stat.S_IMODE(copy.stat().st_mode) == 0o600
    key = joining.etc / "peers" / "server-1.key"
    assert stat.S_IMODE(key.stat().st_mode) == 0o600
    everything = [path for path in zone.first.home.rglob("*") if path.is_file()]
    assert not any(key.read_bytes() in path.read_bytes() for path in everything)
    assert not (joining.etc / "ca").exists()

    again = joining.run("oned", "join", "--no-start", zone.place, given=f"{token}\n")
    assert again[0] == 0, "an interrupted join can be repeated"
    thief = zone.machine("thief")
    refused, output = thief.run("oned", "join", "--no-start", zone.place, given=f"{token}\n")
    assert (refused, "has expired or was used" in output) == (1, True)
    assert [path.name for path in thief.etc.iterdir()] == [".join.key"]

    # The CA changes: each stage reaches a server by its daily renewal.
    before = fingerprint(joining, "server-1")
    renew = ("oned", "pki", "renew", "--from", zone.place)
    assert joining.run(*renew) == (0, "No certificate is due\n")
    for expected in ("No certificate is due", "Renewed: ", "No certificate is due"):
        code, output = zone.first.run("oned", "pki", "rotate")
        assert code == 0, output
        wait_for_ca(zone)
        for machine, command in ((zone.first, ("oned", "pki", "renew")), (joining, renew)):
            code, output = machine.run(*command)
            assert (code, output.startswith(expected)) == (0, True), output
            tls.load_peer(machine.etc / "peers", machine.home.name)
    assert fingerprint(joining, "server-1") != before
    assert len(pki.read_authorities(joining.etc / "peers" / "ca.crt")) == 1

    # Nobody renews what an administrator has taken out of the zone.
    code, output = zone.first.run("onezone", "server-del", "0", "1", "--endpoint", zone.url)
    assert code == 0, output
    for _ in range(2):
        zone.first.run("oned", "pki", "rotate")
        wait_for_ca(zone)
        code, output = joining.run(*renew)
    assert (code, "server-1 is no member of this zone" in output) == (1, True), output


@pytest.mark.skipif(os.geteuid() != 0, reason="only root reads what another user cannot")
@pytest.mark.parametrize("name", [".one/stolen_key", ".ssh/config"])
def test_a_symbolic_link_of_the_daemon_does_not_give_away_the_key_of_the_ca(zone, name):
    token = zone.invite("server-1")
    link = zone.first.var / name
    os.chown(link.parent, 9869, 9869)
    link.symlink_to(zone.first.etc / "ca" / "ca.key")
    joining = zone.machine("server-1")
    join = ("oned", "join", "--no-start", zone.place)
    assert joining.run(*join, given=f"{token}\n")[0] == 1
    assert not (joining.var / name).exists()
    link.unlink()
    assert joining.run(*join, given=f"{token}\n")[0] == 0


def wait_for_ca(zone) -> None:
    """Until the port shows what the files have."""
    host, port = zone.place.split(":")
    authority = pki.load_authority(zone.first.etc / "ca")

    def is_taken() -> bool:
        text = ssl.get_server_certificate((host, int(port)))
        return pki.has_issued(authority.certificate, x509.load_pem_x509_certificate(text.encode()))

    wait_until(is_taken, "issued by the CA that issues now", 300)


def test_secret_is_sent_to_nobody_but_the_ca_of_the_token(zone, tmp_path):
    """Neither to a stranger, nor to a server of the zone in the middle."""
    token = zone.invite("server-1")
    victim = zone.machine("server-1")
    heard = []

    class Stranger(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body = (zone.first.etc / "peers/ca.crt").read_bytes()  # anybody can know it
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def do_POST(self) -> None:
            heard.append(self.rfile.read(int(self.headers["Content-Length"])))

        def log_message(self, *arguments: object) -> None:
            pass

    stranger = pki.create_authority(tmp_path / "stranger")
    pki.issue_server(stranger, "server-0", hosts=(), directory=tmp_path / "pair")
    for directory in (tmp_path / "pair", zone.first.etc / "peers"):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(directory / "server-0.crt", directory / "server-0.key")
        server = HTTPServer(("127.0.0.1", 0), Stranger)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True)
        thread.start()
        place = f"127.0.0.1:{server.server_port}"
        code, output = victim.run("oned", "join", "--no-start", place, given=f"{token}\n")
        server.shutdown()
        server.server_close()
        assert (code, "not" in output) == (1, True), output
        assert token not in output
    assert heard == []


def test_wrong_tokens_are_slowed_down_and_a_zone_is_not_given_up_by_mistake(zone):
    token = zone.invite("server-1")
    anybody = ssl._create_unverified_context()
    key = pki.create_request(pki.create_key())
    answers = []
    for _ in range(12):
        request = urllib.request.Request(
            f"https://{zone.place}/join",
            data=json.dumps({"secret": "00", "request": key}).encode(),
        )
        with pytest.raises(urllib.error.HTTPError) as refused:
            urllib.request.urlopen(request, context=anybody)
        answers.append(refused.value.code)
        refused.value.close()
    assert answers[:10] == [403] * 10
    assert 429 in answers[10:]

    other = zone.machine("server-1")
    (other.etc / "oned.conf").write_text('FEDERATION = [ SERVER_ID = "AUTO" ]\n')
    assert other.run("oned", "setup")[0] == 0
    database = (other.var / "one.db").read_bytes()
    code, output = other.run("oned", "join", "--no-start", zone.place, given=f"{token}\n")
    assert (code, "a zone of its own" in output) == (1, True), output
    assert (other.var / "one.db").read_bytes() == database


def test_first_server_is_made_once(zone):
    """A start with everything there, and one after the disk was lost, make nothing."""
    assert zone.first.run("oned", "setup") == (0, "")
    zone.first.stop()
    for file in zone.first.var.glob("one.db*"):
        file.unlink()
    assert zone.first.run("oned", "setup") == (0, "")
    assert not (zone.first.var / "one.db").exists()


def test_a_follower_needs_no_recovery_key_while_its_zone_has_a_leader(zone, tmp_path):
    """OpenNebula's way to add a server: copy ``.one``, and restore the leader's backup."""
    backup = tmp_path / "zone.bck"
    zone.first.succeeds("onedb", "seal", "--new-key", tmp_path / "key")
    zone.first.succeeds("onedb", "backup", backup)
    restore = ("onedb", "restore", "-f", backup)
    added, late = zone.machine("server-1"), zone.machine("late")
    for machine in (added, late):
        (machine.etc / "oned.conf").write_text('FEDERATION = [ SERVER_ID = "AUTO" ]\n')
    added.succeeds("oned", "setup")
    assert "--recovery-key" in added.run(*restore)[1], "it knows nothing of that zone"
    for machine in (added, late):
        shutil.copytree(zone.first.var / ".one", machine.var / ".one", dirs_exist_ok=True)
    assert "has a leader" in added.succeeds(*restore)
    assert len(list(added.var.glob("one.db.replaced-*[0-9]"))) == 1
    assert added.run("oned", "setup") == (0, "")
    added.succeeds("oned", "join", zone.place, given=zone.invite("server-1"))

    assert zone.first.run(*restore)[0] != 0, "its server runs"
    zone.first.stop()
    for machine in (zone.first, late):  # a disaster
        code, output = machine.run(*restore)
        assert (code != 0, "--recovery-key" in output) == (True, True), output
        assert not list(machine.var.glob("one.db.replaced-*"))


def test_a_first_server_with_https_gets_a_certificate_for_the_floating_ip(tmp_path):
    machine = Machine(tmp_path / "server-0")
    machine.environment["ONED_SERVER_ENDPOINT"] = "https://127.0.0.1:2633/RPC2"
    files = machine.etc / "tls"
    (machine.etc / "oned.conf").write_text(f"""
        FEDERATION = [ SERVER_ID = "AUTO" ]
        RAFT_LEADER_HOOK = [ COMMAND = "vip", ARGUMENTS = "leader lo 127.0.0.2/8" ]
        API_TLS = [ CERTIFICATE="{files}/tls.crt", KEY="{files}/tls.key", CA="{files}/ca.crt" ]
    """)
    code, output = machine.run("oned", "setup")
    assert code == 0, output
    tls.load_api(files / "tls.crt", files / "tls.key", files / "ca.crt")
    authority = pki.load_authority(machine.etc / "ca")
    hosts = pki.named_hosts(authority, (files / "tls.crt").read_text())
    assert set(hosts) >= {"127.0.0.1", "127.0.0.2", "localhost"}
    assert machine.run("oned", "setup") == (0, "")


def test_server_that_was_alone_becomes_the_first_of_a_zone(tmp_path):
    """OpenNebula's way: start, add itself, set SERVER_ID, start again."""
    machine = Machine(tmp_path / "machine")
    del machine.environment["ONED_SERVER_NAME"]
    api, peer, admin = free_ports(3)
    settings = f"PORT = {api}\nPEER = [ PORT = {peer} ]\nADMIN = [ PORT = {admin} ]\n"
    settings += "FEDERATION = [ SERVER_ID = -1 ]\n"
    url = f"http://127.0.0.1:{api}/RPC2"
    conf = machine.etc / "oned.conf"
    conf.write_text(settings)
    try:
        code, output = machine.run("oned", "setup")
        assert (code, "create oneadmin's password" in output) == (0, True)
        solo_authority = (machine.etc / "tls/ca.crt").read_bytes()
        machine.serve("serve")
        wait_until_ready(admin)
        server = ("--name", "server-0", "--rpc", url, "--endpoint", url)
        code, output = machine.run("onezone", "server-add", "0", *server)
        assert (code, "set SERVER_ID = 0 in" in output) == (0, True), output
        machine.stop()

        conf.write_text(settings.replace("-1", "0"))
        code, output = machine.run("oned", "setup")
        assert (code, "issue this server's certificate" in output) == (0, True), output
        assert (machine.etc / "peers/ca.crt").read_bytes() == solo_authority
        machine.serve("serve")
        wait_until_ready(admin)
        assert " leader " in machine.run("onezone", "show", "0", "--endpoint", url)[1]
        other = ("--name", "server-1", "--rpc", "http://127.0.0.9:1/", "--endpoint", url)
        code, output = machine.run("onezone", "server-add", "0", *other)
        assert (code, "| oned join 127.0.0.1" in output) == (0, True), output
    finally:
        machine.stop()


def test_a_first_server_adds_itself_at_another_of_its_addresses(tmp_path):
    """It has registered under its host name, and SERVER_ID stays AUTO."""
    machine = Machine(tmp_path / "machine")
    api, peer, admin = free_ports(3)
    url = f"http://127.0.0.1:{api}/RPC2"
    machine.environment |= {"ONED_SERVER_NAME": "", "ONED_SERVER_ENDPOINT": url, "ONE_XMLRPC": url}
    (machine.etc / "oned.conf").write_text(
        f'PORT = {api}\nFEDERATION = [ SERVER_ID = "AUTO" ]\n'
        f"PEER = [ PORT = {peer} ]\nADMIN = [ PORT = {admin} ]\n"
    )

    def start() -> None:
        assert machine.run("oned", "setup")[0] == 0
        machine.serve("serve")
        wait_until_ready(admin)

    def add(name: str, place: str) -> str:
        return machine.run("onezone", "server-add", "0", "-n", name, "-r", f"http://{place}/RPC2")[
            1
        ]

    try:
        start()
        assert "takes the name server-0 (SERVER_ID = 0)" in add("server-0", f"127.0.0.2:{api}")
        assert "No server was added" in add("server-1", "127.0.0.9:1")
        machine.stop()
        start()
        assert "(server name: server-0)" in machine.run("oned", "check")[1]
        assert "that is this server, server-0" in add("server-1", f"127.0.0.3:{api}")
        assert "| oned join 127.0.0.2" in add("server-1", "127.0.0.9:1")
    finally:
        machine.stop()


def test_a_first_server_leads_when_systemd_hears_that_it_is_ready(tmp_path):
    machine = Machine(tmp_path / "server-0")
    api, peer, admin = free_ports(3)
    (machine.etc / "oned.conf").write_text(
        f'PORT = {api}\nFEDERATION = [ SERVER_ID = "AUTO" ]\n'
        f"PEER = [ PORT = {peer} ]\nADMIN = [ PORT = {admin} ]\n"
    )
    assert machine.run("oned", "setup")[0] == 0
    machine.environment["NOTIFY_SOCKET"] = str(tmp_path / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(machine.environment["NOTIFY_SOCKET"])
        machine.serve("serve")
        try:
            assert systemd.recv(100) == b"READY=1"
            with urllib.request.urlopen(f"http://127.0.0.1:{admin}/status") as answer:
                assert json.load(answer)["state"] == "leader"
        finally:
            machine.stop()


def test_a_server_does_not_become_another_one_by_mistake(zone):
    """Who types the command where it was printed would take the leader out of its zone."""
    token = zone.invite("server-1")
    before = {path: path.read_bytes() for path in (zone.first.etc / "peers").iterdir()}
    code, output = zone.first.run("oned", "join", "--no-start", zone.place, given=f"{token}\n")
    assert (code, "this machine is server-0" in output) == (1, True), output
    assert {path: path.read_bytes() for path in (zone.first.etc / "peers").iterdir()} == before
    assert zone.first.run("oned", "check")[0] == 0
