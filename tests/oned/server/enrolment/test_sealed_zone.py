"""Real programs: a zone seals its backups, loses all servers, and returns from a file and a key."""

import json
import shutil
import urllib.request

import pytest

from lab.processes import free_ports, wait_until
from lab.zonelab.installation import Machine
from oned.net import pki
from oned.net.pki.files import load_certificate
from oned.net.pki.issuing import hosts_in
from oned.storage.sealed.keys import RecoveryKey

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

SETTINGS = """\
PORT = {0}
LISTEN_ADDRESS = "127.0.0.1"
FEDERATION = [ SERVER_ID = "AUTO" ]
PEER = [ PORT = {1}, LISTEN_ADDRESS = "127.0.0.1" ]
ADMIN = [ PORT = {2}, LISTEN_ADDRESS = "127.0.0.1" ]
HM_MAD = [ ARGUMENTS = "-p 0" ]
API_TLS = [ CERTIFICATE = "{etc}/tls/tls.crt", KEY = "{etc}/tls/tls.key", CA = "{etc}/tls/ca.crt" ]
VM_ADMIN_OPERATIONS = "terminate"
"""
IDENTITY = (
    *("etc/ca/ca.key", "etc/tls/ca.crt", "var/.one/one_auth", "var/.one/one_key"),
    *("var/.one/sunstone_auth", "var/.ssh/id_ed25519", "var/remotes/hooks/site/dns.sh"),
)


class Server(Machine):
    """A machine with a loopback address of its own."""

    def __init__(self, home, number, ports):
        super().__init__(home)
        self.address, self.ports = f"127.0.0.{number}", ports
        self.url = f"https://{self.address}:{ports[0]}/RPC2"
        self.ca_port = f"{self.address}:{ports[3]}"
        self.environment |= {
            "ONED_SERVER_ENDPOINT": self.url,
            "ONE_XMLRPC": self.url,
            "ONE_CERT_DIR": str(home.parent / "trusted"),
        }

    def variables(self):
        return super().variables() | self.environment  # A test may set another ONE_AUTH.

    def refuses(self, cause, *words):
        before = None if self.running else self.files()
        code, output = self.run(*words)
        assert (code != 0, cause in output, "Traceback" in output) == (True, True, False), output
        assert self.running or self.files() == before

    def files(self):
        paths = (
            path
            for path in self.home.rglob("*")
            if not path.name.startswith(("one.db-", "one.db.lock"))
        )
        return {path: path.is_file() and path.read_bytes() for path in paths}

    def status(self):
        try:
            with urllib.request.urlopen(f"http://{self.address}:{self.ports[2]}/status") as answer:
                return json.load(answer)
        except OSError:
            return {}

    def problems(self):
        status = self.status()
        return {problem["name"] for problem in status["problems"]}

    def start(self):
        self.edit(r"127\.0\.0\.\d+", self.address)
        self.succeeds("oned", "setup")
        if (self.etc / "ca").exists():
            self.serve("pki", "serve", "--port", self.ports[3])
        self.serve("serve")

        def votes():
            status = self.status()
            is_ready = status.get("serving") or status.get("staleness_seconds") is not None
            members = status["members"] if is_ready else []
            return any(member["name"] == self.home.name and member["voter"] for member in members)

        wait_until(votes, f"{self.home.name} votes", 120)

    def join(self, first):
        add = ("onezone", "server-add", 0, "--name", self.home.name, "--rpc", self.url)
        peer = f"{self.address}:{self.ports[1]}"
        self.accept(first.succeeds(*add, "--peer", peer), first, first.ca_port)
        self.start()


@pytest.fixture
def machine(tmp_path):
    ports, servers = free_ports(4), []

    def create(name):
        servers.append(Server(tmp_path / name, len(servers) + 1, ports))
        return servers[-1]

    yield create
    for server in servers:
        server.stop()


