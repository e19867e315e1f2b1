"""An unprotected zone of release 0.7's package becomes safe, with its leader killed at each step.

Its first server, ``fe1``, has the CA. The client is on a machine of its own.
"""

import gzip
import http.client
import re
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from oned import __version__
from oned.storage.sealed.envelope import is_sealed
from tests.hosts.front_end import SERVERS, FrontEnd
from tests.hosts.lab import wait_until
from tests.hosts.writers import FLOATING
from tests.namespaces import Api, Refused, network_of

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(1200)]

FORMER, PRESENT = "/mnt/1.deb", "/mnt/2.deb"
USERS = 20
"""So many that their conversion lasts for some seconds."""

TOKEN = "0123456789abcdef" * 4
DOCUMENT_TYPE = 8


class Zone:
    """The zone, its users, and a client that writes through a follower.

    Attributes:
        written: the IDs of the documents whose creation was acknowledged.
        authority: the CA, once the client has been told to use HTTPS.
    """

    def __init__(self, front_end: FrontEnd) -> None:
        self.front_end, self.lab = front_end, front_end.lab
        self.admin = front_end.session.strip()
        self.written: list[int] = []
        self.authority = ""
        self._stopping = threading.Event()
        self._writer = threading.Thread(target=self._write)
        self.logins = [self.admin]
        for number in range(USERS):
            name, api = f"user-{number}", self.api(front_end.leader())
            api.call(self.admin, "user.allocate", name, f"password-{number}", "core")
            api.call(self.admin, "user.login", name, f"{TOKEN}{number}", -1, 1)
            self.logins += (f"{name}:password-{number}", f"{name}:{TOKEN}{number}")
        self.shell("fe1", "onedb backup /root/before.bck")
        assert TOKEN.encode() in gzip.decompress(self.file("fe1", "root/before.bck").read_bytes())
        self._writer.start()

    def shell(self, name: str, script: str) -> str:
        print(f"{time.strftime('%X')} {name}: {script}")
        return self.lab.computers[name].shell(script)

    def file(self, name: str, path: str) -> Path:
        return Path(f"/proc/{self.lab.computers[name].pid}/root", path)

    def api(self, name: str, authority: str = "", certified: str = "") -> Api:
        client = network_of(self.lab.hosts["client"].pid)
        return Api(client, self.lab.address(name), authority=authority, name=certified)

    def ca(self) -> str:
        return self.file("fe1", "etc/one/peers/ca.crt").read_text()

    def _write(self) -> None:
        while not self._stopping.wait(0.2):
            leaders = self.lab.holders(FLOATING)
            api = self.api(next(name for name in SERVERS if name not in leaders), self.authority)
            try:
                self.written.append(
                    api.call(self.admin, "document.allocate", "NAME=a", DOCUMENT_TYPE)
                )
            except (Refused, OSError, http.client.HTTPException) as error:
                if "only HTTPS" in str(error):
                    self.authority = self.ca()

    def stop_writing(self) -> None:
        self._stopping.set()
        self._writer.join()

    def wait_until_whole(self) -> None:
        self.front_end.wait_until_whole()
        count = len(self.written)
        wait_until(lambda: len(self.written) > count, "writes go on")

    def kill(self, name: str) -> None:
        """Kill a server's processes. systemd starts it again."""
        self.shell(name, "systemctl kill --signal KILL opennebula")

    def install(
        self, name: str, package: str, *, kills: bool = True, ca_is_late: bool = False
    ) -> None:
        """Install a package on one server, and kill the leader while that server restarts.

        With ``ca_is_late``, the CA does not answer until the server has started.
        """
        self.wait_until_whole()
        if ca_is_late:  # No restart of its server starts it, either.
            self.shell("fe1", "systemctl mask --runtime --now opennebula-ca 2>&1")
        before = self.front_end.status(name)["version"]
        self.shell(name, f"dpkg --unpack {package} 2>&1")
        dpkg = self.lab.computers[name].start("sh", "-c", "dpkg --configure onezone 2>&1")
        wait_until(lambda: self.front_end.status(name).get("version") != before, "it stops")
        if kills:
            wait_until(lambda: self.lab.holders(FLOATING) - {name}, "another server leads")
            self.kill(min(self.lab.holders(FLOATING) - {name}))
        if ca_is_late:
            wait_until(lambda: self.front_end.status(name).get("version") == __version__, "it runs")
            self.shell(
                "fe1", "systemctl unmask --runtime opennebula-ca; systemctl start opennebula-ca"
            )
        said = dpkg.stdout and dpkg.stdout.read()
        assert dpkg.wait() == 0, said

    def kill_who_logs(self, text: str) -> None:
        """Wait until a server has logged this text, and kill it."""
        deadline = time.monotonic() + 90
        while True:
            for name in SERVERS:
                if text in self.file(name, "var/log/one/oned.log").read_text():
                    self.kill(name)
                    return
            assert time.monotonic() < deadline, f"no server logs {text!r}"
            time.sleep(0.01)

    def credentials(self) -> set[str]:
        """Return the states of the credentials that the servers report."""
        return {self.front_end.status(name).get("credentials") for name in SERVERS}

    def assert_logins_work(self, authority: str) -> None:
        """Try each password and token, on the servers in turn."""
        for number, login in enumerate(self.logins):
            api = self.api(SERVERS[number % len(SERVERS)], authority)
            assert f"<NAME>{login.partition(':')[0]}</NAME>" in api.call(login, "user.info", -1)

    def documents(self, name: str) -> set[int]:
        api = self.api(name, self.authority)
        pool = api.call(self.admin, "documentpool.info", -2, -1, -1, DOCUMENT_TYPE)
        return set(map(int, re.findall(r"<DOCUMENT><ID>(\d+)", pool)))

    def assert_certificates_name_the_zone(self) -> None:
        for name in SERVERS:
            for address in (self.lab.address(name), FLOATING):
                self.api(name, self.ca(), address).call(self.admin, "system.version")

    def protect_under_kills(self) -> None:
        """Kill the leader when the level rises, in the trial backup and in the conversion."""
        self.kill_who_logs("the zone's level is raised")
        self.kill_who_logs("trying a sealed backup")
        assert self.credentials() <= {"plain", None}
        self.kill_who_logs("credentials are protected from now on")
        assert "protected" not in self.credentials()
        wait_until(lambda: self.credentials() == {"protected"}, "they are protected", 180)

    def assert_safe(self) -> None:
        self.wait_until_whole()
        self.stop_writing()
        assert self.authority, "the client was told to use HTTPS"
        self.assert_certificates_name_the_zone()
        self.assert_logins_work(self.authority)
        for name in SERVERS:
            assert self.front_end.status(name)["version"] == __version__
            wait_until(lambda: {*self.written} <= self.documents(name), "all writes")  # noqa: B023
            with pytest.raises(Refused, match=r"(?s)^400 .*use https://.*onezone connect.*PROXIES"):
                self.api(name).call(self.admin, "system.version")
            shown = self.shell(name, "onezone show 0; onedb backup /root/after.bck")
            assert "http://" not in shown
            assert is_sealed(self.file(name, "root/after.bck"))
        self.shell("fe1", "onedb backup --plain /root/plain.bck")
        assert TOKEN.encode() not in gzip.decompress(
            self.file("fe1", "root/plain.bck").read_bytes()
        )


