"""Real servers, each with its own link to a switch, lose what a leader needs and get it back."""

import json
import os
import shutil
import subprocess
import time
import xmlrpc.client
from pathlib import Path

import pytest

from lab.zonelab.cables import listen_everywhere
from oned.cli.server import local_zone
from tests.oned.processes.local_zone import LocalZone
from tests.oned.processes.mixed_zone import MixedZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(240)]

FLOATING = ("192.0.2.100", "2001:db8::100")
GENEROUS_SECONDS = 40.0
PROBED = ("address", "key", "hook_script", "settings")
SECRET_VM = "CPU=1 MEMORY=8 CONTEXT=[PASSWORD=secret]"


def ip(words):
    return subprocess.run(["ip", *words.split()], check=True, capture_output=True, text=True).stdout


def until(check):
    end = time.monotonic() + GENEROUS_SECONDS
    while not (found := check()):
        assert time.monotonic() < end, "not in time"
        time.sleep(0.1)
    return found


class Zone(LocalZone):
    def prepare(self):
        files = local_zone.LocalZone(self.directory)
        files.prepare(self.servers, base_port=None, election_timeout_ms=3000)

    def path(self, number, name):
        return self.directory / f"server-{number}" / name

    def call(self, method, *arguments):
        with xmlrpc.client.ServerProxy(self.listed()[0]["endpoint"]) as server:
            is_ok, answer, *_ = getattr(server, method)(self.session, *arguments)
        assert is_ok, answer
        return answer

    def leads(self):
        return int(self.leader()["name"][-1])

    def found(self, number):
        """The findings of a server, as its neighbour knows them."""
        status = self.status(self.listed()[(number + 1) % self.servers])
        found = status["fitness"]["servers"][number]["impairments"]
        return [f"{it['severity']}: {it['detail']}" for it in found if it["name"] in PROBED]

    def until_found(self, number, text):
        return until(lambda: [it for it in self.found(number) if text in it])[0]

    def until_fit(self):
        until(lambda: not any(map(self.found, range(self.servers))))

    def holders(self):
        return {
            (int(link["ifname"][-1]), it["local"])
            for link in json.loads(ip("-j address"))
            for it in link["addr_info"]
            if it["local"] in FLOATING
        }

    def until_moved(self, first):
        until(lambda: self.leads() != first)
        until(lambda: self.holders() == {(self.leads(), it) for it in FLOATING})


@pytest.fixture(scope="module")
def started(tmp_path_factory):
    """The zone may transfer leadership automatically only three times."""
    if os.geteuid() or not shutil.which("ip") or len(json.loads(ip("-j route"))):
        pytest.skip("needs root, and a network namespace of its own")
    zone = Zone(tmp_path_factory.mktemp("zone"))
    ip("link add switch type bridge")
    ip("link set switch up")
    try:
        zone.prepare()
        for n in range(3):
            ip(f"link add front{n} type veth peer name port{n}")
            ip(f"link set front{n} up")
            ip(f"link set port{n} master switch up")
            shutil.copy(zone.directory / "one_key", zone.path(n, "peers"))
            listen_everywhere(zone.path(n, "oned.conf"), "::")
            with zone.path(n, "oned.conf").open("a") as file:
                for role in ("leader", "follower"):
                    words = f"{role} front{n} {FLOATING[0]}/24 front{n} {FLOATING[1]}/64"
                    file.write(f'RAFT_{role.upper()}_HOOK = [ COMMAND=vip, ARGUMENTS="{words}" ]\n')
        zone.up()
        (zone.directory / "one_key").unlink()  # from now on, each server has its own
        yield zone
    finally:
        zone.down()
        for name in ("switch", "front0", "front1", "front2"):
            subprocess.run(["ip", "link", "delete", name], check=False)


@pytest.fixture
def zone(started):
    started.until_fit()
    yield started
    started.until_fit()


def test_a_follower_knows_why_it_could_not_hold_the_address(zone):
    n = (zone.leads() + 1) % 3
    switch = Path(f"/proc/sys/net/ipv6/conf/front{n}/disable_ipv6")
    switch.write_text("1")
    said = zone.until_found(n, "IPv6")
    assert said == f"critical: has IPv6 disabled on front{n}, for the floating IP {FLOATING[1]}"
    switch.write_text("0")
    ip(f"link set front{n} down")
    zone.until_found(n, f"has no link on front{n}, which is set down")
    ip(f"link set front{n} name renamed")
    zone.until_found(n, f"has no interface front{n}")
    ip(f"link set renamed name front{n} up")


@pytest.mark.parametrize(
    ("fault", "said"),
    [("down", "has no link on front"), ("nomaster", "does not reach the network")],
)
def test_a_leader_that_clients_cannot_reach_gives_up_the_address(zone, fault, said):
    first = zone.leads()
    ip(f"link set port{first} {fault}")
    zone.until_moved(first)
    zone.until_found(first, said)
    ip(f"link set port{first} master switch up")


