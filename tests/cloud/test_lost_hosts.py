"""One server loses hosts that the others reach. Run it with -s to see the times."""

import time
from collections.abc import Iterator

import pytest

from lab.cloudlab import servers
from lab.cloudlab.cloud import HOST_MONITORED, Cloud, settle, vm_template
from lab.cloudlab.routes import Routes
from lab.cloudlab.servers import Servers
from lab.hostlab import bmc, guests
from lab.hostlab.lab import Host, Lab
from oned.model.vm_states import State
from oned.net.pki import ssh

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

HAND_OVER_SECONDS = 15
"""The promise is ten seconds; the rest is for a busy machine."""
FENCE_SECONDS = 25
"""Longer than it takes to notice a silent host, to fail to connect, and HA_FENCE_DELAY."""


class Site:
    """Two hosts with fence devices, each with a guest that would be restarted elsewhere."""

    def __init__(self, zone: Servers, lab: Lab) -> None:
        self.zone, self.lab, self.routes = zone, lab, Routes(zone, lab)
        self.cloud = cloud = Cloud(zone.client(), lab)
        cloud.register()
        self._shared = cloud.system_datastore("shared", "shared")
        self._template = vm_template(cloud.import_image("tiny", guests.tiny()))
        cloud.call("cluster.update", 0, "HA_POLICY = RESTART", 1)
        for host in lab.hosts:
            cloud.call("host.update", cloud.host_id(host), bmc.start(lab, host), 1)
        self.vms = [self.start_vm(host) for host in lab.hosts]

    def start_vm(self, host: Host) -> int:
        vm = self.cloud.deploy(self._template, host, self._shared)
        assert f"one-{vm}" in host.domains()
        return vm

    def shown(self, host: Host, path: str) -> str:
        return self.cloud.info("host", self.cloud.host_id(host)).findtext(path, "")

    def member(self, name: str) -> dict:
        view = self.zone.local.servers[name].status()["fitness"]["servers"]
        return next(it for it in view if it["name"] == name)

    def wait_for(self, name: str, *expected: str) -> str:
        """Wait until a server has just these impairments about hosts, and return their text."""

        def found() -> dict[str, str]:
            impairments = self.member(name)["impairments"]
            return {it["name"]: it["detail"] for it in impairments if "hosts" in it["name"]}

        settle(lambda: tuple(it := found()) != expected and f"{name} has {it}", 30)
        return " ".join(found().values())

    def heal(self) -> None:
        self.routes.heal()
        for name in self.zone.local.servers:
            self.wait_for(name)
        settle(lambda: [it for it in self.lab.hosts if self.shown(it, "STATE") != HOST_MONITORED])

    def assert_nothing_was_fenced(self) -> None:
        assert all(it.has_power() for it in self.lab.hosts)
        assert all(it.is_running for it in self.lab.runs())
        logs = (it.log.read_text() for it in self.zone.local.servers.values())
        assert not any("fence_state" in it for it in logs)


@pytest.fixture(scope="module")
def site(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with servers.running(tmp_path_factory.mktemp("zone"), lab) as zone:
        yield Site(zone, lab)
        assert not zone.exceptions()


@pytest.mark.parametrize(("count", "impairment"), [(1, "hosts"), (2, "no_hosts")])
def test_a_leader_that_alone_loses_hosts_hands_over(site, count, impairment):
    site.heal()
    (leader, _), lost = site.zone.leader(), site.lab.hosts[-count:]
    for host in lost:
        site.routes.cut(leader, host)
    cut_at = time.monotonic()
    settle(lambda: site.zone.leader()[0] == leader and "it still leads", HAND_OVER_SECONDS)
    print(f"\n{count} of 2 hosts lost: a new leader after {time.monotonic() - cut_at:.1f} s")
    successor = site.zone.leader()
    assert lost[-1].address in site.wait_for(leader, impairment)
    site.start_vm(lost[-1])
    time.sleep(max(cut_at + FENCE_SECONDS - time.monotonic(), 0))
    site.assert_nothing_was_fenced()
    assert site.zone.leader() == successor


def test_a_follower_finds_its_own_faults(site):
    site.heal()
    leader, host = site.zone.leader(), site.lab.hosts[0]
    follower = next(it for it in site.zone.local.servers if it != leader[0])
    site.routes.cut(follower, host)
    assert "nothing accepts" in site.wait_for(follower, "hosts")
    site.heal()
    own = site.routes.ssh_directory(follower)
    for name, wrong, cause in (
        (ssh.KNOWN_HOSTS, b"", "host key is unknown"),
        (ssh.KEY, b"damaged", "key or config is unusable"),
        (ssh.KEY, (site.lab.hosts[0].etc / "ssh/ssh_host_ed25519_key").read_bytes(), "refused"),
    ):
        right = (own / name).read_bytes()
        (own / name).write_bytes(wrong)
        assert cause in site.wait_for(follower, "no_hosts")
        (own / name).write_bytes(right)
        site.wait_for(follower)
    assert site.zone.leader() == leader


def test_a_kept_leader_fences_a_host_only_when_all_have_lost_it(site):
    site.heal()
    (name, _), (other, host) = site.zone.leader(), site.lab.hosts
    site.cloud.call("zone.transferleader", 0, site.member(name)["id"], "all")
    leader, log = site.zone.leader(), site.zone.local.servers[name].log
    site.routes.cut(name, host)
    time.sleep(FENCE_SECONDS)
    site.assert_nothing_was_fenced()
    assert "a silent host is not fenced" in log.read_text()

    host.cut()
    cut_at = time.monotonic()
    settle(lambda: host.has_power() and "it has power")
    print(f"\nlost by all: powered off after {time.monotonic() - cut_at:.1f} s")
    settle(lambda: f"one-{site.vms[1]}" not in other.domains() and "it has not moved")
    site.cloud.wait_for_vm(site.vms[1], State.RUNNING)
    assert site.zone.leader() == leader
