"""Servers on machines of their own check the floating IP, whatever their hooks do."""

import os
import subprocess
import sys
import time

import pytest

from benchmarks.measure import Generator
from benchmarks.systems.on_machines import OnedOnMachines, running
from lab.processes import wait_until
from lab.zonelab.machines import FLOATING, Network
from lab.zonelab.trouble import Trouble
from oned.fitness.floating_ip import CALL_SECONDS, HOOK_SECONDS

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(300),
    pytest.mark.skipif(os.geteuid() != 0, reason="a network namespace needs root"),
]

WORKS = "[ $1 = leader ] && exec ip address add $3 dev $2; ip address del $3 dev $2; exit 0"
LIES = "exit 0"
HANGS = "[ $1 = follower ] || exec sleep 300"
QUIET_SECONDS = HOOK_SECONDS + 4


class Zone(OnedOnMachines):
    """``scripts`` has each server's raft/vip.sh."""

    def __init__(self, *scripts, size=3, settings="", **options):
        super().__init__(clients=1, **options)
        self.scripts = scripts
        self.size = size
        self.settings = settings

    def up(self, servers):
        super().up(min(servers, self.size))

    def configuration(self, directory):
        if self.scripts:
            self.install(directory.name, self.scripts[int(directory.name[-1])])
        return super().configuration(directory).replace('"vip"', '"raft/vip.sh"') + self.settings

    def install(self, name, text):
        path = self.directory / name / "var/remotes/hooks/raft/vip.sh"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{text}\n")
        path.chmod(0o755)

    def impaired(self):
        return [
            server["name"]
            for server in self.status(self.leader())["fitness"]["servers"]
            if any(impairment["name"] == "address" for impairment in server["impairments"])
        ]

    def check_fails_with(self, text):
        login = {
            "ONE_XMLRPC": self.endpoint(self.leader()),
            "ONE_AUTH": str(self.directory / "one_auth"),
        }
        command = [f"{sys.prefix}/bin/onezone", "check"]
        result = subprocess.run(
            command, env=os.environ | login, capture_output=True, text=True, check=False
        )
        return result.returncode == 1 and text in result.stdout

    def assert_holders_stay(self, holders):
        end = time.monotonic() + QUIET_SECONDS
        while time.monotonic() < end:
            assert self.holders() == holders
            time.sleep(0.2)
        for name in self.listed():
            assert "Repair the link" not in self.log(name)


def test_leadership_moves_to_the_server_whose_hook_works():
    zone = Zone(HANGS, LIES, WORKS)
    with running(zone):
        wait_until(lambda: zone.holders() == ["server-2"], "held", 90)
        assert zone.check_fails_with("server-0 did not get the floating IP")
        for name in ("server-0", "server-1"):
            zone.install(name, WORKS)
        wait_until(lambda: not zone.impaired(), "repaired")


def test_a_lone_server_says_that_nobody_or_another_machine_has_the_address():
    zone = Zone(HANGS, size=1)
    with running(zone):
        wait_until(lambda: zone.check_fails_with("Nobody holds the floating IP"), "reported")
        zone.site.client.ip(f"address add {FLOATING}/24 dev clients")
        wait_until(lambda: zone.check_fails_with("held by 02:00:00:00:00:01"), "named")
        zone.install("server-0", WORKS)
        wait_until(lambda: zone.check_fails_with("another machine has the floating IP"), "shared")
        zone.site.client.ip(f"address del {FLOATING}/24 dev clients")
        wait_until(lambda: not zone.check_fails_with("floating"), "repaired")


class Restricted(Zone):
    """The API of the servers ``names`` listens only on their own addresses."""

    def __init__(self, *names, **options):
        super().__init__(**options)
        self.names = names

    def configuration(self, directory):
        text = super().configuration(directory)
        if directory.name not in self.names:
            return text
        return text.replace("0.0.0.0", self.site.address(directory.name, Network.servers), 1)


def test_a_floating_ip_that_refuses_every_client_is_named():
    zone = Restricted("server-0", "server-1", "server-2")
    with running(zone):
        outage = f"critical: The API does not answer at the floating IP {FLOATING}, port 2633"
        wait_until(lambda: zone.check_fails_with(f"{outage}: connection refused"), "reported")
        wait_until(lambda: len(zone.impaired()) == 3, "foreseen for the followers")


def test_leadership_moves_to_the_server_that_listens_on_the_floating_ip():
    zone = Restricted("server-0", "server-1")
    with running(zone):
        wait_until(lambda: zone.holders() == ["server-2"], "held", 90)
        wait_until(lambda: zone.check_fails_with("[no_successor]"), "reported")
        assert zone.check_fails_with("which its LISTEN_ADDRESS excludes")
        # The former leader's report is up to a second old.
        wait_until(lambda: not zone.check_fails_with("[floating_ip]"), "withdrawn", 5)


def test_a_leader_whose_api_is_closed_to_other_machines_hands_over():
    zone = Zone()
    with running(zone):
        first = zone.leader()
        time.sleep(2 * CALL_SECONDS)  # The followers have connected.
        zone.site.machines[first].ip(f"rule add from {FLOATING} ipproto tcp blackhole")
        wait_until(lambda: zone.holders() not in ([], [first]), "moved")
        assert zone.impaired() == [first]


def test_the_check_can_be_turned_off():
    zone = Zone(LIES, size=1, settings='RAFT = [ FLOATING_IP_CHECK = "NO" ]')
    with running(zone):
        zone.assert_holders_stay([])


def test_a_leader_in_the_wrong_vlan_hands_over():
    zone = Zone()
    with running(zone):
        first = zone.leader()
        zone.site.client.ip(f"link set clients-{first[-1]} nomaster")
        wait_until(lambda: zone.holders() not in ([], [first]), "moved")
        wait_until(lambda: zone.impaired() == [first], "reported")
        zone.site.repair(first)
        wait_until(lambda: not zone.impaired(), "repaired")


def test_the_address_stays_while_all_disks_are_slow_or_stuck():
    zone = Zone(faulty_disks=True)
    with running(zone):
        leader = zone.leader()
        writer = Generator(zone.writes(leader, 1), seconds=2 * QUIET_SECONDS)
        try:
            for fault in (Trouble(slow_ms=3000), Trouble(stuck=True)):
                zone.suffer(fault)
                zone.assert_holders_stay([leader])
        finally:
            zone.suffer(Trouble())
            writer.outcome()