def test_a_protected_zone_judges_the_key_by_what_is_stored(zone):
    first = zone.leads()
    others = [n for n in range(3) if n != first]
    files = [zone.path(n, "peers/one_key") for n in others]
    right = files[0].read_text()
    vm = zone.call("one.vm.allocate", SECRET_VM, True)
    files[0].unlink()
    assert zone.until_found(others[0], "one_key").startswith("degraded: lacks the file one_key")
    for n, file in zip(others, files, strict=True):
        file.write_text("x" * 32)
        zone.until_found(n, "than the zone's attributes are encrypted with")
    assert (zone.found(first), zone.leads()) == ([], first)

    for file in files:
        file.write_text(right)
    zone.until_fit()
    zone.call("one.zone.transferleader", 0, others[0])
    assert "[secret]" in zone.call("one.vm.info", vm, True)


def test_an_unprotected_zone_judges_the_key_by_the_majority_until_it_stores_a_secret(tmp_path):
    zone = Zone(tmp_path)
    try:
        zone.prepare()
        for n in range(3):
            shutil.copy(tmp_path / "one_key", zone.path(n, "peers"))
        MixedZone(tmp_path).found_unprotected()
        (tmp_path / "one_key").unlink()
        zone.until_fit()
        first = zone.leads()
        others = [n for n in range(3) if n != first]
        files = [zone.path(n, "peers/one_key") for n in others]
        files[0].unlink()
        assert zone.until_found(others[0], "one_key").startswith("degraded: lacks the file one_key")
        files[0].write_text("x" * 32)
        zone.until_found(others[0], "degraded: has another one_key than server-")
        zone.call("one.vm.allocate", SECRET_VM, True)
        files[1].write_text("x" * 32)
        for n in others:
            zone.until_found(n, "than the zone's attributes are encrypted with")
        assert (zone.found(first), zone.leads()) == ([], first)
    finally:
        zone.down()


def test_the_ssh_key_counts_once_there_is_a_real_host(zone):
    key = zone.directory / "ssh/id_ed25519"
    key.rename(key.with_name("aside"))
    host = zone.call("one.host.allocate", "127.0.0.9", "kvm", "kvm", -1)
    zone.until_found(0, "id_ed25519 is missing")
    zone.call("one.host.delete", host)
    zone.until_fit()
    key.with_name("aside").rename(key)


def test_the_server_that_has_a_hooks_script_takes_over(zone):
    first = zone.leads()
    second, third = (first + 1) % 3, (first + 2) % 3
    scripts = [zone.path(n, "var/remotes/hooks/dns.sh") for n in range(3)]

    def install(number, text, mode=0o755):
        scripts[number].parent.mkdir(parents=True, exist_ok=True)
        scripts[number].write_text(text)
        scripts[number].chmod(mode)

    install(second, "#!/bin/sh\n", 0o644)
    install(third, "#!/bin/sh\n")
    template = 'NAME=dns TYPE=api CALL="one.vm.allocate" COMMAND="dns.sh --token=secret"'
    zone.call("one.hook.allocate", template)
    zone.until_moved(first)
    assert zone.leads() == third
    assert zone.found(first) == ["degraded: cannot run hook 0 (dns): dns.sh is missing"]
    zone.until_found(second, "dns.sh is not executable")
    install(first, "#!/bin/sh\n")
    install(second, "#!/usr/bin/env nothing-like-it\n")
    zone.until_found(second, "dns.sh needs an interpreter that is missing")
    install(second, "#!/bin/sh\ntrue\n")
    zone.until_found(first, f"notice: has another version of dns.sh than server-{second}")
    for script in scripts:
        script.unlink()
    zone.until_found(first, "dns.sh is missing")
    zone.call("one.hook.setscript", "dns.sh", "dHJ1ZQ==")
    zone.until_fit()


def test_a_failing_leader_hook_is_remembered_and_other_settings_are_named(tmp_path):
    zone = Zone(tmp_path)
    try:
        zone.prepare()
        for n, code in enumerate((3, 0)):
            zone.path(n, "hook").write_text(f"#!/bin/sh\nexit {code}\n")
            zone.path(n, "hook").chmod(0o755)
            with zone.path(n, "oned.conf").open("a") as file:
                file.write(f'RAFT_LEADER_HOOK = [ COMMAND = "{zone.path(n, "hook")}" ]\n')
                file.write('VM_RESTRICTED_ATTR = "CPU_MODEL"\n' * n)
        zone.up()
        zone.until_found(2, "critical: has no RAFT_LEADER_HOOK, unlike server-0, server-1")
        zone.until_found(1, "differ from server-0, server-2 in VM_RESTRICTED_ATTR")
        zone.call("one.zone.transferleader", 0, 0)
        until(lambda: zone.leads() == 1)
        zone.until_found(0, "ended with code 3, when it last led")
        zone.path(0, "hook").write_text("#!/bin/sh\n")
        until(lambda: not any(it.startswith("critical") for it in zone.found(0)))
        zone.path(0, "hook").unlink()
        zone.until_found(0, "hook is missing")
    finally:
        zone.down()