@pytest.fixture
def zone(former_front_end: FrontEnd) -> Iterator[Zone]:
    made = Zone(former_front_end)
    yield made
    made.stop_writing()


def test_a_held_zone_is_upgraded_with_the_cas_server_last(zone: Zone) -> None:
    """One server goes back to 0.7 on the way. In the end, a backup of 0.7 is restored."""
    zone.shell("fe1", "onezone level 0 --hold")
    zone.install("fe3", PRESENT, ca_is_late=True)
    zone.install("fe2", PRESENT)
    zone.install("fe1", PRESENT)
    zone.wait_until_whole()
    zone.assert_certificates_name_the_zone()

    zone.install("fe2", FORMER, kills=False)
    zone.wait_until_whole()
    assert zone.front_end.status("fe2")["version"] == "0.7.0"
    zone.assert_logins_work("")
    zone.install("fe2", PRESENT, kills=False)
    zone.wait_until_whole()
    assert not zone.authority, "plain HTTP was served all along"

    # The command fails if its server is killed before it has answered.
    zone.lab.computers["fe1"].start("sh", "-c", "onezone level 0 --release 2>&1")
    zone.protect_under_kills()
    zone.assert_safe()

    zone.shell("fe1", "onedb restore /root/before.bck --force --keep-servers; onezone reclaim")
    zone.front_end.wait_until_whole()
    wait_until(lambda: not any(map(zone.documents, SERVERS)), "all have the backup's content")
    wait_until(lambda: zone.credentials() == {"protected"}, "it is protected again", 180)
    zone.assert_logins_work(zone.authority)


def test_a_zone_is_upgraded_with_the_cas_server_first(zone: Zone) -> None:
    for name in SERVERS:
        zone.install(name, PRESENT)
    zone.protect_under_kills()
    zone.assert_safe()
