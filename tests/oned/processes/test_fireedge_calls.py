"""Upstream's web server FireEdge (Sunstone): its calls, in its order and with its sessions.

It logs a user in with the password, then becomes ``serveradmin`` with a token that it makes from a
file on its own machine, and acts for the user from then on. Its configured server is used
until the first login only: afterwards it is the ENDPOINT of the zone.
"""

import base64
import hashlib
import time
import xmlrpc.client
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.padding import PKCS7

from tests.oned.processes.local_zone import LocalZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

SECONDS = 20.0
SESSION_SECONDS = 180 * 60
CONFIGURATION = {
    *("AUTH_MAD", "CONTEXT_ALLOW_ETH_UPDATES", "DEFAULT_COST", "DRS_INTERVAL", "DS_MAD_CONF"),
    *("FEDERATION", "IMAGE_RESTRICTED_ATTR", "IM_MAD", "MARKET_MAD_CONF", "VM_MAD"),
    *("VM_RESTRICTED_ATTR", "VN_MAD_CONF", "VNC_PORTS", "VNET_RESTRICTED_ATTR"),
}
"""What it takes from oned.conf for its forms."""


class LoginFailed(Exception):
    """It would answer 401 or 500."""


def token(password: str, *, acts_for: str) -> str:
    """``serveradmin``'s token, from what its PASSWORD holds."""
    expires = int(time.time()) + SESSION_SECONDS
    padder = PKCS7(128).padder()
    text = padder.update(f"serveradmin:{acts_for}:{expires}".encode()) + padder.finalize()
    key = password[:32].encode()
    encryptor = Cipher(algorithms.AES(key), modes.CBC(key[:16])).encryptor()
    return base64.b64encode(encryptor.update(text) + encryptor.finalize()).decode()


class FireEdge:
    """One that runs beside a server of the zone."""

    def __init__(self, zone: LocalZone, server: dict) -> None:
        self.var = zone.directory / server["name"] / "var"
        self.endpoint = server["endpoint"]
        self.knows_zones = False

    def call(self, session: str, method: str, *parameters: object) -> ET.Element | int:
        with xmlrpc.client.ServerProxy(self.endpoint) as server:
            good, answer, *_ = getattr(server, f"one.{method}")(session, *parameters)
        if not good:
            raise LoginFailed(answer) if "authenticated" in answer else AssertionError(answer)
        return answer if isinstance(answer, int) else ET.fromstring(answer)

    def log_in(self, name: str, password: str) -> str:
        """The session of every later call of the user."""
        user = self.call(f"{name}:{password}", "user.info", -1, False)
        if not user.findall("TEMPLATE/*"):
            raise LoginFailed("the user's template is empty")
        if not self.knows_zones:
            zones = self.call(f"{name}:{password}", "zonepool.info")
            self.endpoint = zones.findtext("ZONE/TEMPLATE/ENDPOINT")
            self.knows_zones = True
        return f"serveradmin:{name}:{token(self.service_password(), acts_for=name)}"

    def service_password(self) -> str:
        """PASSWORD of ``serveradmin``, asked for with the credentials on this machine."""
        path = self.var / ".one" / "sunstone_auth"
        if not path.exists():
            raise LoginFailed(f"{path} is missing")
        name, _, secret = path.read_text().strip().partition(":")
        key = hashlib.sha256(secret.encode()).hexdigest()
        session = f"{name}:{name}:{token(key, acts_for=name)}"
        return self.call(session, "user.info", -1, False).findtext("PASSWORD")

    def first_page(self, session: str) -> None:
        """What is read before the first page is shown."""
        assert [*self.var.glob("remotes/etc/im/*-probes.d/forecast.conf")]
        user = self.call(session, "user.info", -1, False)
        self.call(session, "grouppool.info")
        key = self.service_password()
        service = f"serveradmin:serveradmin:{token(key, acts_for='serveradmin')}"
        configuration = self.call(service, "system.config")
        assert {each.tag for each in configuration} >= CONFIGURATION
        assert self.call(session, "group.info", int(user.findtext("GID")), False) is not None


def until_first_page(fireedge: FireEdge, name: str, password: str) -> str:
    """Log in and load the first page; returns the session.

    A follower knows a new user, and has its files, a moment later than the leader. At the zone's
    shared port, any call may reach a follower, also one that follows a successful login.
    """
    end = time.monotonic() + SECONDS
    while True:
        try:
            session = fireedge.log_in(name, password)
            fireedge.first_page(session)
        except LoginFailed, OSError:
            if time.monotonic() > end:
                raise
            time.sleep(0.05)
        else:
            return session


@pytest.fixture
def zone(tmp_path):
    zone = LocalZone(tmp_path / "zone")
    zone.up()
    yield zone
    zone.down()


def test_users_log_in_and_work_on_every_server_and_after_a_failover(zone):
    """One zone for all of it: a user is created, used everywhere, and outlives its leader."""
    oneadmin = zone.session.split(":")
    leader = zone.leader()
    everywhere = {server["name"]: FireEdge(zone, server) for server in zone.listed()}
    sessions = {}
    for name, fireedge in everywhere.items():
        own = fireedge.endpoint
        sessions[name] = until_first_page(fireedge, *oneadmin)
        # Its own server answers as well as the zone's endpoint does.
        zones, fireedge.endpoint = fireedge.endpoint, own
        fireedge.first_page(sessions[name])
        fireedge.call(sessions[name], "user.allocate", f"new-{name}", "a-secret", "core")
        until_first_page(fireedge, f"new-{name}", "a-secret")
        fireedge.endpoint = zones
    assert {len(key(fireedge.var)) for fireedge in everywhere.values()} == {32}
    assert len({key(fireedge.var) for fireedge in everywhere.values()}) == 1
    secrets = [path for fireedge in everywhere.values() for path in fireedge.var.glob(".one/*")]
    assert {path.stat().st_mode & 0o777 for path in secrets} == {0o600}

    zone.kill(leader)
    zone.leader()
    for name, fireedge in everywhere.items():
        if name == leader["name"]:
            continue
        fireedge.first_page(sessions[name])
        fireedge.call(sessions[name], "user.allocate", f"later-{name}", "a-secret", "core")
        until_first_page(fireedge, f"later-{name}", "a-secret")


def key(var: Path) -> str:
    """What consoles of virtual machines are opened with, on every server."""
    return (var / ".one" / "fireedge_key").read_text()
