"""Clients and a server's own commands in a zone with HTTPS, under the zone's own CA."""

import json
import re
import shutil
import socket
import ssl
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest

from lab.ansible import program
from lab.processes import wait_until
from oned.model.pools.encryption import AttributeCipher
from tests.clients import terraform
from tests.clients.https_zone import Newcomer, Server, printed_variables

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

ROOT = Path(__file__).resolve().parents[2]
EXAMPLES = ROOT / "examples"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    started = Server(tmp_path_factory.mktemp("west") / "server", "127.0.0.21")
    try:
        started.found()
        started.succeeds("onedatastore", "update", 1, "--append", given="DS_MAD=dummy")
        started.succeeds("onehost", "create", "host-0", "-i", "dummy", "-v", "dummy")
        yield started
    finally:
        started.stop()


@pytest.fixture
def other(tmp_path):
    started = Server(tmp_path / "east", "127.0.0.22")
    try:
        started.found()
        yield started
    finally:
        started.stop()


@pytest.fixture
def client(tmp_path):
    return Newcomer(tmp_path / "client's home")


def run(command, variables):
    return subprocess.run(
        command,
        env=variables,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )


def create_vm(machine, name):
    """It is on hold, because Ansible's inventory fails on a running VM without a NIC."""
    text = f"NAME={name} CPU=1 MEMORY=8"
    return machine.succeeds("onevm", "create", "--hold", given=text).split()[1]


def test_a_newcomer_connects_logs_in_and_uses_pyone(server, client):
    server.succeeds("oneuser", "create", "alice", "a long a-secret")
    login = ("--user", "alice", "--password", "a long a-secret")
    code, output = client.run("onevm", "list", "--endpoint", server.url, *login)
    assert (code, "onezone connect 127.0.0.21:2633 --fingerprint" in output) == (255, True)

    assert client.connect(server).endswith("Next, log in:\n  oneuser login NAME\n")
    client.log_in("alice", "a long a-secret")
    vm = create_vm(client, "first")
    done = run([sys.executable, EXAMPLES / "pyone/list_vms.py"], client.variables())
    assert (done.stdout, done.stderr) == (f"{vm} first\n", "")


def test_the_certificates_pass_the_strict_checks_of_python_3_13(server):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    context.load_verify_locations(server.etc / "tls/ca.crt")
    with (
        socket.create_connection((server.address, 2633), 30) as plain,
        context.wrap_socket(plain, server_hostname=server.address) as secure,
    ):
        assert ("IP Address", server.address) in secure.getpeercert()["subjectAltName"]


def test_ansible_verifies_with_the_printed_settings(server, client):
    printed = printed_variables(client.connect(server), "ansible-playbook")
    name, password = server.login
    variables = client.variables() | printed | {"ONE_USERNAME": name, "ONE_PASSWORD": password}
    play = [program("ansible-playbook"), EXAMPLES / "ansible/web.yaml"]
    done = run(play, {key: variables[key] for key in variables.keys() - {"REQUESTS_CA_BUNDLE"}})
    assert "CERTIFICATE_VERIFY_FAILED" in done.stdout + done.stderr

    done = run(play, variables)
    assert (done.returncode, "changed=4" in done.stdout) == (0, True), done.stdout + done.stderr
    inventory = [program("ansible-inventory"), "--list", "-i", EXAMPLES / "ansible/opennebula.yaml"]
    assert len(json.loads(run(inventory, variables).stdout)["web"]["hosts"]) == 2


@terraform.needed
def test_terraform_verifies_with_the_printed_setting(other, client, tmp_path):
    other.succeeds("onedatastore", "update", 1, "--append", given="DS_MAD=dummy")
    other.succeeds("onehost", "create", "host-0", "-i", "dummy", "-v", "dummy")
    printed = printed_variables(client.connect(other), "terraform")
    variables = client.variables() | printed | terraform.variables(tmp_path, *other.login)
    folder = shutil.copytree(EXAMPLES / "terraform", tmp_path / "example")

    def run_terraform(*words, without=""):
        given = {key: value for key, value in variables.items() if key != without}
        done = run(["terraform", f"-chdir={folder}", *words, "-no-color"], given)
        return done.returncode, done.stdout + done.stderr

    assert "unknown authority" in run_terraform("plan", without="SSL_CERT_FILE")[1]
    for words, summary in (
        (("apply", "-auto-approve"), "6 added"),
        (("plan",), "No changes"),
        (("destroy", "-auto-approve"), "6 destroyed"),
    ):
        code, output = run_terraform(*words)
        assert (code, summary in output) == (0, True), output


def test_a_tunnel_uses_the_saved_ca(server, client):
    client.connect(server)
    client.log_in(*server.login)
    code, output = client.run("onevm", "vnc", create_vm(client, "blind"))
    assert (code, "is not running" in output) == (255, True)  # The tunnel's route answers this.


def test_an_upload_uses_the_saved_ca(server, client, tmp_path):
    client.connect(server)
    client.log_in(*server.login)
    (tmp_path / "disk.raw").write_bytes(b"x" * 2**20)
    words = ("create", "-d", 1, "--name", "disk", "--upload", "--path", tmp_path / "disk.raw")
    client.succeeds("oneimage", *words)
    assert re.search(r"STATE +: rdy", client.succeeds("oneimage", "show", "disk"))


