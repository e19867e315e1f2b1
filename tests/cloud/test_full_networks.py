"""802.1Q, security groups and Open vSwitch's own datapath, on hosts with Debian's kernel."""

import importlib.util
import json
import re
import sys
import sysconfig
import tarfile
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from lab.cloudlab import gates, servers
from lab.cloudlab.cloud import Cloud, settle
from lab.cloudlab.gates import Moment
from lab.cloudlab.servers import Servers
from lab.hostlab import full_hosts
from lab.hostlab.hosts import Host
from lab.hostlab.lab import Lab
from tests.cloud import network_contract as contract
from tests.cloud.contract_hosts import JOURNAL, RealHost
from tests.cloud.tenants import RULES, Tenant, check_filters, reaches

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1700)]

FULL_HOSTS = 2
TIMEOUTS = "TIMEOUTS = [ SSH = 180, LIBVIRT = 180, MOUNT = 60, COMMAND = 1200, UNPLUG = 300 ]"

_IMPORTED = (
    *("pytest", "_pytest", "py", "pluggy", "iniconfig", "packaging", "pygments"),
    *("cryptography", "_cffi_backend", "lxml", "msgspec", "typing_extensions"),
    *("oned", "lab", "tests.cloud"),
)
"""What the tests of the packet filter need in a host."""
_SOURCES = "/srv/sources"
_PYTHON = Path(sys.base_prefix, "bin", f"python{sysconfig.get_python_version()}").resolve()


@pytest.fixture(scope="module", autouse=True)
def _prepared(lab: Lab) -> None:
    for host in lab.hosts:
        full_hosts.follow(host, "security-groups.md#Prepare the hosts")
        host.run("systemctl", "start", "openvswitch-switch", user="root")


@pytest.fixture(scope="module")
def zone(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Servers]:
    gates.install(lab)
    with servers.running(tmp_path_factory.mktemp("zone"), lab) as zone:
        zone.configure(lambda _: TIMEOUTS)
        Cloud(zone.client(), lab).register()
        yield zone
        assert not zone.exceptions()


@pytest.fixture
def sources(lab: Lab) -> str:
    """An archive for a host's root directory, with those tests and this machine's Python.

    The host's own Python is too old for them.
    """
    library = Path(sysconfig.get_path("stdlib")).resolve()
    modules = (it for it in library.iterdir() if it.name not in ("site-packages", "test"))
    with tarfile.open(lab.shared / "sources.tar", "w") as archive:
        for path in (_PYTHON, *modules, *library.parent.glob("*.so*")):
            archive.add(path)
        for name in _IMPORTED:
            spec = importlib.util.find_spec(name)
            path, *_ = map(Path, spec.submodule_search_locations or [spec.origin])
            archive.add(path, "/".join((_SOURCES, *name.split(".")[:-1], path.name)))
    return "/shared/sources.tar"


def test_the_packet_filters(lab: Lab, sources: str) -> None:
    """One host tests Linux bridges with an 802.1Q uplink, and the other Open vSwitch."""

    def run(host: Host, selection: str) -> str:
        files = " ".join(f"tests/cloud/test_{name}_filter.py" for name in ("packet", "switch"))
        options = "-q -p no:cacheprovider --noconftest --disable-warnings --tb=short"
        script = f"""modprobe -a 8021q openvswitch; tar -C / -xf {sources}; cd {_SOURCES}
            export ONEZONE_SLOW_HOST=1; exec >/tmp/filter.log 2>&1
            {_PYTHON} -m pytest {options} -k '{selection}' {files} || true"""
        host.run("sh", "-ec", script, user="root")
        return "".join(host.read("/tmp/filter.log"))

    with ThreadPoolExecutor() as pool:
        outputs = list(pool.map(run, lab.hosts, ("vlan-", "switch")))
    summaries = [re.search(r"\n\d\d passed, \d+ deselected", output) for output in outputs]
    assert all(summaries), "\n".join(outputs)


@pytest.fixture
async def net(
    request: pytest.FixtureRequest, lab: Lab, tiny_image: str
) -> AsyncIterator[contract.Net]:
    with closing(RealHost(lab, tiny_image)) as host:
        made = contract.Net(host, request.param)
        del made.items["OVS_BRIDGE_CONF"]
        await made.connect()
        yield made
    names = f"{made.bridge} elsewhere {made.first} {made.second}"
    script = f"""ovs-vsctl --if-exists del-br {made.bridge}; rm -r {JOURNAL}
        for name in {names}; do ip link delete $name; done"""
    host.node.run("sh", "-c", f"{script}; true", user="root")


@pytest.mark.parametrize(
    ("net", "check"),
    [
        ("802.1Q", contract.a_network_is_set_up_updated_and_removed),
        ("802.1Q", contract.two_vlans_are_never_joined_and_a_leftover_is_reclaimed),
        ("ovswitch_vxlan", contract.a_network_is_set_up_updated_and_removed),
        ("ovswitch", contract.a_filtered_guest_is_never_on_the_switch_itself),
    ],
    indirect=["net"],
)
async def test_the_contract(
    net: contract.Net, check: Callable[[contract.Net], Awaitable[None]]
) -> None:
    await check(net)


def tags(host: Host) -> dict[int, bool]:
    """The ID of each VLAN device, and whether frames with that tag have arrived."""
    found = json.loads(
        host.run("ip", "-json", "-details", "-stats", "link", "show", "type", "vlan")
    )
    return {
        it["linkinfo"]["info_data"]["id"]: it["stats64"]["rx"]["packets"] > 0 for it in found if it
    }


def test_guests_on_a_vlan_and_on_open_vswitch(cloud: Cloud, zone: Servers) -> None:
    here, there = cloud.lab.hosts
    alice = Tenant.create(cloud, zone, "alice", "192.0.2.10", "VN_MAD = 802.1Q VLAN_ID = 5")
    first, second = alice.first, alice.second
    check_filters(first, second)
    assert tags(here) == tags(there) == {5: True}
    cloud.call("vn.update", alice.network, "VLAN_ID = 6", 1)
    settle(lambda: len(cloud.info("vn", alice.network).findall("UPDATED_VMS/ID")) != 2)
    settle(lambda: not reaches(first, second))
    assert tags(here) == tags(there) == {6: True}

    text = """VN_MAD = ovswitch_vxlan BRIDGE = switch PHYDEV = eth0 OUTER_VLAN_ID = 6000 VLAN_ID = 7
        FILTER_IP_SPOOFING = YES FILTER_MAC_SPOOFING = YES GUEST_MTU = 1400
        AR = [TYPE = IP4, IP = 198.51.100.10, SIZE = 9]"""
    network = cloud.ensure("vn", "switch", text, -1)
    group = cloud.call("secgroup.allocate", f"NAME = switch\n{RULES.format(network)}")
    cloud.call("vn.update", network, f"SECURITY_GROUPS = {group}", 1)
    for guest in (first, second):
        guest.change("attachnic", f"NIC = [NETWORK_ID = {network}]")
    assert "switch" in there.run("ovs-dpctl", "show", user="root")
    check_filters(first, second, nic=2)

    there.run("systemctl", "restart", "openvswitch-switch", user="root")
    check_filters(first, second, nic=2)

    with second.leader_killed("send", Moment.DURING):
        second.call("migrate", cloud.host_id(here), True)
    assert f"one-{second.vm}" in here.domains()
    for nic in (1, 2):
        check_filters(first, second, nic)
    settle(lambda: there.run("ovs-vsctl", "list-br", user="root") or tags(there))