@pytest.fixture
def first(machine, tmp_path):
    server = machine("first")
    (server.etc / "oned.conf").write_text(SETTINGS.format(*server.ports, etc=server.etc))
    script = server.home / IDENTITY[-1]
    script.parent.mkdir(parents=True)
    script.write_text("#!/bin/sh\n")
    script.chmod(0o750)
    server.start()
    (tmp_path / "trusted").mkdir()
    shutil.copy(server.etc / "tls/ca.crt", tmp_path / "trusted")
    server.succeeds("oneuser", "create", "alice", "a-secret")
    return server


def test_a_followers_backup_and_the_key_bring_the_zone_back(first, machine, tmp_path):
    key, file = tmp_path / "recovery.key", tmp_path / "zone.bck"
    follower = machine("follower")
    follower.join(first)
    first.succeeds("onedb", "seal", "--new-key", key)
    assert "recovery_key" in first.problems()
    follower.succeeds("oned", "pki", "renew", "--from", first.ca_port)
    wait_until(lambda: "recovery_key" not in first.problems(), "both seal", 60)
    (follower.etc / "oned.env").write_text("ONED_SERVER_PEER=127.0.0.2:1\nONE_BACKUPS_KEPT=3\n")
    output = first.succeeds("onedb", "backup", file, "--server", follower.url, "--verify")
    assert ("It is sealed" in output, "Warning" in output) == (True, False), output
    assert "Total errors found: 0" in first.succeeds("onedb", "fsck", "--endpoint", first.url)
    identity = {name: (first.home / name).read_bytes() for name in IDENTITY}
    first.succeeds("onezone", "server-del", 0, "follower")
    assert "no member" in follower.run("oned", "pki", "renew", "--from", first.ca_port)[1]
    for lost in (follower, first):
        lost.stop()
        shutil.rmtree(lost.home)

    new = machine("new")
    restore = ("onedb", "restore", file, "--recovery-key", key)
    new.refuses("give --recovery-key", *restore[:3])
    assert "sealed by follower" in new.succeeds(*restore)
    assert "rebuild the zone" not in new.succeeds(*restore), "a repetition only finishes it"
    assert "Files written: 0" in new.succeeds(*restore, "--force")
    assert {name: (new.home / name).read_bytes() for name in IDENTITY} == identity
    assert (new.home / IDENTITY[-1]).stat().st_mode & 0o777 == 0o750
    assert (new.etc / "oned.env").read_text() == 'ONE_BACKUPS_KEPT="3"\n'
    assert (new.etc / "oned.conf").read_text().endswith('"terminate"\n')
    assert not follower.home.exists()
    new.start()
    second = machine("second")
    second.join(new)
    assert "alice" in second.succeeds(
        "oneuser", "show", "--user", "alice", "--password", "a-secret"
    )
    assert "Warning" not in second.succeeds("onedb", "backup", file, "--force")
    second.succeeds("onedb", "unseal", file, "--recovery-key", key, "--to", tmp_path / "opened")
    assert (tmp_path / "opened/ca/ca.key").read_bytes() == identity["etc/ca/ca.key"]
    assert [path.name for path in (tmp_path / "opened/peers").iterdir()] == ["ca.crt"]


def test_a_survivor_gets_the_lost_ca_with_the_key(first, machine, tmp_path):
    key, wrong = tmp_path / "recovery.key", tmp_path / "wrong.key"
    survivor = machine("survivor")
    RecoveryKey.generate().save(wrong)
    (tmp_path / "template").write_text(f'ENDPOINT="{first.url}"')
    first.succeeds("onezone", "update", 0, tmp_path / "template")
    first.succeeds("onedb", "seal", "--new-key", key)
    survivor.join(first)
    first.stop()
    survivor.stop()
    shutil.copytree(survivor.var, tmp_path / "var")
    recover = ("onedb", "recover", "--confirm")
    said = survivor.succeeds(*recover)
    assert ("the zone's CA is not in" in said, "restore the zone's CA" in said) == (True, False)
    shutil.rmtree(survivor.var)
    shutil.copytree(tmp_path / "var", survivor.var)

    survivor.refuses("another recovery key", *recover, "--recovery-key", wrong)
    assert f"ENDPOINT, {first.url}, is not" in survivor.succeeds(*recover, "--recovery-key", key)
    assert (survivor.etc / "ca/ca.key").read_bytes() == (first.etc / "ca/ca.key").read_bytes()
    survivor.start()
    machine("second").join(survivor)


