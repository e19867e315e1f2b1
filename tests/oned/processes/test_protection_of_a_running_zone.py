"""After a running zone is protected, backups and MySQL hold no credential."""

import base64
import gzip
import hashlib
import os
import subprocess
import sys
import time
import xmlrpc.client
from pathlib import Path
from urllib.parse import urlsplit
from xml.etree import ElementTree as ET

import aiohttp
import pytest

from lab import mariadb
from lab.processes import free_ports
from oned.api.logins.cipher_tokens import seal_cipher_token
from oned.config import load_config
from oned.model.pools.encryption import AttributeCipher
from tests.oned.console.authenticator_app import answer, challenge, code, enroll
from tests.oned.console.browser import Browser
from tests.oned.processes.mixed_zone import PRESENT, MixedZone, written_to

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

RUNNING = "<STATE>3</STATE><LCM_STATE>3</LCM_STATE>"


def sha256(text):
    return hashlib.sha256(text.encode()).hexdigest()


def found_in(data, secrets):
    """Return the names of the secrets whose value, plain hash or base64 occurs in ``data``."""

    def forms(value):
        raw = value.encode()
        hashes = [hashlib.new(name, raw).hexdigest()[:32].encode() for name in ("sha1", "sha256")]
        aligned = [raw[start:][: (len(raw) - start) // 3 * 3] for start in range(3)]
        return [raw, *hashes, *map(base64.b64encode, aligned)]

    return {name for name, value in secrets.items() if any(form in data for form in forms(value))}


def run(zone, program, *arguments):
    endpoint = zone.listed()[0]["endpoint"]
    login = {"ONE_XMLRPC": endpoint, "ONE_AUTH": str(zone.directory / "one_auth")}
    command = [Path(sys.executable).with_name(program), *arguments]
    return subprocess.run(
        command, env=os.environ | login, capture_output=True, text=True, timeout=120, check=False
    )


def take_backup(zone):
    path = zone.directory / f"backup-{time.monotonic_ns()}.bck"
    done = run(
        zone, "onedb", "backup", "--plain", "--server", zone.leader()["endpoint"], "--to", path
    )
    assert done.returncode == 0, done.stderr
    return gzip.decompress(path.read_bytes())


def call_as(server, session, method, *arguments):
    """Return a call's answer, or None if the call is refused."""
    with xmlrpc.client.ServerProxy(server["endpoint"]) as client:
        is_done, result, *_ = getattr(client, method)(session, *arguments)
    return result if is_done else None


class Credentials:
    """Accounts and VMs with one credential of each kind. Their names begin with ``name``."""

    def __init__(self, zone, http, name):
        self.zone = zone
        self.http = http
        self.name = name
        self.secrets = {}
        self.vms = {}

    def _choose(self, kind, length=32):
        """Return a new secret, and remember it. It is base32, as a second factor must be."""
        self.secrets[kind] = base64.b32encode(os.urandom(40)).decode()[:length]
        return self.secrets[kind]

    def _read(self, method, oid, path):
        return ET.fromstring(self.zone.call(method, oid)).findtext(path)

    def _browser(self, server):
        return Browser(self.http, urlsplit(server["endpoint"]).port)

    async def create(self):
        self._create_accounts()
        self._create_vms()
        browser = self._browser(self.zone.leader())
        await browser.log_in(f"{self.name}-console", self.secrets["password"])
        factor = await enroll(browser)
        self.secrets["console's factor"] = factor["secret"]
        self.secrets["recovery code"] = factor["recovery_codes"][0].replace("-", "")

    def _create_accounts(self):
        call, choose, name = self.zone.call, self._choose, self.name
        uid = call("one.user.allocate", name, choose("former password"), "core", [1])
        call("one.user.passwd", uid, password := choose("password"))
        call("one.user.update", uid, f"TOKEN_PASSWORD={choose('OneGate key')}", 1)
        self.secrets["generated token"] = call("one.user.login", name, "", 3600, 1)
        call("one.user.login", name, choose("chosen token"), -1, 1)
        call("one.user.login", name, revoked := choose("revoked token"), -1, 1)
        call("one.user.login", name, revoked, 0)
        call("one.user.allocate", f"{name}-console", password, "core", [1])
        uid = call("one.user.allocate", f"{name}-sunstone", password, "core", [1])
        factor = choose("Sunstone's factor")
        call("one.user.update", uid, f"FIREEDGE=[TWO_FACTOR_AUTH_SECRET={factor}]", 1)
        call("one.user.allocate", f"{name}-service", choose("service's key"), "server_cipher", [0])

    def _create_vms(self):
        zone = self.zone
        session = f"{self.name}:{self.secrets['password']}"
        text = "CPU=0.1 MEMORY=64 CONTEXT=[TOKEN=YES] GRAPHICS=[TYPE={}, {}]"
        password = self._choose("template's password", 8)
        graphics = text.format("VNC", f"PASSWD={password}")
        zone.call("one.template.allocate", f"NAME={self.name} {graphics}")
        for kind, protocol, item in (
            ("terminated VM's password", "VNC", "RANDOM_PASSWD=YES"),
            ("VNC password", "VNC", f"PASSWD={self._choose('VNC password', 8)}"),
            ("SPICE password", "SPICE", "RANDOM_PASSWD=YES"),
        ):
            vm = call_as(zone.leader(), session, "one.vm.allocate", text.format(protocol, item))
            zone.until(lambda vm=vm: RUNNING in zone.call("one.vm.info", vm), "the VM runs")
            self.secrets[kind] = self._read("one.vm.info", vm, "TEMPLATE/GRAPHICS/PASSWD")
            self.vms[kind] = vm
        zone.call("one.vm.action", "terminate-hard", self.vms["terminated VM's password"])
        signed = f"{vm}:{self._read('one.vm.info', vm, 'STIME')}"
        self.secrets["OneGate token"] = AttributeCipher(self.secrets["OneGate key"]).seal(signed)

    async def check(self, gate_ports):
        """Assert that each valid credential works, and that no former one does."""
        for server in self.zone.listed():
            self._check_sessions(server)
        for kind, vm in self.vms.items():
            assert self._read("one.vm.info", vm, "TEMPLATE/GRAPHICS/PASSWD") == self.secrets[kind]
        headers = {
            "X-ONEGATE-VMID": str(self.vms["SPICE password"]),
            "X-ONEGATE-TOKEN": self.secrets["OneGate token"],
        }
        for port in gate_ports:
            async with self.http.get(f"http://127.0.0.1:{port}/vm", headers=headers) as reply:
                assert reply.status == 200
        # The code with which the factor was enrolled is used up, so take the next one.
        codes = (
            ("console", code(self.secrets["console's factor"], 30)),
            ("console", self.secrets["recovery code"]),
            ("sunstone", code(self.secrets["Sunstone's factor"])),
        )
        for server, (suffix, typed) in zip(self.zone.listed(), codes, strict=True):
            browser = self._browser(server)
            asked = await challenge(browser, f"{self.name}-{suffix}", self.secrets["password"])
            assert await answer(browser, asked, typed) == ""

    def _check_sessions(self, server):
        name, secrets = self.name, self.secrets
        for kind in ("password", "generated token", "chosen token"):
            user = self.zone.client(server, f"{name}:{secrets[kind]}").user.info(-1)
            assert name == user.NAME
        stored = self._read("one.user.info", user.ID, "PASSWORD")
        assert "argon2id" in stored
        dead = secrets["former password"], secrets["revoked token"], sha256(secrets["password"])
        for secret in (*dead, stored):
            assert call_as(server, f"{name}:{secret}", "one.user.info", -1) is None
        assert acts_as(server, f"{name}-service", secrets["service's key"], name)


def acts_as(server, service, key, user):
    token = seal_cipher_token(key, f"{service}:{user}", int(time.time()) + 600)
    shown = call_as(server, f"{service}:{user}:{token}", "one.user.info", -1)
    return f"<NAME>{user}</NAME>" in (shown or "")


def start_with_onegate(zone):
    """Start the zone with OneGate, a host and hooks that log calls. Return OneGate's ports."""
    zone.found_unprotected()
    zone.down()
    ports = free_ports(3)
    for server, port in zip(zone.listed(), ports, strict=True):
        with (zone.directory / server["name"] / "oned.conf").open("a") as file:
            file.write(f'\nONEGATE_ENDPOINT = "http://127.0.0.1:{port}"\nONEGATE_PORT = {port}\n')
    zone.up()
    zone.call("one.host.allocate", "node", "dummy", "dummy", -1)
    for method in ("one.vm.allocate", "one.user.update", "one.user.login", "one.user.allocate"):
        hook = f'NAME={method} TYPE=api CALL={method} COMMAND=/bin/echo ARGUMENTS="$API"'
        zone.call("one.hook.allocate", hook)
    return ports


@pytest.fixture
def mysql():
    with mariadb.in_memory() as database:
        yield database


@pytest.fixture
def zone(tmp_path, mysql):
    mariadb.prepare_zone(tmp_path / "zone", 3, [mysql])
    yield (zone := MixedZone(tmp_path / "zone"))
    zone.down()


async def test_a_new_backup_gives_no_login(zone, mysql):
    gate_ports = start_with_onegate(zone)
    service_password = ET.fromstring(zone.call("one.serveradmin.info")).findtext("PASSWORD")
    built_in = {"oneadmin": zone.session.partition(":")[2], "serveradmin": service_password}
    # The test blocks its loop for long, and would not notice that an idle connection was closed.
    connector = aiohttp.TCPConnector(force_close=True)
    async with aiohttp.ClientSession(
        connector=connector, cookie_jar=aiohttp.DummyCookieJar()
    ) as http:
        old, new = Credentials(zone, http, "old"), Credentials(zone, http, "new")
        await old.create()
        secrets = built_in | old.secrets
        not_stored = {"former password", "revoked token", "OneGate token"}
        assert found_in(take_backup(zone), secrets) >= secrets.keys() - not_stored

        with written_to(zone):
            zone.protect()
            assert found_in(take_backup(zone), secrets) == set()

            await new.create()
            zone.kill(zone.leader())
            zone.start_missing(PRESENT)
            zone.until(zone.is_whole, "the killed leader is back")
            await old.check(gate_ports)
            await new.check(gate_ports)
            assert acts_as(zone.leader(), "serveradmin", sha256(service_password), "old")
            backup = take_backup(zone)
    assert found_in(backup, secrets) == found_in(backup, new.secrets) == set()
    # A later credential has never been in a log entry, a free page or a log file either.
    for path in zone.directory.rglob("*"):
        if path.is_file():
            assert found_in(path.read_bytes(), new.secrets) == set(), path
    for server in zone.listed():
        schema = load_config(zone.directory / server["name"] / "oned.conf").database.schema
        dump = mysql.dump(schema).encode()
        assert b"new-sunstone" in dump
        assert found_in(dump, secrets) == found_in(dump, new.secrets) == set()
        checked = run(zone, "onedb", "fsck", "-s", zone.database(server["name"]))
        assert checked.returncode == 0, checked.stdout + checked.stderr
