"""A VM that has moved to a host newer than the backup is not lost. The hosts are on loopback."""

import asyncio
import shutil
import threading
import time
from xml.etree import ElementTree as ET

import asyncssh
import pytest

from benchmarks.fleet import sshd
from benchmarks.recovery.front_end import FrontEnd
from lab.cloudlab.cloud import settle
from lab.processes import BenchmarkError, free_ports
from oned.agent.protocol.records import ROSTER
from oned.cli.client import Client, ClientError

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

OLD, NEW = "127.53.0.1", "127.53.0.2"
VM = "CPU=0.1 MEMORY=128 DISK=[TYPE=fs, SIZE=8, FORMAT=raw] NIC=[NETWORK_ID=0]"
RUNNING, DONE = ("3", "3"), ("6", "0")


class Site:
    """One server, and two simulated hosts behind real SSH."""

    def __init__(self, folder):
        self.folder, self.server, self.hosts = folder, FrontEnd(folder), {}
        self.loop, self._closing = asyncio.new_event_loop(), asyncio.Event()
        self._thread = threading.Thread(target=self._serve_hosts)
        self._thread.start()

    def _serve_hosts(self):
        with asyncio.Runner(loop_factory=lambda: self.loop) as runner:
            runner.run(self._closing.wait())

    def close(self):
        self.server.stop()
        self.on_hosts(lambda: [host.close() for host in self.hosts.values()])
        self.loop.call_soon_threadsafe(self._closing.set)
        self._thread.join()

    def on_hosts(self, function):
        async def run():
            return function()

        return asyncio.run_coroutine_threadsafe(run(), self.loop).result()

    async def listen(self, keys):
        (port,) = free_ports(1, OLD)
        self.hosts = {name: sshd.Host(name, port) for name in (OLD, NEW)}
        known = ""
        for name, host in self.hosts.items():
            await host.listen(asyncssh.read_authorized_keys(keys / "id_ed25519.pub"))
            host.hypervisor.peers.update({at: it.hypervisor for at, it in self.hosts.items()})
            known += f"[{name}]:{port} {host.key.export_public_key().decode()}"
        (keys / "known_hosts").write_text(known)
        (keys / "config").write_text(f"Port {port}\n")

    def call(self, method, *arguments):
        client = Client(self.server.endpoint("server-0"), self.server.session)
        return client.call(f"one.{method}", *arguments)

    def state(self, kind, oid):
        root = ET.fromstring(self.call(f"{kind}.info", oid))
        return root.findtext("STATE"), root.findtext("LCM_STATE")

    def add_host(self, name):
        oid = self.call("host.allocate", name, "kvm", "kvm", 0)
        settle(lambda: self.state("host", oid)[0] != "2")
        return oid

    def rosters(self, name):
        """Return the content of a host's roster by its path, or nothing if it has none."""
        files = self.hosts[name].hypervisor.files
        found = self.on_hosts(lambda: list(files.walk("/var")))
        return {path: file.synced for path, file in found if path.endswith(f"/journal/{ROSTER}")}

    def lose_and_restore(self, one_key=""):
        self.server.stop()
        shutil.rmtree(self.server.home)
        self.server.install()
        key = self.folder / "key"
        self.server.run("onedb", "restore", self.folder / "zone.bck", "--recovery-key", key)
        if one_key:
            (self.server.home / "var/.one/one_key").write_text(one_key)
        self.server.serve()

    def reclaim(self):
        self.server.run("onezone", "reclaim", "--confirm")


@pytest.fixture
def site(tmp_path):
    """After the backup, VM 0 has moved to a new host, and VM 1 was created there."""
    site = Site(tmp_path)
    server = site.server
    try:
        server.install()
        server.configure()
        server.serve()
        asyncio.run_coroutine_threadsafe(site.listen(server.home / "var/.ssh"), site.loop).result()
        site.call("vn.allocate", "NAME=n VN_MAD=fw BRIDGE=b AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]", 0)
        site.add_host(OLD)
        site.call("vm.allocate", VM, False)
        settle(lambda: site.state("vm", 0) != RUNNING or not site.rosters(OLD))
        server.run("onedb", "seal", "--new-key", tmp_path / "key")
        server.run("onedb", "backup", tmp_path / "zone.bck")
        former = site.rosters(OLD)
        host = site.add_host(NEW)
        site.call("vm.migrate", 0, host, True, False, -1, 0)
        site.call("vm.deploy", site.call("vm.allocate", VM, True), host, False, -1, "")
        settle(lambda: {site.state("vm", oid) for oid in (0, 1)} != {RUNNING})
        settle(lambda: site.rosters(OLD) == former)
        time.sleep(2)  # for the VMs' records
        yield site
    finally:
        site.close()
    assert "Traceback" not in (tmp_path / "oned.log").read_text()


def assert_both_return(site):
    site.add_host(NEW)
    settle(lambda: "<SOURCE>" in site.call("zone.differences", 0))
    site.reclaim()
    assert [site.state("vm", oid) for oid in (0, 1)] == [RUNNING, RUNNING]
    assert len(site.hosts[NEW].hypervisor.domains) == 2
    site.server.run("onedb", "fsck")


def test_the_old_host_names_the_new_one_also_to_a_second_restore(site):
    for _ in range(2):
        former = site.rosters(OLD)
        site.lose_and_restore()
        with pytest.raises(BenchmarkError, match=f"onehost create {NEW}") as refusal:
            site.reclaim()
        assert "Not reclaimed: VM 0, 1" in str(refusal.value)
        with pytest.raises(ClientError, match="Cannot get IP"):
            site.call("vm.allocate", "CPU=1 MEMORY=64 NIC=[NETWORK_ID=0, IP=10.0.0.2]", True)
        settle(lambda: site.rosters(OLD) == former)  # noqa: B023
    assert_both_return(site)


def test_without_a_roster_the_record_revives_the_vm(site):
    (path,) = site.rosters(OLD)
    site.on_hosts(lambda: site.hosts[OLD].hypervisor.files.remove(path))
    site.lose_and_restore()
    site.reclaim()
    assert site.state("vm", 0) == DONE
    assert_both_return(site)


def test_the_zone_looks_again_when_it_gets_its_key(site):
    key = site.server.home / "var/.one/one_key"
    site.call("vm.deploy", site.call("vm.allocate", VM, True), 0, False, -1, "")
    settle(lambda: site.state("vm", 2) != RUNNING)
    old, new = key.read_text(), "5" * 64
    (site.folder / "old").write_text(old)
    key.write_text(new)
    site.server.run("onezone", "adopt-key", "--old", site.folder / "old")
    time.sleep(5)  # for the VMs' records
    site.server.run("onedb", "backup", "--force", site.folder / "zone.bck")
    site.lose_and_restore(one_key=old)
    with pytest.raises(BenchmarkError, match="lacks the zone's one_key") as refusal:
        site.reclaim()
    assert "--dismiss" not in str(refusal.value)
    time.sleep(36)  # The pause between surveys grows to 40 seconds.
    key.write_text(new)
    settle(lambda: "<VM>" in site.call("zone.differences", 0), seconds=20)