def test_an_empty_machine_finds_the_newest_of_its_nightly_backups(first, machine, tmp_path):
    key, new = tmp_path / "recovery.key", machine("new")
    first.succeeds("onedb", "seal", "--new-key", key)
    first.succeeds("onedb", "backup", tmp_path / "old.bck")
    first.succeeds("oneuser", "create", "bob", "a-secret")
    first.succeeds("onedb", "backup", new.var / "backups/newest.bck")
    shutil.copy(tmp_path / "old.bck", new.var / "backups")
    (new.var / "backups/cut.bck").write_bytes((tmp_path / "old.bck").read_bytes()[:-1])
    first.stop()
    restore = ("onedb", "restore", "--recovery-key", key)
    before = new.files()
    assert "add --confirm" in new.succeeds(*restore)
    assert new.files() == before
    assert "cut.bck is damaged" in new.succeeds(*restore, "--confirm")
    new.start()
    assert "bob" in new.succeeds("oneuser", "list")


def test_a_restore_keeps_what_it_replaces_and_a_failed_one_changes_nothing(
    first, machine, tmp_path
):
    key, wrong, file, plain, cut = (tmp_path / name for name in ("key", "wrong", "a", "b", "c"))
    first.succeeds("onedb", "seal", "--new-key", wrong)
    first.refuses("already sealed", "onedb", "seal", "--new-key", key)
    first.succeeds("onedb", "seal", "--new-key", key, "--force")
    first.succeeds("onedb", "backup", file)
    first.succeeds("onedb", "backup", plain, "--plain")
    cut.write_bytes(file.read_bytes()[:-1])
    restore = ("onedb", "restore", "--force", "--recovery-key")
    first.refuses("one.db", *restore, key, file)
    first.stop()

    started = machine("started")
    (started.etc / "oned.conf").write_text('FEDERATION = [ SERVER_ID = "AUTO" ]\n')
    started.succeeds("oned", "setup")
    own_authority = (started.etc / "ca/ca.key").read_bytes()
    started.refuses("another recovery key", *restore, wrong, file)
    started.refuses("incomplete", *restore, key, cut)
    started.refuses("not a sealed backup", *restore, key, plain)
    started.refuses("--recovery-key", "onedb", "restore", file, "--force", "--first-server")
    started.refuses("no federation", *restore, key, file, "--roll-back-accounts")
    started.succeeds(*restore, key, file)
    assert (started.etc / "ca/ca.key.before-restore-1").read_bytes() == own_authority
    started.start()
    assert "alice" in started.succeeds("oneuser", "list")
    started.stop()

    first.edit("terminate", "resize")
    (first.home / IDENTITY[-1]).unlink()
    zone_key = (first.var / ".one/one_key").read_bytes()
    (first.var / ".one/one_key").write_text("0" * 64)
    output = first.succeeds(*restore, key, file)
    assert ("one_key.of-backup" in output, "Copy .one/one_key" in output) == (True, False)
    assert (first.var / ".one/one_key.of-backup").read_bytes() == zone_key
    assert (first.home / IDENTITY[-1]).exists()
    assert "resize" in (first.etc / "oned.conf").read_text()
    first.succeeds(*restore, key, file, "--replace-files")
    assert "resize" in (first.etc / "oned.conf.before-restore-1").read_text()
    assert (first.var / ".one/one_key").read_bytes() == zone_key
    first.succeeds("oned", "check")


