"""Three hosts fail in turn, as in docs/how-to/survive-host-failures.md. Run it with -s."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.cloudlab import gates, servers, writers
from lab.cloudlab.cloud import DATASTORES, HOST_MONITORED, Cloud, settle
from lab.cloudlab.gates import Moment
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab import bmc, guests, records
from lab.hostlab.lab import Host, Lab, temporary
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]


class Day:
    """An administrator with the command line, and a cluster with ``HA_POLICY = RESTART``."""

    def __init__(self, zone: Servers, lab: Lab, folder: Path) -> None:
        self.zone, self.lab, self.cloud = zone, lab, Cloud(zone.client(), lab)
        self._auth = folder / "auth"
        self._auth.write_text(self.cloud.client.session)
        self.cloud.register()
        self.shared = self.cloud.system_datastore("shared", "shared")
        self.cloud.call("cluster.update", 0, "HA_POLICY = RESTART", 1)
        for host in lab.hosts:
            self.configure(host, bmc.start(lab, host))

    def run(self, program: str, *arguments: str) -> str:
        client = {"ONE_XMLRPC": self.cloud.client.endpoint, "ONE_AUTH": str(self._auth)}
        command = (Path(sys.executable).with_name(program), *arguments)
        return subprocess.check_output(command, env=os.environ | client, text=True, timeout=300)

    def configure(self, host: Host, attributes: str) -> None:
        self.cloud.call("host.update", self.cloud.host_id(host), attributes, 1)

    def shown(self, host: Host, path: str) -> str:
        return self.cloud.info("host", self.cloud.host_id(host)).findtext(path, "")

    def vms_on(self, host: Host) -> list[int]:
        return [int(run.domain.removeprefix("one-")) for run in host.runs() if run.is_running]

    def boots(self, vm: int) -> int:
        return int(guests.wait_for_page(self.cloud.address(vm))["boots"])

    def bring_back(self, host: Host) -> None:
        host.heal()
        settle(lambda: self.shown(host, "STATE") != HOST_MONITORED and f"{host.name} is not back")

    def wait_for_restarts(self, boots: dict[int, int], since: float, event: str) -> None:
        assert boots
        domains = {f"one-{vm}" for vm in boots}

        def starts() -> list[float]:
            return [it.start for it in self.lab.runs() if it.domain in domains and it.start > since]

        settle(lambda: len(starts()) < len(boots) and self.cloud.call("hostpool.info"))
        assert {vm: self.boots(vm) - 1 for vm in boots} == boots
        print(
            f"{event}: {len(boots)} restarted after {max(starts()) - since:.1f} s,"
            f" answering after {time.time() - since:.1f} s"
        )


@pytest.fixture(scope="module")
def day(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Day]:
    folder = tmp_path_factory.mktemp("day")
    with temporary(folder / "lab", 3) as lab:
        gates.install(lab)
        with servers.running(folder / "zone", lab) as zone:
            yield Day(zone, lab, folder)
            assert not zone.exceptions()
        assert not records.overlaps(lab.runs())
        stored = (it for it in (folder / "zone").rglob("*") if it.is_file())
        assert not [it for it in stored if bmc.PASSWORD.encode() in it.read_bytes()]


def test_a_days_work(day: Day) -> None:
    cloud, zone, lab = day.cloud, day.zone, day.lab
    image = cloud.import_image("linux", guests.linux())
    template = writers.linux_template(image)
    vms = [cloud.deploy(template, host, day.shared) for host in lab.hosts]
    assert [day.boots(vm) for vm in vms] == [1, 1, 1]
    assert "CAN LOSE ANY HOST : YES" in day.run("onecluster", "show", "default")
    flushed, unpowered, cut_off = lab.hosts

    day.run("onehost", "flush", flushed.address)
    assert (day.vms_on(flushed), day.boots(vms[0])) == ([], 1)
    writers.check_linux(cloud.address(vms[0]))
    source, target = sorted(lab.runs(f"one-{vms[0]}"), key=lambda run: run.start)
    print(f"\nflush: the guest was paused for {target.executes_from - source.paused_since:.2f} s")
    day.run("onehost", "enable", flushed.address)

    boots, since = {vm: day.boots(vm) for vm in day.vms_on(unpowered)}, time.time()
    unpowered.kill()
    day.wait_for_restarts(boots, since, "power loss")
    assert day.shown(unpowered, "TEMPLATE/FENCE_STATE") == "FENCED"
    day.bring_back(unpowered)

    leader, term = zone.leader()
    cloud.client = zone.client(avoiding=leader)
    boots = {vm: day.boots(vm) for vm in day.vms_on(cut_off)}
    with gates.hold(lab, term, f"host-{cloud.host_id(cut_off)}", "fence", Moment.BEFORE) as gate:
        since = time.time()
        cut_off.cut()
        settle(lambda: not gate.is_reached())
        assert day.vms_on(cut_off) == list(boots)
        zone.inject(Fault.KILL, leader)
        day.wait_for_restarts(boots, since, "cut off, leader killed")
        assert not cut_off.has_power()
        day.bring_back(cut_off)
    # The gate has now let the dead leader's fence order through.
    zone.heal()

    runs, pages = lab.runs(), {cloud.address(vm): day.boots(vm) for vm in vms}
    zone.kill_all()
    assert {it: guests.wait_for_page(it)["boots"] for it in pages} == pages
    zone.heal()
    settle(lambda: gates.lowest_term(lab) < zone.leader()[1])
    assert lab.runs() == runs
    assert not records.overlaps(runs)
    for vm in vms:
        writers.check_linux(cloud.address(vm))
    cloud.clear()


def test_an_administrator_fences_a_host_whose_agent_fails(day: Day) -> None:
    cloud, (other, _, host) = day.cloud, day.lab.hosts
    template = writers.tiny_template(cloud)
    manual, off = (cloud.deploy(f"{template} HA_POLICY = NONE", host, day.shared) for _ in range(2))
    cloud.call("vm.action", "poweroff-hard", off)
    recreated, autostarted, plain = (
        cloud.deploy(f"{template} HA_POLICY = {policy}", host)
        for policy in ("RECREATE", "NONE AUTOSTART = YES", "NONE")
    )
    for vm in (recreated, autostarted):
        cloud.wait_for_boot(vm)
    day.configure(host, "FENCE_PASSWORD = outdated")
    host.kill()
    settle(lambda: "fence_ipmilan" not in (it := day.shown(host, "TEMPLATE/FENCE_ERROR")) and [it])
    print(day.shown(host, "TEMPLATE/FENCE_ERROR"))
    cloud.wait_for_vm(recreated, State.UNKNOWN)

    day.run("onehost", "fenced", host.address)
    day.run("onevm", "migrate", f"{manual},{off}", other.address)
    leader, _ = day.zone.leader()
    cloud.client = day.zone.client(avoiding=leader)
    day.zone.inject(Fault.KILL, leader)
    for vm in (manual, recreated):
        cloud.wait_for_vm(vm, State.RUNNING)
    cloud.wait_for_vm(off, State.POWEROFF)
    cloud.call("vm.action", "resume", off)
    cloud.wait_for_vm(off, State.RUNNING)
    assert {manual, off} <= set(day.vms_on(other))
    for vm in (manual, off):
        [disk] = day.lab.shared.glob(f"*/{vm}/disk.0")
        writers.check_tiny(disk)

    day.bring_back(host)
    cloud.wait_for_boot(autostarted, 2)
    cloud.wait_for_vm(plain, State.POWEROFF)
    cloud.wait_for_boot(recreated, 1)
    (kept,) = host.path(f"{DATASTORES}/0").glob(f"{recreated}.aside-*/disk.0")
    assert guests.tiny_boots(kept) == 1
    day.zone.heal()
    cloud.clear()
