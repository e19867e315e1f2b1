"""However a zone was made, its network, events, backups and archive reveal no secret.

The machines have no systemd, so ``Server.start`` runs the commands of the package's units.
``tests/e2e/test_no_secret_leaks.py`` does the same with a OneZone.
"""

import json
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from lab.processes import free_ports
from oned.storage.sealed.keys import RecoveryKey
from tests import leaks
from tests.hosts.lab import Lab, wait_until
from tests.hosts.pages import JOIN
from tests.namespaces import Api, network_of
from tools.artifacts import packages

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

CONF = "/etc/one/oned.conf"
ONE_KEY = "var/lib/one/.one/one_key"


class Server:
    """A machine with the programs and the package's oned.conf, to which an archive is added."""

    def __init__(self, lab: Lab, name: str, archive: Path) -> None:
        self.machine = lab.boot(name)
        self.name, self.address = name, lab.address(name)
        self.network = network_of(self.machine.pid)
        self.root = Path(f"/proc/{self.machine.pid}/root")
        self.archiving = f'ARCHIVE = [ LOCATION = "{archive}", INTERVAL = 1 ]\n'

        (self.root / "etc/one/oned.conf").write_text(packages.settings() + self.archiving)
        self.shell(f"ip route add default via {lab.subnet}.254")

    def _words(self, script: str) -> tuple[str, ...]:
        path = f"PATH={Path(sys.executable).parent}:/usr/sbin:/usr/bin:/sbin:/bin"
        return ("env", "-i", path, "HOME=/var/lib/one", "sh", "-ec", script)

    def shell(self, script: str) -> str:
        return self.machine.run(*self._words(f"exec 2>&1; {script}"))

    def set_server_id(self, server_id: int) -> None:
        self.shell(f"sed -i 's/^  SERVER_ID .*/  SERVER_ID = {server_id},/' {CONF}")

    def start(self) -> None:
        self.shell("oned setup")
        commands = ["serve", "pki serve"][: 1 + (self.root / "etc/one/ca/ca.key").exists()]
        self._running = [
            self.machine.start(*self._words(f"exec oned {command} 2>> /var/log/one/stderr"))
            for command in commands
        ]
        wait_until(lambda: "UP" in self.shell("onezone list && echo UP; true"), "it serves")

    def stop(self) -> None:
        for process in self._running:
            process.terminate()
            process.wait()

    def back_up(self) -> bytes:
        self.shell("onedb backup /var/lib/one/searched.bck")
        return (self.root / "var/lib/one/searched.bck").read_bytes()


def with_bootstrap(first: Server, second: Server) -> RecoveryKey:
    said = first.shell("oned bootstrap 192.168.150.100 --recovery-key /var/recovery.key")
    first.start()
    second.shell(JOIN.findall(said)[0])
    second.start()
    return RecoveryKey.read(first.root / "var/recovery.key")


def with_setup(first: Server, second: Server) -> RecoveryKey:
    first.start()
    second.shell(JOIN.findall(first.shell("oned invite"))[0])
    second.start()
    return leaks.derived_key(first.root / ONE_KEY)


def with_the_guide(first: Server, second: Server) -> RecoveryKey:
    """Take the steps of OpenNebula's guide, as ``test_ha_guide`` does. Files go by SSH there."""

    def register(server: Server) -> str:
        endpoint = f"http://{server.address}:2633/RPC2"
        return first.shell(f"onezone server-add 0 --name {server.name} --rpc {endpoint}")

    first.set_server_id(-1)
    first.start()
    register(first)
    first.stop()
    first.set_server_id(0)
    first.start()
    (second.root / "var/leader.bck").write_bytes(first.back_up())
    (first.root / "var/lib/one/searched.bck").unlink()
    (first.root / "var/lib/one/.one").copy_into(second.root / "var/lib/one", preserve_metadata=True)
    second.shell("onedb restore -f /var/leader.bck")
    second.shell(JOIN.findall(register(second))[0])
    second.set_server_id(1)
    second.start()
    return leaks.derived_key(first.root / ONE_KEY)


@pytest.fixture
def lab(lab: Lab, tmp_path: Path) -> Iterator[Lab]:
    """A lab for one test. The file's lab has only decided that there can be one."""
    (tmp_path / "archive").mkdir()
    own = Lab(tmp_path)
    try:
        yield own
    finally:
        own.end()


@pytest.mark.parametrize("make", [with_bootstrap, with_setup, with_the_guide])
def test_a_zone_of_machines(
    lab: Lab, tmp_path: Path, make: Callable[[Server, Server], RecoveryKey]
) -> None:
    first, second = (Server(lab, f"server-{number}", tmp_path / "archive") for number in (0, 1))
    client = network_of(lab.boot("client").pid)
    with closing(leaks.Capture(network_of(lab.switch.pid))) as capture:
        key = make(first, second)
        wait_until(lambda: re.search(r"1 server-1 +follower", first.shell("onezone show 0")), "two")
        session = (first.root / "var/lib/one/.one/one_auth").read_text().strip()
        authority = (first.root / "etc/one/tls/ca.crt").read_text()
        zone = leaks.Zone(
            Api(client, second.address, authority=authority),
            session,
            capture,
            [(server.network, leaks.EVENTS_PORT) for server in (first, second)],
            first.back_up,
            tmp_path / "archive",
            key,
        )
        leaks.assert_nothing_leaks(zone)
    own = {
        "oneadmin": session.partition(":")[2],
        "one_key": (first.root / ONE_KEY).read_text().strip(),
    }
    assert leaks.search(capture.content(), own) == set(), "also while the zone was made"


def test_a_local_zone(lab: Lab, tmp_path: Path) -> None:
    """Its servers listen only on loopback, so that is the network, and the client is there too."""
    machine = Server(lab, "laptop", tmp_path / "archive")
    folder, ports = tmp_path / "zone", free_ports(2)
    try:
        machine.shell(f"oned zone up --dir {folder} --servers 2; oned zone down --dir {folder}")
        for path, port in zip(folder.glob("*/oned.conf"), ports, strict=True):
            events = f'HM_MAD = [ ARGUMENTS = "-p {port}" ]\n'
            path.write_text(
                re.sub(r"(?s)HM_MAD.*?]", "", path.read_text()) + machine.archiving + events
            )
        with closing(leaks.Capture(machine.network)) as capture:
            machine.shell(f"oned zone up --dir {folder} --servers 2")
            shown = machine.shell(f"oned zone status --dir {folder}")
            print(shown)
            (name,) = re.findall(r"(server-\d).*follower", shown)
            servers = json.loads((folder / "zone.json").read_text())["servers"]
            (endpoint,) = (each["endpoint"] for each in servers if each["name"] == name)
            authority = (folder / "trusted/ca.crt").read_text()

            def back_up() -> bytes:
                own = f"ONE_AUTH={folder}/one_auth ONED_VAR={folder}/{name}/var"
                machine.shell(
                    f"{own} onedb backup {tmp_path}/zone.bck -c {folder}/{name}/oned.conf"
                )
                return (tmp_path / "zone.bck").read_bytes()

            zone = leaks.Zone(
                Api(machine.network, "127.0.0.1", urlsplit(endpoint).port or 0, authority),
                (folder / "one_auth").read_text().strip(),
                capture,
                [(machine.network, port) for port in ports],
                back_up,
                tmp_path / "archive",
                leaks.derived_key(folder / "one_key"),
            )
            leaks.assert_nothing_leaks(zone)
    finally:
        machine.shell(f"oned zone down --dir {folder}")