@pytest.mark.parametrize("is_sealed", [False, True])
def test_a_backup_without_the_ca_gives_a_server_with_a_new_one(first, machine, tmp_path, is_sealed):
    key, file, new = tmp_path / "key", tmp_path / "zone.bck", machine("new")
    first.stop()
    if is_sealed:  # Without a recovery key, a backup leaves out even a CA that is there.
        shutil.rmtree(first.etc / "ca")
        first.succeeds("onedb", "seal", "--new-key", key)
    else:
        shutil.copy(first.var / ".one/one_key", key)
    assert ("lacks ca/ca.key" in first.succeeds("onedb", "backup", file)) == is_sealed
    new.refuses("a copy of its .one/one_key", "onedb", "restore", file)
    assert "a new CA" in new.succeeds("onedb", "restore", file, "--recovery-key", key)
    shutil.copy(new.etc / "tls/ca.crt", tmp_path / "trusted")
    new.start()
    assert "alice" in new.succeeds("oneuser", "list")


@pytest.mark.parametrize("has_recovery_key", [False, True])
def test_a_restored_solo_server_has_a_certificate_for_its_address(
    machine, tmp_path, has_recovery_key
):
    key, file, old, new = tmp_path / "key", tmp_path / "zone.bck", machine("old"), machine("new")
    (old.etc / "oned.conf").write_text("FEDERATION = [ SERVER_ID = -1 ]\n")
    old.succeeds("oned", "setup")
    old.succeeds("oned", "init")
    if has_recovery_key:
        old.succeeds("onedb", "seal", "--new-key", key)
    else:
        shutil.copy(old.var / ".one/one_key", key)
    old.succeeds("onedb", "backup", file)
    new.succeeds("onedb", "restore", file, "--recovery-key", key)
    new.succeeds("oned", "setup")
    certificate = load_certificate(new.etc / "tls/tls.crt")
    assert new.address in hosts_in(certificate)
    assert pki.has_issued(load_certificate(new.etc / "ca/ca.crt"), certificate)


def test_one_auth_of_the_caller_is_not_mistaken_for_the_servers(first, machine, tmp_path):
    key, whole, partial = (tmp_path / name for name in ("key", "whole.bck", "partial.bck"))
    own = tmp_path / "home/auth"
    own.parent.mkdir()
    own.write_text("alice:a-secret\n")
    zone_key = (first.var / ".one/one_key").read_bytes()
    first.succeeds("onedb", "seal", "--new-key", key)
    first.stop()
    first.environment["ONE_AUTH"] = str(own)
    assert "lacks" not in first.succeeds("onedb", "backup", whole)
    (first.var / ".one").rename(tmp_path / "elsewhere")
    output = first.succeeds("onedb", "backup", partial)
    assert "lacks credentials/one_key" in output
    assert "lacks credentials/one_auth: the file is not oneadmin's" in output
    assert "has a new password" in machine("other").succeeds(
        "onedb", "restore", partial, "--recovery-key", key
    )

    new = machine("new")
    restore = ("onedb", "restore", whole, "--recovery-key", key)
    new.environment["ONE_AUTH"] = str(own)
    assert f"one_auth and one_key are in {own.parent}" in new.succeeds(*restore)
    del new.environment["ONE_AUTH"]
    assert "ONE_AUTH" not in new.succeeds(*restore, "--force")
    assert (new.var / ".one/one_key").read_bytes() == zone_key


def test_a_restore_with_only_one_key_announces_the_new_ca(first, machine, tmp_path):
    file, new = tmp_path / "zone.bck", machine("new")
    first.succeeds("onedb", "backup", file)
    first.stop()
    said = new.succeeds("onedb", "restore", file, "--recovery-key", first.var / ".one/one_key")
    assert "- rebuild the zone on this server, with a new CA" in said
    assert "restore the zone's CA" not in said
    assert (new.etc / "ca/ca.key").read_bytes() != (first.etc / "ca/ca.key").read_bytes()
