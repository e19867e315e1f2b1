"""How long a change of a security group takes to be in force on a host with 1,000 taps.

Servers, agent, rules and taps are real. The VMs get no QEMU: a missing PHYDEV stops each boot once
its rules are loaded, and the benchmark creates the taps.
"""

import argparse
import socket
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from benchmarks import machine
from lab.cloudlab import servers
from lab.cloudlab.cloud import Cloud, settle
from lab.hostlab.lab import temporary
from lab.hostlab.stations import Station, arrives, connect
from lab.processes import BenchmarkError
from oned.model.vm_states import State

GIVE_UP_SECONDS = 50
NICS_PER_VM = 8
_TCP = "RULE = [RULE_TYPE = INBOUND, PROTOCOL = TCP, RANGE = 22]\n"
_NETWORK = """VN_MAD = fw BRIDGE = bench FILTER_IP_SPOOFING = YES FILTER_MAC_SPOOFING = YES
    PHYDEV = absent AR = [TYPE = IP4, IP = 198.18.0.1, SIZE = 1020]"""
_SERVER, _CLIENT = "198.18.0.1", "198.18.9.1"


def populate(cloud: Cloud, taps: int) -> tuple[int, int]:
    """Deploy VMs with a common group and one of their own. Return it, and a VM without a tap."""
    host = cloud.lab.hosts[0]
    group = cloud.call("secgroup.allocate", f"NAME = common\n{_TCP}")
    network = cloud.ensure("vn", "bench", _NETWORK, -1)
    cloud.call("vn.update", network, f"SECURITY_GROUPS = {group}", 1)
    vms: dict[int, int] = {}
    for nics in (1, *(min(NICS_PER_VM, taps - done) for done in range(0, taps, NICS_PER_VM))):
        own = cloud.call("secgroup.allocate", f"NAME = own{len(vms)}\n{_TCP}")
        nic = f"NIC = [NETWORK_ID = {network}, SECURITY_GROUPS = {own}]\n"
        vm = cloud.call("vm.allocate", f"CPU = 0.01 MEMORY = 16 {nic * nics}", True)
        cloud.call("vm.deploy", vm, cloud.host_id(host), False, 0)
        vms[vm] = nics
    for vm in vms:
        cloud.wait_for_vm(vm, State.BOOT_FAILURE)
    probed, *others = vms
    lines = ["link add bench up type bridge"]
    for tap in (f"one-{vm}-{nic}" for vm in others for nic in range(vms[vm])):
        lines += [f"tuntap add {tap} mode tap", f"link set {tap} master bench up"]
    host.run("ip", "-batch", "-", user="root", stdin="\n".join(lines))
    loaded = host.run("nft", "list", "map", "bridge", "onezone", "taps_in", user="root")
    if (found := loaded.count('"one-')) != taps + 1:
        raise BenchmarkError(f"the host has rules for {found} taps")
    return group, probed


def measure(cloud: Cloud, taps: int, changes: int, stack: ExitStack) -> list[float]:
    """Time each update until a packet passes. A namespace stands in for one guest."""
    host, (group, vm) = cloud.lab.hosts[0], populate(cloud, taps)
    server, client = Station(stack), Station(stack)
    for station, tap, mac, address in (
        (server, f"one-{vm}-0", cloud.info("vm", vm).findtext("TEMPLATE/NIC/MAC", ""), _SERVER),
        (client, "client", "02:01:00:00:00:01", _CLIENT),
    ):
        station.plug(host.pid, tap, mac, f"{address}/16")
        host.run("sudo", "ip", "link", "set", tap, "master", "bench", "up")
    tcp = socket.SOCK_STREAM
    near, far = connect(client.bind(_CLIENT, 0, tcp), server.bind(_SERVER, 22, tcp))
    stack.enter_context(far)
    seconds = []
    for port in range(1000, 1000 + changes):
        source, target = client.bind(_CLIENT), server.bind(_SERVER, port)
        if arrives(source, target, 0.5):
            raise BenchmarkError("a closed port is open")
        rule = f"RULE = [RULE_TYPE = INBOUND, PROTOCOL = UDP, RANGE = {port}]"
        began = time.monotonic()
        cloud.call("secgroup.update", group, _TCP + rule, 0)
        while not arrives(source, target, 0.01):
            if time.monotonic() - began > GIVE_UP_SECONDS:
                raise BenchmarkError(f"an opened port is still closed after {GIVE_UP_SECONDS} s")
        seconds.append(time.monotonic() - began)
        if not (arrives(far, near, 1) and arrives(near, far, 1)):
            raise BenchmarkError("a connection that is still allowed was cut")
        settle(lambda: cloud.info("secgroup", group).findall("OUTDATED_VMS/ID"))
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--taps", type=int, default=1000, choices=range(1001), metavar="0..1000")
    parser.add_argument("--changes", type=int, default=10, choices=range(1, 101), metavar="1..100")
    arguments = parser.parse_args()
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-firewall-")))
        print("\n".join(machine.describe(directory, machine.pin(2)).lines()))
        lab = stack.enter_context(temporary(directory / "lab"))
        cloud = Cloud(stack.enter_context(servers.running(directory / "zone", lab)).client(), lab)
        cloud.register()
        seconds = measure(cloud, arguments.taps, arguments.changes, stack)
        print(f"{arguments.taps} taps: median {median(seconds):.2f} s, max {max(seconds):.2f} s")


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"FAIL: {error}")
