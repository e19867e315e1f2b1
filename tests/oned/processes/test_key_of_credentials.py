"""Real servers erase former credentials, and outlast a missing, replaced and lost one_key."""

import gzip
import re
import time
import xmlrpc.client
from base64 import b64encode
from contextlib import ExitStack
from hashlib import sha256
from urllib.request import Request, urlopen

import pytest
from lxml import etree

from oned.cli.server import local_zone
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables import at_rest
from oned.storage.credentials import _Cipher
from tests.oned.processes.mixed_zone import MixedZone
from tests.oned.processes.sites import Sites

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

CONSOLE_PASSWORD = "Zq9~hunt"
VM = f'CPU=1 MEMORY=1 GRAPHICS=[TYPE=vnc, PASSWD="{CONSOLE_PASSWORD}"]'


def until(check):
    end = time.monotonic() + 60
    while not check():
        assert time.monotonic() < end, "not in time"
        time.sleep(0.2)


class Zone(MixedZone):
    def attempt(self, method, *arguments, session=None, server=None):
        with xmlrpc.client.ServerProxy((server or self.leader())["endpoint"]) as proxy:
            return getattr(proxy.one, method)(session or self.session, *arguments)[:2]

    def call(self, method, *arguments):
        is_ok, answer = self.attempt(method.removeprefix("one."), *arguments)
        assert is_ok, answer
        return answer

    def new_token(self):
        return self.attempt("user.login", "alice", "", 3600, -1, session="alice:her-password")[1]

    def accepts(self, token):
        return {
            self.attempt("user.info", -1, session=f"alice:{token}", server=server)[0]
            for server in self.listed()
        }

    def stores(self, secret):
        return any(secret.encode() in it.read_bytes() for it in self.directory.rglob("one.db*"))

    def backup_opens_with(self, key):
        """Return whether ``key`` decrypts a credential, and an attribute, of a new backup."""
        url = self.leader()["endpoint"].replace("/RPC2", "/backup")
        login = {"Authorization": f"Basic {b64encode(self.session.encode()).decode()}"}
        with urlopen(Request(url, headers=login | {"X-One-Backup": "plain"})) as response:
            text = gzip.decompress(response.read()).decode()
        return _Cipher(key.keys).has_marker(text), key.seal("guest") in text

    def restart_with(self, key):
        self.down()
        (self.directory / "one_key").write_text(key)
        self.up()


@pytest.fixture
def zone(tmp_path):
    local_zone.LocalZone(tmp_path).prepare(2, base_port=None, election_timeout_ms=3000)
    for config in tmp_path.glob("server-*/oned.conf"):
        config.write_text(re.sub(r"RAFT ?= ?\[", "RAFT=[LOG_PURGE_TIMEOUT=1,", config.read_text()))
    zone = Zone(tmp_path, 2)
    try:
        zone.found_unprotected()
        yield zone
    finally:
        zone.down()


def test_the_life_of_the_key(zone):
    key_file = zone.directory / "one_key"
    zone.call("user.allocate", "alice", "her-password", "core", [])
    token = zone.new_token()
    zone.call("host.allocate", "node", "dummy", "dummy", -1)
    zone.call("datastore.update", 0, "TM_MAD=dummy", 1)
    zone.call("vm.allocate", VM, False)
    secrets = (token, CONSOLE_PASSWORD, sha256(b"her-password").hexdigest())
    assert all(map(zone.stores, secrets))
    zone.protect()
    until(lambda: not any(map(zone.stores, secrets)))
    zone.call("vm.allocate", VM, False)
    until(lambda: "<LCM_STATE>3<" in zone.call("vm.info", 1))
    assert zone.call("vmpool.info", -2, -1, -1, -1).count(CONSOLE_PASSWORD) == 2
    assert zone.accepts(token) == {True}

    zone.call("vm.allocate", "CPU=1 MEMORY=1 CONTEXT=[PASSWORD=guest]", True)
    retired = AttributeCipher(key_file.read_text().strip())
    assert zone.backup_opens_with(retired) == (True, True)
    key_file.write_text("2" * 32)
    zone.adopt_key()
    assert zone.accepts(token) == {True}
    until(lambda: "<NAME>" not in zone.call("zone.migrations", 0))
    assert zone.backup_opens_with(retired) == (False, False)
    assert zone.accepts(token) == {True}

    zone.restart_with("3" * 32)
    marker = etree.fromstring(zone.call("user.info", 2)).findtext("LOGIN_TOKEN/TOKEN")
    assert at_rest.is_sealed(marker)
    assert zone.accepts(token) == zone.accepts(marker) == {False}
    assert "one_key" in zone.attempt("vm.allocate", VM, False)[1]
    assert "one_key" in zone.attempt("user.login", "alice", token, 0, -1)[1]
    zone.call("user.update", 2, "A=1", 1)
    shown = etree.tostring(etree.fromstring(zone.call("user.info", 2)).find("TEMPLATE")).decode()
    zone.call("vm.action", "poweroff", 1)
    until(lambda: "<STATE>8<" in zone.call("vm.info", 1))
    key_file.write_text("2" * 32)
    for server in zone.listed():
        until(lambda at=server: CONSOLE_PASSWORD in zone.attempt("vm.info", 1, server=at)[1])
    assert zone.accepts(token) == {True}
    assert "encrypted credential" in str(zone.attempt("user.update", 2, shown, 0))

    zone.restart_with("4" * 32)
    zone.adopt_key(is_lost=True)
    assert "declared lost" in zone.attempt("zone.adoptkey", 0, "2" * 32, False)[1]
    assert zone.accepts(token) == zone.accepts(marker) == {False}
    assert zone.accepts("her-password") == {True}
    assert zone.accepts(zone.new_token()) == {True}
    zone.call("vm.action", "resume", 1)
    until(lambda: "<LCM_STATE>3<" in zone.call("vm.info", 1))
    assert not any(map(zone.stores, secrets))


def test_a_standby_copies_credentials(tmp_path):
    with ExitStack() as stack:
        sites = Sites(tmp_path, stack)
        primary = sites.primary()
        standby = sites.standby()
        primary.one.vm.allocate(VM)
        until(lambda: standby.one.vmpool.info(-2, -1, -1, -1).VM)
        until(lambda: standby.one.vm.info(0).TEMPLATE["GRAPHICS"]["PASSWD"] == CONSOLE_PASSWORD)
        primary.one.vm.allocate(VM)
        primary.one.user.update(0, f'TOKEN_PASSWORD="\\"{CONSOLE_PASSWORD}"', 1)
        primary.run("onezone", "handover", 0)
        standby.run("onezone", "promote", 0)
        assert standby.one.vm.info(1).TEMPLATE["GRAPHICS"]["PASSWD"] == CONSOLE_PASSWORD
        assert standby.one.user.info(0).TEMPLATE["TOKEN_PASSWORD"] == f'"{CONSOLE_PASSWORD}'
        assert CONSOLE_PASSWORD not in str(standby.rows())
        assert "Total errors found: 0" in standby.run("onedb", "fsck")