def test_commands_on_a_server_need_no_variable(server, tmp_path):
    assert "server (leader): fit" in server.succeeds("onezone", "check")
    server.succeeds("onevm", "list", "--zone", 0)
    server.succeeds("onedb", "backup", tmp_path / "zone.bck", "--server", server.url)
    assert "Total errors found: 0" in server.succeeds("onedb", "fsck")
    variables = server.variables() | {"ONE_BACKUPS": str(tmp_path / "nightly")}
    done = run([ROOT / "packaging/nightly-backup"], variables)
    assert (done.returncode, len([*tmp_path.glob("nightly/*")])) == (0, 1), done.stderr

    server.succeeds("onezone", "set", 0)
    try:
        assert "oneadmin" in server.succeeds("oneuser", "list")
    finally:
        (server.var / ".one/one_endpoint").unlink()


def test_a_hook_calls_the_cli(server):
    command = f"{Path(sys.executable).with_name('onegroup')} create hooked"
    hook = f'NAME=h TYPE=api CALL=one.cluster.allocate COMMAND="{command}"'
    server.succeeds("onehook", "create", given=hook)
    server.succeeds("onecluster", "create", "trigger")
    wait_until(lambda: "hooked" in server.succeeds("onegroup", "list"), "the hook has run", 60)


def test_the_companions_get_their_server_and_the_ca(server):
    server.succeeds("onezone", "configure")
    plain = server.url.replace("https", "http")
    for stem in ("fireedge-server", "oneflow-server"):
        assert f'one_xmlrpc: "{plain}"' in (server.etc / f"{stem}.conf").read_text()
        assert f'="{server.etc}/tls/ca.crt"' in (server.etc / f"{stem}.env").read_text()


def test_a_follower_serves_guests_and_new_clients(other, client, tmp_path):
    follower = Server(tmp_path / "follower", "127.0.0.24")
    try:
        follower.join(other)
        client.connect(follower)
        client.log_in(*other.login)
        client.succeeds("onevm", "create", "--hold", given="CPU=1 MEMORY=8 CONTEXT=[TOKEN=YES]")
        vm = json.loads(client.succeeds("onevm", "show", 0, "--json"))["VM"]
        user = json.loads(client.succeeds("oneuser", "show", "--json", "--decrypt"))["USER"]
        token = AttributeCipher(user["TEMPLATE"]["TOKEN_PASSWORD"]).seal(f"0:{vm['STIME']}")
        headers = {"X-ONEGATE-VMID": "0", "X-ONEGATE-TOKEN": token}
        url = f"http://{follower.address}:5030/vm"
        report = urllib.request.Request(url, b"READY=YES", headers, method="PUT")
        urllib.request.urlopen(report, timeout=30).close()
        assert 'READY="YES"' in follower.succeeds("onevm", "show", 0)
        assert "follower: fit" in client.succeeds("onezone", "check")
    finally:
        follower.stop()


def test_each_zone_of_a_federation_has_its_own_ca(other, client, tmp_path):
    master = Server(tmp_path / "master", "127.0.0.23")
    try:
        master.found()
        (token,) = re.findall(
            r"(?m)^\S{40,}$", master.succeeds("onezone", "federation", "invite", "east")
        )
        auth = master.var / ".one/one_auth"
        other.succeeds("onezone", "federation", "join", "--master-auth", auth, given=f"{token}\n")
        client.connect(master)
        client.log_in(*master.login)
        advice = f"onezone connect {other.address}:2633 --fingerprint"
        assert advice in client.succeeds("onezone", "list")
        assert advice in client.succeeds("onezone", "set", "east")

        client.connect(other)
        client.succeeds("onezone", "set", 0)
        assert re.findall(r"(?m)(\w+) *$", client.succeeds("onezone", "list"))[1:] == ["on", "on"]
        assert re.search(r"east +(leader|solo)", client.succeeds("onezone", "show", "east"))
        assert "east (leader): fit" in client.succeeds("onezone", "check", "east")
        assert "Warning" not in client.succeeds("onezone", "set", "east")
        client.succeeds("onevm", "list")
    finally:
        master.stop()


def test_a_client_follows_the_replacement_of_the_ca(other, client, tmp_path):
    late = Newcomer(tmp_path / "late")
    for machine in (client, late):
        machine.connect(other)
        machine.log_in(*other.login)

    def rotate():
        def served():
            return other.status()["certificates"]["api"]

        before = served()
        other.succeeds("oned", "pki", "rotate")
        other.succeeds("oned", "pki", "renew")
        wait_until(lambda: served() != before, "the server loads its files", 30)

    rotate()
    client.succeeds("onezone", "connect", other.address)
    for _ in range(2):
        rotate()
        client.succeeds("onevm", "list")
        code, output = late.run("onevm", "list")
        assert (code, "onezone connect" in output) == (255, True)
    late.connect(other)
    late.succeeds("onevm", "list")
